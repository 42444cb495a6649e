//! What `trawl-sensor` and `trawl-standalone` both do for a tap at the capture daemon.
//!
//! | type | job |
//! |---|---|
//! | [`Tap`] | keeps the interfaces attached, and finds the problems of the link |
//! | [`Archiver`] | selects the alerts whose flows are archived, and passes them to the daemon |
//! | [`ArchiveState`] | judges the archive |
//! | [`ArchiveSearch`] | finds the alerts of a search in the archive |
//! | [`hunt`] | runs rules over the flow history and the archive |
//! | [`blind_periods`] | stores the periods in which traffic was missed |
//! | [`report`] | makes the entry of the node in the status of the tap |
//!
//! Each program supplies the settings and the policies, stores what outlasts a restart, and shows the results.
#![forbid(unsafe_code)]

mod archive;
mod archive_search;
mod attachment;
pub mod blind_periods;
pub mod hunt;
mod report;

pub use archive::{ArchiveState, Archiver, PolicyState};
pub use archive_search::ArchiveSearch;
pub use attachment::{DETACHED, Tap, TapStatus};
pub use report::report;
