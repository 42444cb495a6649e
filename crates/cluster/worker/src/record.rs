//! The decision record: one line in the log for each event, without addresses, filter or payload.

use std::fmt;
use std::sync::Arc;

use trawl_events::event::{Event, EventKind};
use trawl_policy::{Outcome, Policy};

struct Outcomes<'a>(&'a [(Arc<Policy>, Outcome)]);

impl fmt::Display for Outcomes<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0
            .iter()
            .enumerate()
            .try_for_each(|(index, (policy, outcome))| {
                let separator = if index == 0 { "" } else { "; " };
                write!(
                    f,
                    "{separator}{}: {} ({outcome})",
                    policy.reference.name,
                    outcome.name()
                )
            })
    }
}

/// Logs the outcomes of the policies that list the event's values, and the number of the others.
pub fn log(event: &Event, outcomes: &[(Arc<Policy>, Outcome)], not_matched: usize) {
    let (tap, drop_reason) = match &event.kind {
        EventKind::Alert { tap, .. } => (Some(tap.name.as_str()), None),
        EventKind::Drop(packet) => (None, Some(packet.reason.as_str())),
    };
    tracing::info!(
        event = format_args!("{:032x}", event.id),
        event_time = %event.time,
        node = event.node.as_str(),
        tap,
        rule_id = event.rule_id(),
        drop_reason,
        drill = event.drill.is_some().then_some(true),
        outcomes = %Outcomes(outcomes),
        not_matched,
        "decision"
    );
}
