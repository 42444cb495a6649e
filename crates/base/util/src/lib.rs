//! What the standard library lacks. The privileged daemon contains this crate, so it has no dependencies.
#![forbid(unsafe_code)]

mod backoff;
mod file;

pub use backoff::Backoff;
pub use file::{Flush, replace_file};
