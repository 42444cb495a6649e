//! Divides the runs of all queues among blocks. A block ends when it is full or covers a second, and has a section for each
//! queue. Readers merge the sections.

mod allocation;
mod appender;
mod backlog;
mod throttle;

use std::ops::{Deref, Range};
use std::time::{Duration, Instant};

use crate::SECOND_NS;
use crate::block::{Contents, Extension};
use crate::bloom::Bloom;
use crate::gather::Gather;
use crate::loss::{Loss, Stage};
use crate::reader::RingAndNic;
use crate::ring::{DiskRing, WriterStart};
use crate::run::Run;
use appender::Appender;
use backlog::Backlog;
use throttle::Throttle;

/// Packets with equal stamps stay in one block, so that each time belongs to one block. Beyond this they are lost.
const MAX_BLOCK_BYTES: usize = 3 << 20;
/// A block without new packets ends this long before the time that is said to be complete: a busy kernel may still
/// deliver older ones.
const LATE_NS: u64 = SECOND_NS / 4;
/// A longer jump between two times is a step of the clock, and the time between them is not covered.
const MAX_JUMP_NS: u64 = 60 * SECOND_NS;
/// How long a writer that ends may take for its last blocks. The next writer waits meanwhile.
const FINISH_TIMEOUT: Duration = Duration::from_secs(5);

/// What a queue and the writer agree on.
#[derive(Clone, Copy, Debug)]
pub struct RunLimits {
    pub queues: usize,
    block_bytes: usize,
    /// A run is passed on when its [`Run::bytes`] reach this limit.
    pub bytes: usize,
    /// A queue pauses while the [`Run::memory`] of its runs at the writer reaches this limit.
    pub memory: usize,
}

impl RunLimits {
    /// The limits for each of `queues` queues. Frames wait in the history in memory, so a block is a small part of that.
    #[must_use]
    pub fn new(ring: &DiskRing, queues: usize, history_bytes: u64) -> Self {
        let share = (history_bytes / 16) as usize;
        let block_bytes = ring.settings.block_bytes().min(share);
        Self {
            queues,
            block_bytes,
            bytes: (block_bytes / 8 * 7 / queues)
                .max(128 << 10)
                .min(share / queues)
                .max(1),
            memory: ((8 << 20) / queues).max(512 << 10),
        }
    }
}

/// The only writer of a ring. Its calls block while the disk or a budget makes the writer wait. Each `R` is dropped once written.
pub struct Writer<'a, R = Box<Run>> {
    ring: &'a DiskRing,
    appender: Appender<'a>,
    queues: Vec<Backlog<R>>,
    limits: RunLimits,
    /// Earlier packets are ignored.
    start_ns: u64,
    /// The next block. Its packets begin at its `until_ns`, which is later than its `from_ns` if it has taken over the
    /// period of a block that was not written.
    block: Contents,
    /// The block ends at the first packet from this time on.
    due_ns: u64,
    throttle: Throttle,
}

impl<'a, R: Deref<Target = Run>> Writer<'a, R> {
    /// Waits for the previous writer. `measured` says which losses are counted.
    #[must_use]
    pub fn new(ring: &'a DiskRing, measured: RingAndNic<bool>, limits: RunLimits) -> Self {
        let (settings, files) = (&ring.settings, ring.files.lock());
        ring.state.lock().writer = Some(WriterStart {
            at: Instant::now(),
            from_ns: 0,
        });
        Self {
            ring,
            appender: Appender::new(ring, files),
            queues: (0..limits.queues).map(|_| Backlog::new()).collect(),
            limits,
            start_ns: 0,
            block: Contents {
                cut_off_bytes: settings.cut_off_bytes,
                measures_ring: measured.ring,
                measures_nic: measured.nic,
                extension: Extension {
                    has_sections: true,
                    encrypted: settings.cut_encrypted.then_some(0),
                },
                ..Contents::default()
            },
            due_ns: SECOND_NS,
            throttle: Throttle::new(settings),
        }
    }

    /// Covers no time before this. Each queue must call it before anything else.
    pub fn start_at(&mut self, ns: u64) {
        self.start_ns = self.start_ns.max(ns);
        if let Some(writer) = &mut self.ring.state.lock().writer {
            writer.from_ns = self.start_ns;
        }
        self.skip_to(self.start_ns);
    }

    /// Takes the next frames of a queue.
    pub fn add(&mut self, queue: usize, run: R) {
        self.queues[queue].push(run);
    }

    /// Notes that a queue will add no frame with an earlier stamp.
    pub fn complete_until(&mut self, queue: usize, ns: u64) {
        let known_ns = &mut self.queues[queue].complete_until_ns;
        *known_ns = ns.max(*known_ns);
    }

    /// Notes frames that will not come.
    pub fn record_loss(&mut self, loss: Loss) {
        if loss.stage == Stage::Disk {
            self.ring.state.lock().lost += loss.packets.unwrap_or(0);
        }
        self.block.losses.add(loss);
    }

    /// Writes the next block if it is due, and returns whether it was.
    pub fn write_next(&mut self) -> bool {
        let complete_ns = self.complete_until_ns();
        self.write_due(complete_ns, complete_ns.saturating_sub(LATE_NS))
    }

    /// The queues that should report how far they are, because the frames of others pile up.
    pub fn lagging_queues(&self) -> impl Iterator<Item = usize> {
        let is_urgent = self.bytes_before(u64::MAX) >= 2 * self.limits.block_bytes || self.lacks_room();
        let newest_ns = self
            .queues
            .iter()
            .filter_map(|queue| queue.last_before(u64::MAX))
            .max();
        (0..self.queues.len())
            .filter(move |queue| is_urgent && Some(self.queues[*queue].complete_until_ns) < newest_ns)
    }

    /// Writes the frames up to the time that all queues have reached, and seals the segment.
    pub fn finish(mut self) {
        let complete_ns = self.complete_until_ns();
        let until_ns = complete_ns + u64::from(self.first_from(complete_ns) == Some(complete_ns));
        // The last nanosecond is left for the final block.
        let before_ns = until_ns.saturating_sub(1);
        let (began, mut is_due) = (Instant::now(), true);
        while is_due && began.elapsed() < FINISH_TIMEOUT {
            is_due = self.write_due(before_ns, before_ns);
        }
        if !is_due {
            self.block.is_final = true;
            self.end_block(until_ns.max(self.block.until_ns));
        }
        self.appender.seal();
        // The next writer tries again, and reports the error.
        let _ = self.ring.save_outages();
    }

    fn complete_until_ns(&self) -> u64 {
        self.queues
            .iter()
            .map(|queue| queue.complete_until_ns)
            .min()
            .unwrap_or(0)
    }

    fn bytes_before(&self, ns: u64) -> usize {
        self.queues.iter().map(|queue| queue.bytes_before(ns)).sum()
    }

    fn first_from(&self, ns: u64) -> Option<u64> {
        self.queues.iter().filter_map(|queue| queue.first_from(ns)).min()
    }

    fn lacks_room(&self) -> bool {
        self.queues
            .iter()
            .any(|queue| queue.memory > self.limits.memory / 2)
    }

    /// All frames before `complete_ns` have come. Without a later frame, a block ends at `idle_ns`.
    fn write_due(&mut self, complete_ns: u64, idle_ns: u64) -> bool {
        self.remove_unwritable();
        let next_ns = self
            .first_from(self.due_ns)
            .filter(|ns| *ns <= complete_ns)
            .unwrap_or(idle_ns);
        let is_due = next_ns >= self.due_ns;
        let is_clock_step = next_ns > self.due_ns + MAX_JUMP_NS;
        let limit_ns = if is_clock_step {
            let lasts = self.queues.iter().filter_map(|queue| queue.last_before(next_ns));
            lasts.max().map_or(self.block.until_ns, |last_ns| last_ns + 1)
        } else if is_due {
            next_ns
        } else {
            complete_ns
        };
        let (bytes, full) = (self.bytes_before(limit_ns), self.limits.block_bytes);
        let has_frames = self.first_from(0).is_some_and(|ns| ns < limit_ns);
        let is_stuck =
            |queue: &Backlog<R>| queue.memory >= self.limits.memory && queue.complete_until_ns == complete_ns;
        if bytes > full {
            self.end_block(self.full_at_ns(limit_ns, full));
        } else if is_clock_step {
            self.end_block(limit_ns);
            self.skip_to(next_ns);
            self.block.follows_clock_step = true;
        } else if is_due || bytes >= full / 4 * 3 || (has_frames && self.lacks_room()) {
            self.end_block(limit_ns);
        } else if self.queues.iter().any(is_stuck) {
            // All frames of the queue have one stamp, and the queue cannot send a later stamp before those frames are gone.
            self.end_block(complete_ns + 1);
        } else {
            return false;
        }
        true
    }

    /// The latest end, up to `limit_ns`, of a block with some bytes but no more than `full`, as far as stamps can divide them.
    fn full_at_ns(&self, limit_ns: u64, full: usize) -> u64 {
        let (mut fits_ns, mut exceeds_ns) = (self.block.until_ns, limit_ns);
        while exceeds_ns - fits_ns > 1 {
            let middle_ns = fits_ns.midpoint(exceeds_ns);
            if self.bytes_before(middle_ns) > full {
                exceeds_ns = middle_ns;
            } else {
                fits_ns = middle_ns;
            }
        }
        if self.bytes_before(fits_ns) > 0 {
            fits_ns
        } else {
            exceeds_ns
        }
    }

    /// Counts the frames as lost that come after their block, or that the history in memory has overwritten.
    fn remove_unwritable(&mut self) {
        for queue in 0..self.queues.len() {
            self.queues[queue].remove_before(self.start_ns);
            self.lose_before(queue, self.block.until_ns);
            while let Some(until_ns) = self.queues[queue].dropped_until_ns() {
                self.lose_before(queue, until_ns);
                // A slow disk that wrote an empty block for this time would meanwhile lose the next frames too.
                self.due_ns = self.due_ns.max(until_ns + SECOND_NS);
            }
        }
    }

    fn lose_before(&mut self, queue: usize, ns: u64) {
        let slices = self.queues[queue].before(ns);
        for loss in Vec::from_iter(slices.filter_map(|(run, frames)| loss_of(run, frames))) {
            self.record_loss(loss);
        }
        self.queues[queue].remove_before(ns);
    }

    fn skip_to(&mut self, ns: u64) {
        (self.block.from_ns, self.block.until_ns, self.due_ns) = (ns, ns, ns + SECOND_NS);
    }

    fn end_block(&mut self, until_ns: u64) {
        if until_ns <= self.block.from_ns {
            return;
        }
        let packets_from_ns = std::mem::replace(&mut self.block.until_ns, until_ns);
        let mut queues = std::mem::take(&mut self.queues);
        let packets = self.gather(&queues);
        let bytes = packets.padded_length();
        let is_written = self.appender.append(&self.block, packets);
        queues.iter_mut().for_each(|queue| queue.remove_before(until_ns));
        (self.queues, self.due_ns) = (queues, until_ns + SECOND_NS);
        let block = &mut self.block;
        if is_written {
            let losses = std::mem::take(&mut block.losses);
            let ends = losses.iter().map(|loss| loss.until_ns);
            block.earlier_losses_until_ns = ends.fold(block.earlier_losses_until_ns, u64::max);
            (block.from_ns, block.cut_off, block.follows_clock_step) = (until_ns, 0, false);
            block.extension.encrypted = block.extension.encrypted.and(Some(0));
        } else if block.packets > 0 {
            // The next block takes over its period, and reports its packets as lost.
            self.record_loss(lost_on_disk(packets_from_ns, until_ns - 1, self.block.packets));
        }
        self.throttle.wait(bytes);
    }

    /// Pins the records of the block, and counts and indexes its frames.
    fn gather<'q>(&mut self, queues: &'q [Backlog<R>]) -> Gather<'q> {
        let (mut packets, mut room) = (Gather::default(), MAX_BLOCK_BYTES);
        (self.block.packets, self.block.keys) = (0, Bloom::of_all_encapsulations());
        for (number, queue) in (0..).zip(queues) {
            let mut parts = Vec::new();
            for (run, frames) in queue.before(self.block.until_ns) {
                let mut stored = frames.start..frames.end.min(run.frames_within(frames.start, room));
                match run.pin(&stored) {
                    Some(more) => parts.extend(more),
                    None => stored.end = stored.start,
                }
                if let Some(loss) = loss_of(run, stored.end..frames.end) {
                    self.record_loss(loss);
                }
                let (counts, block) = (run.counts(&stored), &mut self.block);
                run.insert_keys(&stored, &mut block.keys);
                block.packets += u64::from(counts.packets);
                block.cut_off += u64::from(counts.cut_off);
                block.extension.encrypted = block
                    .extension
                    .encrypted
                    .map(|sum| sum + u64::from(counts.encrypted));
                room -= counts.bytes as usize;
            }
            packets.add_section((queues.len() > 1).then_some(number), parts);
        }
        packets
    }
}

impl<R> Drop for Writer<'_, R> {
    fn drop(&mut self) {
        self.ring.state.lock().writer = None;
        self.ring.changed.notify_all();
    }
}

fn loss_of(run: &Run, frames: Range<usize>) -> Option<Loss> {
    let last = frames.clone().next_back()?;
    let (from_ns, until_ns) = (run.stamp_ns(frames.start), run.stamp_ns(last));
    Some(lost_on_disk(from_ns, until_ns, frames.len() as u64))
}

fn lost_on_disk(from_ns: u64, until_ns: u64, packets: u64) -> Loss {
    Loss {
        stage: Stage::Disk,
        from_ns,
        until_ns,
        packets: Some(packets),
    }
}
