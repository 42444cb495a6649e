//! Answers the requests of the search API. A row can be stored more than once, so every list and count goes by `id`.

mod alerts;
mod blind_periods;
mod context;
mod follow;
mod host;
mod packets;
mod pods;
mod rules;
mod timeline;

use std::collections::{BTreeMap, HashSet};
use std::str::FromStr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use trawl_events::Observation;
use trawl_search::Filter;
use trawl_search::answer::{Coverage, Gap, Ranking, Records};
use trawl_search::filter::EVENT_TYPES;
use trawl_search::join::shift;
use trawl_search::row::{self, FORMAT, Fields};

use crate::engine::{Engine, EngineError};
use crate::logsql;
use crate::misdated_rows::FAR_PAST;
pub use follow::Follower;

/// The time that the engine gets for each query.
pub const TIMEOUT: Duration = Duration::from_secs(15);
const DAY: SignedDuration = SignedDuration::from_hours(24);
const MAX_GAPS: usize = 200;

/// One request of a user.
pub struct Search<'a> {
    engine: &'a Engine,
    now: Timestamp,
    unreadable: AtomicU64,
}

/// The period of a summary.
#[derive(Clone, Copy)]
struct Period {
    since: Timestamp,
    until: Timestamp,
}

impl<'a> Search<'a> {
    pub fn new(engine: &'a Engine, now: Timestamp) -> Self {
        Self {
            engine,
            now,
            unreadable: AtomicU64::new(0),
        }
    }

    /// The newest observations that match.
    ///
    /// # Errors
    /// A query failed.
    pub async fn records(self, filter: &Filter, limit: usize) -> Result<Records, EngineError> {
        let matching = logsql::observations(filter);
        let (mut newest, coverage) = tokio::try_join!(self.newest(&matching, limit), self.coverage(filter))?;
        newest.items.iter_mut().for_each(|record| filter.convert(record));
        let (packets, unlisted_rules) = tokio::join!(
            self.packets(&matching, &newest.items),
            self.unlisted_rules(filter, &newest)
        );
        Ok(Records {
            packets: packets?,
            unlisted_rules,
            observations: newest.items,
            truncated: newest.truncated,
            coverage: self.finish(coverage),
        })
    }

    /// One day, where the filter has no start.
    fn period(&self, filter: &Filter) -> Period {
        let until = filter.until.unwrap_or(self.now);
        let since = filter.since.unwrap_or(shift(until, -DAY));
        Period {
            since,
            until: until.max(since),
        }
    }

    async fn rows(&self, query: &str) -> Result<Vec<Fields>, EngineError> {
        Ok(self.engine.query(query, TIMEOUT).await?.rows)
    }

    /// Counts a row that `read` cannot use.
    fn read_all<T>(&self, rows: &[Fields], read: impl Fn(&Fields) -> Option<T>) -> Vec<T> {
        let items = Vec::from_iter(rows.iter().filter_map(read));
        self.unreadable
            .fetch_add((rows.len() - items.len()) as u64, Ordering::Relaxed);
        items
    }

    async fn newest(&self, matching: &str, limit: usize) -> Result<Ranking<Observation>, EngineError> {
        self.first(matching, "_time desc", limit).await
    }

    /// The first `limit` observations in this order.
    async fn first(
        &self,
        matching: &str,
        order: &str,
        limit: usize,
    ) -> Result<Ranking<Observation>, EngineError> {
        // Removing duplicates in the engine would make it read every row. So the query is repeated with more rows.
        let mut wanted = limit + limit / 4 + 2;
        loop {
            let query = format!("{matching} | sort by ({order}) limit {wanted}");
            let mut answer = self.engine.query(&query, TIMEOUT).await?;
            let (has_more, mut seen) = (answer.rows.len() >= wanted, HashSet::new());
            answer.rows.retain(|row| seen.insert(row.get("id").cloned()));
            if answer.rows.len() > limit || answer.is_cut || !has_more {
                let truncated = answer.rows.len() > limit || answer.is_cut;
                answer.rows.truncate(limit);
                let items = self.read_all(&answer.rows, row::read_observation);
                return Ok(Ranking { items, truncated });
            }
            wanted *= 4;
        }
    }

    /// The first `limit` rows of a query that ends with its order.
    async fn top<T>(
        &self,
        query: &str,
        limit: usize,
        read: impl Fn(&Fields) -> Option<T>,
    ) -> Result<Ranking<T>, EngineError> {
        let answer = self
            .engine
            .query(&format!("{query} limit {}", limit + 1), TIMEOUT)
            .await?;
        Ok(Ranking {
            items: self.read_all(&answer.rows[..answer.rows.len().min(limit)], read),
            truncated: answer.rows.len() > limit || answer.is_cut,
        })
    }

    /// The first day after the last long gap. A day that a wrong clock has dated long before the others must not make
    /// the time between them look stored.
    async fn start_after_gap(&self, stored: &str) -> Result<Option<Timestamp>, EngineError> {
        let query = format!("{stored} | stats by (_time:1d) count() total | sort by (_time)");
        let rows = self.rows(&query).await?;
        let days = Vec::from_iter(rows.iter().filter_map(|row| value::<Timestamp>(row, "_time")));
        let is_gap = |pair: &&[Timestamp]| pair[1] <= self.now && pair[1].duration_since(pair[0]) > FAR_PAST;
        Ok(days.windows(2).rfind(is_gap).map(|pair| pair[1]))
    }

    /// A coverage with only the times of the oldest and the newest observations.
    pub(crate) async fn stored_times(&self) -> Result<Coverage, EngineError> {
        let stored = format!(
            "{{format={},observation_type!={}}}",
            logsql::quote(FORMAT),
            logsql::quote(row::BLIND)
        );
        let query = |since| {
            let period = logsql::period(since, None);
            format!(
                "{stored}{period} | stats by (tap.name, observation_type) min(_time) oldest, max(_time) newest"
            )
        };
        let mut rows = self.rows(&query(None)).await?;
        let oldest = |row: &Fields| value::<Timestamp>(row, "oldest");
        let is_old = |time| self.now.duration_since(time) > FAR_PAST;
        if rows.iter().filter_map(oldest).any(is_old)
            && let Some(start) = self.start_after_gap(&stored).await?
        {
            rows = self.rows(&query(Some(start))).await?;
        }
        let is_event = |row: &&Fields| {
            EVENT_TYPES
                .iter()
                .any(|type_| type_.as_str() == text(row, "observation_type"))
        };
        let mut taps = BTreeMap::new();
        for (tap, time) in rows
            .iter()
            .filter_map(|row| Some((row.get("tap.name")?, oldest(row)?)))
        {
            let known = taps.entry(tap.clone()).or_insert(time);
            *known = time.min(*known);
        }
        taps.remove("");
        Ok(Coverage {
            stored_since: rows.iter().filter_map(oldest).min(),
            taps_stored_since: taps,
            events_since: rows.iter().filter(is_event).filter_map(oldest).min(),
            stored_until: rows.iter().filter_map(|row| value(row, "newest")).max(),
            ..Coverage::default()
        })
    }

    /// What the engine lacks of a search.
    ///
    /// # Errors
    /// A query failed.
    pub async fn coverage(&self, filter: &Filter) -> Result<Coverage, EngineError> {
        let second = |time: Option<Timestamp>, default| time.map_or(default, Timestamp::as_second).max(0);
        // The worker's gaps have no tap, and can concern any.
        let sensors = match logsql::sensors(filter) {
            all if all.is_empty() => all,
            some => logsql::any([some, logsql::one_of("sender", &[logsql::WORKER])]),
        };
        let gaps = format!(
            "{}{sensors} \"to\":>={} \"from\":<={} | uniq by (_time, sender, tap.name, target.node, _msg, \"from\", \"to\", \"count\") \
             | stats by (tap.name, target.node, _msg) min(\"from\") earliest, max(\"to\") latest, sum(\"count\") total \
             | sort by (total desc)",
            logsql::of_types(&[row::GAP]),
            second(filter.since, 0),
            second(filter.until, Timestamp::MAX.as_second()),
        );
        let (times, gaps, blind, without_pod_names) = tokio::try_join!(
            self.stored_times(),
            self.top(&gaps, MAX_GAPS, read_gap),
            self.blind_periods(filter, 0),
            self.unnamed(filter)
        )?;
        Ok(Coverage {
            gaps: gaps.items,
            blind_periods: blind.items,
            blind_periods_truncated: blind.truncated,
            without_pod_names,
            includes_eve_logs: filter.types.iter().any(|type_| type_.eve_log().is_some()),
            ..times
        })
    }

    fn finish(self, coverage: Coverage) -> Coverage {
        Coverage {
            unreadable: self.unreadable.into_inner(),
            ..coverage
        }
    }
}

fn value<T: FromStr>(row: &Fields, name: &str) -> Option<T> {
    row.get(name)?.parse().ok()
}

/// The engine leaves out empty fields.
fn text<'a>(row: &'a Fields, name: &str) -> &'a str {
    row.get(name).map_or("", String::as_str)
}

fn read_gap(row: &Fields) -> Option<Gap> {
    let time = |name| Timestamp::from_second(value(row, name)?).ok();
    Some(Gap {
        tap: text(row, "tap.name").into(),
        node: text(row, "target.node").into(),
        from: time("earliest")?,
        to: time("latest")?,
        count: value(row, "total")?,
        cause: text(row, "_msg").into(),
    })
}
