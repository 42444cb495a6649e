//! What a receiver is told, in any format.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use trawl_config::notifications::Topic;
use trawl_text::{MAX_MESSAGE_BYTES, clean, sanitize};

use crate::{FinishedCapture, RuleAlerts};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MessageKind {
    CaptureFinished,
    SensorBlind,
    SensorRecovered,
    /// A tap was deleted while it was blind.
    SensorRemoved,
    /// Captures or the archive fail.
    SensorNotStoring,
    /// That has ended, or its tap was deleted.
    SensorStoring,
    /// A severe rule has fired for a new host.
    SevereAlert,
    /// Further severe alerts.
    AlertSummary,
    Test,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Message {
    /// The same in every attempt.
    pub id: String,
    pub kind: MessageKind,
    pub time: Timestamp,
    pub tap: Option<String>,
    pub summary: String,
    /// The verdict of a capture, or the problem of a sensor.
    pub detail: String,
    pub commands: Vec<String>,
    pub capture: Option<FinishedCapture>,
    #[serde(default)]
    pub alerts: Option<Vec<RuleAlerts>>,
    pub blind_since: Option<Timestamp>,
}

impl Message {
    pub fn test(now: Timestamp) -> Self {
        Self {
            id: format!("test/{now}"),
            kind: MessageKind::Test,
            time: now,
            tap: None,
            summary: "Test message from Trawl".into(),
            detail: "An administrator has requested this message.".into(),
            commands: Vec::new(),
            capture: None,
            alerts: None,
            blind_since: None,
        }
    }

    pub(crate) fn topic(&self) -> Topic {
        match &self.capture {
            Some(capture) if capture.policy.is_some() => Topic::Captures,
            Some(_) => Topic::ManualCaptures,
            None if self.alerts.is_some() => Topic::Alerts,
            None => Topic::Blindness,
        }
    }
}

/// One bounded line without control characters and credentials.
pub(crate) fn line(text: &str) -> String {
    clean(&sanitize(text), MAX_MESSAGE_BYTES)
}
