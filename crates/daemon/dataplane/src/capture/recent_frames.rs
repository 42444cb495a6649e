//! Finds frames that arrived twice: switches that mirror both directions of their ports send two copies of a frame.
//!
//! Two frames are duplicates when all of their bytes are equal and the second came at most 5 ms after the first. Copies
//! from before and after a router differ in MAC address, VLAN tag or TTL: both say something about the network, so they
//! are no duplicates. TCP repeats a segment later, or with another IP identification.

use std::hash::{BuildHasher, RandomState};

use trawl_filter::mirrored_frame;

use crate::ring::queue::Frame;

/// Switches need microseconds, and milliseconds when the second port is congested.
pub(crate) const MAX_DISTANCE_NS: u64 = 5_000_000;
/// Addresses, ports, sequence numbers and checksums, also behind the header of a tunnel. The other bytes are compared.
pub(crate) const HASHED_BYTES: usize = 128;

/// Copies of the newest frames of one queue.
pub(crate) struct RecentFrames {
    hasher: RandomState,
    /// A ring in which no frame is split.
    ring: Vec<u8>,
    /// Number of bytes written to the ring so far.
    end: usize,
    /// By hash. A new frame replaces one in the same place.
    places: Vec<Place>,
}

#[derive(Clone, Copy, Default)]
struct Place {
    hash: u64,
    /// Value of `end` before the frame was written.
    begin: usize,
    stamp_ns: u64,
}

impl RecentFrames {
    /// Remembers frames of `max_bytes` in total.
    pub fn new(max_bytes: usize) -> Self {
        Self {
            hasher: RandomState::new(),
            ring: vec![0; max_bytes],
            end: 0,
            places: vec![Place::default(); (max_bytes / HASHED_BYTES).next_power_of_two()],
        }
    }

    /// Whether the frame is a duplicate of a remembered one. Remembers it if not. Of ERSPAN the mirrored frames are compared,
    /// because their headers count up.
    pub fn is_duplicate(&mut self, frame: &Frame<'_>) -> bool {
        let bytes = mirrored_frame(frame.bytes).unwrap_or(frame.bytes);
        let length = bytes.len();
        if length > self.ring.len() {
            return false;
        }
        let hashed = (length, &bytes[..length.min(HASHED_BYTES)]);
        let hash = self.hasher.hash_one(hashed);
        let index = hash as usize & (self.places.len() - 1);
        let place = self.places[index];
        if place.hash == hash
            && frame.stamp_ns.saturating_sub(place.stamp_ns) <= MAX_DISTANCE_NS
            && self.end - place.begin <= self.ring.len()
            && self.ring[place.begin % self.ring.len()..].starts_with(bytes)
        {
            return true;
        }
        let room = self.ring.len() - self.end % self.ring.len();
        if length > room {
            self.end += room;
        }
        self.places[index] = Place {
            hash,
            begin: self.end,
            stamp_ns: frame.stamp_ns,
        };
        let at = self.end % self.ring.len();
        self.ring[at..at + length].copy_from_slice(bytes);
        self.end += length;
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frame(bytes: &[u8], stamp_ns: u64) -> Frame<'_> {
        Frame {
            bytes,
            wire_length: bytes.len() as u32,
            stamp_ns,
            unfinished_checksum: false,
        }
    }

    #[test]
    fn only_equal_frames_within_five_milliseconds_are_duplicates() {
        let mut recent = RecentFrames::new(1 << 16);
        let first = [7u8; 1000];
        let mut other = first;
        other[999] = 8;
        assert!(!recent.is_duplicate(&frame(&first, 0)));
        assert!(!recent.is_duplicate(&frame(&other, 1)));
        assert!(!recent.is_duplicate(&frame(&first[..999], 2)));
        assert!(recent.is_duplicate(&frame(&first[..999], 3)));
        assert!(!recent.is_duplicate(&frame(&first[..999], 5_000_003)));
    }

    #[test]
    fn the_newest_frames_stay() {
        let mut recent = RecentFrames::new(10_000);
        for i in 0..1000u32 {
            let mut bytes = [0u8; 100];
            bytes[..4].copy_from_slice(&i.to_be_bytes());
            assert!(!recent.is_duplicate(&frame(&bytes, 0)));
            assert!(recent.is_duplicate(&frame(&bytes, 0)));
        }
        let large = vec![1; 20_000];
        assert!(!recent.is_duplicate(&frame(&large, 0)));
    }
}
