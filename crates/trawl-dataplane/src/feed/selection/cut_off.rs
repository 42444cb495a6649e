//! Ends the delivery of a TCP or UDP flow after its first bytes. In doubt a frame is delivered: a flow that has lost its
//! place in the table begins anew.

use std::hash::{BuildHasher, RandomState};

use trawl_filter::{Conversation, ConversationHash, Tcp};

const SETS: usize = 1 << 15;
const WAYS: usize = 4;
/// A flow that was silent for so long begins anew.
const IDLE_SECONDS: u32 = 60;
const FIN: u8 = 0x01;
const SYN: u8 = 0x02;
const RST: u8 = 0x04;
const ACK: u8 = 0x10;

#[derive(Clone, Copy, Debug, Default)]
#[repr(align(32))]
struct Flow {
    hash: u64,
    /// Delivered payload of both directions.
    bytes: u32,
    last_second: u32,
    /// For each direction, the sequence number after its delivered data.
    ends: [u32; 2],
    /// Whether some of that data is not acknowledged yet.
    is_unacknowledged: [bool; 2],
    /// Whether a direction has sent a FIN that is not acknowledged yet.
    is_closing: [bool; 2],
}

#[derive(Debug)]
pub(super) struct CutOff {
    limit: u32,
    /// Secret, so that nobody can hide a flow behind a long one with the same hash.
    seed: [u64; 2],
    sets: Vec<[Flow; WAYS]>,
}

impl CutOff {
    pub fn new(limit: u32) -> Self {
        let random = RandomState::new();
        Self {
            limit,
            seed: [0, 1].map(|n: u8| random.hash_one(n)),
            sets: vec![Default::default(); SETS],
        }
    }

    /// Fragments and protocols other than TCP and UDP are always delivered.
    pub fn admits(&mut self, frame: &[u8], stamp_ns: u64) -> bool {
        let conversation = Conversation::of(frame);
        let Some(segment) = conversation.segment else {
            return true;
        };
        let ConversationHash {
            value: hash,
            direction,
        } = conversation.hash(self.seed);
        let limit = self.limit;
        let flow = self.flow(hash, (stamp_ns / 1_000_000_000) as u32);
        let is_admitted = match segment.tcp {
            Some(tcp) => flow.admits_tcp(direction, tcp, segment.payload_bytes, limit),
            None => flow.bytes < limit,
        };
        if flow.bytes < limit {
            flow.bytes += segment.payload_bytes;
        }
        is_admitted
    }

    /// A new flow replaces an idle one, or else the shortest: long flows are what the table is for.
    fn flow(&mut self, hash: u64, second: u32) -> &mut Flow {
        let set = &mut self.sets[hash as usize % SETS];
        let is_active = |flow: &Flow| second.abs_diff(flow.last_second) <= IDLE_SECONDS;
        let found = set.iter().position(|flow| flow.hash == hash);
        let cheapest = || (0..WAYS).min_by_key(|way| is_active(&set[*way]).then_some(set[*way].bytes));
        let way = found.or_else(cheapest).unwrap_or(0);
        let flow = &mut set[way];
        if found.is_none() || !is_active(flow) {
            *flow = Flow::default();
        }
        (flow.hash, flow.last_second) = (hash, second);
        flow
    }
}

impl Flow {
    /// Beyond the limit an analyzer still needs what completes the first bytes: their retransmissions, and their
    /// acknowledgment, without which Suricata does not inspect them.
    fn admits_tcp(&mut self, direction: usize, tcp: Tcp, payload: u32, limit: u32) -> bool {
        let is_before = |a: u32, b: u32| (a.wrapping_sub(b) as i32) < 0;
        let other = 1 - direction;
        if tcp.flags & (SYN | ACK) == SYN {
            (self.bytes, self.is_unacknowledged, self.is_closing) = Default::default();
        }
        let (mut acknowledges_data, mut acknowledges_end) = (false, false);
        if tcp.flags & ACK != 0 && !is_before(tcp.acknowledgment, self.ends[other]) {
            acknowledges_data = std::mem::take(&mut self.is_unacknowledged[other]);
        }
        if self.is_closing[other] && payload == 0 {
            acknowledges_end = true;
            self.is_closing[other] = !self.is_closing[direction] && tcp.flags & FIN == 0;
        }
        self.is_closing[direction] |= tcp.flags & FIN != 0;
        let (end, is_open) = (
            tcp.sequence.wrapping_add(payload),
            self.is_unacknowledged[direction],
        );
        if self.bytes < limit {
            if payload > 0 && (!is_open || is_before(self.ends[direction], end)) {
                (self.ends[direction], self.is_unacknowledged[direction]) = (end, true);
            }
            return true;
        }
        let is_repeated = payload > 0
            && is_open
            && self.ends[direction].wrapping_sub(tcp.sequence).wrapping_sub(1) < limit + 65_536;
        tcp.flags & (SYN | FIN | RST) != 0 || acknowledges_data || acknowledges_end || is_repeated
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: u64 = 1_000_000_000;

    /// A frame between the client with this port and a server. Without flags it is UDP.
    fn frame(
        port: u16,
        is_reply: bool,
        (flags, sequence, acknowledgment): (u8, u32, u32),
        payload: u16,
    ) -> Vec<u8> {
        let (mut hosts, mut ports) = ([[10, 0, 0, 1], [10, 0, 0, 2]], [port, 80].map(u16::to_be_bytes));
        if is_reply {
            hosts.reverse();
            ports.reverse();
        }
        let (protocol, header) = if flags == 0 { (17, 8) } else { (6, 20) };
        let length = (20 + header + payload).to_be_bytes();
        let ip = [
            8, 0, 0x45, 0, length[0], length[1], 0, 0, 0, 0, 64, protocol, 0, 0,
        ];
        let numbers = [sequence, acknowledgment].map(u32::to_be_bytes);
        [
            &[0; 12][..],
            &ip,
            hosts.as_flattened(),
            ports.as_flattened(),
            numbers.as_flattened(),
            &[0x50, flags],
        ]
        .concat()
    }

    #[test]
    fn tcp_delivers_its_first_bytes_what_completes_them_and_its_end() {
        let mut cut_off = CutOff::new(2000);
        // The numbers of the server wrap within its first bytes.
        let server = |offset: u32| (u32::MAX - 500).wrapping_add(offset);
        let steps = [
            ("SYN", false, (SYN, 0, 0), 0, true),
            ("SYN-ACK", true, (SYN | ACK, server(0), 1), 0, true),
            ("request", false, (ACK, 1, server(1)), 100, true),
            ("first", true, (ACK, server(1), 101), 1000, true),
            ("crosses the limit", true, (ACK, server(1001), 101), 1000, true),
            ("beyond", true, (ACK, server(2001), 101), 1000, false),
            ("partial ACK", false, (ACK, 101, server(1001)), 0, false),
            ("retransmission", true, (ACK, server(1001), 101), 1000, true),
            ("ACK of the first bytes", false, (ACK, 101, server(3001)), 0, true),
            ("later ACK", false, (ACK, 101, server(4001)), 0, false),
            (
                "needless retransmission",
                true,
                (ACK, server(1001), 101),
                1000,
                false,
            ),
            ("FIN", true, (FIN | ACK, server(9001), 101), 0, true),
            ("its ACK", false, (ACK, 101, server(9002)), 0, true),
            ("other FIN", false, (FIN | ACK, 101, server(9002)), 0, true),
            ("last ACK", true, (ACK, server(9002), 102), 0, true),
            ("RST", true, (RST, server(9002), 0), 0, true),
            ("the port is reused", false, (SYN, 7000, 0), 0, true),
            ("new request", false, (ACK, 7001, 1), 100, true),
        ];
        for (name, is_reply, tcp, payload, is_admitted) in steps {
            let frame = frame(4000, is_reply, tcp, payload);
            assert_eq!(cut_off.admits(&frame, 100 * SECOND), is_admitted, "{name}");
        }
    }

    #[test]
    fn udp_begins_anew_after_a_minute_of_silence() {
        let mut cut_off = CutOff::new(2000);
        let mut admits =
            |port, is_reply, second| cut_off.admits(&frame(port, is_reply, (0, 0, 0), 1000), second * SECOND);
        assert!(admits(1, false, 100) && admits(1, true, 100));
        assert!(!admits(1, false, 100) && !admits(1, true, 150) && !admits(1, false, 200));
        assert!(admits(2, false, 200));
        assert!(admits(1, false, 261));
    }

    #[test]
    fn flood_of_short_flows_neither_is_cut_off_nor_displaces_a_long_one() {
        let mut cut_off = CutOff::new(2000);
        let long = frame(1, false, (0, 0, 0), 3000);
        assert!(cut_off.admits(&long, 100 * SECOND));
        for number in 0..300_000u32 {
            let mut short = frame(number as u16, false, (0, 0, 0), 1500);
            short[27] = 1 + (number >> 16) as u8;
            assert!(cut_off.admits(&short, 100 * SECOND));
        }
        assert!(!cut_off.admits(&long, 100 * SECOND));
    }
}
