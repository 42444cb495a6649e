//! Follows observations in the order in which they reach the store.
//!
//! Their own times are no cursor: a connection has the time of its start, and a spool delivers late. Their receipts are,
//! but VictoriaLogs shows an insert only after some time, and in parts. So each poll counts the rows of recent inserts, and
//! fetches those inserts whose count has changed.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use jiff::Timestamp;
use trawl_search::Filter;
use trawl_search::answer::{BlindPeriod, Coverage, Update};
use trawl_search::delivery::{MAX_RECEIPTS, Receipt};
use trawl_search::plan::{Field, Grouping, Key, Measure, Order, Predicate, RowStore, Shape, Sort};
use trawl_search::row;
use trawl_text::shift;

use super::{DAY, Search, value};

/// Longer than an insert takes to show, and than the clocks of two workers differ.
const OVERLAP: Duration = Duration::from_secs(30);
/// Most rows of an update.
const MAX_ROWS: u64 = 2000;
/// A follower that is so many rows behind skips them, and so stays live in a flood.
const MAX_BACKLOG: u64 = 30 * MAX_ROWS;
/// One of so many polls also asks for blind periods.
const POLLS_PER_BLIND_QUERY: u64 = 10;

/// The oldest inserts whose rows fit into an update, and at least one.
fn next_inserts(mut waiting: BTreeMap<Receipt, u64>) -> BTreeMap<Receipt, u64> {
    let mut rows: u64 = waiting.values().sum();
    while (MAX_ROWS + 1..=MAX_BACKLOG).contains(&rows) && waiting.len() > 1 {
        rows -= waiting.pop_last().map_or(0, |(_, newest)| newest);
    }
    waiting
}

/// The position of one client.
#[derive(Debug)]
pub struct Follower {
    filter: Filter,
    matching: Predicate,
    polls: u64,
    first_receipt: Receipt,
    /// The result of the last query for them.
    blind_periods: Vec<BlindPeriod>,
    cursor: Receipt,
    /// Matching rows of each recent insert, when it was fetched.
    counts: BTreeMap<Receipt, u64>,
    /// Ids that were sent, with their newest receipt.
    sent: HashMap<String, Receipt>,
}

impl Follower {
    /// Begins a little before `cursor`, or before `now`. Without `since`, it leaves out what happened more than a day ago.
    pub fn new(filter: &Filter, cursor: Option<Receipt>, now: Timestamp) -> Self {
        let filter = Filter {
            since: filter.since.or(Some(shift(now, -DAY))),
            ..filter.clone()
        };
        let cursor = cursor.unwrap_or(now.as_microsecond().unsigned_abs());
        Self {
            matching: filter.predicate(),
            filter,
            polls: 0,
            first_receipt: cursor.saturating_sub(OVERLAP.as_micros() as u64),
            blind_periods: Vec::new(),
            cursor,
            counts: BTreeMap::new(),
            sent: HashMap::new(),
        }
    }

    /// What has arrived since the last call.
    ///
    /// # Errors
    /// A plan failed. The position is unchanged.
    pub async fn poll<S: RowStore>(&mut self, store: &S, now: Timestamp) -> Result<Update, S::Error> {
        let search = Search::new(store, now);
        let oldest = self.cursor.saturating_sub(OVERLAP.as_micros() as u64);
        self.counts.retain(|receipt, _| *receipt >= oldest);
        self.sent.retain(|_, receipt| *receipt >= oldest);
        let recent = self
            .matching
            .and(Predicate::Between(Field::Receipt, oldest..=u64::MAX));
        let by_receipt = Grouping {
            keys: vec![Key::Field(Field::Receipt)],
            measures: vec![Measure::Rows],
            order: vec![Sort::Ascending(Key::Field(Field::Receipt))],
            limit: Some(self.counts.len() + MAX_RECEIPTS),
            ..Grouping::default()
        };
        let read = |row: &_| value(row, Field::Receipt).zip(value(row, Measure::Rows));
        let counts = search.groups(&recent, by_receipt, read).await?.items.into_iter();
        let changed = counts.filter(|(receipt, rows)| self.counts.get(receipt) != Some(rows));
        let changed = next_inserts(changed.take(MAX_RECEIPTS).collect());
        let periods = match self.polls % POLLS_PER_BLIND_QUERY {
            0 => Some(
                search
                    .blind_periods(&self.filter, self.first_receipt)
                    .await?
                    .items,
            ),
            _ => None,
        };
        let mut update = Update::default();
        if !changed.is_empty() {
            let arrived = recent.and(Predicate::numbers(Field::Receipt, changed.keys().copied()));
            let oldest_first = Shape::Rows {
                order: Order::Oldest,
                limit: MAX_ROWS as usize,
            };
            let rows = search.run(&arrived, oldest_first).await?.rows;
            update.skipped = changed.values().sum::<u64>().saturating_sub(rows.len() as u64);
            for row in &rows {
                let (Some(mut observation), Some(receipt)) =
                    (row::read_observation(row), value(row, Field::Receipt))
                else {
                    update.skipped += 1;
                    continue;
                };
                if self.sent.insert(observation.id.clone(), receipt).is_none() {
                    self.filter.convert(&mut observation);
                    update.observations.push(observation);
                }
            }
        }
        if let Some(periods) = periods {
            update.blind_periods.extend(
                periods
                    .iter()
                    .filter(|period| !self.blind_periods.contains(period))
                    .cloned(),
            );
            self.blind_periods = periods;
        }
        self.polls += 1;
        self.cursor = changed.keys().copied().fold(self.cursor, Receipt::max);
        self.counts.extend(changed);
        update.cursor = self.cursor;
        update.damage = search.finish(Coverage::default()).damage;
        Ok(update)
    }
}
