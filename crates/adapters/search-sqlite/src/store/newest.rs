//! Tells when a scan has the newest or the oldest rows, although parts overlap and keys only approximate times.

use std::collections::BinaryHeap;

use jiff::Timestamp;
use trawl_search::plan::Order;

pub struct Threshold {
    pub order: Order,
    wanted: usize,
    /// The ranks of the best rows so far. A lower rank is better.
    best: BinaryHeap<i64>,
}

impl Threshold {
    pub fn new(order: Order, wanted: usize) -> Self {
        Self {
            order,
            wanted,
            best: BinaryHeap::new(),
        }
    }

    fn rank(&self, microsecond: i64) -> i64 {
        match self.order {
            Order::Newest => -microsecond,
            Order::Oldest | Order::Any => microsecond,
        }
    }

    pub fn add(&mut self, time: Timestamp) {
        self.best.push(self.rank(time.as_microsecond()));
        if self.best.len() > self.wanted {
            self.best.pop();
        }
    }

    /// Whether no row of this microsecond, or of a worse one, is wanted.
    pub fn excludes(&self, microsecond: i64) -> bool {
        let is_worse = |worst: &i64| self.order == Order::Any || self.rank(microsecond) > *worst;
        self.best.len() >= self.wanted && self.best.peek().is_none_or(is_worse)
    }
}
