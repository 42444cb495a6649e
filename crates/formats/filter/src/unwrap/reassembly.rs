//! Reassembles the datagrams of tunnels. A full frame and its carrier exceed the MTU, so the sender fragments them.

use std::collections::VecDeque;
use std::ops::Range;

use super::{MirroredFrame, Unwrapped};
use crate::Datagram;
use crate::decode::{FragmentPart, Packet};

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
    /// Whether its loss is counted.
    is_wanted: bool,
    /// What the datagram begins with, from the first fragment.
    next_header: u8,
    /// From the last fragment.
    length: Option<usize>,
    bytes: Vec<u8>,
    /// Sorted by their start.
    received: Vec<Range<usize>>,
}

/// The incomplete datagrams of one link. Its memory is bounded.
#[derive(Debug, Default)]
pub struct Reassembly {
    /// The oldest first.
    partial: VecDeque<Partial>,
    /// The bytes of the datagram that was completed last.
    complete: Vec<u8>,
    fragments: u64,
    incomplete: u64,
}

impl Reassembly {
    /// Adds a fragment. If it completes its datagram, returns the protocol and the payload. A datagram that stays incomplete
    /// is counted if one of its fragments `is_wanted`.
    pub fn add_fragment(
        &mut self,
        part: &FragmentPart<'_>,
        is_wanted: bool,
        stamp_ns: u64,
    ) -> Option<(u8, &[u8])> {
        let index = self.store(part, stamp_ns)?;
        let partial = &mut self.partial[index];
        partial.is_wanted |= is_wanted;
        let length = partial
            .length
            .filter(|length| partial.contiguous_bytes() >= *length)?;
        let whole = self.partial.remove(index)?;
        self.complete = whole.bytes;
        Some((whole.next_header, &self.complete[..length]))
    }

    /// Adds a fragment. The offsets of `head` are those in its frame. `None` when its datagram is not known to be TZSP.
    pub(super) fn add(
        &mut self,
        packet: &Packet<'_>,
        head: Option<Head>,
        stamp_ns: u64,
    ) -> Option<Unwrapped<'_>> {
        let part = packet.fragment_part()?;
        let (start, index) = (part.at, self.store(&part, stamp_ns)?);
        let partial = &mut self.partial[index];
        if let Some(Head {
            place,
            keeps_original,
        }) = head
        {
            partial.is_wanted = true;
            partial.head = Some(Head {
                place: place.start - start..place.end - start,
                keeps_original,
            });
        }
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

    /// Returns how many wanted datagrams were given up since the last call.
    pub fn take_incomplete(&mut self, now_ns: u64) -> u64 {
        self.expire(now_ns);
        std::mem::take(&mut self.incomplete)
    }

    /// Stores a fragment that no snaplen has cut, and returns the index of its datagram.
    fn store(&mut self, part: &FragmentPart<'_>, stamp_ns: u64) -> Option<usize> {
        let bytes = part.payload.bytes.get(..part.payload.length)?;
        self.fragments += 1;
        self.expire(stamp_ns);
        let index = self.entry(part.datagram, stamp_ns);
        let partial = &mut self.partial[index];
        partial.insert(part.offset, bytes);
        if part.offset == 0 {
            partial.next_header = part.next_header;
        }
        if part.is_last {
            partial.length = Some(part.offset + bytes.len());
        }
        Some(index)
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
            is_wanted: false,
            next_header: 0,
            length: None,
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
        self.incomplete += u64::from(self.partial.pop_front().is_some_and(|oldest| oldest.is_wanted));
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
