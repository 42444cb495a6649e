//! VictoriaLogs as the search engine: `docs/contributing/adr/0030-victorialogs-behind-worker-and-gateway.md`.
//!
//! ```text
//! sensor: Outbox ──► worker: Engine::forward, Engine::check ──► VictoriaLogs ◄── gateway: plans ◄── trawlctl
//! ```
#![forbid(unsafe_code)]

mod args;
mod engine;
pub mod expiry;
mod ingest;
mod logsql;
mod misdated_rows;
pub mod outbox;
mod sightings;
mod store;
mod usage;

pub use args::EngineArgs;
pub use engine::{Engine, EngineError};
pub use trawl_search::row::Sender;
