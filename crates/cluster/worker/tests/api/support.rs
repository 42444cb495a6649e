//! A namespace with a tap and a policy, and replicas of the worker in it.

mod faults;
mod replica;
mod site;

pub use anyhow::Result;
pub use faults::Fault;
pub use replica::{NEVER, Replica, short_timers};
pub use reqwest::StatusCode;
pub use serde_json::json;
pub use site::{POLICY, Sensor, Site, conditions};
pub use trawl_api::{Decisions, PolicyPhase};
pub use trawl_events::push::Acknowledgement;
pub use trawl_fixtures::wait;
pub use trawl_worker::Timing;
