//! Searches in the sensors' archives, for the alerts and drops that the engine lacks.
//!
//! The gateway posts an [`ArchiveQuery`] to the worker, which passes it on to the sensors as an order. Each posts an
//! [`ArchiveAnswer`], and the worker answers with the sum of their [`Records`].

#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::collections::HashSet;
use std::ops::Range;

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};
use trawl_text::shift;

use crate::Filter;
use crate::answer::{Coverage, Records};
use crate::filter::{ARCHIVED_TYPES, Id, Position};
use crate::plan::{Field, Predicate};

/// For the gateway. Without any archive, the worker answers with 404.
pub const SEARCH_PATH: &str = "/v1/archives/search";
/// For sensors.
pub const ANSWER_PATH: &str = "/v1/archives/answer";
/// Most records of one search, and the bytes that they can take.
pub const MAX_RECORDS: usize = 1000;
pub const MAX_ANSWER_BYTES: usize = 4 << 20;
/// The oldest of further periods become one.
const MAX_PERIODS: usize = 8;
/// An engine without a row for so long may have stopped storing.
const MAX_SILENCE: SignedDuration = SignedDuration::from_mins(1);
const SECOND: SignedDuration = SignedDuration::from_secs(1);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ArchiveQuery {
    #[serde(with = "as_query")]
    pub filter: Filter,
    /// The `id` of the only wanted observation.
    pub id: Option<String>,
    /// The newest first. They do not overlap.
    pub periods: Vec<Range<Timestamp>>,
    pub limit: usize,
    /// With `id`: whether to find the periods of the event's context.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub describes_context: bool,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ArchiveAnswer {
    /// The number of the order.
    pub order: u64,
    pub records: Records,
}

impl ArchiveQuery {
    pub fn by_id(id: Id) -> Self {
        Self {
            filter: Filter::default(),
            id: Some(id.to_string()),
            periods: Vec::from([Timestamp::UNIX_EPOCH..Timestamp::MAX]),
            limit: 1,
            describes_context: false,
        }
    }

    /// The query for the times of a search that the engine's answer does not cover. `None` if no archive can add to that answer.
    pub fn for_uncovered_times(
        found: &Records,
        filter: &Filter,
        limit: usize,
        now: Timestamp,
    ) -> Option<Self> {
        let has_events = ARCHIVED_TYPES.into_iter().any(|type_| filter.includes(type_));

        let since = found
            .cut_at()
            .map(|last| last.time)
            .max(filter.since)
            .unwrap_or(Timestamp::UNIX_EPOCH);
        let until = filter.end().unwrap_or(Timestamp::MAX);
        let mut uncovered = uncovered_periods(&found.coverage, now);
        uncovered.sort_by_key(|period| Reverse(period.end));
        let mut periods: Vec<Range<Timestamp>> = Vec::new();
        for period in uncovered {
            let period = period.start.max(since)..period.end.min(until);
            let is_full = periods.len() == MAX_PERIODS;
            match periods.last_mut() {
                _ if period.is_empty() => {}
                Some(last) if is_full || period.end >= last.start => {
                    last.start = last.start.min(period.start);
                }
                _ => periods.push(period),
            }
        }
        (has_events && !filter.needs_engine() && !periods.is_empty()).then(|| Self {
            filter: filter.clone(),
            id: None,
            periods,
            limit: limit.min(MAX_RECORDS),
            describes_context: false,
        })
    }

    /// The end of its newest period.
    pub fn until(&self) -> Timestamp {
        self.periods.first().map_or(Timestamp::MIN, |period| period.end)
    }

    /// The alerts and drops that it selects, apart from its periods.
    pub fn predicate(&self) -> Predicate {
        let id = self
            .id
            .as_ref()
            .map(|id| Predicate::one_of(Field::Id, Field::Id.parse(id)));
        self.filter.predicate().and(id.unwrap_or(Predicate::TRUE))
    }
}

fn uncovered_periods(coverage: &Coverage, now: Timestamp) -> Vec<Range<Timestamp>> {
    // The record of a connection has the time of its start, which can be long before the engine's.
    let before = Timestamp::MIN..coverage.events_since.unwrap_or(Timestamp::MAX);
    let newest = coverage
        .stored_until
        .filter(|time| shift(*time, MAX_SILENCE) < now);
    // The times of a gap are whole seconds.
    let gaps = coverage.gaps.iter().map(|gap| gap.from..shift(gap.to, SECOND));
    gaps.chain([before])
        .chain(newest.map(|time| time..Timestamp::MAX))
        .collect()
}

impl Records {
    /// The answer for archives that could not be asked.
    pub fn of_unavailable_archives(problem: &str) -> Self {
        Self {
            coverage: Coverage::of_archive("", "", Some(problem)),
            ..Self::default()
        }
    }

    /// The last record, if older ones were cut off.
    pub fn cut_at(&self) -> Option<Position> {
        self.observations
            .last()
            .filter(|_| self.truncated)
            .map(Position::of)
    }

    /// Adds the records that it lacks, and keeps the newest `limit`. The result has no hole where one list was cut.
    pub fn merge(&mut self, other: Self, limit: usize, now: Timestamp) {
        let cut_at = self.cut_at().max(other.cut_at());
        let has_others = !other.observations.is_empty();
        self.observations.extend(other.observations);
        let mut ids = HashSet::new();
        self.observations.retain(|record| ids.insert(record.id.clone()));
        self.observations
            .sort_by_key(|record| Reverse(Position::of(record)));
        let unbroken = self
            .observations
            .partition_point(|record| Some(Position::of(record)) >= cut_at);
        self.truncated |= other.truncated || unbroken > limit;
        for cut in self.observations.drain(unbroken.min(limit)..) {
            ids.remove(&cut.id);
        }
        for (id, stored) in other.packets {
            if let Some(copy) = stored.archive {
                self.packets.entry(id).or_default().add_copy(copy, now);
            }
        }
        self.packets.retain(|id, _| ids.contains(id));
        // They were counted for the engine's list.
        self.unlisted_rules.take_if(|_| has_others);
        if let Some(archives) = other.coverage.archives {
            let own = self.coverage.archives.get_or_insert_default();
            own.problems.extend(archives.problems);
        }
    }
}

/// A filter as the query of a URL, whose parser checks every value.
mod as_query {
    use serde::de::Error;
    use serde::{Deserialize, Deserializer, Serializer};

    use crate::request::Kind;
    use crate::{Filter, Request};

    pub fn serialize<S: Serializer>(filter: &Filter, serializer: S) -> Result<S::Ok, S::Error> {
        let filter = filter.clone();
        serializer.serialize_str(&Request::Alerts { filter }.query())
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Filter, D::Error> {
        match Request::parse(Kind::Alerts, &String::deserialize(deserializer)?) {
            Ok(Request::Alerts { filter }) => Ok(filter),
            _ => Err(D::Error::custom("not a valid filter")),
        }
    }
}
