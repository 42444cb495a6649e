//! All that a sender remembers: what it has seen, what waits, and what has failed. Nothing here does I/O or reads a clock.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};
use trawl_config::notifications::{NotificationReceiver, Notifications, Topic};

use crate::AlertDigest;
use crate::message::{Message, line};
use crate::outages::{OutageKind, Outages, TapCoverage};
use crate::refusals::Refusals;

/// The ConfigMap in which the operator stores the state, under the key [`STATE_FILE`]. No role for people may read it.
pub const QUEUE_CONFIG_MAP: &str = "trawl-notification-queue";
/// The ConfigMap with [`State::summary`] under that key. Older operators store the whole state there.
pub const CONFIG_MAP: &str = "trawl-notification-state";
pub const STATE_FILE: &str = "state.json";

/// With these two limits the state fits into a ConfigMap.
const MAX_WAITING: usize = 200;
const MAX_SEEN: usize = 1000;
/// Further captures stay in their source for a receiver that has so many messages waiting.
const MAX_PER_RECEIVER: usize = 20;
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
    #[serde(default, skip_serializing_if = "Outages::is_empty")]
    storage_outages: Outages,
    /// Later messages of the digest are new. Absent while no receiver wants them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    last_alert: Option<Timestamp>,
    /// The time of a digest that is no longer renewed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    stale_digest: Option<Timestamp>,
    queue: Vec<QueuedMessage>,
    receivers: BTreeMap<String, ReceiverState>,
    /// When an unreadable state was replaced.
    reset_at: Option<Timestamp>,
    /// Whether this is a [summary](Self::summary), from which no sender can go on.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_summary: bool,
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
    #[serde(default, skip_serializing_if = "Option::is_none")]
    skipped: Option<SkippedCaptures>,
    /// After a restart, every message gets a new chance.
    #[serde(skip)]
    refusals: Refusals,
}

/// The captures that were handled while a receiver had too many messages waiting.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct SkippedCaptures {
    /// They follow the capture with this end and ID.
    after: (Timestamp, String),
    count: u64,
}

/// Why a receiver has not accepted a request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rejection {
    /// Contains nothing of the URL, the token or the body of the response.
    pub cause: String,
    /// The receiver blames the message, which must not block the next ones.
    pub is_refusal: bool,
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
            Self::parse_whole(bytes).unwrap_or_else(|error| {
                tracing::warn!(%error, "the queue is damaged or gone, and is replaced; its messages are lost");
                new(Some(now))
            })
        });
        state.last_alert = config
            .wants(Topic::Alerts)
            .then(|| state.last_alert.unwrap_or(now));
        state.stale_digest = state.last_alert.and(state.stale_digest);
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

    fn parse_whole(bytes: &[u8]) -> serde_json::Result<Self> {
        let state: Self = serde_json::from_slice(bytes)?;
        match state.is_summary {
            true => Err(serde::de::Error::custom("only its summary is stored")),
            false => Ok(state),
        }
    }

    /// Returns the newer of the contents of [`QUEUE_CONFIG_MAP`] and [`CONFIG_MAP`]. That is the second if it has a whole
    /// state, because an older operator has then run last.
    pub fn newest_stored(queue: Option<Vec<u8>>, summary: Option<Vec<u8>>) -> Option<Vec<u8>> {
        match summary {
            Some(whole) if Self::parse_whole(&whole).is_ok() => Some(whole),
            summary => queue.or(summary),
        }
    }

    /// Whether the capture with this ID and end has not been handled yet.
    pub fn is_new(&self, id: &str, ended: Timestamp) -> bool {
        ended >= self.cursor && !self.seen.contains_key(id)
    }

    /// Whether a receiver is behind, and has room for more.
    pub fn can_catch_up(&self, name: &str) -> bool {
        self.skipped(name).is_some() && self.waiting(name).count() <= MAX_PER_RECEIVER / 2
    }

    /// Whether a capture was handled without this receiver.
    pub fn is_owed(&self, name: &str, id: &str, ended: Timestamp) -> bool {
        self.skipped(name)
            .is_some_and(|skipped| skipped.includes(id, ended))
            && !self.is_new(id, ended)
    }

    fn skipped(&self, name: &str) -> Option<&SkippedCaptures> {
        self.receivers.get(name)?.skipped.as_ref()
    }

    /// Queues the first captures that are owed to a receiver. With none, those that their source no longer has are dropped.
    pub fn catch_up(&mut self, receiver: &NotificationReceiver, owed: Vec<Message>, now: Timestamp) {
        let room = MAX_PER_RECEIVER.saturating_sub(self.waiting(&receiver.name).count());
        let Some(mut skipped) = self
            .receivers
            .get_mut(&receiver.name)
            .and_then(|own| own.skipped.take())
        else {
            return;
        };
        if owed.is_empty() {
            return self.count_drops(&receiver.name, "", skipped.count, now);
        }
        for message in owed.into_iter().take(room) {
            skipped.after = (message.time, message.id.clone());
            if receiver.topics.contains(&message.topic()) {
                skipped.count = skipped.count.saturating_sub(1);
                self.queue.push(QueuedMessage {
                    message,
                    receivers: [receiver.name.clone()].into(),
                });
            }
        }
        self.receivers.entry(receiver.name.clone()).or_default().skipped = Some(skipped);
    }

    /// Notes a capture as owed if the receiver is behind or has no room. Returns whether it did.
    fn defers(&mut self, name: &str, message: &Message) -> bool {
        let falls_behind = self.skipped(name).is_none() && self.waiting(name).count() >= MAX_PER_RECEIVER;
        let newest = falls_behind.then(|| self.seen.iter().map(|(id, ended)| (*ended, id)).max());
        let after = newest.flatten().map(|(ended, id)| (ended, id.clone()));
        let skipped = &mut self.receivers.entry(name.into()).or_default().skipped;
        *skipped = skipped
            .take()
            .or(after.map(|after| SkippedCaptures { after, count: 0 }));
        // One that has become visible late is queued at once.
        let owed = skipped
            .as_mut()
            .filter(|skipped| skipped.includes(&message.id, message.time));
        owed.map(|skipped| skipped.count += 1).is_some()
    }

    /// Queues a message, unless it was queued before. Add the oldest first.
    pub fn add_capture(&mut self, message: Message, config: &Notifications, now: Timestamp) {
        if !self.is_new(&message.id, message.time) {
            return;
        }
        let mut receivers = subscribers(&message, config);
        receivers.retain(|name| !self.defers(name, &message));
        self.seen.insert(message.id.clone(), message.time);
        self.cursor = self.cursor.max(message.time.min(now) - REORDERING);
        if let Some(excess) = self.seen.len().checked_sub(MAX_SEEN) {
            let mut ends = Vec::from_iter(self.seen.values().copied());
            self.cursor = self.cursor.max(*ends.select_nth_unstable(excess).1);
        }
        self.seen.retain(|_, ended| *ended >= self.cursor);
        self.enqueue(message, receivers, now);
    }

    /// Queues the new messages of a digest. They go before all captures.
    pub fn add_alerts(&mut self, digest: &AlertDigest, config: &Notifications, now: Timestamp) {
        self.stale_digest = Some(digest.time).filter(|time| now.duration_since(*time) > STALE);
        // The clock was set back, and the digest has begun anew.
        if self.last_alert > Some(now + STALE) && digest.last_message() < self.last_alert {
            self.last_alert = Some(now - STALE);
        }
        for message in &digest.messages {
            if self.last_alert.is_some_and(|last| last < message.time) {
                self.last_alert = Some(message.time);
                self.enqueue(message.clone(), subscribers(message, config), now);
            }
        }
    }

    /// Queues the starts and ends of outages. A tap that is not listed was deleted.
    pub fn update_taps(&mut self, taps: &[TapCoverage], config: &Notifications, now: Timestamp) {
        let delay = SignedDuration::from_secs(config.blind_seconds.into());
        let blind = self.outages.update(OutageKind::Blind, taps, delay, now);
        for message in
            blind.into_iter().chain(
                self.storage_outages
                    .update(OutageKind::NotStoring, taps, delay, now),
            )
        {
            let receivers = subscribers(&message, config);
            self.enqueue(message, receivers, now);
        }
    }

    pub fn has_outages(&self) -> bool {
        !self.outages.is_empty() || !self.storage_outages.is_empty()
    }

    /// The outages that were announced and have not ended.
    pub fn firing(&self) -> impl Iterator<Item = &Message> {
        self.outages.firing().chain(self.storage_outages.firing())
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

    fn enqueue(&mut self, message: Message, receivers: BTreeSet<String>, now: Timestamp) {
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
            self.count_drops(&name, &message.id, 1, now);
        }
    }

    fn count_drops(&mut self, name: &str, id: &str, count: u64, now: Timestamp) {
        if count == 0 {
            return;
        }
        tracing::warn!(receiver = name, id, count, "a notification was dropped");
        let receiver = self.receivers.entry(name.into()).or_default();
        if !is_recent(receiver.last_drop.replace(now), now) {
            receiver.dropped = 0;
        }
        receiver.dropped += count;
        self.uncounted_drops += count;
    }

    /// The number of messages that were dropped since the last call.
    pub fn take_drops(&mut self) -> u64 {
        std::mem::take(&mut self.uncounted_drops)
    }

    /// The messages that wait for a receiver: those of outages and alerts, and then those of captures, each the oldest first.
    pub fn waiting(&self, receiver: &str) -> impl Iterator<Item = &Message> {
        let own = self
            .queue
            .iter()
            .filter(move |queued| queued.receivers.contains(receiver))
            .map(|queued| &queued.message);
        let outages = own.clone().filter(|message| message.capture.is_none());
        outages.chain(own.filter(|message| message.capture.is_some()))
    }

    /// The message to send next, and whether the receiver has refused it before.
    pub fn next(&self, name: &str) -> Option<(&Message, bool)> {
        let waiting = Vec::from_iter(self.waiting(name));
        self.receivers.get(name)?.refusals.choose(&waiting)
    }

    /// Records an attempt to send the message `id`, or without one to repeat the firing alerts.
    pub fn record(&mut self, name: &str, id: Option<&str>, result: &Result<(), Rejection>, now: Timestamp) {
        let waiting = BTreeSet::from_iter(self.waiting(name).map(|message| message.id.clone()));
        let receiver = self.receivers.entry(name.into()).or_default();
        receiver.refusals.retain(|id| waiting.contains(id));
        match result {
            Ok(()) => {
                (receiver.last_delivery, receiver.failing_since) = (Some(now), None);
                receiver.refusals.note_acceptance();
            }
            Err(rejection) => {
                receiver.last_error.clone_from(&rejection.cause);
                let refused = id.filter(|_| rejection.is_refusal);
                let Some(id) = receiver.refusals.note_failure(refused) else {
                    receiver.failing_since.get_or_insert(now);
                    return;
                };
                self.count_drops(name, id, 1, now);
            }
        }
        self.queue.retain_mut(|queued| {
            if id == Some(&queued.message.id) {
                queued.receivers.remove(name);
            }
            !queued.receivers.is_empty()
        });
    }

    /// The number of a receiver's queued messages, and of the captures that had no room in the queue.
    fn unsent(&self, name: &str, receiver: &ReceiverState) -> u64 {
        self.waiting(name).count() as u64 + receiver.skipped.as_ref().map_or(0, |skipped| skipped.count)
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
        if let Some(time) = self.stale_digest {
            found.push(format!(
                "severe alerts were last passed on at {time:.0}; check the worker or trawl-standalone"
            ));
        }
        if is_recent(self.reset_at, now) {
            found.push("the stored queue was unreadable, so messages may be lost".into());
        }
        for (name, receiver) in &self.receivers {
            if let Some(since) = receiver.failing_since {
                let (cause, waiting) = (&receiver.last_error, self.unsent(name, receiver));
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

    /// All that [`Self::check`] needs, in the same format. It has no message, and nothing of a capture.
    #[must_use]
    pub fn summary(&self) -> Self {
        let counted = |(name, receiver): (&String, &ReceiverState)| {
            let skipped = Some(SkippedCaptures {
                after: (self.cursor, String::new()),
                count: self.unsent(name, receiver),
            });
            (
                name.clone(),
                ReceiverState {
                    skipped,
                    ..receiver.clone()
                },
            )
        };
        Self {
            heartbeat: self.heartbeat,
            cursor: self.cursor,
            receivers: self.receivers.iter().map(counted).collect(),
            stale_digest: self.stale_digest,
            reset_at: self.reset_at,
            is_summary: true,
            ..Self::default()
        }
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

impl SkippedCaptures {
    fn includes(&self, id: &str, ended: Timestamp) -> bool {
        (ended, id) > (self.after.0, self.after.1.as_str())
    }
}

fn subscribers(message: &Message, config: &Notifications) -> BTreeSet<String> {
    let subscribed = config
        .receivers
        .iter()
        .filter(|receiver| receiver.topics.contains(&message.topic()));
    subscribed.map(|receiver| receiver.name.clone()).collect()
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
