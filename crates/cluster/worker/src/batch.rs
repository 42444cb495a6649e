//! Checks a batch of alerts against the identity of its sender.

use trawl_events::event::{Event, EventKind};

use crate::Refusal;
use crate::authenticate::SensorIdentity;

pub struct CheckedBatch {
    pub alerts: Vec<Event>,
    /// The number of lines that are not valid alerts.
    pub rejected: u64,
}

/// Parses a batch. Invalid lines are counted instead of refused, because they would block a spool for ever.
///
/// # Errors
/// An alert names another tap or node.
pub fn check(batch: &[u8], sender: &SensorIdentity) -> Result<CheckedBatch, Refusal> {
    let mut alerts = Vec::new();
    let mut rejected = 0;
    for line in batch.split_inclusive(|byte| *byte == b'\n') {
        let Some(alert) = serde_json::from_slice(line)
            .ok()
            .and_then(Event::from_observation)
        else {
            rejected += 1;
            continue;
        };
        if !matches!(&alert.kind, EventKind::Alert { tap, .. } if *tap == sender.tap)
            || alert.node.as_str() != sender.node
        {
            let (tap, node) = (sender.tap.name.as_str(), &sender.node);
            tracing::warn!(tap, node, "denied an alert in the name of another tap or node");
            return Err(Refusal::Forbidden(
                "an alert names another tap or node than the token",
            ));
        }
        alerts.push(alert);
    }
    Ok(CheckedBatch { alerts, rejected })
}
