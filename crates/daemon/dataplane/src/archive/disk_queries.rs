//! The followers that wait for their past from disk. One pass serves all that wait, and none waits long for a slow disk.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::follower::{Follower, Now};
use super::followers::Followers;
use super::messages::FollowerId;
use super::pace::ReadPace;
use crate::archive::flow_search::{FlowQuery, FoundFlow, PassLimits, search};
use crate::past::Past;
use crate::worker::Worker;

const MAX_PASS_FLOWS: usize = 1024;
const PASS_TIME: Duration = Duration::from_secs(9);
/// Two passes, and less than a client waits for its receipt.
const MAX_WAIT: Duration = Duration::from_secs(22);
/// How long a ring may take to write a time.
const WRITE_DELAY_NS: u64 = 2_500_000_000;
/// Periods up to this length are searched in memory at once. Longer ones wait for each other while a disk has them too.
const SHORT_SEARCH_NS: u64 = 2_000_000_000;
/// With more bytes in all followers, none waits. The archiver must keep its room for live frames.
const MAX_WAITING_BYTES: usize = 32 << 20;

type Answers = (Vec<(FollowerId, FoundFlow)>, u64);

pub(super) struct DiskQueries {
    past: Arc<Past>,
    worker: Worker<Answers>,
    /// Since when each waits, and its query until a pass has taken it.
    waiting: BTreeMap<FollowerId, (Instant, Option<FlowQuery>)>,
    began_at: Option<Instant>,
    advanced_at: Option<Instant>,
    memory_pace: ReadPace,
    disk_pace: ReadPace,
}

impl DiskQueries {
    pub fn new(past: Arc<Past>, is_stepped: bool) -> Self {
        Self {
            past,
            worker: Worker::new(is_stepped),
            waiting: BTreeMap::new(),
            began_at: None,
            advanced_at: None,
            memory_pace: ReadPace::OF_MEMORY,
            disk_pace: ReadPace::OF_DISK,
        }
    }

    /// Finishes the pasts that are due, and has the disk read for those that need it. Waits at most `max_wait` for that.
    pub fn advance(&mut self, followers: &mut Followers, reached_ns: u64, now: Now, max_wait: Duration) {
        self.take_answers(followers, now.at, max_wait);
        let [flow_ring, history_ring] = self.past.rings();
        let hangs = self.worker.is_busy() && self.began_at.is_some_and(|at| now.at - at > MAX_WAIT);
        let has_disk = flow_ring.or(history_ring).is_some() && !hangs;
        let wanted = |follower: &Follower| {
            let may_ask = has_disk || (follower.reads_archive() && !hangs);
            may_ask.then(|| follower.wanted_from_disk(history_ring.is_some()))?
        };
        let can_wait = has_disk && max_wait.is_zero() && followers.buffered_bytes <= MAX_WAITING_BYTES;
        let pace_allows = self.memory_pace.allows(now.at);
        let waits = can_wait && !pace_allows;
        let may_read =
            |period: &Range<u64>| !waits || period.end.saturating_sub(period.start) <= SHORT_SEARCH_NS;
        let (queries, chunks) = followers.read_flow_starts(&self.past.memory, reached_ns, may_read, wanted);
        if pace_allows {
            self.memory_pace.count(chunks as u64, now.at);
        }
        for (id, query) in queries {
            self.waiting.insert(id, (now.at, Some(query)));
        }
        if !self.worker.is_busy() {
            self.start_pass(reached_ns, now.at);
        }
        self.take_answers(followers, now.at, max_wait);
        let is_short = followers.buffered_bytes > MAX_WAITING_BYTES;
        // After a pause of the machine, the queues must first get the chance to report.
        let tried_at = self.advanced_at.replace(now.at).unwrap_or(now.at);
        self.give_up(followers, |since| {
            is_short || tried_at.saturating_duration_since(since) > MAX_WAIT
        });
    }

    /// Finishes pasts with what memory had, by the time since when they wait.
    pub fn give_up(&mut self, followers: &mut Followers, is_overdue: impl Fn(Instant) -> bool) {
        for (id, _) in self.waiting.extract_if(.., |_, (since, _)| is_overdue(*since)) {
            followers.finish_past(id, FoundFlow::default());
        }
    }

    fn start_pass(&mut self, reached_ns: u64, now: Instant) {
        let rings = self.past.rings();
        let [starts_ns, frames_ns] = rings.map(|ring| {
            ring.and_then(trawl_history::DiskRing::written_until_ns)
                .unwrap_or(u64::MAX)
        });
        let is_written = |query: &mut FlowQuery| {
            [(query.starts_until_ns, starts_ns), (query.until_ns, frames_ns)]
                .iter()
                .all(|(wanted_ns, written_ns)| {
                    *wanted_ns <= (*written_ns).max(reached_ns.saturating_sub(WRITE_DELAY_NS))
                })
        };
        let due = self
            .waiting
            .iter_mut()
            .filter_map(|(id, (_, query))| Some((*id, query.take_if(is_written)?)));
        let (ids, queries): (Vec<_>, Vec<_>) = due.take(MAX_PASS_FLOWS).unzip();
        if ids.is_empty() {
            return;
        }
        let limits = PassLimits {
            deadline: Instant::now() + PASS_TIME,
            looks_further: self.disk_pace.allows(now),
        };
        let past = Arc::clone(&self.past);
        self.began_at = Some(now);
        self.worker.start(move || {
            let (found, optional_bytes) = search(&past, &queries, limits);
            (ids.into_iter().zip(found).collect(), optional_bytes)
        });
    }

    fn take_answers(&mut self, followers: &mut Followers, now: Instant, max_wait: Duration) {
        let Some((answers, optional_bytes)) = self.worker.take(max_wait) else {
            return;
        };
        self.disk_pace.count(optional_bytes, now);
        for (id, found) in answers {
            if self.waiting.remove(&id).is_some() {
                followers.finish_past(id, found);
            }
        }
    }
}
