//! The orders that wait for sensors. Each stays for a while, so that a lost answer loses none.

use std::collections::{HashSet, VecDeque};
use std::time::Duration;

use jiff::Timestamp;
use parking_lot::Mutex;
use tokio::sync::{oneshot, watch};

use trawl_policy::orders::{Coverage, JoinRequest, NumberedOrder, Order, Poll};

use crate::authenticate::SensorIdentity;

struct Entry {
    /// Microseconds since the epoch, so that the numbers of the next leader are higher.
    number: u64,
    tap_uid: String,
    node: String,
    order: Order,
    /// Takes the answer to a join.
    reply: Option<oneshot::Sender<Option<Coverage>>>,
}

impl Entry {
    fn is_for(&self, sensor: &SensorIdentity) -> bool {
        self.tap_uid == sensor.tap.uid.as_str() && self.node == sensor.node
    }

    /// A join is not sent once its event is decided.
    fn is_open(&self) -> bool {
        !matches!(self.order, Order::Join(_)) || self.reply.as_ref().is_some_and(|reply| !reply.is_closed())
    }
}

pub struct Orders {
    entries: watch::Sender<VecDeque<Entry>>,
    lifetime: Duration,
    /// Tap UID and node of the sensors that are too old for joins, or have missed one since their last poll. A
    /// sensor that has not polled yet is asked, because its backlog of alerts may reach a new leader first.
    silent: Mutex<HashSet<(String, String)>>,
}

fn number_at(time: Timestamp) -> u64 {
    time.as_microsecond().unsigned_abs()
}

impl Orders {
    pub fn new(lifetime: Duration) -> Self {
        Self {
            entries: watch::Sender::default(),
            silent: Mutex::default(),
            lifetime,
        }
    }

    pub fn add(&self, tap_uid: &str, node: &str, order: Order) {
        self.push(tap_uid, node, order, None);
    }

    /// Asks a sensor what a capture covers. `None` when that is not known within `timeout`.
    pub async fn join(
        &self,
        tap_uid: &str,
        node: &str,
        request: JoinRequest,
        timeout: Duration,
    ) -> Option<Coverage> {
        let sensor = (tap_uid.to_owned(), node.to_owned());
        let (reply, answer) = oneshot::channel();
        {
            let silent = self.silent.lock();
            (!silent.contains(&sensor))
                .then(|| self.push(tap_uid, node, Order::Join(request), Some(reply)))?;
        }
        let answer = tokio::time::timeout(timeout, answer).await;
        if answer.is_err() {
            tracing::warn!(
                node,
                "a sensor has not said in time whether a capture covers an event"
            );
            self.silent.lock().insert(sensor);
        }
        answer.ok()?.ok()?
    }

    /// Passes on the answers in a poll.
    pub fn add_poll(&self, sensor: &SensorIdentity, poll: &Poll) {
        let key = (sensor.tap.uid.as_str().to_owned(), sensor.node.clone());
        match poll.joins {
            Some(_) => self.silent.lock().remove(&key),
            None => self.silent.lock().insert(key),
        };
        self.entries.send_if_modified(|entries| {
            for entry in entries
                .iter_mut()
                .filter(|entry| entry.reply.is_some() && entry.is_for(sensor))
            {
                let answer = match &poll.joins {
                    Some(answers) => answers
                        .iter()
                        .find(|(number, _)| *number == entry.number)
                        .map(|(_, answer)| *answer),
                    None => Some(None),
                };
                if let Some(answer) = answer
                    && let Some(reply) = entry.reply.take()
                {
                    let _ = reply.send(answer);
                }
            }
            false
        });
    }

    fn push(
        &self,
        tap_uid: &str,
        node: &str,
        order: Order,
        reply: Option<oneshot::Sender<Option<Coverage>>>,
    ) {
        let now = Timestamp::now();
        self.entries.send_modify(|entries| {
            let number = number_at(now).max(entries.back().map_or(0, |last| last.number + 1));
            entries.retain(|entry| entry.number > number_at(now - self.lifetime));
            entries.push_back(Entry {
                number,
                tap_uid: tap_uid.into(),
                node: node.into(),
                order,
                reply,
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
        let is_new = |entry: &Entry| entry.number > after && entry.is_for(sensor) && entry.is_open();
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
