//! Which pod had an address at a time.
//!
//! Addresses are reused, and Zeek writes the record of a connection long after its start. So a [`PodTable`] keeps past
//! assignments too, and knows when pods were watched. It gives no name where a name could be wrong.
//! The worker fills one table from the API server, and sensors and runners [copy](sync) it.
#![forbid(unsafe_code)]

pub mod sync;
mod table;
#[cfg(test)]
mod tests;

pub use table::{Assignment, MAX_ASSIGNMENTS, Owner, PodTable};
pub use trawl_events::pod::Pod;
