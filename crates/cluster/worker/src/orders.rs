//! The orders that wait for sensors. Each stays for a while, so that a lost answer loses none.

use std::collections::{HashMap, VecDeque};
use std::time::{Duration, Instant};

use jiff::Timestamp;
use parking_lot::Mutex;
use tokio::sync::{oneshot, watch};

use trawl_policy::orders::{Coverage, JoinRequest, NumberedOrder, Order, Poll};
use trawl_search::answer::Records;
use trawl_search::archives::ArchiveQuery;

use crate::authenticate::SensorIdentity;

/// How long a sensor counts as silent, if it misses a join and never polls again.
const SILENCE_KEPT_FOR: Duration = Duration::from_secs(3600);

/// Takes the answer to an order.
enum Reply {
    Join(oneshot::Sender<Option<Coverage>>),
    Search(oneshot::Sender<Records>),
}

struct Entry {
    /// Microseconds since the epoch, so that the numbers of the next leader are higher.
    number: u64,
    tap_uid: String,
    node: String,
    order: Order,
    reply: Option<Reply>,
}

impl Entry {
    fn is_for(&self, sensor: &SensorIdentity) -> bool {
        self.tap_uid == sensor.tap.uid.as_str() && self.node == sensor.node
    }

    /// Whether it is still to be sent. A join or a search is not, after its caller has stopped waiting.
    fn is_open(&self) -> bool {
        match &self.reply {
            Some(Reply::Join(reply)) => !reply.is_closed(),
            Some(Reply::Search(reply)) => !reply.is_closed(),
            None => !matches!(self.order, Order::Join(_) | Order::SearchArchive(_)),
        }
    }

    /// Passes on the answer to a join, if a poll of its sensor has one.
    fn answer(&mut self, poll: &Poll) {
        if let Some((_, coverage)) = poll.joins.iter().find(|(number, _)| *number == self.number)
            && let Some(Reply::Join(reply)) = self.reply.take_if(|reply| matches!(reply, Reply::Join(_)))
        {
            let _ = reply.send(*coverage);
        }
    }
}

pub struct Orders {
    entries: watch::Sender<VecDeque<Entry>>,
    lifetime: Duration,
    /// Tap UID and node of the sensors that have missed a join since their last poll. A sensor that has not polled
    /// yet is asked, because its backlog of alerts may reach a new leader first.
    silent: Mutex<HashMap<(String, String), Instant>>,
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
            (!silent.contains_key(&sensor))
                .then(|| self.push(tap_uid, node, Order::Join(request), Some(Reply::Join(reply))))?;
        }
        let answer = tokio::time::timeout(timeout, answer).await;
        if answer.is_err() {
            tracing::warn!(
                node,
                "a sensor has not said in time whether a capture covers an event"
            );
            self.add_silent(sensor);
        }
        answer.ok()?.ok()?
    }

    fn add_silent(&self, sensor: (String, String)) {
        let mut silent = self.silent.lock();
        silent.retain(|_, since| since.elapsed() < SILENCE_KEPT_FOR);
        silent.insert(sensor, Instant::now());
    }

    /// Has a sensor search its archive. The error says why there is no answer.
    pub async fn search(
        &self,
        tap_uid: &str,
        node: &str,
        query: &ArchiveQuery,
    ) -> Result<Records, &'static str> {
        let (reply, answer) = oneshot::channel();
        let order = Order::SearchArchive(Box::new(query.clone()));
        self.push(tap_uid, node, order, Some(Reply::Search(reply)));
        match tokio::time::timeout(self.lifetime, answer).await {
            Ok(Ok(records)) => Ok(records),
            _ => Err("its sensor has not answered in time"),
        }
    }

    /// Passes on what a sensor has found for one of its own orders.
    pub fn add_found(&self, sensor: &SensorIdentity, number: u64, records: Records) {
        self.entries.send_if_modified(|entries| {
            let own = entries
                .iter_mut()
                .find(|entry| entry.number == number && entry.is_for(sensor));
            let reply = own.and_then(|entry| entry.reply.take_if(|reply| matches!(reply, Reply::Search(_))));
            if let Some(Reply::Search(reply)) = reply {
                let _ = reply.send(records);
            }
            false
        });
    }

    /// Passes on the answers in a poll.
    pub fn add_poll(&self, sensor: &SensorIdentity, poll: &Poll) {
        let key = (sensor.tap.uid.as_str().to_owned(), sensor.node.clone());
        self.silent.lock().remove(&key);
        self.entries.send_if_modified(|entries| {
            let own = entries.iter_mut().filter(|entry| entry.is_for(sensor));
            own.for_each(|entry| entry.answer(poll));
            false
        });
    }

    fn push(&self, tap_uid: &str, node: &str, order: Order, reply: Option<Reply>) {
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

    /// Waits for the orders that follow the last one of a poll.
    pub async fn next(&self, sensor: &SensorIdentity, poll: &Poll) -> Vec<NumberedOrder> {
        let after = poll.after;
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
