//! Finds a mirror that copies frames twice.
//!
//! Hosts repeat packets too. But they repeat few of their packets, or one packet many times, or after a longer time. A mirror
//! makes one or two further copies of many different packets at once.

use std::fmt;
use std::hash::{BuildHasher, Hasher};

use trawl_filter::decode::{Packet, mirrored_frame};

/// As for the duplicates that captures drop.
const MAX_DISTANCE_NS: u64 = 5_000_000;
const SLOTS: usize = 1 << 14;
const MAX_COPIES: u64 = 2;
const MIN_PACKETS: u64 = 3;
const MIN_PERCENT: u64 = 10;
/// Bytes that are compared at each end of a packet. They include its checksum.
const HASHED_BYTES: usize = 96;

#[derive(Debug, Default)]
pub struct Duplicates {
    /// The newest packets, by their hash.
    slots: Vec<Slot>,
    /// Different packets that had a copy.
    packets: u64,
    copies: u64,
    /// The copies whose outer headers or TTL differ from the original.
    changed: u64,
}

#[derive(Clone, Copy, Debug, Default)]
struct Slot {
    packet_hash: u64,
    header_hash: u64,
    last_ns: u64,
    copies: u64,
    changed: u64,
    had_copy: bool,
}

pub struct Doubled {
    pub copies: u64,
    changed: u64,
    frames: u64,
}

impl Duplicates {
    /// Adds a frame with its innermost IP packet.
    pub fn add(&mut self, frame: &[u8], packet: &Packet<'_>, time_ns: u64) {
        let frame = mirrored_frame(frame).unwrap_or(frame);
        let header_hash = hash(&[&frame[..frame.len().min(HASHED_BYTES)]]);
        let Some(packet_hash) = hash_without_ttl(packet.without_trailer()) else {
            return;
        };
        self.slots.resize(SLOTS, Slot::default());
        let slot = &mut self.slots[packet_hash as usize % SLOTS];
        let is_same = slot.packet_hash == packet_hash;
        if !is_same || slot.last_ns.abs_diff(time_ns) > MAX_DISTANCE_NS {
            *slot = Slot {
                packet_hash,
                header_hash,
                last_ns: time_ns,
                had_copy: is_same && slot.had_copy,
                ..Slot::default()
            };
            return;
        }
        if slot.copies < MAX_COPIES {
            let changed = u64::from(slot.header_hash != header_hash);
            slot.changed += changed;
            self.changed += changed;
            self.copies += 1;
            self.packets += u64::from(!slot.had_copy);
        } else if slot.copies == MAX_COPIES {
            // The sender repeats this packet, so the earlier copies do not count either.
            self.copies -= slot.copies;
            self.changed -= slot.changed;
        }
        slot.copies += 1;
        (slot.last_ns, slot.had_copy) = (time_ns, true);
    }

    /// `frames` is the number of all frames in the file.
    pub fn fault(&self, frames: u64) -> Option<Doubled> {
        let is_fault = self.packets >= MIN_PACKETS && 100 * self.copies >= MIN_PERCENT * frames;
        is_fault.then_some(Doubled {
            copies: self.copies,
            changed: self.changed,
            frames,
        })
    }
}

/// Leaves out what a router changes: the traffic class, the TTL and the checksum of IPv4.
fn hash_without_ttl(ip: &[u8]) -> Option<u64> {
    let (fields, rest) = match ip.first()? >> 4 {
        4 => (ip.get(2..8)?, ip.get(12..)?),
        _ => (ip.get(2..7)?, ip.get(8..)?),
    };
    let (start, rest) = rest.split_at(rest.len().min(HASHED_BYTES));
    Some(hash(&[
        fields,
        start,
        &rest[rest.len().saturating_sub(HASHED_BYTES)..],
    ]))
}

/// Has no random seed, so that every view of a file counts the same copies.
fn hash(parts: &[&[u8]]) -> u64 {
    let mut hasher = ahash::RandomState::with_seeds(0, 0, 0, 0).build_hasher();
    parts.iter().for_each(|part| hasher.write(part));
    hasher.finish()
}

impl fmt::Display for Doubled {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {} frames are duplicates", self.copies, self.frames)?;
        match self.changed {
            0 => f.write_str(
                "; mirror each frame only once, or capture with --drop-duplicates or dropDuplicates",
            ),
            changed => write!(
                f,
                ", {changed} of them with another VLAN tag, MAC address, TTL or tunnel header; mirror each packet at only one point of its path"
            ),
        }
    }
}
