//! Answers the requests of [`trawl_search::request`] from any [`RowStore`](trawl_search::plan::RowStore).
//!
//! ```text
//! gateway, trawlctl ──► Sources ──► Search ──► Plan ──► VictoriaLogs or SQLite
//!                          └──────► Archives, for the alerts that the store lacks
//! ```
#![forbid(unsafe_code)]

mod search;
mod sources;

pub use search::{Follower, Search, TIMEOUT};
pub use sources::{Archives, SourceError, Sources};
