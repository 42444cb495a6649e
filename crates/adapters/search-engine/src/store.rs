//! Runs plans in the engine.

mod groups;

use std::collections::HashSet;
use std::time::Duration;

use jiff::Timestamp;
use trawl_search::delivery::Span;
use trawl_search::filter::Position;
use trawl_search::plan::{Field, Found, Key, Listed, Order, Plan, Predicate, RowStore, Shape};
use trawl_search::row::Fields;

use crate::engine::{Engine, EngineError};
use crate::logsql;

/// Most rows of one time that a query asks for.
const ROWS_PER_PART: usize = 1000;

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
            Shape::Records { order, limit } => self.records(filter, *order, *limit, *timeout).await,
            Shape::One => self.query(&first(&matching, Order::Any, 1), *timeout).await,
            Shape::Rows { order, limit } => self.query(&first(&matching, *order, *limit), *timeout).await,
            Shape::Groups(grouping) => self.groups(filter, grouping, *timeout).await,
            Shape::Occurring { key, values } => {
                self.query(&occurring(&matching, *key, values), *timeout).await
            }
            Shape::Sightings(list) => self.sightings(filter, list).await,
        }
    }
}

impl Engine {
    /// Removing repeats in the engine would make it read every row. So the query is repeated with more rows.
    async fn records(
        &self,
        filter: &Predicate,
        order: Order,
        limit: usize,
        timeout: Duration,
    ) -> Result<Found, EngineError> {
        let (matching, mut wanted) = (logsql::rows(filter), limit + limit / 4 + 2);
        loop {
            let mut found = self.query(&first(&matching, order, wanted), timeout).await?;
            let has_more = found.rows.len() >= wanted;
            sort_once_each(&mut found.rows, order);
            if let Some(tied) = tied_time(&found, has_more, limit).filter(|_| order != Order::Any) {
                // One more row tells whether the list is cut.
                let size = found.rows.len().min(limit + 1);
                found
                    .rows
                    .retain(|row| position(row).is_none_or(|own| own.time != tied));
                let (same_time, missing) = (
                    filter.and(Predicate::within(Span::at(tied))),
                    size - found.rows.len(),
                );
                found
                    .rows
                    .extend(self.in_order_of_ids(&same_time, order, missing, timeout).await?);
                found.rows.truncate(size);
            }
            if found.rows.len() > limit || found.is_cut || !has_more {
                return Ok(cut(found, limit));
            }
            wanted *= 4;
        }
    }

    /// At least the first `wanted` rows of one time, in the order of their IDs. The engine sorts runs of digits as numbers,
    /// so this divides the IDs until each part fits into an answer.
    async fn in_order_of_ids(
        &self,
        same_time: &Predicate,
        order: Order,
        wanted: usize,
        timeout: Duration,
    ) -> Result<Vec<Fields>, EngineError> {
        let (mut parts, mut rows) = (vec![0..=u128::MAX], Vec::new());
        while let Some(part) = parts.pop().filter(|_| rows.len() < wanted) {
            let matching = logsql::rows(&same_time.and(Predicate::Ids(part.clone())));
            let mut found = self
                .query(&first(&matching, Order::Any, ROWS_PER_PART), timeout)
                .await?;
            let is_whole = part.start() == part.end() || (found.rows.len() < ROWS_PER_PART && !found.is_cut);
            sort_once_each(&mut found.rows, order);
            let Some(middle) = found
                .rows
                .get(found.rows.len() / 2)
                .and_then(position)
                .filter(|_| !is_whole)
            else {
                rows.extend(found.rows);
                continue;
            };
            let middle = middle.id.0;
            let mut thirds = [
                middle.checked_sub(1).map(|end| *part.start()..=end),
                Some(middle..=middle),
                middle.checked_add(1).map(|start| start..=*part.end()),
            ];
            if order == Order::Oldest {
                thirds.reverse();
            }
            parts.extend(thirds.into_iter().flatten().filter(|third| !third.is_empty()));
        }
        Ok(rows)
    }
}

/// The time of the last rows, if a page of `limit` rows ends among them and the engine may have left out others of that time.
fn tied_time(found: &Found, has_more: bool, limit: usize) -> Option<Timestamp> {
    let time = |rows: &[Fields]| Some(position(rows.last()?)?.time);
    let page = &found.rows[..limit.min(found.rows.len())];
    let is_full = found.is_cut || has_more && found.rows.len() > limit;
    time(&found.rows).filter(|last| is_full && time(page) == Some(*last))
}

fn position(row: &Fields) -> Option<Position> {
    Some(Position {
        time: row.get(Field::Time.name())?.parse().ok()?,
        id: row.get(Field::Id.name())?.parse().ok()?,
    })
}

fn sort_once_each(rows: &mut Vec<Fields>, order: Order) {
    let mut seen = HashSet::new();
    rows.retain(|row| seen.insert(row.get(Field::Id.name()).cloned()));
    rows.sort_by_cached_key(position);
    if order == Order::Newest {
        rows.reverse();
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
    let (derive, name) = (logsql::groups::derive(&[key]), key.name());
    let listed = format!("in({}{derive} | uniq by ({name}))", logsql::rows(&values.source));
    let pair_filter = logsql::groups::pair_filter(key, &listed);
    format!("{matching}{pair_filter}{derive} | filter {name}:{listed} | uniq by ({name})")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_are_tied_only_where_a_full_page_ends_in_their_time() {
        let tied = |is_cut, has_more, limit| {
            let row = |second| {
                let time = Timestamp::constant(second, 0).to_string();
                Fields::from([("_time".into(), time), ("id".into(), "0".repeat(32))])
            };
            let rows = [9, 7, 7].map(row).into();
            let found = Found {
                rows,
                is_cut,
                ..Found::default()
            };
            tied_time(&found, has_more, limit).map(Timestamp::as_second)
        };
        assert_eq!([tied(false, true, 2), tied(true, false, 100)], [Some(7); 2]);
        assert_eq!(
            [tied(false, true, 1), tied(false, false, 2), tied(false, true, 3)],
            [None; 3]
        );
    }
}
