//! Feeds through shared memory: the capture daemon writes one ring for each thread of an analyzer, and a preloaded library
//! reads it in place of libpcap's live capture. `docs/contributing/adr/0026-feeds-through-shared-memory.md` has the reasons.
//!
//! | process | uses |
//! |---|---|
//! | the client of the daemon | [`OpenFeed`] allocates the memory, and [`Relay`] passes each ring to a reader |
//! | the capture daemon | [`Producer`] writes the rings, and trusts nothing that a reader can write |
//! | the analyzer | the library that [`install_library`] writes |

mod client;
mod command;
pub mod format;
mod install;
mod memory;
// Compiled here for the lints alone.
#[doc(hidden)]
pub mod preload;
mod producer;
pub mod reader;
mod relay;
pub mod simulation;
pub mod suricata;
mod writer;

pub use client::{FeedError, OpenFeed};
pub use command::{end_with_parent, feed_name};
pub use format::{DEFAULT_RING_BYTES, Geometry, INTERFACE};
pub use install::{LIBRARY, PROBE_FILE, environment, install_library, probe_environment};
pub use memory::FeedFiles;
pub use producer::{Gauge, Producer, RingBacklog};
pub use relay::{Relay, Rings};
pub use suricata::is_suricata;
