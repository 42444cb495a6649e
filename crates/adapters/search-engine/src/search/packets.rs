//! Finds where the packets of listed events were stored: in a sensor's archive, or in the captures of policies.

use std::collections::HashMap;

use jiff::Timestamp;
use trawl_events::details::ObservationType::Log;
use trawl_events::{AddresslessAlert, Observation};
use trawl_search::answer::{Archived, Decision, PacketIndex, PolicyOutcome, StoredPackets};
use trawl_search::delivery::Span;
use trawl_search::filter::EVENT_TYPES;
use trawl_search::row::{self, Fields};

use super::{Search, text};
use crate::engine::EngineError;
use crate::logsql;

impl Search<'_> {
    /// Takes one query. `listed` are the newest observations that `matching` selects.
    pub(super) async fn packets(
        &self,
        matching: &str,
        listed: &[Observation],
    ) -> Result<PacketIndex, EngineError> {
        let events = listed.iter().filter(|record| {
            EVENT_TYPES.contains(&record.observation_type) || AddresslessAlert::of(record).is_some()
        });
        let Some(span) = events
            .clone()
            .map(|event| Span::at(event.event_time))
            .reduce(Span::union)
        else {
            return Ok(PacketIndex::new());
        };
        let mut types = EVENT_TYPES.to_vec();
        types.extend(
            events
                .clone()
                .any(|event| event.observation_type == Log)
                .then_some(Log),
        );
        // The engine takes 16 KiB in a query, which is fewer than 500 ids. So a subquery selects the events again.
        let query = format!(
            "{}{during} id:in({matching} {}{during} | fields id) \
             | uniq by (id, observation_type, sender, tap.name, tap.uid, target.node, expires_at, has_context, _msg)",
            logsql::of_types(&[row::ARCHIVED, row::DECISION]),
            logsql::of_types(&types),
            during = logsql::within(span),
        );
        let events = events.map(|event| (event.id.as_str(), event)).collect();
        Ok(index(&events, &self.rows(&query).await?, self.now))
    }
}

fn index(events: &HashMap<&str, &Observation>, rows: &[Fields], now: Timestamp) -> PacketIndex {
    let mut index = PacketIndex::new();
    for row in rows {
        let Some(event) = events.get(text(row, "id")) else {
            continue;
        };
        if let Some(archived) = archived(row, event) {
            index.entry(event.id.clone()).or_default().add_copy(archived, now);
        } else if let Some(decision) = decision(row) {
            add_decision(index.entry(event.id.clone()).or_default(), decision);
        }
    }
    index
}

fn add_decision(stored: &mut StoredPackets, decision: Decision) {
    let matched = stored.matched.get_or_insert(false);
    for PolicyOutcome { outcome, capture, .. } in decision.outcomes {
        *matched |= !["NotMatched", "Disarmed"].contains(&outcome.as_str());
        let names = match outcome.as_str() {
            "Created" => &mut stored.captures,
            _ => &mut stored.joined,
        };
        names.extend(capture.filter(|name| !names.contains(name)));
    }
}

/// Ignores the row of any sensor but the event's own. A drop has no tap, so each sensor on its node counts.
fn archived(row: &Fields, event: &Observation) -> Option<Archived> {
    let is_own = text(row, "target.node") == event.target.node.as_str()
        && ["", text(row, "tap.uid")].contains(&event.tap.uid.as_str());
    row::read_archived(row).filter(|_| is_own && text(row, "observation_type") == row::ARCHIVED)
}

fn decision(row: &Fields) -> Option<Decision> {
    serde_json::from_str(text(row, "_msg"))
        .ok()
        .filter(|_| text(row, "sender") == logsql::WORKER)
}
