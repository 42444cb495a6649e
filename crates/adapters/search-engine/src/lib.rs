//! VictoriaLogs as the search engine: `docs/contributing/adr/0030-victorialogs-behind-worker-and-gateway.md`.
//!
//! ```text
//! sensor: Outbox ──► worker: Engine::forward, Engine::check ──► VictoriaLogs ◄── gateway: search ◄── trawlctl
//! ```
#![forbid(unsafe_code)]

mod args;
mod engine;
mod future_rows;
mod ingest;
mod logsql;
pub mod outbox;
pub mod search;
mod usage;

pub use args::EngineArgs;
pub use engine::{Engine, EngineError};
pub use ingest::Sender;
