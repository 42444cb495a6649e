//! The flow history: second copies of the frames that start a flow or belong to a slow one. They are a small part of the
//! bytes, so they stay long after the complete history has been overwritten.
//!
//! Each queue fills chunks, and the oldest chunk of any queue gives way. Its queue then keeps a part of those frames in
//! the [`long_tier`], a quarter of the memory. The memory is only borrowed: the history shrinks when the process needs it.

mod chunk;
mod long_tier;
mod retained;
#[cfg(test)]
mod tests;
mod unwritten;

use std::collections::VecDeque;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::{Condvar, Mutex};
use trawl_control::FlowHistoryStatus;
use trawl_history::Loss;
use trawl_history::sieve::Answers;

pub use chunk::{Chunk, Record, whole_second};
use long_tier::{LongTier, Terms};
pub use unwritten::Unwritten;

use crate::sys::{available_memory, heap};

/// Memory that stays free for captures and further taps, beside that for the tap's reservations.
const KEPT_FREE: u64 = 256 << 20;
const OPEN_FLOWS_SHARE: u64 = 4;
/// Chunks that are reduced at a time. After the budget has shrunk, all of them would hold up the receive thread.
const MAX_REDUCED: usize = 4;
/// Chunks of each queue that are searched for answers at a time.
const MAX_OBSERVED: usize = 8;
/// A context reaches this far back, and a late alert nearly as far.
const WANTED_REACH_NS: u64 = 660_000_000_000;
const MAX_LOSSES: usize = 4096;
/// The budget shrinks by this while the history continues on disk, because the disk's writer and readers need memory too.
const DISK_BUFFER_BYTES: u64 = 128 << 20;

/// The flow history of a tap.
#[derive(Debug, Default)]
pub struct FlowHistory {
    /// 0 turns it off.
    max_bytes: u64,
    max_age: Option<Duration>,
    state: Mutex<State>,
    progressed: Condvar,
    long_tier: Mutex<LongTier>,
}

#[derive(Debug, Default)]
struct State {
    /// `max_bytes`, or less while memory is short.
    budget_bytes: u64,
    continues_on_disk: bool,
    all_flows: Tier,
    open_flows: Tier,
    /// For each queue, the time until which it has added its frames.
    complete_until_ns: Vec<u64>,
    /// See [`PinnedChunks::sure_from_ns`].
    sure_from_ns: u64,
    /// Frames from before this time may be missing that no loss counter shows.
    overrun_ns: u64,
    /// Before this time, a flow in the long tier may lack frames without a mark.
    broken_ns: u64,
    /// No loss counter has risen since this time.
    lossless_from_ns: u64,
    /// The newest losses that the disk has not taken, and the end of older ones that were forgotten.
    losses: VecDeque<Loss>,
    forgotten_losses_ns: u64,
    /// When its queues began to receive, or the clock was set back.
    opened_ns: u64,
    /// When they stopped, whatever they report.
    closed_ns: Option<u64>,
}

/// Chunks that give way in the order of their time.
#[derive(Debug, Default)]
struct Tier {
    /// For each queue, the oldest first.
    queues: Vec<VecDeque<Arc<Chunk>>>,
    bytes: u64,
    /// No chunk with a frame since this time has given way.
    from_ns: u64,
}

/// The chunks of a period, which the history may give up while they are read.
#[derive(Debug)]
pub struct Snapshot {
    /// For each queue, the oldest first.
    pub queues: Vec<Vec<Weak<Chunk>>>,
    /// When its first frames may be from.
    pub from_ns: u64,
    /// From this time on, it has every frame within the allowance of its flow, and nothing was lost.
    pub sure_from_ns: u64,
}

/// The chunks of a period, for a reader that is done with them at once.
#[derive(Debug, Default)]
pub struct PinnedChunks {
    /// With their queues.
    pub chunks: Vec<(usize, Arc<Chunk>)>,
    /// From this time on, it has every frame that was received within the allowance of its flow.
    pub sure_from_ns: u64,
    /// Where a queue has a frame from this time on, it has all that it received later within the allowance of that flow.
    pub unbroken_from_ns: u64,
}

impl Tier {
    fn push(&mut self, queue: usize, chunk: Arc<Chunk>) {
        self.bytes += chunk.size();
        self.queues[queue].push_back(chunk);
    }

    /// The queue with the oldest chunk, and the time of its last frame.
    fn oldest(&self) -> Option<(u64, usize)> {
        let fronts = self.queues.iter().enumerate();
        fronts
            .filter_map(|(queue, chunks)| Some((chunks.front()?.last_ns, queue)))
            .min()
    }

    /// Takes out the oldest chunk if the tier is too large, or the chunk is too old.
    fn evict(&mut self, max_bytes: u64, oldest_ns: u64) -> Option<(usize, Arc<Chunk>)> {
        let (last_ns, queue) = self
            .oldest()
            .filter(|(last_ns, _)| self.bytes > max_bytes || *last_ns < oldest_ns)?;
        let chunk = self.queues[queue].pop_front()?;
        self.bytes -= chunk.size();
        self.from_ns = self.from_ns.max(last_ns + 1);
        Some((queue, chunk))
    }

    fn reset(&mut self, queue: usize, now_ns: u64) {
        self.bytes -= self.queues[queue]
            .drain(..)
            .map(|chunk| chunk.size())
            .sum::<u64>();
        self.from_ns = now_ns;
    }
}

impl State {
    fn used_bytes(&self) -> u64 {
        self.all_flows.bytes + self.open_flows.bytes
    }

    fn chunks(&self, queue: usize, from_ns: u64, until_ns: u64) -> impl Iterator<Item = &Arc<Chunk>> {
        self.open_flows.queues[queue]
            .iter()
            .chain(&self.all_flows.queues[queue])
            .filter(move |chunk| chunk.last_ns >= from_ns && chunk.first_ns < until_ns)
    }

    /// The terms on which a chunk passes into the long tier.
    fn terms_for(&self, chunk: &Chunk) -> Terms {
        let newest_ns = self.complete_until_ns.iter().copied().max().unwrap_or(0);
        Terms {
            tier_bytes: self.budget_bytes / OPEN_FLOWS_SHARE,
            tier_from_ns: self.open_flows.from_ns,
            takes_ended_flows: !self.continues_on_disk && newest_ns < chunk.last_ns + WANTED_REACH_NS,
        }
    }

    /// The next chunks of each queue that may have answers to the frames before a time, and that the long tier has not seen.
    fn unobserved(&self, long_tier: &LongTier, until_ns: u64) -> Vec<(usize, Arc<Chunk>)> {
        let mut unobserved = Vec::new();
        for (queue, chunks) in self.all_flows.queues.iter().enumerate() {
            let first = chunks.partition_point(|chunk| chunk.last_ns <= long_tier.observed_ns(queue));
            let later = chunks.range(first..).take(MAX_OBSERVED);
            let near = later.take_while(|chunk| chunk.first_ns < until_ns + Answers::DELAY_NS);
            unobserved.extend(near.map(|chunk| (queue, Arc::clone(chunk))));
        }
        unobserved
    }

    fn evict(&mut self, oldest_ns: u64) {
        let open_bytes = self.budget_bytes / OPEN_FLOWS_SHARE;
        while let Some((queue, chunk)) = self.all_flows.evict(self.budget_bytes - open_bytes, oldest_ns) {
            // A mark of bulk in the chunk stands for the rest of its second.
            self.sure_from_ns = self.sure_from_ns.max(whole_second(chunk.last_ns).end);
            self.open_flows.push(queue, chunk);
        }
        while self.open_flows.evict(open_bytes, oldest_ns).is_some() {}
    }
}

impl FlowHistory {
    pub fn new(max_bytes: u64, max_age: Option<Duration>) -> Self {
        Self {
            max_bytes,
            max_age,
            state: Mutex::new(State {
                budget_bytes: max_bytes,
                ..State::default()
            }),
            progressed: Condvar::new(),
            long_tier: Mutex::new(LongTier::new(max_bytes)),
        }
    }

    #[inline]
    pub fn is_on(&self) -> bool {
        self.max_bytes > 0
    }

    /// Returns the number of a new queue, which receives since this time.
    pub fn add_queue(&self, opened_ns: u64) -> usize {
        let state = &mut *self.state.lock();
        for tier in [&mut state.all_flows, &mut state.open_flows] {
            tier.queues.push(VecDeque::new());
            tier.from_ns = tier.from_ns.max(opened_ns);
        }
        state.sure_from_ns = state.sure_from_ns.max(opened_ns);
        state.opened_ns = state.opened_ns.max(opened_ns);
        state.complete_until_ns.push(0);
        state.complete_until_ns.len() - 1
    }

    /// Adds the next frames of a queue.
    pub fn add(&self, queue: usize, chunk: Chunk) {
        if !chunk.is_empty() {
            let chunk = Arc::new(chunk.compact());
            let mut state = self.state.lock();
            state.all_flows.push(queue, chunk);
            state.evict(0);
        }
    }

    /// Notes that a queue has added its frames and its losses until a time, and discards frames that are too old.
    pub fn complete_until(&self, queue: usize, until_ns: u64) {
        let age_ns = self.max_age.map_or(u64::MAX, |age| age.as_nanos() as u64);
        let mut state = self.state.lock();
        state.complete_until_ns[queue] = until_ns;
        state.evict(until_ns.saturating_sub(age_ns));
        self.progressed.notify_all();
    }

    /// Reduces the next chunks of a queue that have given way to the frames that the long tier keeps.
    /// Returns an empty chunk, in the memory of one of them if possible, since that is much cheaper than allocating.
    pub fn retain_open_flows(&self, queue: usize, is_open: impl Fn(u64) -> bool) -> Chunk {
        let mut spare = None;
        let is_done = |chunk: &Arc<Chunk>| chunk.is_reduced;
        for _ in 0..MAX_REDUCED {
            let state = self.state.lock();
            let chunks = &state.open_flows.queues[queue];
            let Some(whole) = chunks.get(chunks.partition_point(is_done)).cloned() else {
                break;
            };
            let Some(mut long_tier) = self.long_tier.try_lock() else {
                break;
            };
            let terms = state.terms_for(&whole);
            let later = terms
                .takes_ended_flows
                .then(|| state.unobserved(&long_tier, whole.last_ns));
            drop(state);
            if let Some(later) = later {
                long_tier.observe(queue, &whole, &later);
            }
            let (part, has_broken_flow) = long_tier.reduce(&whole, terms, &is_open);
            drop(long_tier);
            let state = &mut *self.state.lock();
            if has_broken_flow {
                state.broken_ns = state.broken_ns.max(whole.last_ns + 1);
            }
            let tier = &mut state.open_flows;
            let chunks = &mut tier.queues[queue];
            let place = chunks.partition_point(is_done);
            // Another queue may have evicted it meanwhile.
            if chunks.get(place).is_some_and(|chunk| Arc::ptr_eq(chunk, &whole)) {
                tier.bytes -= whole.size();
                if part.is_empty() {
                    chunks.remove(place);
                } else {
                    tier.bytes += part.size();
                    chunks[place] = Arc::new(part);
                }
            }
            spare = spare.or_else(|| Arc::into_inner(whole)?.into_reusable());
        }
        spare.unwrap_or_default()
    }

    /// Notes frames that were lost before they were received, or may have been.
    pub fn note_loss(&self, loss: Loss) {
        let mut state = self.state.lock();
        if loss.packets.is_some() {
            state.lossless_from_ns = state.lossless_from_ns.max(loss.until_ns);
        }
        if state.losses.len() == MAX_LOSSES
            && let Some(oldest) = state.losses.pop_front()
        {
            state.forgotten_losses_ns = state.forgotten_losses_ns.max(oldest.until_ns + 1);
        }
        state.losses.push_back(loss);
    }

    /// Notes that frames from before this time are missing, and no loss counter shows them.
    pub fn note_overrun(&self, now_ns: u64) {
        let mut state = self.state.lock();
        state.overrun_ns = state.overrun_ns.max(now_ns);
        state.sure_from_ns = state.sure_from_ns.max(now_ns);
    }

    /// Discards the frames of a queue, because the clock was set back to this time.
    pub fn reset(&self, queue: usize, now_ns: u64) {
        let mut state = self.state.lock();
        state.all_flows.reset(queue, now_ns);
        state.open_flows.reset(queue, now_ns);
        (state.complete_until_ns[queue], state.sure_from_ns) = (0, now_ns);
        (
            state.overrun_ns,
            state.lossless_from_ns,
            state.forgotten_losses_ns,
        ) = (0, 0, 0);
        (state.opened_ns, state.broken_ns) = (now_ns, 0);
        state.losses.clear();
        drop(state);
        *self.long_tier.lock() = LongTier::new(self.max_bytes);
    }

    /// Adapts its size to the memory that is free beyond `reserved_bytes`. While it `continues_on_disk`, the buffers for
    /// that count towards its size. Call it once a second.
    pub fn fit_into_memory(&self, reserved_bytes: u64, continues_on_disk: bool) {
        let limits = [available_memory::in_cgroup(), available_memory::on_machine()];
        let free = limits.into_iter().flatten().map(|free| free.bytes).min();
        if self.fit(
            free.unwrap_or(u64::MAX),
            KEPT_FREE + reserved_bytes,
            continues_on_disk,
        ) {
            heap::release_freed_memory();
        }
    }

    /// Returns whether it has freed memory.
    fn fit(&self, free_bytes: u64, kept_free: u64, continues_on_disk: bool) -> bool {
        let buffer_bytes = u64::from(continues_on_disk) * DISK_BUFFER_BYTES.min(self.max_bytes / 2);
        let mut state = self.state.lock();
        let before = state.used_bytes();
        state.continues_on_disk = continues_on_disk;
        state.budget_bytes = before
            .saturating_add(free_bytes)
            .saturating_sub(kept_free)
            .min(self.max_bytes - buffer_bytes);
        state.evict(0);
        state.used_bytes() < before
    }

    /// The chunks that may have frames of a period. Waits up to `timeout` for queues that have not come to its end.
    pub fn snapshot(&self, from_ns: u64, until_ns: u64, timeout: Duration) -> Snapshot {
        let is_behind = |state: &mut State| state.complete_until_ns.iter().any(|ns| *ns < until_ns);
        let timed_out = !crate::threads::wait(timeout, |timeout| {
            let waited = self
                .progressed
                .wait_while_for(&mut self.state.lock(), is_behind, timeout);
            !waited.timed_out()
        });
        let state = self.state.lock();
        let queues = (0..state.complete_until_ns.len()).map(|queue| {
            state
                .chunks(queue, from_ns, until_ns)
                .map(Arc::downgrade)
                .collect()
        });
        Snapshot {
            queues: queues.collect(),
            from_ns: state.open_flows.from_ns,
            sure_from_ns: if !self.is_on() {
                u64::MAX
            } else if timed_out {
                until_ns
            } else {
                state.sure_from_ns.max(state.lossless_from_ns)
            },
        }
    }

    /// The same without waiting. No chunk is freed or reduced under the reader.
    pub fn pin(&self, from_ns: u64, until_ns: u64) -> PinnedChunks {
        let state = self.state.lock();
        let is_complete = self.is_on() && state.complete_until_ns.iter().all(|ns| *ns >= until_ns);
        let least_ns = if is_complete { 0 } else { until_ns };
        let of_queue = |queue| {
            state
                .chunks(queue, from_ns, until_ns)
                .map(move |chunk| (queue, Arc::clone(chunk)))
        };
        PinnedChunks {
            chunks: (0..state.complete_until_ns.len()).flat_map(of_queue).collect(),
            sure_from_ns: state.sure_from_ns.max(least_ns),
            unbroken_from_ns: state
                .open_flows
                .from_ns
                .max(state.overrun_ns)
                .max(state.broken_ns)
                .max(least_ns),
        }
    }

    /// `None` when it is turned off.
    pub fn status(&self) -> Option<FlowHistoryStatus> {
        let state = self.state.lock();
        self.is_on().then(|| FlowHistoryStatus {
            from_ns: state.all_flows.from_ns,
            open_flows_from_ns: state.open_flows.from_ns,
            used_bytes: state.used_bytes(),
            budget_bytes: state.budget_bytes,
        })
    }
}
