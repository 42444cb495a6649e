//! Checks a batch of alerts against the identity of its sender.

use trawl_events::event::{Event, EventKind};

use crate::Refusal;
use crate::authenticate::SensorIdentity;

/// The valid alerts of a batch, and the number of other lines. Those are not refused: they would block a spool for ever.
///
/// # Errors
/// An alert names another tap or node.
pub fn check(batch: &[u8], sender: &SensorIdentity) -> Result<(Vec<Event>, u64), Refusal> {
    let (mut alerts, mut rejected) = (Vec::new(), 0);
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
    Ok((alerts, rejected))
}
