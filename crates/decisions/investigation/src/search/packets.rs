//! Finds where the packets of listed events were stored: in a sensor's archive, or in the captures of policies.

use std::collections::HashMap;
use std::sync::Arc;

use jiff::Timestamp;
use trawl_events::details::ObservationType::Log;
use trawl_events::{AddresslessAlert, Observation};
use trawl_search::answer::{Archived, Decision, PacketIndex, PolicyOutcome, StoredPackets};
use trawl_search::delivery::Span;
use trawl_search::filter::EVENT_TYPES;
use trawl_search::plan::{Field, Grouping, Listed, Predicate, RowStore, Shape, Value};
use trawl_search::row::{self, Fields};

use super::{Search, keys, text};

impl<S: RowStore> Search<'_, S> {
    /// Takes one plan. `listed` are the newest observations that `matching` selects.
    pub(super) async fn packets(
        &self,
        matching: &Predicate,
        listed: &[Observation],
    ) -> Result<PacketIndex, S::Error> {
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
        let during = Predicate::within(span);
        let ids = events.clone().filter_map(|event| event.id.parse().ok());
        let ids = Listed {
            values: ids.map(Value::Id).collect(),
            source: Predicate::all([matching.clone(), Predicate::types(&types), during.clone()]),
        };
        let about_them = Predicate::all([
            Predicate::texts(Field::Type, [row::ARCHIVED, row::DECISION]),
            during,
            Predicate::Among(Field::Id, Arc::new(ids)),
        ]);
        let distinct = Grouping {
            keys: keys([
                Field::Id,
                Field::Type,
                Field::Sender,
                Field::TapName,
                Field::TapUid,
                Field::Node,
                Field::ExpiresAt,
                Field::HasContext,
                Field::Details,
            ]),
            ..Grouping::default()
        };
        let events = events.map(|event| (event.id.as_str(), event)).collect();
        Ok(index(
            &events,
            &self.run(&about_them, Shape::Groups(distinct)).await?.rows,
            self.now,
        ))
    }
}

fn index(events: &HashMap<&str, &Observation>, rows: &[Fields], now: Timestamp) -> PacketIndex {
    let mut index = PacketIndex::new();
    for row in rows {
        let Some(event) = events.get(text(row, Field::Id)) else {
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
    for found in decision.outcomes {
        let has_matched = !["NotMatched", "Disarmed"].contains(&found.outcome.as_str());
        *matched |= has_matched;
        if has_matched && found.capture.is_none() && !stored.uncaptured.contains(&found) {
            stored.uncaptured.push(found.clone());
        }
        let PolicyOutcome { outcome, capture, .. } = found;
        let names = match outcome.as_str() {
            "Created" => &mut stored.captures,
            _ => &mut stored.joined,
        };
        names.extend(capture.filter(|name| !names.contains(name)));
    }
}

/// Ignores the row of any sensor but the event's own. A drop has no tap, so each sensor on its node counts.
fn archived(row: &Fields, event: &Observation) -> Option<Archived> {
    let is_own = text(row, Field::Node) == event.target.node.as_str()
        && ["", text(row, Field::TapUid)].contains(&event.tap.uid.as_str());
    row::read_archived(row).filter(|_| is_own && text(row, Field::Type) == row::ARCHIVED)
}

fn decision(row: &Fields) -> Option<Decision> {
    serde_json::from_str(text(row, Field::Details))
        .ok()
        .filter(|_| text(row, Field::Sender) == row::WORKER)
}
