//! The orders that wait for sensors. Each stays for a while, so that a lost answer loses none.

use std::collections::VecDeque;
use std::time::Duration;

use jiff::Timestamp;
use tokio::sync::watch;
use trawl_policy::orders::{NumberedOrder, Order};

use crate::authenticate::SensorIdentity;

struct Entry {
    /// Microseconds since the epoch, so that the numbers of the next leader are higher.
    number: u64,
    tap_uid: String,
    node: String,
    order: Order,
}

pub struct Orders {
    entries: watch::Sender<VecDeque<Entry>>,
    lifetime: Duration,
}

fn number_at(time: Timestamp) -> u64 {
    time.as_microsecond().unsigned_abs()
}

impl Orders {
    pub fn new(lifetime: Duration) -> Self {
        Self {
            entries: watch::Sender::default(),
            lifetime,
        }
    }

    pub fn add(&self, tap_uid: &str, node: &str, order: Order) {
        let now = Timestamp::now();
        self.entries.send_modify(|entries| {
            let number = number_at(now).max(entries.back().map_or(0, |last| last.number + 1));
            entries.retain(|entry| entry.number > number_at(now - self.lifetime));
            entries.push_back(Entry {
                number,
                tap_uid: tap_uid.into(),
                node: node.into(),
                order,
            });
        });
    }

    /// Waits for the orders of a sensor that follow the one with the number `after`.
    pub async fn next(&self, sensor: &SensorIdentity, after: u64) -> Vec<NumberedOrder> {
        // A number that is not here is that of an expired order, or of another leader with another clock.
        let after = if self.entries.borrow().iter().any(|entry| entry.number == after) {
            after
        } else {
            0
        };
        let after = after.max(number_at(Timestamp::now() - self.lifetime));
        let is_new = |entry: &Entry| {
            entry.number > after && entry.tap_uid == sensor.tap.uid.as_str() && entry.node == sensor.node
        };
        let mut changes = self.entries.subscribe();
        let Ok(entries) = changes.wait_for(|entries| entries.iter().any(is_new)).await else {
            return Vec::new();
        };
        entries
            .iter()
            .filter(|entry| is_new(entry))
            .map(|entry| (entry.number, entry.order.clone()))
            .collect()
    }
}
