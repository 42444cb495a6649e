//! Looks for a list of indicators, which is too long for a query.
//!
//! The engine first lists the distinct values of each field, which shows the few indicators that may occur. It then groups
//! the rows with those values by all that a match depends on. The [`Matcher`] judges each group as it would judge a row.

mod candidates;

use std::ops::Range;
use std::time::Duration;

use jiff::Timestamp;
use trawl_events::details::ObservationType;
use trawl_search::hunt::{Kind, Matcher, Tally};
use trawl_search::plan::{Field, Found, Predicate, indicator_keys};
use trawl_search::row::Fields;

use crate::engine::{Engine, EngineError};
use crate::logsql::{self, LAST_TIME, condition, quote};
use candidates::{Candidates, Selector};

/// Bounds the memory of the engine and of an answer.
const MAX_ROWS: usize = 100_000;
/// Less than the engine allows a query by default.
const QUERY_TIMEOUT: Duration = Duration::from_secs(25);
/// The parts of a period whose answer was too large.
const PARTS: i32 = 4;
const WORDS: [(Kind, &str); 4] = [
    (Kind::Md5, "md5"),
    (Kind::Sha1, "sha1"),
    (Kind::Sha256, "sha256"),
    (Kind::Ja4, "ja4"),
];

/// The queries of one plan.
struct Queries<'a> {
    engine: &'a Engine,
    filter: &'a Predicate,
    is_cut: bool,
}

impl Engine {
    pub(crate) async fn sightings(&self, filter: &Predicate, list: &Matcher) -> Result<Found, EngineError> {
        let mut queries = Queries {
            engine: self,
            filter,
            is_cut: false,
        };
        let mut tally = Tally::default();
        let count = |row: &Fields| tally.records += parsed(row, "total").unwrap_or(0);
        queries
            .each(Predicate::TRUE, "| stats count() total", count)
            .await?;
        let candidates = queries.candidates(list, &mut tally).await?;
        let (pipes, mut matches) = (grouping(), Vec::new());
        for (places, rows) in candidates.batches(list) {
            let add = |group: &Fields| {
                let row = as_row(group);
                let times = parsed(group, "earliest").zip(parsed(group, "latest"));
                let Some((count, (first, last))) = parsed(group, "total").zip(times) else {
                    return;
                };
                matches.clear();
                list.find(&row, &mut matches, drop);
                // Another batch counts the other indicators of this group.
                for found in matches.iter().filter(|found| places.contains(&found.place)) {
                    tally.add(list, *found, &row, count, first..=last);
                }
            };
            queries.each(rows, &pipes, add).await?;
        }
        Ok(Found {
            tally,
            is_cut: queries.is_cut,
            ..Found::default()
        })
    }
}

impl Queries<'_> {
    async fn candidates(&mut self, list: &Matcher, tally: &mut Tally) -> Result<Candidates, EngineError> {
        let (mut candidates, mut listings) = (Candidates::default(), Vec::new());
        let distinct = |field: &str| format!("| uniq by ({field}) limit {MAX_ROWS}");
        for (kind, field) in [
            (Kind::Address, Field::SourceIp),
            (Kind::Address, Field::DestinationIp),
            (Kind::Name, Field::Name),
        ] {
            listings.push((kind, Predicate::TRUE, field.name(), distinct(field.name())));
        }
        for (kind, key) in WORDS {
            let pipes = format!("_msg:{key} {} {}", extraction(key), distinct(key));
            listings.push((kind, without_connections(), key, pipes));
        }
        for (kind, rows, field, pipes) in listings.into_iter().filter(|(kind, ..)| list.needs(*kind)) {
            let add = |row: &Fields| {
                let Some(value) = row.get(field).filter(|value| !value.is_empty()) else {
                    return;
                };
                tally.kinds.insert(kind);
                for place in list.candidates(kind, value) {
                    candidates.add(place, Selector::Own(kind, value.clone()));
                }
            };
            self.each(rows, &pipes, add).await?;
        }
        if list.needs(Kind::Address) || list.needs(Kind::Name) {
            let mut matches = Vec::new();
            let add = |row: &Fields| {
                let mut lookup = row.clone();
                let name = lookup.remove(Field::Name.name()).unwrap_or_default();
                matches.clear();
                list.find(&lookup, &mut matches, |kind| {
                    tally.kinds.insert(kind);
                });
                for found in &matches {
                    candidates.add(found.place, Selector::Lookup(name.clone()));
                }
            };
            let with_answers = "(mentions:* OR (!has_mentions:=1 (observation_type:=log OR _msg:answers)))";
            let pipes = format!("{with_answers} {}", distinct("observation_type, name, _msg"));
            self.each(Predicate::dns_and_dhcp(), &pipes, add).await?;
        }
        Ok(candidates)
    }

    /// Passes on each row of the answer. Divides the period until the answer of each part is whole.
    async fn each(
        &mut self,
        rows: Predicate,
        pipes: &str,
        mut take: impl FnMut(&Fields),
    ) -> Result<(), EngineError> {
        let mut periods = vec![period_of(self.filter)];
        while let Some(period) = periods.pop() {
            let of_period = Predicate::all([
                self.filter.clone(),
                rows.clone(),
                Predicate::During(period.start, period.end),
            ]);
            let query = format!("{} {pipes}", logsql::rows(&of_period));
            let answer = self.engine.query(&query, QUERY_TIMEOUT).await;
            let is_too_large = match &answer {
                Ok(found) => found.is_cut || found.rows.len() >= MAX_ROWS,
                Err(error) => matches!(error, EngineError::TimedOut(_) | EngineError::OutOfMemory),
            };
            let step = period.end.duration_since(period.start) / PARTS;
            if is_too_large && step.as_millis() > 0 {
                let at = |part: i32| {
                    if part == PARTS {
                        period.end
                    } else {
                        period.start + step * part
                    }
                };
                periods.extend((0..PARTS).map(|part| at(part)..at(part + 1)));
                continue;
            }
            self.is_cut |= is_too_large;
            answer?.rows.iter().for_each(&mut take);
        }
        Ok(())
    }
}

fn period_of(filter: &Predicate) -> Range<Timestamp> {
    let all = Timestamp::UNIX_EPOCH..LAST_TIME;
    filter.parts().iter().fold(all, |period, part| match part {
        Predicate::During(since, until) => period.start.max(*since)..period.end.min(*until),
        _ => period,
    })
}

fn without_connections() -> Predicate {
    let mut types = ObservationType::ALL.to_vec();
    types.retain(|type_| *type_ != ObservationType::Connection);
    Predicate::types(&types)
}

/// The pipe that gives a row the first string under this key of its details.
fn extraction(key: &str) -> String {
    format!(
        "| extract {} from _msg",
        quote(format_args!(r#""{key}":"<{key}>""#))
    )
}

/// Keeps of the details only what can match, so that rows that differ in sizes or IDs are one group.
fn grouping() -> String {
    let extractions = String::from_iter(indicator_keys().map(extraction));
    format!(
        "{extractions} | extract {} from _msg | format if ({}) \"<_msg>\" as lookup \
         | stats by (observation_type, flow.source.ip, flow.destination.ip, name, log, lookup, {}) \
         count_uniq_hash(id) total, min(_time) earliest, max(_time) latest",
        quote(r#"{"log":{"name":"<log>""#),
        condition(&Predicate::dns_and_dhcp()),
        Vec::from_iter(indicator_keys()).join(", "),
    )
}

/// A row that matches as those of a group do.
fn as_row(group: &Fields) -> Fields {
    let value = |key: &str| group.get(key).filter(|value| !value.is_empty());
    let details = value("lookup").cloned().unwrap_or_else(|| {
        let log = value("log").map(|name| format!(r#"{{"log":{{"name":"{name}","#));
        // A value that ends at an escaped quote ends with its backslash.
        let pair = |key| Some(format!(r#""{key}":"{}","#, value(key)?.trim_end_matches('\\')));
        log.into_iter().chain(indicator_keys().filter_map(pair)).collect()
    });
    let mut row = group.clone();
    row.insert(Field::Details.name().into(), details);
    row
}

fn parsed<T: std::str::FromStr>(row: &Fields, key: &str) -> Option<T> {
    row.get(key)?.parse().ok()
}
