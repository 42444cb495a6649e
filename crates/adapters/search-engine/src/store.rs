//! Runs plans in the engine.

use std::collections::HashSet;
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use trawl_search::join::shift;
use trawl_search::plan::{Found, Grouping, Key, Listed, Order, Plan, Predicate, RowStore, Shape};

use crate::engine::{Engine, EngineError};
use crate::logsql::{self, groups};

/// Groupings of more rows are computed one at a time, if their rows were counted.
const MAX_CONCURRENT_ROWS: u64 = 25_000;

impl RowStore for Engine {
    type Error = EngineError;

    async fn run(
        &self,
        Plan {
            filter,
            shape,
            timeout,
        }: &Plan,
    ) -> Result<Found, EngineError> {
        let matching = logsql::rows(filter);
        match shape {
            Shape::Records { order, limit } => self.records(&matching, *order, *limit, *timeout).await,
            Shape::One => self.query(&first(&matching, Order::Any, 1), *timeout).await,
            Shape::Rows { order, limit } => self.query(&first(&matching, *order, *limit), *timeout).await,
            Shape::Groups(grouping) => self.groups(filter, grouping, *timeout).await,
            Shape::Occurring { key, values } => {
                self.query(&occurring(&matching, *key, values), *timeout).await
            }
        }
    }
}

impl Engine {
    /// Removing repeats in the engine would make it read every row. So the query is repeated with more rows.
    async fn records(
        &self,
        matching: &str,
        order: Order,
        limit: usize,
        timeout: Duration,
    ) -> Result<Found, EngineError> {
        let mut wanted = limit + limit / 4 + 2;
        loop {
            let mut found = self.query(&first(matching, order, wanted), timeout).await?;
            let (has_more, mut seen) = (found.rows.len() >= wanted, HashSet::new());
            found.rows.retain(|row| seen.insert(row.get("id").cloned()));
            if found.rows.len() > limit || found.is_cut || !has_more {
                return Ok(cut(found, limit));
            }
            wanted *= 4;
        }
    }

    async fn groups(
        &self,
        filter: &Predicate,
        grouping: &Grouping,
        timeout: Duration,
    ) -> Result<Found, EngineError> {
        let (since, rows) = match grouping.max_rows {
            Some(most) => self.start_of_newest(filter, most, timeout).await?,
            None => (None, 0),
        };
        let _turn = match rows > MAX_CONCURRENT_ROWS {
            true => Some(self.large_query.lock().await),
            false => None,
        };
        let matching = logsql::rows(&filter.and(Predicate::period(since, None)));
        let found = self.query(&groups::query(&matching, grouping), timeout).await?;
        Ok(Found {
            since,
            ..cut(found, grouping.limit.unwrap_or(usize::MAX))
        })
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

fn cut(mut found: Found, limit: usize) -> Found {
    found.is_cut |= found.rows.len() > limit;
    found.rows.truncate(limit);
    found
}

fn first(matching: &str, order: Order, limit: usize) -> String {
    match order {
        Order::Newest => format!("{matching} | sort by (_time desc) limit {limit}"),
        Order::Oldest => format!("{matching} | sort by (_time) limit {limit}"),
        Order::Any => format!("{matching} | limit {limit}"),
    }
}

fn occurring(matching: &str, key: Key, values: &Listed) -> String {
    let (derive, name, source) = (groups::derive(&[key]), key.name(), logsql::rows(&values.source));
    format!("{matching}{derive} | filter {name}:in({source}{derive} | uniq by ({name})) | uniq by ({name})")
}
