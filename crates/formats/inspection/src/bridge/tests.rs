//! What Suricata makes of these segments is tested in the areas `cuts` and `detection`.

use proptest::prelude::*;
use trawl_filter::decode::Packets;
use trawl_fixtures::encapsulations::{Conversation as Recorded, Encapsulation};
use trawl_traffic::conversation::Side::{self, Client, Server};
use trawl_traffic::conversation::{Connection as Wire, Packet, ethernet};

use super::*;
use crate::checksums::{pseudo_header_sum, sum};
use crate::numbers::{ACK, FIN};

const SECOND: u64 = 1_000_000_000;

#[derive(Default)]
struct Link {
    bridge: Bridge<()>,
    now_ns: u64,
    given: Vec<Vec<u8>>,
    is_full: bool,
}

/// Whether it is invented, whether the client sends it, its flags, and its two numbers.
type Given = (bool, bool, u8, u32, u32);

impl Link {
    /// A connection in which the client has sent 10 bytes, and the server 14,000. Its next numbers are 1011 and 19,001.
    fn open() -> (Self, Wire) {
        let (mut link, mut wire) = (Self::default(), Wire::new(1));
        link.send(wire.open());
        link.send([wire.send(Client, &[1; 10])]);
        link.send((0..10).map(|_| wire.send(Server, &[1; 1400])));
        link.send([wire.acknowledge(Client)]);
        assert_eq!(link.take().len(), 15);
        (link, wire)
    }

    fn push(&mut self, bytes: &[u8], cut: Cut) {
        let frame = Frame {
            bytes,
            wire_length: bytes.len() as u32,
            stamp_ns: self.now_ns,
        };
        self.bridge.push(frame, cut, (), &mut |frame, ()| {
            self.given.extend((!self.is_full).then(|| frame.bytes.to_vec()));
            assert!(self.given.len() < 100_000);
            !self.is_full
        });
    }

    fn send_at(&mut self, cut: Cut, packets: impl IntoIterator<Item = Packet>) {
        for (_, packet) in packets {
            self.push(&ethernet(&packet), cut);
        }
    }

    fn send(&mut self, packets: impl IntoIterator<Item = Packet>) {
        self.send_at(Cut::Before, packets);
    }

    fn wait(&mut self, seconds: u64) {
        self.now_ns += seconds * SECOND;
        self.bridge.expire(self.now_ns, &mut |frame, ()| {
            self.given.push(frame.bytes.to_vec());
            true
        });
    }

    fn take(&mut self) -> Vec<Given> {
        Vec::from_iter(self.given.drain(..).map(|frame| {
            let tcp = Conversation::of(&frame).segment.unwrap().tcp.unwrap();
            let is_client = Packets::of(&frame).innermost_ip().unwrap().ports().unwrap()[1] == 80;
            (
                is_invented(&frame),
                is_client,
                tcp.flags,
                tcp.sequence,
                tcp.acknowledgment,
            )
        }))
    }
}

fn skip(wire: &mut Wire, side: Side, bytes: usize) {
    for _ in 0..bytes / 50_000 {
        wire.send(side, &[0; 50_000]);
    }
}

/// The handshake of another connection on the same ports.
fn reuse() -> [Packet; 3] {
    let mut wire = Wire::new(1);
    skip(&mut wire, Client, 50_000_000);
    skip(&mut wire, Server, 50_000_000);
    wire.open()
}

fn flags(given: &[Given]) -> Vec<(bool, u8)> {
    Vec::from_iter(given.iter().map(|one| (one.0, one.2)))
}

const HANDSHAKE: [(bool, u8); 3] = [(false, SYN), (false, SYN | ACK), (false, ACK)];

#[test]
fn whole_connections_pass_unchanged_whoever_closes() {
    for first in [Client, Server] {
        for resets in [false, true] {
            let (mut link, mut wire) = Link::open();
            let end = match resets {
                true => vec![wire.reset(first)],
                false => vec![
                    wire.finish(first),
                    wire.finish(first.other()),
                    wire.acknowledge(first),
                ],
            };
            let packets = [end, reuse().to_vec()].concat();
            link.send(packets.clone());
            assert_eq!(
                link.given,
                Vec::from_iter(packets.iter().map(|(_, packet)| ethernet(packet)))
            );
        }
    }
}

#[test]
fn cut_connection_is_closed_at_the_numbers_that_suricata_knows() {
    for first in [Client, Server] {
        let (mut link, mut wire) = Link::open();
        skip(&mut wire, Server, 3_000_000);
        link.send_at(Cut::Beyond, [wire.finish(first)]);
        assert_eq!(link.take(), []);
        link.send_at(Cut::Beyond, [wire.finish(first.other()), wire.acknowledge(first)]);
        let fins = [
            (true, true, FIN | ACK, 1011, 19_001),
            (true, false, FIN | ACK, 19_001, 1012),
        ];
        assert_eq!((link.take(), link.bridge.take_cut()), (fins.into(), 3));
        link.send(reuse());
        assert_eq!(flags(&link.take()), HANDSHAKE);
    }
}

#[test]
fn cut_is_remembered_across_a_pause_in_which_the_feed_forgets_it() {
    let (mut link, mut wire) = Link::open();
    link.send_at(Cut::Reached, [wire.send(Server, &[1; 1000])]);
    link.take();
    skip(&mut wire, Server, 3_000_000);
    link.wait(100);
    link.send_at(Cut::Ciphertext, [wire.send(Client, &[1; 30])]);
    link.send([wire.reset_without_acknowledgment(Server)]);
    let expected = [
        (true, true, ACK, 1011, 20_001),
        (true, false, RST | ACK, 20_001, 1011),
    ];
    assert_eq!(link.take(), expected);
}

#[test]
fn text_behind_the_close_of_a_cut_connection_begins_another() {
    let (mut link, mut wire) = Link::open();
    skip(&mut wire, Client, 3_000_000);
    link.send_at(Cut::Beyond, [wire.finish(Client), wire.acknowledge(Server)]);
    link.take();
    link.send([wire.send(Server, b"text")]);
    let given = flags(&link.take());
    assert!(
        given.ends_with(&[(true, SYN), (true, SYN | ACK), (true, ACK), (false, 0x18)]),
        "{given:?}"
    );
}

#[test]
fn hole_is_crossed_once_the_other_side_confirms_it() {
    let (mut link, mut wire) = Link::open();
    skip(&mut wire, Server, 400_000);
    link.send([wire.send(Client, b"GET /evil")]);
    assert_eq!(link.take(), []);
    link.send([wire.send(Server, b"fine")]);
    let given = link.take();
    let (invented, real) = given.split_at(given.len() - 2);
    assert_eq!(
        real,
        [
            (false, true, 0x18, 1011, 419_001),
            (false, false, 0x18, 419_001, 1020)
        ]
    );
    assert!(invented.iter().all(|one| one.0 && one.2 == ACK));
    let acknowledged = Vec::from_iter(invented.iter().filter(|one| one.1).map(|one| one.4));
    assert!(
        acknowledged.windows(2).all(|pair| pair[1] - pair[0] <= 65_535),
        "{acknowledged:?}"
    );
    assert_eq!(acknowledged.last(), Some(&(419_001 - 65_535)));
}

#[test]
fn one_side_alone_cannot_move_or_end_a_connection() {
    let (_, mut far) = Link::open();
    skip(&mut far, Client, 1_000_000);
    skip(&mut far, Server, 1_000_000);
    let [syn, ..] = reuse();
    let strays = [
        far.send(Client, b"x"),
        far.acknowledge(Client),
        far.finish(Client),
        syn,
    ];
    for stray in strays.into_iter().chain([far.reset(Client)]) {
        let (mut link, mut wire) = Link::open();
        link.send([
            stray.clone(),
            wire.acknowledge(Server),
            wire.send(Client, b"GET /evil"),
        ]);
        link.send([wire.send(Server, b"fine")]);
        let mut expected = vec![(false, ACK), (false, stray.1[33]), (false, 0x18), (false, 0x18)];
        expected.retain(|(_, flags)| flags & RST == 0);
        assert_eq!(flags(&link.take()), expected);
    }
}

#[test]
fn connection_that_closes_while_it_is_crossed_ends_the_crossing() {
    let (mut link, mut wire) = Link::open();
    link.send([wire.finish(Server), wire.finish(Client)]);
    skip(&mut wire, Client, 1_000_000);
    link.send([wire.send(Client, b"late"), wire.acknowledge(Server)]);
    assert_eq!(link.take().iter().filter(|one| !one.0).count(), 4);
}

/// Suricata and the server both ignore such an acknowledgment if its time stamp is old.
#[test]
fn acknowledgment_of_unsent_bytes_cannot_split_a_request() {
    let with_scale = |(side, mut packet): Packet| {
        packet.extend([1, 3, 3, 14]);
        (packet[3], packet[32]) = (44, 0x60);
        (side, packet)
    };
    for place in [0, 2] {
        let (mut link, mut wire) = (Link::default(), Wire::new(1));
        let [syn, answer, last] = wire.open();
        link.send([syn, answer].map(with_scale));
        let mut packets = vec![last, wire.send(Client, b"GET /ev")];
        let mut far = wire.clone();
        skip(&mut far, Server, 18 << 20);
        packets.insert(place, far.acknowledge(Client));
        packets.extend([wire.send(Client, b"il"), wire.acknowledge(Server)]);
        link.send(packets);
        assert_eq!(Vec::from_iter(link.take().iter().map(|one| one.0)), [false; 7]);
    }
}

#[test]
fn syn_that_follows_a_challenge_begins_a_connection() {
    let (mut link, mut wire) = (Link::default(), Wire::new(1));
    let [syn, ..] = wire.open();
    let mut challenge = wire.acknowledge(Server);
    challenge.1[33] = 0;
    link.send([syn, challenge].into_iter().chain(reuse()));
    assert!(flags(&link.take()).ends_with(&HANDSHAKE));
}

#[test]
fn unanswered_segment_arrives_unchanged_after_its_wait() {
    let (mut link, mut wire) = Link::open();
    skip(&mut wire, Client, 1_000_000);
    link.send([wire.finish(Client)]);
    link.wait(1);
    assert_eq!(link.take(), []);
    link.wait(1);
    assert_eq!(flags(&link.take()), [(false, FIN | ACK)]);
}

#[test]
fn split_handshake_needs_no_invented_segment() {
    let (mut link, mut wire) = (Link::default(), Wire::new(1));
    let [syn, answer, _] = wire.open();
    let with = |(side, packet): &Packet, flags| (*side, [&packet[..33], &[flags], &packet[34..]].concat());
    let mut second = with(&syn, SYN | ACK);
    second.1[28..32].copy_from_slice(&5001_u32.to_be_bytes());
    link.send([
        syn,
        with(&answer, ACK),
        with(&answer, SYN),
        second,
        wire.acknowledge(Server),
    ]);
    assert_eq!(Vec::from_iter(link.take().iter().map(|one| one.0)), [false; 5]);
}

#[test]
fn data_that_overtakes_its_window_needs_no_invented_segment() {
    let (mut link, mut wire) = Link::open();
    link.send([wire.send(Server, &[1; 60_000])]);
    let update = wire.acknowledge(Client);
    link.send([wire.send(Server, &[1; 10_000]), update]);
    assert_eq!(flags(&link.take()), [(false, 0x18), (false, ACK), (false, 0x18)]);
}

#[test]
fn new_connection_follows_a_reset_if_suricata_may_have_missed_the_close() {
    for (is_full, pause) in [(true, 0), (false, 400)] {
        let (mut link, mut wire) = Link::open();
        link.is_full = is_full;
        link.wait(pause);
        link.send(wire.close());
        link.is_full = false;
        link.take();
        link.send(reuse());
        assert_eq!(flags(&link.take()), [&[(true, RST); 2][..], &HANDSHAKE].concat());
    }
}

#[test]
fn connection_that_suricata_has_forgotten_needs_no_reset() {
    let (mut link, _) = Link::open();
    link.wait(700);
    link.send(reuse());
    assert_eq!(flags(&link.take()), HANDSHAKE);
}

#[test]
fn wide_holes_cannot_multiply_the_load() {
    let (mut link, _) = Link::open();
    for round in 1..=2000_u32 {
        let sequence = round.wrapping_mul(900_000_000);
        let (mut data, mut answer) = (
            Wire::new(1).send(Server, b"x").1,
            Wire::new(1).acknowledge(Client).1,
        );
        data[24..32].copy_from_slice([sequence, 1011].map(u32::to_be_bytes).as_flattened());
        answer[24..32].copy_from_slice([1011, sequence + 1].map(u32::to_be_bytes).as_flattened());
        link.send([(Server, data), (Client, answer)]);
    }
    let given = link.take();
    assert_eq!(given.iter().filter(|one| !one.0).count(), 4000);
    assert!(given.len() < MAX_CREDIT as usize + 5 * 4000, "{}", given.len());
}

#[test]
fn scan_displaces_no_cut_connection() {
    let (mut link, mut wire) = Link::open();
    link.send_at(Cut::Reached, [wire.send(Server, &[1; 1000])]);
    for number in 2..600_000 {
        let [syn, ..] = Wire::new(number).open();
        link.send([syn]);
        link.given.clear();
    }
    skip(&mut wire, Server, 3_000_000);
    link.send([wire.reset(Server)]);
    assert_eq!(flags(&link.take()), [(true, RST | ACK)]);
}

#[test]
fn invented_segment_is_valid_in_every_encapsulation() {
    for conversation in [Recorded::IP4, Recorded::IP6] {
        for encapsulation in Encapsulation::ALL {
            let mut frames = conversation.frames(&[encapsulation]);
            frames.remove(3);
            let mut link = Link::default();
            for (number, frame) in frames.iter().enumerate() {
                link.push(frame, if number < 3 { Cut::Before } else { Cut::Beyond });
            }
            let senders = link.given[3..].iter().map(|frame| {
                assert!(is_invented(frame), "{encapsulation:?}");
                let packet = Packets::of(frame).innermost_ip().unwrap();
                let (ip, tcp) = (packet.network(), packet.payload().unwrap().bytes);
                let addresses = if conversation == Recorded::IP4 {
                    &ip[12..20]
                } else {
                    &ip[8..40]
                };
                let pseudo_header = pseudo_header_sum(addresses, 6, tcp.len()).to_be_bytes();
                assert_eq!(sum(&[&pseudo_header, tcp].concat()), 0xffff, "{encapsulation:?}");
                packet.addresses().unwrap()[0]
            });
            let expected = [conversation.client.ip(), conversation.server.ip()];
            assert_eq!(Vec::from_iter(senders), expected, "{encapsulation:?}");
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, failure_persistence: None, ..Default::default() })]

    /// Without a cut, every segment but a reset arrives exactly once, whatever its numbers are.
    #[test]
    fn no_segment_is_lost_or_doubled(
        segments in prop::collection::vec(
            (any::<bool>(), any::<u8>(), any::<[u32; 2]>(), 0..32_u32, any::<u16>(), 0..3_u64, 0..4_usize),
            0..400,
        ),
        has_cuts in any::<bool>(),
    ) {
        let (mut link, mut wire) = Link::open();
        let mut sent = Vec::new();
        for (is_client, flags, offsets, shift, window, pause, cut) in segments {
            let (_, mut packet) = wire.send(if is_client { Client } else { Server }, &[1; 100]);
            for (at, offset) in [24, 28].into_iter().zip(offsets) {
                let number = u32::from_be_bytes(*packet[at..].first_chunk().unwrap());
                packet[at..at + 4].copy_from_slice(&number.wrapping_add(offset >> shift).to_be_bytes());
            }
            packet[33] = if flags < 32 { flags } else { ACK };
            packet[34..36].copy_from_slice(&window.to_be_bytes());
            let cut = [Cut::Before, Cut::Ciphertext, Cut::Reached, Cut::Beyond][cut * usize::from(has_cuts)];
            sent.push(ethernet(&packet));
            link.send_at(cut, [(Client, packet)]);
            link.wait(pause / 2);
        }
        link.wait(2);
        link.given.retain(|frame| !is_invented(frame));
        prop_assert_eq!(link.given.len() + link.bridge.take_cut() as usize, sent.len());
        link.given.sort();
        link.given.dedup();
        prop_assert!(has_cuts || link.given.len() == sent.len());
    }
}
