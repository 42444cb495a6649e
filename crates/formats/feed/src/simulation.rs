//! Runs a writer and a reader by a script of arbitrary bytes, for property tests and the fuzzer.

use std::collections::VecDeque;
use std::sync::atomic::Ordering::Relaxed;

use crate::format::{BLOCK_BYTES, Geometry, MAX_FRAME_BYTES, MIN_BLOCKS, Ring};
use crate::memory::{FeedFiles, FeedMemory};
use crate::reader::{Packet, Reader};
use crate::writer::Writer;

/// Follows the script, of four bytes for each step.
///
/// # Panics
/// A packet is lost, repeated or changed although nobody has written garbage, or the reader leaves its ring although
/// somebody has.
pub fn run(script: &[u8]) {
    let geometry = Geometry::new(1, u64::from(MIN_BLOCKS) * BLOCK_BYTES as u64).expect("the smallest ring");
    let files = FeedFiles::allocate(geometry).expect("memory");
    let memory = FeedMemory::map(&files, geometry).expect("a mapping");
    // SAFETY: the simulation ends before the memory does.
    let ring = unsafe { memory.rings() }.next().expect("a ring");
    let mut simulation = Simulation {
        ring,
        writer: Writer::new(ring),
        reader: Reader::resume(ring),
        written: VecDeque::new(),
        published: 0,
        in_use: None,
        is_damaged: false,
    };
    for (number, &[operation, a, b, c]) in script.as_chunks().0.iter().enumerate() {
        simulation.step(operation, u32::from_le_bytes([a, b, c, 0]), number as u64);
    }
}

struct Simulation {
    ring: Ring,
    writer: Writer,
    reader: Reader,
    /// Stamp and length of the unread packets. Each consists of the low byte of its stamp.
    written: VecDeque<(u64, usize)>,
    published: usize,
    in_use: Option<Packet>,
    is_damaged: bool,
}

impl Simulation {
    fn step(&mut self, operation: u8, value: u32, stamp: u64) {
        let cursor = self.ring.cursor();
        match operation {
            0..=39 => self.write(stamp, value as usize % 2000),
            40..=99 => self.write(stamp, value as usize % (BLOCK_BYTES + 100)),
            100..=139 => {
                self.writer.publish();
                self.published = self.written.len();
            }
            140..=229 => self.read(),
            230..=244 => (self.reader, self.in_use) = (Reader::resume(self.ring), None),
            245..=251 => cursor.wake_at.store(value.into(), Relaxed),
            252..=253 => {
                let position = u64::from(value).rotate_right(u32::from(operation & 1) * 8);
                cursor.position.store(position, Relaxed);
                self.is_damaged = true;
            }
            254..=255 => {
                let offset = value as usize % (MIN_BLOCKS as usize * BLOCK_BYTES);
                // SAFETY: the blocks of a ring follow each other.
                unsafe { self.ring.block(0).add(offset).write(operation) };
                self.ring.table_entry(stamp << 17).store(value, Relaxed);
                self.is_damaged = true;
            }
        }
        if let Some(packet) = self.in_use.filter(|_| !self.is_damaged) {
            let bytes = self.bytes(&packet);
            let mut samples = bytes.iter().step_by(509).chain(bytes.last());
            assert!(
                samples.all(|byte| *byte == packet.stamp_ns as u8),
                "a packet in use has changed"
            );
        }
    }

    fn write(&mut self, stamp: u64, length: usize) {
        let frame = vec![stamp as u8; length];
        if self.writer.push(stamp, length as u32, &frame, u64::MAX) {
            self.written.push_back((stamp, length));
        } else {
            assert!(
                self.is_damaged || !self.written.is_empty(),
                "an empty ring is full"
            );
        }
    }

    fn read(&mut self) {
        self.in_use = self.reader.take();
        let found = self.in_use.map(|packet| {
            let stored = self.bytes(&packet).len();
            (packet.stamp_ns, packet.wire_length as usize, stored)
        });
        if !self.is_damaged {
            let expected = self.written.drain(..self.published.min(1)).next();
            self.published = self.published.saturating_sub(1);
            assert_eq!(
                found,
                expected.map(|(stamp, length)| (stamp, length, length.min(MAX_FRAME_BYTES)))
            );
        }
    }

    fn bytes(&self, packet: &Packet) -> &[u8] {
        let offset = packet.bytes.addr().checked_sub(self.ring.block(0).addr());
        let end = offset.map(|offset| offset + packet.stored as usize);
        assert!(
            end.is_some_and(|end| end <= MIN_BLOCKS as usize * BLOCK_BYTES),
            "a packet is outside the ring"
        );
        // SAFETY: it lies in the ring, and nothing writes meanwhile.
        unsafe { std::slice::from_raw_parts(packet.bytes, packet.stored as usize) }
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn every_packet_is_read_once_and_unchanged(steps in vec((0u8..252, any::<[u8; 3]>()), 0..400)) {
            let script = steps.into_iter().flat_map(|(operation, [a, b, c])| [operation, a, b, c]);
            super::run(&script.collect::<Vec<_>>());
        }

        #[test]
        fn garbage_leads_nobody_out_of_the_ring(script in vec(any::<u8>(), 0..2400)) {
            super::run(&script);
        }
    }
}
