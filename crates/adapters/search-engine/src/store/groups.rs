//! Runs a [`Grouping`] in as many queries as its limits need.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use trawl_search::delivery::Span;
use trawl_search::plan::{Found, Grouping, Measure, Predicate};
use trawl_search::row::Fields;
use trawl_text::shift;

use super::cut;
use crate::engine::{Engine, EngineError};
use crate::logsql::{self, groups};

/// Groupings of more rows are computed one at a time, if their rows were counted.
const MAX_CONCURRENT_ROWS: u64 = 25_000;
/// A grouping with at most so many groups reads their newest rows afterwards.
const FEW_GROUPS: usize = 100;
/// Each time lengthens the query, whose length has a limit.
const TIMES_PER_QUERY: usize = 16;

impl Engine {
    pub(super) async fn groups(
        &self,
        filter: &Predicate,
        grouping: &Grouping,
        timeout: Duration,
    ) -> Result<Found, EngineError> {
        let (since, rows) = match grouping.max_rows {
            Some(most) => match self.start_of_newest(filter, most, timeout).await? {
                (None, 0) if !grouping.keys.is_empty() => return Ok(Found::default()),
                counted => counted,
            },
            None => (None, 0),
        };
        let _turn = match rows > MAX_CONCURRENT_ROWS {
            true => Some(self.large_query.lock().await),
            false => None,
        };
        let filter = filter.and(Predicate::period(since, None));
        let has_few = grouping.limit.is_some_and(|limit| limit <= FEW_GROUPS);
        let found = match has_few && grouping.measures.contains(&Measure::NewestRow) {
            true => tokio::time::timeout(timeout, self.with_newest_rows(&filter, grouping, timeout))
                .await
                .map_err(|_| EngineError::TimedOut(timeout))??,
            false => self.grouped(&filter, grouping, timeout).await?,
        };
        Ok(Found { since, ..found })
    }

    async fn grouped(
        &self,
        filter: &Predicate,
        grouping: &Grouping,
        timeout: Duration,
    ) -> Result<Found, EngineError> {
        let found = self
            .query(&groups::query(&logsql::rows(filter), grouping), timeout)
            .await?;
        Ok(cut(found, grouping.limit.unwrap_or(usize::MAX)))
    }

    /// For [`Measure::NewestRow`], the engine unpacks every field of every row. So this asks for the times of these rows first.
    async fn with_newest_rows(
        &self,
        filter: &Predicate,
        grouping: &Grouping,
        timeout: Duration,
    ) -> Result<Found, EngineError> {
        let mut with_times = grouping.clone();
        with_times
            .measures
            .retain(|own| ![Measure::NewestRow, Measure::Latest].contains(own));
        with_times.measures.push(Measure::Latest);
        let mut found = self.grouped(filter, &with_times, timeout).await?;
        let latest = |group: &Fields| group.get(Measure::Latest.name())?.parse::<Timestamp>().ok();
        // Neighbours in time share the blocks of the engine.
        let mut by_time = Vec::from_iter(&mut found.rows);
        by_time.sort_by_cached_key(|group| latest(group));
        let only_rows = Grouping {
            keys: grouping.keys.clone(),
            measures: vec![Measure::NewestRow],
            ..Grouping::default()
        };
        for part in by_time.chunks_mut(TIMES_PER_QUERY) {
            let times = part.iter().filter_map(|group| latest(group));
            let times = Predicate::any(times.map(|time| Predicate::within(Span::at(time))));
            let newest = self.grouped(&filter.and(times), &only_rows, timeout).await?;
            found.is_cut |= newest.is_cut;
            for row in newest.rows {
                let has_keys = |group: &Fields| {
                    grouping
                        .keys
                        .iter()
                        .all(|key| group.get(key.name()) == row.get(key.name()))
                };
                if let Some(group) = part.iter_mut().find(|group| has_keys(group)) {
                    group.extend(row);
                }
            }
        }
        Ok(found)
    }

    /// The earliest second since which at most `most` rows match, if more match in all, and their number.
    async fn start_of_newest(
        &self,
        filter: &Predicate,
        most: u64,
        timeout: Duration,
    ) -> Result<(Option<Timestamp>, u64), EngineError> {
        let (mut room, mut start, mut end) = (most, None, None);
        // Finds the hour that exceeds the limit, and then the second within it.
        for seconds in [3600, 1] {
            let matching = logsql::rows(&filter.and(Predicate::period(start, end)));
            let query =
                format!("{matching} | stats by (_time:{seconds}s) count() total | sort by (_time desc)");
            let buckets = self.query(&query, timeout).await?.rows;
            let exceeding = buckets.iter().find(|bucket| {
                let left = room.checked_sub(
                    bucket
                        .get("total")
                        .and_then(|total| total.parse().ok())
                        .unwrap_or(0),
                );
                room = left.unwrap_or(room);
                left.is_none()
            });
            let Some(bucket) = exceeding else { break };
            start = bucket.get("_time").and_then(|time| time.parse().ok());
            end = start.map(|start| shift(start, SignedDuration::from_secs(seconds)));
        }
        Ok((end, most - room))
    }
}
