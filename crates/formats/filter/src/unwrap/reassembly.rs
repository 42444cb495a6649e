//! Reassembles TZSP datagrams. A full frame and its carrier exceed the MTU, so the sender fragments them.

use std::collections::VecDeque;
use std::ops::Range;

use super::{MirroredFrame, Unwrapped};
use crate::Datagram;
use crate::decode::Packet;

const MAX_DATAGRAMS: usize = 64;
/// Enough for 64 KiB at the smallest MTU of IPv6.
const MAX_FRAGMENTS: usize = 64;
const TIMEOUT_NS: u64 = 1_000_000_000;
/// A busy sender repeats its 16 bits of identification within the timeout. So a datagram also expires after this many
/// fragments of others.
const MAX_DISTANCE: u64 = 1024;

/// What the first fragment says about its datagram.
#[derive(Debug)]
pub(super) struct Head {
    /// The offsets of the mirrored frame.
    pub place: Range<usize>,
    pub keeps_original: bool,
}

/// Offsets count from the first fragmented byte.
#[derive(Debug)]
struct Partial {
    datagram: Datagram,
    /// Time and number of the fragment that arrived first.
    stamp_ns: u64,
    number: u64,
    head: Option<Head>,
    bytes: Vec<u8>,
    /// Sorted by their start.
    received: Vec<Range<usize>>,
}

#[derive(Debug, Default)]
pub(super) struct Reassembly {
    /// The oldest first.
    partial: VecDeque<Partial>,
    /// The bytes of the datagram that was completed last.
    complete: Vec<u8>,
    fragments: u64,
    incomplete: u64,
}

impl Reassembly {
    /// Adds a fragment. The offsets of `head` are those in its frame. `None` when its datagram is not known to be TZSP.
    pub fn add(&mut self, packet: &Packet<'_>, head: Option<Head>, stamp_ns: u64) -> Option<Unwrapped<'_>> {
        let part = packet.fragment_part()?;
        let (datagram, start, offset) = (part.datagram, part.at, part.offset);
        let bytes = packet.frame.get(start..packet.stated_end()?)?;
        self.fragments += 1;
        self.expire(stamp_ns);
        let index = self.entry(datagram, stamp_ns);
        let partial = &mut self.partial[index];
        if let Some(Head {
            place,
            keeps_original,
        }) = head
        {
            partial.head = Some(Head {
                place: place.start - start..place.end - start,
                keeps_original,
            });
        }
        partial.insert(offset, bytes);
        let head = partial.head.as_ref()?;
        let (place, keeps_original) = (head.place.clone(), head.keeps_original);
        let mut mirrored = None;
        if partial.contiguous_bytes() >= place.end {
            self.complete = self.partial.remove(index)?.bytes;
            mirrored = Some(MirroredFrame {
                wire_length: place.len() as u32,
                bytes: &self.complete[place],
            });
        }
        Some(Unwrapped {
            keeps_original,
            mirrored,
        })
    }

    /// Returns how many TZSP datagrams were given up since the last call.
    pub fn take_incomplete(&mut self, now_ns: u64) -> u64 {
        self.expire(now_ns);
        std::mem::take(&mut self.incomplete)
    }

    /// The index of a datagram, which is added if it is new.
    fn entry(&mut self, datagram: Datagram, stamp_ns: u64) -> usize {
        if let Some(index) = self
            .partial
            .iter()
            .rposition(|partial| partial.datagram == datagram)
        {
            return index;
        }
        if self.partial.len() == MAX_DATAGRAMS {
            self.drop_oldest();
        }
        self.partial.push_back(Partial {
            datagram,
            stamp_ns,
            number: self.fragments,
            head: None,
            bytes: Vec::new(),
            received: Vec::new(),
        });
        self.partial.len() - 1
    }

    fn expire(&mut self, now_ns: u64) {
        while let Some(oldest) = self.partial.front()
            && (oldest.stamp_ns.abs_diff(now_ns) > TIMEOUT_NS
                || self.fragments - oldest.number > MAX_DISTANCE)
        {
            self.drop_oldest();
        }
    }

    fn drop_oldest(&mut self) {
        self.incomplete += u64::from(
            self.partial
                .pop_front()
                .is_some_and(|oldest| oldest.head.is_some()),
        );
    }
}

impl Partial {
    fn insert(&mut self, offset: usize, bytes: &[u8]) {
        let end = offset + bytes.len();
        if self.received.len() < MAX_FRAGMENTS && end <= usize::from(u16::MAX) {
            self.bytes.resize(end.max(self.bytes.len()), 0);
            self.bytes[offset..end].copy_from_slice(bytes);
            let index = self.received.partition_point(|part| part.start < offset);
            self.received.insert(index, offset..end);
        }
    }

    fn contiguous_bytes(&self) -> usize {
        self.received.iter().fold(
            0,
            |end, part| if part.start <= end { end.max(part.end) } else { end },
        )
    }
}
