//! All that a sender remembers: what it has seen, what waits, and what has failed. Nothing here does I/O or reads a clock.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};
use trawl_config::notifications::Notifications;

use crate::message::{Message, line};
use crate::outages::{Outages, TapCoverage};

/// The ConfigMap in which the operator stores the state, under the key [`STATE_FILE`].
pub const CONFIG_MAP: &str = "trawl-notification-state";
pub const STATE_FILE: &str = "state.json";

/// With these two limits the state fits into a ConfigMap.
const MAX_WAITING: usize = 200;
const MAX_SEEN: usize = 1000;
const MAX_AGE: SignedDuration = SignedDuration::from_hours(24);
/// A capture may become visible after one that has ended so much later.
const REORDERING: SignedDuration = SignedDuration::from_mins(10);
const HEARTBEAT: SignedDuration = SignedDuration::from_mins(1);
const STALE: SignedDuration = SignedDuration::from_mins(3);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
enum StateVersion {
    #[default]
    #[serde(rename = "trawl.notification-state/v1")]
    V1,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct State {
    version: StateVersion,
    /// When captures and taps were last read.
    heartbeat: Timestamp,
    /// Captures that have ended earlier are not new.
    cursor: Timestamp,
    /// The IDs and ends of the handled captures from the cursor on.
    seen: BTreeMap<String, Timestamp>,
    outages: Outages,
    queue: Vec<QueuedMessage>,
    receivers: BTreeMap<String, ReceiverState>,
    /// When an unreadable state was replaced.
    reset_at: Option<Timestamp>,
    /// Dropped messages that no metric counts yet.
    #[serde(skip)]
    uncounted_drops: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct QueuedMessage {
    message: Message,
    /// Those that have not accepted it yet.
    receivers: BTreeSet<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct ReceiverState {
    last_delivery: Option<Timestamp>,
    failing_since: Option<Timestamp>,
    last_error: String,
    /// Begins at 0 after a day without a drop.
    dropped: u64,
    last_drop: Option<Timestamp>,
}

/// Why a receiver has not accepted a request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rejection {
    /// Contains nothing of the URL, the token or the body of the response.
    pub cause: String,
    /// The receiver refuses this very message, which must not block the next ones.
    pub is_final: bool,
    pub retry_after: Duration,
}

impl State {
    /// Continues a stored state. Without one, only captures that end from now on are new.
    pub fn resume(stored: Option<&[u8]>, config: &Notifications, now: Timestamp) -> Self {
        let new = |reset_at| Self {
            heartbeat: now,
            cursor: whole_seconds(now),
            reset_at,
            ..Self::default()
        };
        let mut state = stored.map_or(new(None), |bytes| {
            serde_json::from_slice(bytes).unwrap_or_else(|error| {
                tracing::warn!(%error, "the queue is damaged and is replaced; its messages are lost");
                new(Some(now))
            })
        });
        let mut known = std::mem::take(&mut state.receivers);
        for receiver in &config.receivers {
            state.receivers.insert(
                receiver.name.clone(),
                known.remove(&receiver.name).unwrap_or_default(),
            );
        }
        state.queue.retain_mut(|queued| {
            queued.receivers.retain(|name| !known.contains_key(name));
            !queued.receivers.is_empty()
        });
        state
    }

    /// Whether the capture with this ID and end has not been handled yet.
    pub fn is_new(&self, id: &str, ended: Timestamp) -> bool {
        ended >= self.cursor && !self.seen.contains_key(id)
    }

    /// Whether further captures should stay in their source, because a receiver is still working through a long queue.
    pub fn is_congested(&self, now: Timestamp) -> bool {
        self.receivers.iter().any(|(name, receiver)| {
            let makes_progress = receiver
                .last_delivery
                .is_some_and(|time| now.duration_since(time).abs() < HEARTBEAT);
            makes_progress && self.waiting(name).count() > MAX_WAITING * 3 / 4
        })
    }

    /// Queues a message, unless it was queued before. Add the oldest first.
    pub fn add_capture(&mut self, message: Message, config: &Notifications, now: Timestamp) {
        if !self.is_new(&message.id, message.time) {
            return;
        }
        self.seen.insert(message.id.clone(), message.time);
        self.cursor = self.cursor.max(message.time.min(now) - REORDERING);
        if let Some(excess) = self.seen.len().checked_sub(MAX_SEEN) {
            let mut ends = Vec::from_iter(self.seen.values().copied());
            self.cursor = self.cursor.max(*ends.select_nth_unstable(excess).1);
        }
        self.seen.retain(|_, ended| *ended >= self.cursor);
        self.enqueue(message, config, now);
    }

    /// Queues the starts and ends of outages. A tap that is not listed was deleted.
    pub fn update_taps(&mut self, taps: &[TapCoverage], config: &Notifications, now: Timestamp) {
        let delay = SignedDuration::from_secs(config.blind_seconds.into());
        for message in self.outages.update(taps, delay, now) {
            self.enqueue(message, config, now);
        }
    }

    pub fn has_outages(&self) -> bool {
        !self.outages.is_empty()
    }

    /// The outages that were announced and have not ended.
    pub fn firing(&self) -> impl Iterator<Item = &Message> {
        self.outages.firing()
    }

    /// Notes that captures and taps were read, and drops the messages that are too old.
    pub fn finish_poll(&mut self, now: Timestamp) {
        if now.duration_since(self.heartbeat).abs() >= HEARTBEAT {
            self.heartbeat = now;
        }
        while let Some(index) = self
            .queue
            .iter()
            .position(|queued| !is_recent(Some(queued.message.time), now))
        {
            self.drop_message(index, now);
        }
    }

    fn enqueue(&mut self, message: Message, config: &Notifications, now: Timestamp) {
        let subscribed = config
            .receivers
            .iter()
            .filter(|receiver| receiver.topics.contains(&message.topic()));
        let receivers = BTreeSet::from_iter(subscribed.map(|receiver| receiver.name.clone()));
        if !receivers.is_empty() {
            self.queue.push(QueuedMessage { message, receivers });
        }
        if self.queue.len() > MAX_WAITING {
            // The backlog of a failing receiver must not displace the messages of the others.
            let is_working = |name| {
                self.receivers
                    .get(name)
                    .is_some_and(|receiver| receiver.failing_since.is_none())
            };
            let priority = |index: &usize| {
                let queued = &self.queue[*index];
                (
                    queued.receivers.iter().any(is_working),
                    queued.message.capture.is_none(),
                )
            };
            let lowest = (0..self.queue.len()).min_by_key(priority);
            self.drop_message(lowest.unwrap_or(0), now);
        }
    }

    fn drop_message(&mut self, index: usize, now: Timestamp) {
        let QueuedMessage { message, receivers } = self.queue.remove(index);
        for name in receivers {
            self.count_drop(&name, &message.id, now);
        }
    }

    fn count_drop(&mut self, name: &str, id: &str, now: Timestamp) {
        tracing::warn!(receiver = name, id, "a notification was dropped");
        let receiver = self.receivers.entry(name.into()).or_default();
        if !is_recent(receiver.last_drop.replace(now), now) {
            receiver.dropped = 0;
        }
        receiver.dropped += 1;
        self.uncounted_drops += 1;
    }

    /// The number of messages that were dropped since the last call.
    pub fn take_drops(&mut self) -> u64 {
        std::mem::take(&mut self.uncounted_drops)
    }

    /// The messages that wait for a receiver, the oldest first.
    pub fn waiting(&self, receiver: &str) -> impl Iterator<Item = &Message> {
        self.queue
            .iter()
            .filter(move |queued| queued.receivers.contains(receiver))
            .map(|queued| &queued.message)
    }

    /// Records an attempt to send the message `id`, or without one to repeat the firing alerts.
    pub fn record(&mut self, name: &str, id: Option<&str>, result: &Result<(), Rejection>, now: Timestamp) {
        let receiver = self.receivers.entry(name.into()).or_default();
        match result {
            Ok(()) => (receiver.last_delivery, receiver.failing_since) = (Some(now), None),
            Err(rejection) => {
                receiver.failing_since.get_or_insert(now);
                receiver.last_error.clone_from(&rejection.cause);
                match id {
                    Some(id) if rejection.is_final => self.count_drop(name, id, now),
                    _ => return,
                }
            }
        }
        self.queue.retain_mut(|queued| {
            if id == Some(&queued.message.id) {
                queued.receivers.remove(name);
            }
            !queued.receivers.is_empty()
        });
    }

    /// Why receivers may not be told.
    pub fn problems(&self, now: Timestamp) -> Vec<String> {
        let mut found = Vec::new();
        if now.duration_since(self.heartbeat) > STALE {
            found.push(format!(
                "the sender has made no progress since {:.0}",
                self.heartbeat
            ));
        }
        // Moving the cursor back would send the stored captures again.
        if self.cursor > now + STALE {
            found.push(format!(
                "the clock was set back, so no capture is sent before {:.0}",
                self.cursor
            ));
        }
        if is_recent(self.reset_at, now) {
            found.push("the stored queue was unreadable, so messages may be lost".into());
        }
        for (name, receiver) in &self.receivers {
            if let Some(since) = receiver.failing_since {
                let (cause, waiting) = (&receiver.last_error, self.waiting(name).count());
                found.push(format!(
                    "{name} has been failing since {since:.0}, with {waiting} waiting: {cause}"
                ));
            }
            if let Some(last) = receiver.last_drop.filter(|last| is_recent(Some(*last), now)) {
                found.push(format!(
                    "{name} has missed {} of its messages, the last at {last:.0}",
                    receiver.dropped
                ));
            }
        }
        found
    }

    /// One line about a stored state, for an installation that has receivers.
    ///
    /// # Errors
    /// The line names problems.
    pub fn check(stored: Option<&[u8]>, now: Timestamp) -> Result<String, String> {
        let stored = stored.ok_or("the sender has not started, or cannot store its queue")?;
        let state: Self = serde_json::from_slice(stored).or(Err("the sender's state is unreadable"))?;
        let problems = state.problems(now);
        if !problems.is_empty() {
            return Err(line(&problems.join("; ")));
        }
        let deliveries = state
            .receivers
            .iter()
            .map(|(name, receiver)| match receiver.last_delivery {
                Some(time) => format!("{name} got its last message at {time:.0}"),
                None => format!("{name} has had no message yet"),
            });
        Ok(line(&Vec::from_iter(deliveries).join("; ")))
    }
}

fn is_recent(time: Option<Timestamp>, now: Timestamp) -> bool {
    time.is_some_and(|time| now.duration_since(time) < MAX_AGE)
}

/// CaptureJobs state their end in whole seconds.
fn whole_seconds(time: Timestamp) -> Timestamp {
    Timestamp::from_second(time.as_second()).unwrap_or(time)
}

#[cfg(test)]
mod tests;
