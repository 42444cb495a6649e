//! Makes conversations with every kind of start, pause and ending.

use std::net::IpAddr;

use fastrand::Rng;

use crate::scenario::{Conversation, MS, Role, SECOND, SentFrame};
use crate::wire::{ACK, FIN, GRE, ICMP, RST, SYN, TCP, Tuple, UDP, ethernet};

const NO_MTU: usize = 1 << 16;
/// On both sides of each timeout.
const PAUSE_SECONDS: [u64; 15] = [1, 1, 3, 3, 12, 40, 59, 75, 200, 299, 400, 599, 690, 1500, 8000];

/// Openings that a sensor sees in another form than SYN, SYN-ACK, ACK.
#[derive(Clone, Copy, Debug)]
pub enum Opening {
    /// A server with SYN cookies answers twice, the second time with a number at this distance. The client takes the first answer.
    SecondAnswer(i32),
    /// The same, but the sensor sees neither SYN.
    AnswersWithoutSyn(i32),
    /// The client's direction reaches the sensor later by this number of frames, so its SYN follows the server's greeting.
    LateClient(usize),
}

pub struct Hosts {
    pub conversation: Conversation,
    pub now_ns: u64,
    rng: Rng,
    /// For each side, and for fragments.
    queues: [usize; 3],
    /// Of the conversation, and of its tunnel.
    mtu: [usize; 2],
    reverses_fragments: bool,
    /// Whether connections have unusual openings and keep-alive probes.
    is_unusual: bool,
    connection: Option<usize>,
    next: [u32; 2],
}

impl Hosts {
    pub fn new(tuple: Tuple, now_ns: u64) -> Self {
        Self {
            conversation: Conversation {
                tuple,
                tunnel: None,
                frames: vec![],
                needs_complete_history: false,
                has_fragments: false,
            },
            now_ns,
            rng: Rng::with_seed(now_ns),
            queues: [0; 3],
            mtu: [NO_MTU; 2],
            reverses_fragments: false,
            is_unusual: false,
            connection: Some(0),
            next: [1000, 7000],
        }
    }

    fn one_in(&mut self, count: u32) -> bool {
        self.rng.u32(..count) == 0
    }

    fn push(&mut self, side: usize, packet: &[u8], is_fragment: bool, role: Role) {
        self.now_ns += self.rng.u64(150..2000) * 1000;
        self.conversation.frames.push(SentFrame {
            stamp_ns: self.now_ns,
            bytes: ethernet(packet),
            side,
            queue: self.queues[if is_fragment { 2 } else { side }],
            connection: self.connection,
            role,
            is_fragment,
            hides_inner_flow: false,
        });
    }

    fn packets(&self, tuple: Tuple, payload: &[u8], mtu: usize) -> Vec<Vec<u8>> {
        let mut packets = tuple.packets(payload, self.conversation.frames.len() as u16, mtu);
        if self.reverses_fragments {
            packets.reverse();
        }
        packets
    }

    fn encapsulate(&mut self, side: usize, packet: &[u8], is_fragment: bool, role: Role) {
        let Some(tunnel) = self.conversation.tunnel.map(|tunnel| tunnel.sent_by(side)) else {
            return self.push(side, packet, is_fragment, role);
        };
        let outer = self.packets(tunnel, &tunnel.wrap(packet), self.mtu[1]);
        for packet in &outer {
            self.push(side, packet, outer.len() > 1, role);
            self.conversation.frames.last_mut().unwrap().is_fragment |= is_fragment;
            self.conversation.frames.last_mut().unwrap().hides_inner_flow = Some(packet) != outer.last();
        }
    }

    fn send(&mut self, side: usize, payload: &[u8], role: Role) {
        let packets = self.packets(self.conversation.tuple.sent_by(side), payload, self.mtu[0]);
        self.conversation.has_fragments |= packets.len() > 1;
        let role = if packets.len() > 1 && role == Role::Ordinary {
            Role::Portless
        } else {
            role
        };
        for packet in &packets {
            self.encapsulate(side, packet, packets.len() > 1, role);
        }
    }

    /// Sends a segment whose number is so far from the next one, and leaves the numbers as they are.
    fn segment_at(&mut self, side: usize, distance: i32, flags: u8, bytes: usize, role: Role) {
        let numbers = [
            self.next[side].wrapping_add_signed(distance),
            if flags & ACK == 0 { 0 } else { self.next[1 - side] },
        ];
        self.send(
            side,
            &self.conversation.tuple.sent_by(side).tcp(numbers, flags, bytes),
            role,
        );
    }

    pub fn segment_as(&mut self, side: usize, flags: u8, bytes: usize, role: Role) {
        self.segment_at(side, 0, flags, bytes, role);
        self.next[side] = self.next[side].wrapping_add(bytes as u32 + u32::from(flags & (SYN | FIN) != 0));
    }

    pub fn segment(&mut self, side: usize, flags: u8, bytes: usize) {
        self.segment_as(side, flags, bytes, Role::Ordinary);
    }

    pub fn send_acknowledged(&mut self, side: usize, bytes: usize) {
        self.segment(side, ACK, bytes);
        self.segment(1 - side, ACK, 0);
    }

    pub fn send_datagram(&mut self, side: usize, bytes: usize) {
        let datagram = self.conversation.tuple.sent_by(side).datagram(&vec![b'x'; bytes]);
        self.send(side, &datagram, Role::Ordinary);
    }

    /// Sends a datagram of the client, in fragments of 512 bytes.
    pub fn send_fragmented(&mut self, bytes: usize) {
        self.mtu[0] = 512;
        self.send(
            0,
            &self.conversation.tuple.datagram(&vec![b'x'; bytes]),
            Role::Ordinary,
        );
    }

    pub fn handshake(&mut self, early_bytes: usize) {
        self.segment(0, SYN, early_bytes);
        self.segment(1, SYN | ACK, 0);
        self.segment(0, ACK, 0);
    }

    pub fn open(&mut self, opening: Opening) {
        match opening {
            Opening::SecondAnswer(distance) | Opening::AnswersWithoutSyn(distance) => {
                let has_syn = matches!(opening, Opening::SecondAnswer(_));
                self.next[0] = self.next[0].wrapping_add(1);
                for distance in [0, distance] {
                    if has_syn {
                        self.segment_at(0, -1, SYN, 0, Role::Ordinary);
                    }
                    let role = if has_syn {
                        Role::Ordinary
                    } else {
                        Role::AnswerWithoutSyn
                    };
                    self.segment_at(1, distance, SYN | ACK, 0, role);
                }
                self.next[1] = self.next[1].wrapping_add(1);
                self.segment(0, ACK, 0);
            }
            Opening::LateClient(delay) => {
                let first = self.conversation.frames.len();
                self.handshake(0);
                [1, 0, 1, 0, 1]
                    .into_iter()
                    .for_each(|side| self.send_acknowledged(side, 40));
                let mut frames = Vec::from_iter(self.conversation.frames.drain(first..).enumerate());
                let stamps = Vec::from_iter(frames.iter().map(|(_, frame)| frame.stamp_ns));
                frames.sort_by_key(|(place, frame)| {
                    2 * place + if frame.side == 0 { 2 * delay + 1 } else { 0 }
                });
                let restamped = frames
                    .into_iter()
                    .zip(stamps)
                    .map(|((_, frame), stamp_ns)| SentFrame { stamp_ns, ..frame });
                self.conversation.frames.extend(restamped);
            }
        }
    }

    /// Sends a keep-alive probe with one arbitrary byte, in the place of the sender's last byte or FIN.
    pub fn probe(&mut self, side: usize) {
        let numbers = [self.next[side].wrapping_sub(1), self.next[1 - side]];
        let mut segment = self.conversation.tuple.sent_by(side).tcp(numbers, ACK, 0);
        segment.push(self.rng.u8(..));
        self.send(side, &segment, Role::Ordinary);
        self.segment(1 - side, ACK, 0);
    }

    pub fn close(&mut self, side: usize) {
        self.segment(side, FIN | ACK, 0);
        self.segment(1 - side, FIN | ACK, 0);
        self.segment_as(side, ACK, 0, Role::Closing);
    }

    fn pause(&mut self) {
        if self.one_in(2) {
            self.now_ns += self.rng.choice(PAUSE_SECONDS).unwrap() * SECOND;
        }
    }

    fn connection(&mut self) {
        self.next = [self.rng.u32(..), self.rng.u32(..)];
        if self.connection == Some(0) && self.one_in(4) {
            self.next[self.rng.usize(..2)] = u32::MAX - self.rng.u32(..900);
        }
        while !self.is_unusual && self.one_in(6) {
            self.segment_at(0, 0, SYN, 0, Role::Unanswered);
            self.now_ns += self.rng.u64(1..9) * SECOND;
        }
        match self.rng.u8(..14) {
            kind if self.is_unusual => {
                let distance = self.rng.choice([-900_000_000, -500, 500, 900_000_000]).unwrap();
                let delay = self.rng.usize(1..9);
                self.open(match kind {
                    0..4 => Opening::SecondAnswer(distance),
                    4..8 => Opening::AnswersWithoutSyn(distance),
                    _ => Opening::LateClient(delay),
                });
            }
            0 if self.connection == Some(0) => return self.segment(0, SYN, 0),
            1 if self.connection == Some(0) => {
                self.segment(0, SYN, 0);
                self.next[1] = 0;
                return self.segment_as(1, RST | ACK, 0, Role::Closing);
            }
            2 => self.handshake(100),
            3 => {
                self.segment(0, SYN, 0);
                self.segment(1, SYN, 0);
                (0..2).for_each(|side| self.segment_at(side, -1, SYN | ACK, 0, Role::Ordinary));
                self.segment(0, ACK, 0);
            }
            _ => self.handshake(0),
        }
        for _ in 0..self.rng.u8(1..7) {
            self.turn();
            self.pause();
        }
        self.ending();
    }

    fn turn(&mut self) {
        let (side, bytes) = (self.rng.usize(..2), self.rng.usize(1..1000));
        match self.rng.u8(..24) {
            12..18 if self.is_unusual => return self.probe(side),
            0 => {
                self.conversation.needs_complete_history = true;
                (0..self.rng.u8(20..100)).for_each(|_| self.send_acknowledged(side, 1400));
            }
            // A retransmission, two segments out of order, and a keep-alive.
            1 | 2 => self.segment_at(side, 0, ACK, bytes, Role::Ordinary),
            3 | 4 => {
                self.segment_at(side, 10, ACK, 10, Role::Ordinary);
                self.segment(side, ACK, 10);
                self.next[side] = self.next[side].wrapping_add(10);
            }
            5..9 => {
                self.segment_at(side, -1, ACK, 0, Role::Ordinary);
                return self.segment(1 - side, ACK, 0);
            }
            9 => {
                self.segment_as(side, ACK, bytes, Role::Unmirrored);
                self.segment(1 - side, ACK, 0);
            }
            10 | 11 => {
                let (distance, flags) = self
                    .rng
                    .choice([(1 << 29, SYN), (-1, SYN), (1 << 29, RST), (-1, RST), (0, RST)])
                    .unwrap();
                self.segment_at(side, distance, flags, 0, Role::Forged);
                self.pause();
            }
            _ => {}
        }
        self.send_acknowledged(side, bytes);
    }

    fn ending(&mut self) {
        let side = self.rng.usize(..2);
        match self.rng.u8(..8) {
            0 => {}
            1 => self.segment_as(side, RST, 0, Role::Closing),
            ending @ 2..5 => {
                self.segment(side, FIN | ACK, 30);
                self.pause();
                if self.is_unusual {
                    self.segment(1 - side, ACK, 0);
                    self.probe(side);
                }
                if ending == 2 {
                    return self.segment_as(1 - side, RST | ACK, 0, Role::Closing);
                }
                self.send_acknowledged(1 - side, 200);
                if ending == 3 {
                    self.segment(1 - side, FIN | ACK, 0);
                    self.segment_as(side, ACK, 0, Role::Closing);
                }
            }
            _ => self.close(side),
        }
    }

    fn datagrams(&mut self) {
        for _ in 0..self.rng.u8(1..7) {
            let is_bulk = self.one_in(24);
            self.conversation.needs_complete_history |= is_bulk;
            for number in 0..if is_bulk { 150 } else { self.rng.usize(1..3) } {
                let tuple = self.conversation.tuple.sent_by(number % 2);
                let (mut datagram, mut role) = (
                    tuple.datagram(&vec![b'x'; self.rng.usize(10..1300)]),
                    Role::Ordinary,
                );
                if tuple.protocol == UDP && self.one_in(8) {
                    (datagram[4], role) = (0x7f, Role::Portless);
                }
                self.send(number % 2, &datagram, role);
            }
            self.pause();
        }
    }

    /// A frame without IP, or with half of an IP header.
    fn other_traffic(&mut self) {
        let own = self.connection.take();
        let packet = if self.one_in(2) {
            vec![0; 28]
        } else {
            vec![0x45; 12]
        };
        self.encapsulate(0, &packet, false, Role::Ordinary);
        self.connection = own;
    }
}

/// Datagrams of 30 seconds, which the switch mirrors twice.
pub fn mirrored_twice(number: u8, start_ns: u64, rng: &mut Rng) -> Conversation {
    let tuple = Tuple {
        addresses: [0, 1].map(|side| [10, side, 0, number].into()),
        protocol: UDP,
        ports: Some([40_000, 7000]),
    };
    let mut hosts = Hosts::new(tuple, start_ns);
    hosts.queues = [number.into(); 3];
    for turn in 0..10 {
        hosts.send_datagram(turn % 2, rng.usize(1..200));
        let mut copy = hosts.conversation.frames.last().unwrap().clone();
        (copy.stamp_ns, copy.role) = (copy.stamp_ns + 1000, Role::Copy);
        hosts.conversation.frames.push(copy);
        hosts.now_ns += 3 * SECOND;
    }
    hosts.conversation
}

pub fn random(number: u8, start_ns: u64, is_unusual: bool, rng: &mut Rng) -> Conversation {
    let is_ip6 = rng.u8(..4) == 0;
    let address = |side: u8| match is_ip6 {
        true => IpAddr::from([0x2001, 0xdb8, side.into(), 0, 0, 0, 0, number.into()]),
        false => IpAddr::from([10, side, 0, number]),
    };
    let protocol = rng
        .choice([TCP, TCP, TCP, TCP, UDP, if is_ip6 { UDP } else { ICMP }])
        .unwrap();
    let ports = (protocol != ICMP).then(|| [if rng.u8(..12) == 0 { 0 } else { 40_000 }, 7000]);
    let mut hosts = Hosts::new(
        Tuple {
            addresses: [0, 1].map(address),
            protocol,
            ports,
        },
        start_ns,
    );
    hosts.is_unusual = is_unusual;
    if hosts.one_in(3) {
        let ports = rng.choice([None, Some([2152; 2]), Some([4789; 2])]).unwrap();
        hosts.conversation.tunnel = Some(Tuple {
            addresses: [2, 3].map(|side| [10, side, 0, number].into()),
            protocol: ports.map_or(GRE, |_| UDP),
            ports,
        });
    }
    if hosts.one_in(4) {
        hosts.mtu[rng.usize(..2)] = 512;
        hosts.reverses_fragments = hosts.one_in(3);
        hosts.conversation.needs_complete_history = hosts.reverses_fragments;
    }
    hosts.queues = if hosts.one_in(2) {
        [number.into(); 3]
    } else {
        [(); 3].map(|()| rng.usize(..12))
    };
    if hosts.one_in(4) {
        hosts.other_traffic();
    }
    if protocol == TCP {
        hosts.connection();
        if hosts.one_in(4) {
            hosts.now_ns += rng.u64(1..4000) * MS;
            hosts.pause();
            hosts.connection = Some(1);
            hosts.connection();
        }
    } else {
        hosts.datagrams();
    }
    if hosts.one_in(4) {
        hosts.other_traffic();
    }
    hosts.conversation
}

/// A download of so many segments with `bytes` each. UDP has twice as many datagrams of half that size.
pub fn download(host: u8, protocol: u8, (segments, bytes): (usize, usize), start_ns: u64) -> Conversation {
    let tuple = Tuple {
        addresses: [[10, 0, 0, host].into(), [198, 51, 100, 1].into()],
        protocol,
        ports: Some([40_000, 443]),
    };
    let mut hosts = Hosts::new(tuple, start_ns);
    if protocol == TCP {
        hosts.handshake(0);
        (0..segments).for_each(|_| hosts.send_acknowledged(1, bytes));
        hosts.close(0);
    } else {
        (0..2 * segments).for_each(|_| hosts.send_datagram(1, bytes / 2));
    }
    hosts.conversation.needs_complete_history = segments > 10;
    hosts.conversation
}
