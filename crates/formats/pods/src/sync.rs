//! Copies the worker's table: `docs/contributing/cluster/sensor-worker.md`.

use std::ops::Bound::{Excluded, Unbounded};
use std::ops::RangeInclusive;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::{Assignment, PodTable};

/// Takes a [`Cursor`], and answers with an [`Update`].
pub const PATH: &str = "/v1/pods";
/// Assignments in one update.
const PAGE: usize = 1000;

/// How much of which table a copy has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Cursor {
    /// Identifies a process of the worker. 0 in the first request.
    pub instance: u64,
    /// The table's revision when the copy began.
    pub began_at: u64,
    pub after: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Update {
    pub cursor: Cursor,
    /// Whether the copy begins anew, so that it will not learn the ends of its present assignments.
    pub is_restart: bool,
    pub assignments: Vec<Assignment>,
    pub has_more: bool,
    pub watched: Vec<RangeInclusive<Timestamp>>,
    pub evicted_until: Option<Timestamp>,
    /// Why the worker does not watch pods now.
    pub problem: Option<String>,
}

impl PodTable {
    /// The next changes for a copy. `instance` is not 0.
    pub fn changes(&self, instance: u64, mut cursor: Cursor, problem: Option<String>) -> Update {
        let is_restart =
            cursor.instance != instance || self.highest_evicted > cursor.after.max(cursor.began_at);
        if is_restart {
            cursor = Cursor {
                instance,
                began_at: self.revision,
                after: 0,
            };
        }
        let mut changed = self.assignments.range((Excluded(cursor.after), Unbounded));
        let assignments = changed.by_ref().take(PAGE).map(|(_, own)| own.clone()).collect();
        let next = changed.next();
        cursor.after = next.map_or(self.revision, |(revision, _)| revision - 1);
        Update {
            cursor,
            is_restart,
            assignments,
            has_more: next.is_some(),
            watched: self.watched.clone(),
            evicted_until: self.evicted_until,
            problem,
        }
    }

    /// Updates a copy. It keeps what an earlier worker has told it.
    pub fn apply(&mut self, update: &Update) {
        if update.is_restart {
            self.interrupt();
        }
        for assignment in &update.assignments {
            self.insert(assignment.clone());
        }
        self.evicted_until = self.evicted_until.max(update.evicted_until);
        if !update.has_more {
            for period in &update.watched {
                self.confirm(period.clone());
            }
            self.is_live = update.problem.is_none();
        }
    }
}
