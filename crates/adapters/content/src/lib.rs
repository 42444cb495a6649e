//! Rules and scripts of analyzers: fetches, verifies, unpacks and merges them.
//!
//! Content has three layers: the upstream of the installation, the overlay of a tap, and the files of its site settings.
//! [`Content`] merges them file by file into a staged directory, has the analyzer check it, and swaps it with the current one. Files are read and written with
//! blocking calls, so it needs a thread of its own.
#![forbid(unsafe_code)]

#[cfg(feature = "download")]
mod archive;
mod content;
#[cfg(feature = "download")]
mod download;
mod error;
pub mod layer;
pub mod network;
#[cfg(feature = "download")]
mod overlay;
pub mod rules;
mod store;
pub mod tree;

pub use content::{Analyzer, CURRENT, Content, Origins, Refresh, STAGED, SiteFiles, Sources};
pub use error::ContentError;
pub use store::{Applied, StoredLayer};
