//! The orders to archive the flows of drops. Drops can be thousands a second, so each sensor has a bounded queue of these
//! orders beside its reservations. An order stays until a poll confirms it.

use std::collections::{HashMap, VecDeque};
use std::time::{Duration, Instant};

use jiff::Timestamp;
use parking_lot::Mutex;
use tokio::sync::watch;
use trawl_policy::archive::ArchiveRequest;
use trawl_policy::orders::{NumberedOrder, Order};

const MAX_WAITING: usize = 2048;
const MAX_PER_ANSWER: usize = 256;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Recipient {
    pub tap_uid: String,
    pub node: String,
}

struct Entry {
    /// Nanoseconds since the epoch, so that no other leader has used it.
    number: u64,
    added: Instant,
    request: ArchiveRequest,
}

#[derive(Default)]
pub struct ArchiveOrders(Mutex<HashMap<Recipient, watch::Sender<VecDeque<Entry>>>>);

impl ArchiveOrders {
    /// Returns whether an order had to make room. That is the oldest, whose packets leave the history first.
    pub fn add(&self, recipient: Recipient, request: ArchiveRequest) -> bool {
        let (now, mut evicted) = (u64::try_from(Timestamp::now().as_nanosecond()).unwrap_or(1), None);
        self.0.lock().entry(recipient).or_default().send_modify(|queue| {
            let number = now.max(queue.back().map_or(0, |last| last.number + 1));
            if queue.len() == MAX_WAITING {
                evicted = queue.pop_front();
            }
            queue.push_back(Entry {
                number,
                added: Instant::now(),
                request,
            });
        });
        evicted.is_some()
    }

    /// Removes the orders up to the number `after` at once. The future waits for further ones.
    pub fn next(&self, recipient: Recipient, after: u64) -> impl Future<Output = Vec<NumberedOrder>> + use<> {
        let mut queues = self.0.lock();
        let queue = queues.entry(recipient).or_default();
        queue.send_modify(|queue| {
            let last = queue.iter().position(|entry| entry.number == after);
            queue.drain(..last.map_or(0, |last| last + 1));
        });
        let mut changes = queue.subscribe();
        async move {
            let Ok(queue) = changes.wait_for(|queue| !queue.is_empty()).await else {
                return Vec::new();
            };
            let order = |entry: &Entry| (entry.number, Order::Archive(Box::new(entry.request.clone())));
            queue.iter().take(MAX_PER_ANSWER).map(order).collect()
        }
    }

    /// Removes the orders that no poll has confirmed within `lifetime`, and returns the recipient of each.
    pub fn expire(&self, lifetime: Duration) -> Vec<Recipient> {
        let mut expired = Vec::new();
        self.0.lock().retain(|recipient, queue| {
            queue.send_if_modified(|queue| {
                let count = queue.partition_point(|entry| entry.added.elapsed() >= lifetime);
                expired.extend(queue.drain(..count).map(|_| recipient.clone()));
                false
            });
            !queue.is_closed() || !queue.borrow().is_empty()
        });
        expired
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use serde_json::json;

    use super::*;

    fn on(node: &str) -> Recipient {
        Recipient {
            tap_uid: "tap".into(),
            node: node.into(),
        }
    }

    fn request() -> ArchiveRequest {
        let request = json!({"id": "", "fingerprint": "", "time": Timestamp::UNIX_EPOCH, "isLate": false, "vlans": [],
            "ruleId": 0, "severity": 2, "retention": Duration::ZERO, "snaplen": 0, "maxFlowBytes": 0, "description": ""});
        serde_json::from_value(request).unwrap()
    }

    #[test]
    fn order_is_repeated_to_its_own_sensor_until_confirmed() {
        let orders = ArchiveOrders::default();
        let poll = |node, after| orders.next(on(node), after).now_or_never();
        let waiting = orders.next(on("a"), 0);
        orders.expire(Duration::ZERO);
        orders.add(on("a"), request());
        let sent = waiting.now_or_never().unwrap();
        assert_eq!(poll("b", 0), None);
        assert_eq!(poll("a", u64::MAX).unwrap(), sent, "after another leader");
        assert_eq!(poll("a", sent[0].0), None);
        assert_eq!(orders.expire(Duration::ZERO), []);
    }

    #[test]
    fn every_undelivered_order_of_a_storm_is_counted() {
        let orders = ArchiveOrders::default();
        let evicted = (0..MAX_WAITING + 5).filter(|_| orders.add(on("a"), request()));
        assert_eq!(evicted.count(), 5);
        assert!(!orders.add(on("b"), request()));
        assert_eq!(orders.expire(Duration::MAX), []);
        assert_eq!(orders.expire(Duration::ZERO).len(), MAX_WAITING + 1);
        assert!(orders.0.lock().is_empty());
    }
}
