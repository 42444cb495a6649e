//! The tap's pod: attaches the interface, runs the analyzers, and reports what they observe.
//!
//! [`sensor`] starts these tasks. None waits for another, so that analysis goes on without the API server or the worker.
//!
//! | module | what its task does |
//! |---|---|
//! | `interface` | keeps the interface attached in captured, and reads its counters |
//! | `site` | follows the settings of the tap that change while it runs |
//! | `analyzer` | runs an analyzer through [`trawl_analyzer`], whose observations go to standard output and to `destinations` |
//! | [`alerts`] | pushes alerts from their spool to the worker |
//! | [`search`] | delivers observations from their spool to the search engine |
//! | `blind_periods` | adds the periods in which traffic was missed to that spool |
//! | `policies` | follows the armed policies of the tap, and stores them for a restart |
//! | [`trawl_tap::Archiver`] | passes the events whose flows are archived to the capture daemon |
//! | `reservations` | places reservations at the capture daemon, for captures whose pods have not started |
//! | `orders` | asks the worker for reservations, drills and the drops to archive |
//! | `pods` | copies the worker's table of pods, for the records of a node tap |
//! | `heartbeat` | writes this node's entry in the status of the tap; on a large tap through the worker |
#![forbid(unsafe_code)]

pub mod alerts;
mod analyzer;
mod blind_periods;
pub mod cli;
mod context;
mod destinations;
mod drill;
mod health;
mod heartbeat;
mod hunts;
mod init;
mod interface;
mod metrics;
mod orders;
mod pods;
mod policies;
mod relay;
mod report;
mod reservations;
pub mod search;
pub mod sensor;
mod simulation;
mod site;
mod states;
mod timing;
mod totals;

pub use timing::Timing;
