//! Each search as plans. A row can be stored more than once, so every list and count goes by `id`.

mod alerts;
mod blind_periods;
mod context;
mod coverage;
mod follow;
mod host;
mod hunt;
mod observed_names;
mod packets;
mod rules;
mod timeline;

use std::collections::BTreeSet;
use std::str::FromStr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::{join, try_join};
use jiff::{SignedDuration, Timestamp};
use parking_lot::Mutex;
use trawl_events::Observation;
use trawl_search::Filter;
use trawl_search::answer::{Coverage, Ranking, Records};
use trawl_search::plan::{Field, Found, Grouping, Key, Measure, Order, Plan, Predicate, RowStore, Shape};
use trawl_search::row::{self, Fields};
use trawl_text::shift;

pub use follow::Follower;

/// The time that a store gets for each plan.
pub const TIMEOUT: Duration = Duration::from_secs(15);
const DAY: SignedDuration = SignedDuration::from_hours(24);

/// One request of a user.
pub struct Search<'a, S> {
    store: &'a S,
    now: Timestamp,
    unreadable: AtomicU64,
    damage: Mutex<BTreeSet<String>>,
}

/// The period of a summary.
#[derive(Clone, Copy)]
struct Period {
    since: Timestamp,
    until: Timestamp,
}

impl<'a, S: RowStore> Search<'a, S> {
    pub fn new(store: &'a S, now: Timestamp) -> Self {
        Self {
            store,
            now,
            unreadable: AtomicU64::new(0),
            damage: Mutex::default(),
        }
    }

    /// The newest observations that match.
    ///
    /// # Errors
    /// A plan failed.
    pub async fn records(self, filter: &Filter, limit: usize) -> Result<Records, S::Error> {
        let matching = filter.predicate();
        let (mut newest, coverage) = try_join!(self.newest(&matching, limit), self.coverage(filter))?;
        newest.items.iter_mut().for_each(|record| filter.convert(record));
        let (packets, unlisted_rules) = join!(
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

    async fn run_within(
        &self,
        timeout: Duration,
        filter: &Predicate,
        shape: Shape,
    ) -> Result<Found, S::Error> {
        let filter = filter.clone();
        let mut found = self
            .store
            .run(&Plan {
                filter,
                shape,
                timeout,
            })
            .await?;
        self.damage.lock().extend(found.damage.drain(..));
        Ok(found)
    }

    async fn run(&self, filter: &Predicate, shape: Shape) -> Result<Found, S::Error> {
        self.run_within(TIMEOUT, filter, shape).await
    }

    /// Counts a row that `read` cannot use.
    fn read_all<T>(&self, found: &Found, read: impl Fn(&Fields) -> Option<T>) -> Ranking<T> {
        let items = Vec::from_iter(found.rows.iter().filter_map(read));
        self.unreadable
            .fetch_add((found.rows.len() - items.len()) as u64, Ordering::Relaxed);
        Ranking {
            items,
            truncated: found.is_cut,
        }
    }

    async fn newest(&self, matching: &Predicate, limit: usize) -> Result<Ranking<Observation>, S::Error> {
        self.first(matching, Order::Newest, limit).await
    }

    /// The first `limit` observations in this order.
    async fn first(
        &self,
        matching: &Predicate,
        order: Order,
        limit: usize,
    ) -> Result<Ranking<Observation>, S::Error> {
        let found = self.run(matching, Shape::Records { order, limit }).await?;
        Ok(self.read_all(&found, row::read_observation))
    }

    async fn groups<T>(
        &self,
        matching: &Predicate,
        grouping: Grouping,
        read: impl Fn(&Fields) -> Option<T>,
    ) -> Result<Ranking<T>, S::Error> {
        let found = self.run(matching, Shape::Groups(grouping)).await?;
        Ok(self.read_all(&found, read))
    }

    fn finish(self, coverage: Coverage) -> Coverage {
        Coverage {
            unreadable: self.unreadable.into_inner(),
            damage: self.damage.into_inner().into_iter().map(Into::into).collect(),
            ..coverage
        }
    }
}

/// A column of the answer to a plan.
trait Column: Copy {
    fn column(self) -> &'static str;
}

impl Column for Field {
    fn column(self) -> &'static str {
        self.name()
    }
}

impl Column for Key {
    fn column(self) -> &'static str {
        self.name()
    }
}

impl Column for Measure {
    fn column(self) -> &'static str {
        self.name()
    }
}

fn value<T: FromStr>(row: &Fields, column: impl Column) -> Option<T> {
    row.get(column.column())?.parse().ok()
}

/// A store leaves out empty fields.
fn text(row: &Fields, column: impl Column) -> &str {
    row.get(column.column()).map_or("", String::as_str)
}

/// The fields of [`Measure::NewestRow`].
fn newest_row(row: &Fields) -> Option<Fields> {
    serde_json::from_str(text(row, Measure::NewestRow)).ok()
}

fn keys<const N: usize>(fields: [Field; N]) -> Vec<Key> {
    fields.map(Key::Field).into()
}

/// The rows that are no observations have these types.
fn of_type(type_: &str) -> Predicate {
    Predicate::texts(Field::Type, [type_])
}

/// The second of a time, as the fields `from` and `to` have it.
fn second(time: Timestamp) -> u64 {
    time.as_second().max(0).unsigned_abs()
}
