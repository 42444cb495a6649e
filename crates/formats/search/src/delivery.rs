//! How sensors deliver rows through the worker. Both requests are `POST`, with the sensor's bearer token.
//!
//! The engine answers an insert before the rows are on its disk, and also when it has discarded some of them. So a sender
//! keeps each batch until a [`Check`] finds its rows in files. A worker without an engine answers both paths with 404.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

/// Takes rows as JSON lines in gzip, and answers with [`Inserted`].
pub const INSERT_PATH: &str = "/v1/observations";
/// Takes a [`Check`], and answers with [`Checked`].
pub const CHECK_PATH: &str = "/v1/observations/check";

/// A batch is complete when its rows have this many bytes.
pub const BATCH_BYTES: usize = 2 << 20;
/// Largest body of an insert: a complete batch that does not compress.
pub const MAX_INSERT_BYTES: usize = BATCH_BYTES + (256 << 10);
/// Most receipts of a check.
pub const MAX_RECEIPTS: usize = 256;

/// When the worker passed a batch on, in microseconds since the epoch. Each of its rows is stored with it.
pub type Receipt = u64;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Inserted {
    pub receipt: Receipt,
}

/// The earliest and the latest time of some rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Span {
    pub first: Timestamp,
    pub last: Timestamp,
}

impl Span {
    pub fn at(time: Timestamp) -> Self {
        Self {
            first: time,
            last: time,
        }
    }

    #[must_use]
    pub fn union(self, other: Self) -> Self {
        Self {
            first: self.first.min(other.first),
            last: self.last.max(other.last),
        }
    }
}

/// Asks how many rows of these inserts the engine has. Without receipts it asks whether the engine answers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Check {
    pub receipts: Vec<Receipt>,
    pub span: Span,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Checked {
    /// Whether some of the rows are only in the engine's memory. `rows` is then empty.
    pub in_memory: bool,
    /// The rows of each insert. One without rows is left out.
    pub rows: BTreeMap<Receipt, u64>,
    /// What the worker has last learned of the engine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub usage: Option<Usage>,
}

/// How far the engine reaches, and what it needs of its disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Usage {
    /// The time of the oldest observation. Absent: it has none.
    pub stored_since: Option<Timestamp>,
    /// These two are absent if the engine does not show its metrics.
    pub expected_reach_seconds: Option<u64>,
    pub disk: Option<DiskUsage>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskUsage {
    /// The size of its file system.
    pub total_bytes: u64,
    /// With less free space, it stops storing.
    pub keep_free_bytes: u64,
    /// What it will add at its present rate, until it has reached its size or its retention.
    pub growth_bytes: u64,
}
