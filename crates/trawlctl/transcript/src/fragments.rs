//! Reassembles IP datagrams of all flows, because a fragment does not say which flow it belongs to.

use std::collections::VecDeque;
use std::net::IpAddr;
use std::ops::{ControlFlow, Range};

use trawl_artifact::trigger_packet::MatchedBy;
use trawl_filter::Datagram;
use trawl_filter::decode::{FragmentPart, Packets};
use trawl_view::flow::Vlans;

use crate::byte_map::ByteMap;
use crate::packet::{Frame, Packet};

const MAX_DATAGRAMS: usize = 128;
const MAX_FRAGMENTS: usize = 1024;
const MAX_PAYLOAD: usize = u16::MAX as usize - 20;
/// Fragments in fragmented tunnels are reassembled to this depth.
const MAX_DEPTH: usize = 4;
/// The timeout of Linux.
const TIMEOUT_NS: u64 = 30_000_000_000;
/// A busy sender repeats its 16 bits of identification within the timeout, so a datagram also expires after this many packets.
const MAX_DISTANCE: u64 = 32_768;
/// Enough of a frame for its tags and its digest.
const KEPT_FRAME_BYTES: usize = 256;

type Visit<'a> = dyn FnMut(&Packet<'_>) -> ControlFlow<()> + 'a;

/// The unfinished datagrams, the one with the latest fragment last.
#[derive(Default)]
pub struct Fragments(VecDeque<Partial>);

struct Partial {
    key: (Datagram, Vlans),
    addresses: [IpAddr; 2],
    next_header: u8,
    bytes: ByteMap<()>,
    /// What the fragments had on the wire, sorted by start.
    ranges: Vec<Range<usize>>,
    length: Option<usize>,
    has_conflict: bool,
    mark: Option<MatchedBy>,
    /// These three are of the latest fragment.
    frame: Vec<u8>,
    number: u64,
    time_ns: Option<u64>,
}

impl Fragments {
    pub fn push(&mut self, frame: Frame<'_>, visit: &mut Visit<'_>) -> ControlFlow<()> {
        while self.0.len() > MAX_DATAGRAMS || self.0.front().is_some_and(|oldest| oldest.has_expired(frame)) {
            self.deliver(0, MAX_DEPTH, visit)?;
        }
        self.decode(frame, Packets::of(frame.bytes), 0, visit)
    }

    /// Visits the beginnings of the datagrams that stay incomplete.
    pub fn finish(mut self, visit: &mut Visit<'_>) -> ControlFlow<()> {
        while !self.0.is_empty() {
            self.deliver(0, MAX_DEPTH, visit)?;
        }
        ControlFlow::Continue(())
    }

    fn decode(
        &mut self,
        mut frame: Frame<'_>,
        packets: Packets<'_>,
        depth: usize,
        visit: &mut Visit<'_>,
    ) -> ControlFlow<()> {
        let mut innermost = None;
        for ip in packets.filter(trawl_filter::decode::Packet::is_ip) {
            innermost = Some(ip);
            let Some((part, addresses)) = ip.fragment_part().zip(ip.addresses()) else {
                continue;
            };
            if depth >= MAX_DEPTH {
                frame.has_bad_fragments = true;
                continue;
            }
            let key = (part.datagram, Vlans::of(frame.bytes));
            let known = self
                .0
                .iter()
                .rposition(|partial| partial.key == key)
                .and_then(|index| self.0.remove(index));
            let mut partial = known.unwrap_or_else(|| Partial::new(key, addresses, part.next_header));
            partial.add(frame, part);
            let is_done = partial.is_complete() || partial.ranges.len() == MAX_FRAGMENTS;
            self.0.push_back(partial);
            return match is_done {
                true => self.deliver(self.0.len() - 1, depth + 1, visit),
                false => ControlFlow::Continue(()),
            };
        }
        innermost
            .and_then(|ip| Packet::new(frame, ip))
            .map_or(ControlFlow::Continue(()), |packet| visit(&packet))
    }

    fn deliver(&mut self, index: usize, depth: usize, visit: &mut Visit<'_>) -> ControlFlow<()> {
        let partial = self.0.remove(index).expect("the index of a datagram");
        let frame = Frame {
            bytes: &partial.frame,
            number: partial.number,
            time_ns: partial.time_ns,
            mark: partial.mark,
            has_bad_fragments: partial.has_conflict || !partial.is_complete(),
        };
        self.decode(frame, Packets::of_ip(&partial.to_packet()), depth, visit)
    }
}

impl Partial {
    fn new(key: (Datagram, Vlans), addresses: [IpAddr; 2], next_header: u8) -> Self {
        Self {
            key,
            addresses,
            next_header,
            bytes: ByteMap::default(),
            ranges: Vec::new(),
            length: None,
            has_conflict: false,
            mark: None,
            frame: Vec::new(),
            number: 0,
            time_ns: None,
        }
    }

    fn add(&mut self, frame: Frame<'_>, part: FragmentPart<'_>) {
        let range = part.offset..part.offset + part.payload.length;
        if part.offset == 0 {
            self.next_header = part.next_header;
        }
        let has_other_end = part.is_last && *self.length.get_or_insert(range.end) != range.end;
        let differs = range.end > MAX_PAYLOAD
            || self
                .bytes
                .insert(part.offset as i64, part.payload.bytes, (), 0)
                .conflict
                .is_some();
        self.has_conflict |= differs || has_other_end || frame.has_bad_fragments;
        self.ranges.insert(
            self.ranges.partition_point(|other| other.start < range.start),
            range,
        );
        self.mark = self.mark.or(frame.mark);
        self.frame = frame.bytes[..frame.bytes.len().min(KEPT_FRAME_BYTES)].to_vec();
        (self.number, self.time_ns) = (frame.number, frame.time_ns);
    }

    fn is_complete(&self) -> bool {
        let extend = |end: usize, range: &Range<usize>| {
            if range.start <= end {
                end.max(range.end)
            } else {
                end
            }
        };
        self.length
            .is_some_and(|length| self.ranges.iter().fold(0, extend) >= length)
    }

    fn has_expired(&self, now: Frame<'_>) -> bool {
        now.number.saturating_sub(self.number) > MAX_DISTANCE
            || now
                .time_ns
                .zip(self.time_ns)
                .is_some_and(|(now, then)| now.abs_diff(then) > TIMEOUT_NS)
    }

    /// An unfragmented IP packet, truncated at the first missing byte.
    fn to_packet(&self) -> Vec<u8> {
        let length = self
            .ranges
            .iter()
            .map(|range| range.end)
            .max()
            .unwrap_or(0)
            .min(MAX_PAYLOAD) as u16;
        let mut packet = match self.addresses[0] {
            IpAddr::V4(_) => [
                &[0x45, 0][..],
                &(length + 20).to_be_bytes(),
                &[0; 5],
                &[self.next_header, 0, 0],
            ]
            .concat(),
            IpAddr::V6(_) => [
                &[0x60, 0, 0, 0][..],
                &length.to_be_bytes(),
                &[self.next_header, 0],
            ]
            .concat(),
        };
        for address in self.addresses {
            match address {
                IpAddr::V4(address) => packet.extend(address.octets()),
                IpAddr::V6(address) => packet.extend(address.octets()),
            }
        }
        let header = packet.len();
        while let Some(chunk) = self.bytes.0.get(&((packet.len() - header) as i64)) {
            packet.extend(&chunk.bytes);
        }
        packet
    }
}
