//! Drivers for MikroTik RouterOS 7 switches.
//!
//! [`Driver`] is what a controller needs of a device. Both providers implement it with the same closed set of commands
//! (`command`), which one of two carriers sends (`rest`, `ssh`). Which writes to make is decided by
//! [`trawl_lifecycle::mirror::plan`], and which devices may get them by the table in `chips`.
#![forbid(unsafe_code)]

mod address;
mod chips;
mod command;
mod console;
mod credential;
mod driver;
mod rejection;
mod rest;
mod ssh;
mod tables;

use std::collections::BTreeMap;
use std::time::Duration;

use trawl_api::{ManagedMirror, PortMirrorSpec};
use trawl_lifecycle::mirror::counters::PortCounters;
use trawl_lifecycle::mirror::{Identity, Problem, Switch};

pub use credential::Credential;

/// The parsers of what a device sends, for the fuzzer.
#[doc(hidden)]
pub mod parsers {
    pub use crate::command::parse_rows;
    pub use crate::console::parse_output;
    pub use crate::rest::parse_response;
    pub use crate::tables::{Tables, counters};
}

/// Time for one command, with the connection and the login if it is the first.
pub const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);

/// One device. Writes stop at the first error. Their result says nothing about the device: observe it again.
#[async_trait::async_trait]
pub trait Driver: Send + Sync {
    async fn identify(&mut self) -> Result<Identity, Problem>;

    /// Reads the mirror. Fails for an unsupported chip or version, and no write is possible without its result.
    async fn observe(&mut self, identity: &Identity) -> Result<Switch, Problem>;

    async fn configure(&mut self, observed: &Switch, spec: &PortMirrorSpec) -> Result<(), Problem>;

    async fn revert(&mut self, observed: &Switch, managed: &ManagedMirror) -> Result<(), Problem>;

    /// The hardware counters of the ports that have them.
    async fn counters(&mut self) -> Result<BTreeMap<String, PortCounters>, Problem>;
}

/// The driver for the provider of `credential`. It connects with its first command, and asks `may_write` before each write.
pub fn driver(
    credential: Credential,
    timeout: Duration,
    may_write: impl Fn() -> bool + Send + Sync + 'static,
) -> Box<dyn Driver> {
    Box::new(driver::RouterOs::new(credential, timeout, Box::new(may_write)))
}
