//! Packs packets into blocks. A block ends when it is full or covers a second.

mod allocation;
mod appender;
mod throttle;

use std::time::Instant;

use trawl_filter::IndexKey;

use crate::SECOND_NS;
use crate::block::{Contents, Packet};
use crate::bloom::Bloom;
use crate::envelope;
use crate::loss::{Loss, Stage};
use crate::pages::Pages;
use crate::ring::DiskRing;
use appender::Appender;
use throttle::Throttle;

/// Packets with equal stamps stay in one block, so that each time belongs to one block. Beyond this they are lost.
const MAX_BLOCK_BYTES: usize = 3 << 20;
/// A block without new packets ends this long before the time that is said to be complete: a busy kernel may still
/// deliver older ones.
const LATE_NS: u64 = SECOND_NS / 4;
/// A longer jump between two times is a step of the clock, and the time between them is not covered.
const MAX_JUMP_NS: u64 = 60 * SECOND_NS;

/// The only writer of a ring. Its calls block while the disk or a budget makes it wait.
pub struct Writer<'a> {
    ring: &'a DiskRing,
    appender: Appender<'a>,
    /// Earlier packets are ignored.
    start_ns: u64,
    /// The block that is being filled. Its `until_ns` is just behind its newest packet.
    block: Contents,
    /// Where its packets begin: later than the block, if that has taken over the period of one that was not written.
    packets_from_ns: u64,
    packets: Pages,
    throttle: Throttle,
}

impl<'a> Writer<'a> {
    /// Waits for the writer before it. The flags say whether losses of the receive ring and of the NIC are counted.
    #[must_use]
    pub fn new(ring: &'a DiskRing, measures_ring: bool, measures_nic: bool) -> Self {
        let (settings, files) = (&ring.settings, ring.files.lock());
        ring.state.lock().writing_since = Some(Instant::now());
        let mut packets = Pages::default();
        envelope::begin(&mut packets);
        Self {
            ring,
            appender: Appender::new(ring, files),
            start_ns: 0,
            block: Contents {
                keys: Bloom::of_all_encapsulations(),
                cut_off_bytes: settings.cut_off_bytes,
                measures_ring,
                measures_nic,
                ..Contents::default()
            },
            packets_from_ns: 0,
            packets,
            throttle: Throttle::new(settings),
        }
    }

    /// Covers no time before this. Must be called before the first packet.
    pub fn start_at(&mut self, ns: u64) {
        self.start_ns = self.start_ns.max(ns);
        self.skip_to(self.start_ns);
    }

    /// Adds the next packet.
    pub fn push(&mut self, packet: &Packet<'_>) {
        if self.make_room(packet.stamp_ns, packet.record_length()) {
            self.block.packets += 1;
            IndexKey::visit(packet.bytes, |key| self.block.keys.insert(key));
            packet.write(&mut self.packets);
        }
    }

    /// Counts the next packet, which is beyond the cut-off of its flow.
    pub fn count_cut_off(&mut self, stamp_ns: u64) {
        if self.make_room(stamp_ns, 0) {
            self.block.cut_off += 1;
        }
    }

    /// Extends the block to a packet, or begins the next one. Returns false when the packet belongs to none.
    #[inline]
    fn make_room(&mut self, stamp_ns: u64, length: usize) -> bool {
        if stamp_ns < self.start_ns {
            return false;
        }
        self.handle_clock_step(stamp_ns);
        let is_due = self.packets.len() + length > self.ring.settings.block_bytes()
            || stamp_ns >= self.packets_from_ns + SECOND_NS;
        if is_due && stamp_ns >= self.block.until_ns {
            self.end_block(stamp_ns);
        }
        if stamp_ns < self.packets_from_ns || self.packets.len() + length > MAX_BLOCK_BYTES {
            self.record_loss(lost_on_disk(stamp_ns, stamp_ns, 1));
            return false;
        }
        self.block.until_ns = self.block.until_ns.max(stamp_ns + 1);
        true
    }

    /// Notes frames that will not come.
    pub fn record_loss(&mut self, loss: Loss) {
        if loss.stage == Stage::Disk {
            self.ring.state.lock().lost += loss.packets.unwrap_or(0);
        }
        self.block.losses.add(loss);
    }

    /// Notes that no packet with an earlier stamp will come.
    pub fn complete_until(&mut self, ns: u64) {
        let until_ns = ns.saturating_sub(LATE_NS);
        self.handle_clock_step(until_ns);
        if until_ns >= self.block.until_ns.max(self.packets_from_ns + SECOND_NS) {
            self.end_block(until_ns);
        }
    }

    /// Writes the last block, which is complete until this time, and seals its segment.
    pub fn finish(mut self, until_ns: u64) {
        self.handle_clock_step(until_ns);
        self.block.is_final = true;
        self.end_block(until_ns.max(self.block.until_ns));
        self.appender.seal();
        // The next writer tries again, and reports the error.
        let _ = self.ring.save_outages();
    }

    fn handle_clock_step(&mut self, ns: u64) {
        if ns > self.block.until_ns + MAX_JUMP_NS {
            self.end_block(self.block.until_ns);
            self.skip_to(ns);
            self.block.follows_clock_step = true;
        }
    }

    fn skip_to(&mut self, ns: u64) {
        (self.block.from_ns, self.block.until_ns, self.packets_from_ns) = (ns, ns, ns);
    }

    fn end_block(&mut self, until_ns: u64) {
        if until_ns <= self.block.from_ns {
            return;
        }
        self.block.until_ns = until_ns;
        let bytes = envelope::padded_length(&self.packets);
        if self.appender.append(&self.block, &mut self.packets) {
            let losses = std::mem::take(&mut self.block.losses);
            let ends = losses.iter().map(|loss| loss.until_ns);
            self.block.earlier_losses_until_ns = ends.fold(self.block.earlier_losses_until_ns, u64::max);
            (self.block.from_ns, self.block.cut_off) = (until_ns, 0);
            self.block.follows_clock_step = false;
        } else if self.block.packets > 0 {
            // The next block takes over its period, and reports its packets as lost.
            self.record_loss(lost_on_disk(
                self.packets_from_ns,
                until_ns - 1,
                self.block.packets,
            ));
        }
        (self.block.packets, self.packets_from_ns) = (0, until_ns);
        self.block.keys = Bloom::of_all_encapsulations();
        envelope::begin(&mut self.packets);
        self.throttle.wait(bytes);
    }
}

impl Drop for Writer<'_> {
    fn drop(&mut self) {
        self.ring.state.lock().writing_since = None;
        self.ring.changed.notify_all();
    }
}

fn lost_on_disk(from_ns: u64, until_ns: u64, packets: u64) -> Loss {
    Loss {
        stage: Stage::Disk,
        from_ns,
        until_ns,
        packets: Some(packets),
    }
}
