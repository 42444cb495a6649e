//! The event worker: turns alerts and dropped flows into CaptureJobs, and writes the status of CapturePolicies.
//!
//! Every replica serves [`ingest`], where sensors push alerts, reports and observations, and ask for orders and pods.
//! One replica [leads](leader), and runs:
//!
//! | module | what its task does |
//! |---|---|
//! | `watches` | tells the engine of policies, taps and jobs |
//! | `hubble` | follows Hubble Relay from the stored cursor |
//! | `decisions` | decides on one event after the other, and creates the jobs |
//! | `status` | writes the statuses, the cursor, and the Lease that the operator watches |
//! | `reports` | writes the reports of the sensors of large taps |
//! | `severe_alerts` | passes severe alerts on to the sender of notifications |
//! | `drills` | runs requested and scheduled drills |
//!
//! The decisions themselves are [`trawl_policy`].
#![forbid(unsafe_code)]

mod archive;
mod archive_orders;
pub mod authenticate;
pub mod batch;
mod create_error;
mod decisions;
mod drills;
mod hubble;
mod hunts;
pub mod ingest;
pub mod leader;
mod metrics;
mod orders;
mod pods;
pub mod record;
mod refusal;
mod reports;
mod search;
mod severe_alerts;
mod state;
mod status;
mod timing;
mod watches;

pub use pods::PodWatch;
pub use refusal::Refusal;
pub use search::Search;
pub use state::Worker;
pub use timing::Timing;
