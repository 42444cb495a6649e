//! The events that were decided lately, so that one that is delivered again is not counted again.

use std::collections::HashSet;

/// At least so many are known. A repeat of an older one is decided again, and is a duplicate if it led to a job.
const CAPACITY: usize = 100_000;

#[derive(Debug, Default)]
pub(super) struct KnownEvents {
    newer: HashSet<u128>,
    older: HashSet<u128>,
}

impl KnownEvents {
    pub fn contains(&self, id: u128) -> bool {
        self.newer.contains(&id) || self.older.contains(&id)
    }

    pub fn insert(&mut self, id: u128) {
        if self.newer.len() >= CAPACITY {
            std::mem::swap(&mut self.newer, &mut self.older);
            self.newer.clear();
        }
        self.newer.insert(id);
    }
}
