//! What an analyzer needs from the program that runs it.

use std::time::Instant;

use tokio::sync::watch;
use trawl_api::Mute;
use trawl_config::pods::SensorSpec;
use trawl_config::volumes::Volumes;
use trawl_control::{AttachmentStatus, TapIdentity};

use super::timing::Timing;
use crate::timed_message::TimedMessage;

/// The tap and the node of an analyzer.
pub struct Context {
    pub spec: SensorSpec,
    pub tap: TapIdentity,
    pub volumes: Volumes,
    pub node: String,
    pub captured: trawl_control::Client,
    pub timing: Timing,
    pub link: watch::Receiver<Link>,
    pub alerts: watch::Receiver<AlertState>,
    /// `None` until the API server has answered.
    pub mutes: watch::Receiver<Option<Vec<Mute>>>,
}

/// What the capture daemon has last said about the interface.
#[derive(Clone, Debug, Default)]
pub struct Link {
    pub attachment: Option<AttachmentStatus>,
    /// The total over all attachments.
    pub packets: u64,
    pub polled_at: Option<Instant>,
}

/// What became of the alerts since the sensor started.
#[derive(Clone, Debug, Default)]
pub struct AlertState {
    pub acknowledged: u64,
    /// Alerts that the worker will never have. They are on standard output all the same.
    pub lost: u64,
    pub last_loss: Option<TimedMessage>,
    pub spool_bytes: u64,
    /// Since when pushing fails, and why.
    pub failing: Option<TimedMessage>,
}
