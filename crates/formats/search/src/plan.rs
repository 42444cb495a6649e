//! What a search asks of a store. Each store translates a [`Plan`] into its own language, and knows no search.

mod details;
mod field;
mod predicate;

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;

use crate::hunt::{Matcher, Tally};
use crate::row::Fields;
pub(crate) use details::in_json;
pub use details::{
    Detail, DetailPattern, Extraction, HASH, Hint, Mention, NamePattern, PATH, SUBTYPES, indicator_keys,
    indicators, mention_word, mentions,
};
pub use field::{Field, Row, Value};
pub use predicate::Predicate;

/// Keeps rows, and runs plans on them. A store may have a row more than once.
pub trait RowStore: Sync {
    type Error: Send;

    /// # Errors
    /// The store has no answer, or none within the plan's time.
    fn run(&self, plan: &Plan) -> impl Future<Output = Result<Found, Self::Error>> + Send;
}

#[derive(Clone, Debug)]
pub struct Plan {
    pub filter: Predicate,
    pub shape: Shape,
    pub timeout: Duration,
}

#[derive(Clone, Debug)]
pub enum Shape {
    /// Whole rows, each `id` once, in the order of their [`Position`](crate::filter::Position).
    Records { order: Order, limit: usize },
    /// Any one row. A store that finds none fails if it could not read all of its rows.
    One,
    /// Whole rows with their repeats.
    Rows { order: Order, limit: usize },
    /// One row for each group, with its keys and measures under their names.
    Groups(Grouping),
    /// One row for each of the `values` that a matching row has.
    Occurring { key: Key, values: Listed },
    /// No rows, but [`Found::tally`] of these indicators. The answer is cut if the period has too many values for the store.
    Sightings(Arc<Matcher>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Order {
    Newest,
    Oldest,
    /// Whichever rows are found first.
    Any,
}

/// More values than the text of a query can hold.
#[derive(Clone, Debug)]
pub struct Listed {
    pub values: std::collections::HashSet<Value<'static>>,
    /// Rows that have all of the values. A store may use their values instead, and so find more.
    pub source: Predicate,
}

#[derive(Clone, Debug, Default)]
pub struct Grouping {
    pub keys: Vec<Key>,
    pub measures: Vec<Measure>,
    /// The keys decide among groups that are equal in these.
    pub order: Vec<Sort>,
    /// Applied in turn, before `limit`: so many of the groups that agree in these keys stay.
    pub shares: Vec<(usize, Vec<Key>)>,
    pub limit: Option<usize>,
    /// Of more matching rows, only the newest whole seconds that have at most so many are grouped.
    pub max_rows: Option<u64>,
}

/// A value by which rows are grouped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Key {
    Field(Field),
    /// The start of the period of so many seconds that the row is in.
    Bucket(u32),
    /// Each of the two addresses, so that a row can be in two groups. Only as the single key, with [`Measure::Records`].
    EitherAddress,
    /// The address at the other end from this one.
    Peer(IpAddr),
    /// The lower of the two ports.
    Service,
    /// The type, with Suricata's `log` records of DNS, TLS and HTTP under their own.
    OwnType,
    /// The name of a record that is no alert.
    NameUnlessAlert,
    Path,
    Hash,
}

impl Key {
    pub fn name(self) -> &'static str {
        match self {
            Self::Field(field) => field.name(),
            Self::Bucket(_) => Field::Time.name(),
            Self::EitherAddress => "address",
            Self::Peer(_) => "peer",
            Self::Service => "service",
            Self::OwnType => Field::Type.name(),
            Self::NameUnlessAlert => Field::Name.name(),
            Self::Path => "path",
            Self::Hash => "hash",
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Measure {
    /// Counts the rows with their repeats.
    Rows,
    /// Counts each `id` once.
    Records,
    /// The same, but a store may count the repeats of a group with more records than this.
    RecordsUpTo(u64),
    /// Takes each row once.
    Sum(Field),
    Least(Field),
    Greatest(Field),
    Earliest,
    Latest,
    /// The `id` of the oldest row.
    FirstId,
    /// The fields of the newest row, as a JSON object.
    NewestRow,
}

impl Measure {
    pub fn name(self) -> &'static str {
        match self {
            Self::Rows | Self::Records | Self::RecordsUpTo(_) => "total",
            Self::Sum(_) => "summed",
            Self::Least(_) => "least",
            Self::Greatest(_) => "greatest",
            Self::Earliest => "earliest",
            Self::Latest => "latest",
            Self::FirstId => "first_id",
            Self::NewestRow => "newest",
        }
    }
}

/// Each names keys and measures of its grouping.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sort {
    Ascending(Key),
    Descending(Measure),
    /// By the distance of [`Measure::Earliest`] from this second.
    Nearest(Timestamp),
    /// By the difference of [`Measure::Greatest`] and [`Measure::Least`], descending.
    Longest,
}

/// The answer to a [`Plan`].
#[derive(Debug, Default)]
pub struct Found {
    pub rows: Vec<Fields>,
    /// Whether more rows match than the limit of [`Shape::Records`] or of a grouping, or than the store can return.
    pub is_cut: bool,
    /// The start of the rows that were grouped, if [`Grouping::max_rows`] left older ones out.
    pub since: Option<Timestamp>,
    /// One sentence for each part of the store that could not be read.
    pub damage: Vec<String>,
    pub tally: Tally,
}
