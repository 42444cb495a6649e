//! Makes Suricata read the handshake of a QUIC connection on the ports of an earlier one.
//!
//! Suricata reads one handshake in each flow, and no packet ends a flow of UDP. But it tells flows apart by their depth in
//! tunnels. So it gets each later connection inside one layer of GRE more than the one before.

use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};

use trawl_filter::decode::Packets;

use crate::Frame;
use crate::checksums::sum;
use crate::numbers::GRE;

/// Suricata decodes 16 layers. After so many connections, the first depth is used again.
const DEPTHS: u8 = 5;
/// Source and destination of each layer: 192.0.2.253 and 192.0.2.254, which are reserved for documentation.
const WRAPPER_ADDRESSES: [u16; 4] = [0xc000, 0x02fd, 0xc000, 0x02fe];
/// The headers of IPv4 and GRE.
const LAYER_BYTES: usize = 24;
/// The most by which Suricata gets a frame longer than it was received.
pub const MAX_ADDED_BYTES: usize = 14 + LAYER_BYTES * (DEPTHS as usize - 1);
/// The newest keys are remembered until there are so many, and then as long again.
const MAX_KEYS: usize = 57_000;
/// RFC 9000 demands these of a client's first datagram and of its first connection ID.
const MIN_FIRST_DATAGRAM: usize = 1200;
const MIN_FIRST_ID: usize = 8;

pub(crate) fn is_wrapper(frame: &[u8]) -> bool {
    Packets::of(frame).next().is_some_and(|packet| {
        let addresses = WRAPPER_ADDRESSES.map(u16::to_be_bytes);
        packet.protocol() == Some(GRE) && packet.network().get(12..20) == Some(addresses.as_flattened())
    })
}

/// The long header of QUIC 1 or 2.
struct LongHeader<'a> {
    is_initial: bool,
    destination: &'a [u8],
    source: &'a [u8],
}

impl<'a> LongHeader<'a> {
    #[inline]
    fn of(datagram: &'a [u8]) -> Option<Self> {
        let (first, initial, rest) = match datagram {
            [first @ 0x80..=0xff, 0, 0, 0, 1, rest @ ..] => (first, 0, rest),
            [first @ 0x80..=0xff, 0x6b, 0x33, 0x43, 0xcf, rest @ ..] => (first, 1, rest),
            _ => return None,
        };
        let id = |bytes: &'a [u8]| bytes.get(1..)?.split_at_checked(bytes[0].into());
        let (destination, rest) = id(rest)?;
        Some(Self {
            is_initial: first >> 4 & 3 == initial,
            destination,
            source: id(rest)?.0,
        })
    }
}

#[derive(Debug, Default)]
pub(crate) struct Connections {
    hasher: RandomState,
    /// The depth of each connection ID of a flow, and of the flow's latest connection. The newer and the older ones.
    depths: [HashMap<u64, u8>; 2],
    /// Whether any port was reused yet.
    has_wrapped: bool,
    buffer: Vec<u8>,
}

impl Connections {
    /// What Suricata gets for a frame with this payload of UDP. `flow` is the same for both directions.
    #[inline]
    pub fn place<'a>(
        &'a mut self,
        frame: Frame<'a>,
        payload: &[u8],
        flow: impl FnOnce() -> u64,
    ) -> Frame<'a> {
        let depth = match LongHeader::of(payload) {
            Some(header) => self.depth(flow(), &header, payload.len()),
            None if self.has_wrapped && matches!(payload, [0..=0x7f, ..]) => self.find(flow()),
            None => None,
        };
        match depth {
            Some(depth @ 1..) if frame.bytes.len() < 60_000 => self.wrap(frame, depth),
            _ => frame,
        }
    }

    fn find(&self, key: u64) -> Option<u8> {
        self.depths.iter().find_map(|depths| depths.get(&key).copied())
    }

    fn depth(&mut self, flow: u64, header: &LongHeader<'_>, length: usize) -> Option<u8> {
        let [destination, source] =
            [header.destination, header.source].map(|id| self.hasher.hash_one((flow, id)));
        let begins =
            header.is_initial && length >= MIN_FIRST_DATAGRAM && header.destination.len() >= MIN_FIRST_ID;
        let (depth, is_new) = match self.find(destination) {
            Some(depth) => (depth, false),
            None if begins => (self.find(flow).map_or(0, |depth| (depth + 1) % DEPTHS), true),
            None => return None,
        };
        if self.depths[0].len() >= MAX_KEYS {
            self.depths.swap(0, 1);
            self.depths[0].clear();
        }
        let keys = [destination, source].into_iter().chain(is_new.then_some(flow));
        self.depths[0].extend(keys.map(|key| (key, depth)));
        Some(depth)
    }

    fn wrap(&mut self, frame: Frame<'_>, depth: u8) -> Frame<'_> {
        self.has_wrapped = true;
        self.buffer.clear();
        self.buffer.extend(&frame.bytes[..12]);
        self.buffer.extend([8, 0]);
        for layers in (1..=depth).rev() {
            let length = (LAYER_BYTES * usize::from(layers) + frame.bytes.len()) as u16;
            let carried = if layers == 1 { 0x6558 } else { 0x0800 };
            let [a, b, c, d] = WRAPPER_ADDRESSES;
            let mut words = [
                0x4500,
                length,
                0,
                0,
                0x4000 | u16::from(GRE),
                0,
                a,
                b,
                c,
                d,
                0,
                carried,
            ];
            words[5] = !sum(words.map(u16::to_be_bytes)[..10].as_flattened());
            self.buffer.extend(words.map(u16::to_be_bytes).as_flattened());
        }
        self.buffer.extend(frame.bytes);
        Frame {
            bytes: &self.buffer,
            wire_length: self.buffer.len() as u32,
            stamp_ns: frame.stamp_ns,
        }
    }
}

#[cfg(test)]
mod tests {
    use trawl_traffic::conversation::{Connection, Side, ethernet};

    use super::*;

    /// How deep Suricata gets an Initial packet with these IDs.
    fn depth(connections: &mut Connections, flow: u64, destination: &[u8], source: &[u8]) -> usize {
        let ids = [destination, source].map(|id| [&[id.len() as u8], id].concat());
        let mut payload = [vec![0xc0, 0, 0, 0, 1], ids.concat()].concat();
        payload.resize(1200, 0);
        depth_of(connections, flow, &payload)
    }

    fn depth_of(connections: &mut Connections, flow: u64, payload: &[u8]) -> usize {
        let bytes = ethernet(&Connection::new(1).datagram(Side::Client, payload).1);
        let frame = Frame {
            bytes: &bytes,
            wire_length: bytes.len() as u32,
            stamp_ns: 1,
        };
        let placed = connections.place(frame, payload, || flow);
        assert!(placed.bytes.ends_with(&bytes));
        assert_eq!(crate::is_invented(placed.bytes), placed.bytes != bytes);
        Packets::of(placed.bytes).count() - 1
    }

    #[test]
    fn each_connection_on_the_same_ports_has_its_own_depth() {
        let mut connections = Connections::default();
        for number in 0..7 {
            let (first, server) = ([number; 8], [100 + number; 8]);
            // The client has an empty ID, as Chrome does, and sends its first packet twice.
            let ids: [(&[u8], &[u8]); 4] = [(&first, &[]), (&first, &[]), (&[], &server), (&server, &[])];
            let depths = ids.map(|(destination, source)| depth(&mut connections, 1, destination, source));
            assert_eq!(depths, [usize::from(number % DEPTHS); 4]);
            assert_eq!(depth_of(&mut connections, 1, &[0x40; 30]), depths[0]);
        }
        assert_eq!(depth(&mut connections, 2, &[1; 8], &[]), 0);
    }

    #[test]
    fn flood_takes_bounded_memory() {
        let mut connections = Connections::default();
        for flow in 0..50_000 {
            depth(&mut connections, flow, &[1; 8], &[2; 8]);
        }
        assert!(
            connections
                .depths
                .iter()
                .all(|depths| depths.len() < MAX_KEYS + 3)
        );
    }
}
