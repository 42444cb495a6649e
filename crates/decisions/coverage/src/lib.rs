//! The one answer to "is it watching?". Facts go in, and a list of [`Problem`]s comes out. Nothing here does I/O or reads a
//! clock. Conditions, commands, pages and consoles display these lists, and judge nothing themselves.
//!
//! | facts | judged by |
//! |---|---|
//! | the capture daemon's status of an interface | [`LinkMonitor`] and [`mirror`] |
//! | the status of an analyzer | [`of_analyzer`] |
//! | history, archive, search delivery and disk | [`storage`] |
//! | the report of one node, which has all of these | [`of_report`] |
//! | a NetworkTap with the reports of its nodes | [`of_tap`] |
//! | the conditions of a CapturePolicy | [`of_policy`] |
#![forbid(unsafe_code)]

pub mod disk;
mod kind;
mod link;
pub mod mirror;
mod platform;
mod policy;
mod problem;
mod report;
pub mod storage;
mod tap;

pub use kind::{Area, Kind, Severity};
pub use link::{DEFAULT_MAX_SILENCE, LinkMonitor, is_timeout_of_daemon};
pub use platform::Platform;
pub use policy::{of_policy, of_policy_condition};
pub use problem::{Problem, Tracker, accept, sort, worst};
pub use report::{
    find_missing_logs_note, list_problems, missing_logs_note, of_analyzer, of_report, outage_of,
};
pub use tap::{is_stale, of_node, of_tap};
