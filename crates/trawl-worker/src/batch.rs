//! Checks a batch of alerts against the identity of its sender.

use trawl_events::Observation;
use trawl_events::details::ObservationType;
use trawl_events::push::Acknowledgement;

use crate::Refusal;
use crate::authenticate::SensorIdentity;

/// The valid alerts of a batch, encoded anew. Invalid lines are counted and not refused: they would block a spool for ever.
///
/// # Errors
/// An alert names another tap or node.
pub fn check(batch: &[u8], sender: &SensorIdentity) -> Result<(Vec<u8>, Acknowledgement), Refusal> {
    let (mut alerts, mut counts) = (Vec::new(), Acknowledgement::default());
    for line in batch.split_inclusive(|byte| *byte == b'\n') {
        let is_alert =
            |o: &Observation| o.observation_type == ObservationType::Signature && o.validate().is_ok();
        let Some(alert) = serde_json::from_slice(line).ok().filter(is_alert) else {
            counts.rejected += 1;
            continue;
        };
        if alert.tap != sender.tap || alert.target.node.as_str() != sender.node {
            let (tap, node) = (sender.tap.name.as_str(), &sender.node);
            tracing::warn!(tap, node, "denied an alert in the name of another tap or node");
            return Err(Refusal::Forbidden(
                "an alert names another tap or node than the token",
            ));
        }
        alert.write_line(&mut alerts);
        counts.stored += 1;
    }
    Ok((alerts, counts))
}
