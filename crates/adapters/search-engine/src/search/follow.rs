//! Follows observations in the order in which they reach the engine.
//!
//! Their own times are no cursor: a connection has the time of its start, and a spool delivers late. Their receipts are,
//! but the engine shows an insert only after some time, and in parts. So each poll counts the rows of recent inserts, and
//! fetches those inserts whose count has changed.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use jiff::Timestamp;
use trawl_search::Filter;
use trawl_search::answer::{BlindPeriod, Update};
use trawl_search::delivery::{MAX_RECEIPTS, Receipt};
use trawl_search::join::shift;
use trawl_search::row;

use super::{DAY, Search, TIMEOUT, value};
use crate::engine::{Engine, EngineError};
use crate::logsql;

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
    matching: String,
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
            matching: logsql::observations(&filter),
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
    /// A query failed. The position is unchanged.
    pub async fn poll(&mut self, engine: &Engine) -> Result<Update, EngineError> {
        let oldest = self.cursor.saturating_sub(OVERLAP.as_micros() as u64);
        self.counts.retain(|receipt, _| *receipt >= oldest);
        self.sent.retain(|_, receipt| *receipt >= oldest);
        let recent = format!("{} receipt:>={oldest}", self.matching);
        let limit = self.counts.len() + MAX_RECEIPTS;
        let counts = format!("{recent} | stats by (receipt) count() total | sort by (receipt) limit {limit}");
        let counts = engine.query(&counts, TIMEOUT).await?.rows;
        let counts = counts
            .iter()
            .filter_map(|row| Some((value(row, "receipt")?, value(row, "total")?)));
        let changed = counts.filter(|(receipt, rows)| self.counts.get(receipt) != Some(rows));
        let changed = next_inserts(changed.take(MAX_RECEIPTS).collect());
        let periods = match self.polls % POLLS_PER_BLIND_QUERY {
            0 => Some(
                Search::new(engine, Timestamp::now())
                    .blind_periods(&self.filter, self.first_receipt)
                    .await?
                    .items,
            ),
            _ => None,
        };
        let mut update = Update::default();
        if !changed.is_empty() {
            let receipts = logsql::one_of("receipt", &Vec::from_iter(changed.keys()));
            let query = format!("{recent}{receipts} | sort by (_time) limit {MAX_ROWS}");
            let rows = engine.query(&query, TIMEOUT).await?.rows;
            update.skipped = changed.values().sum::<u64>().saturating_sub(rows.len() as u64);
            for row in &rows {
                let (Some(mut observation), Some(receipt)) =
                    (row::read_observation(row), value(row, "receipt"))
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
        Ok(update)
    }
}
