//! Exponential backoff, and atomic replacement of files.
#![forbid(unsafe_code)]

mod backoff;
mod file;

pub use backoff::{Backoff, backoff, doubled};
pub use file::{Flush, replace_file, replace_file_with};
