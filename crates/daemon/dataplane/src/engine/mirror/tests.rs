use proptest::prelude::*;
use trawl_filter::Conversation;
use trawl_traffic::conversation::{Connection, Packet, Side, ethernet, fragments, in_vxlan};

use super::*;
use crate::ring::queue::Frame;

/// Two queues, and a clock.
#[derive(Default)]
struct Tap {
    queues: [(MirrorSampler, u64); 2],
    facts: MirrorFacts,
    ticks: u64,
}

impl Tap {
    fn receive(&mut self, queue: usize, bytes: &[u8]) {
        let frame = Frame {
            bytes,
            wire_length: bytes.len() as u32,
            stamp_ns: self.ticks * 200_000_000,
            unfinished_checksum: false,
        };
        let (sampler, received) = &mut self.queues[queue];
        sampler.offer(
            &frame,
            Conversation::of(bytes)
                .hash([0x94d0_49bb_1331_11eb, 0x2545_f491_4f6c_dd1d])
                .value,
        );
        *received += 1;
    }

    /// Each side has its own queue.
    fn mirror(&mut self, packets: impl IntoIterator<Item = Packet>, missing: Option<Side>) {
        for (side, packet) in packets.into_iter().filter(|(side, _)| Some(*side) != missing) {
            self.receive(side as usize, &ethernet(&packet));
        }
    }

    fn tick(&mut self, ticks: u64) -> MirrorStatus {
        for _ in 0..ticks {
            self.ticks += 1;
            for (sampler, received) in &mut self.queues {
                sampler.flush(&mut self.facts, *received, self.ticks / 5);
            }
        }
        self.facts.status()
    }
}

fn exchange(connection: &mut Connection) -> [Packet; 2] {
    [Side::Client, Side::Server].map(|side| connection.send(side, b"text"))
}

fn conversation(number: u32) -> Vec<Packet> {
    let mut connection = Connection::new(number);
    [
        &connection.open()[..],
        &exchange(&mut connection),
        &connection.close(),
    ]
    .concat()
}

#[test]
fn undecoded_frames_count_for_a_minute_with_the_commonest_ether_type() {
    let mut tap = Tap::default();
    for (ether_type, frames) in [(0x88b5_u16, 5), (0x88e5, 3), (0x88e5, 3), (0x88cc, 9)] {
        for _ in 0..frames {
            tap.receive(0, &[&[2; 12][..], &ether_type.to_be_bytes(), &[0; 50]].concat());
        }
        tap.tick(5);
    }
    let found = tap.tick(1).undecoded.unwrap();
    assert_eq!((found.frames, found.ether_type), (11, 0x88e5));
    assert_eq!(tap.tick(305).undecoded, None);
}

#[test]
fn directions_are_matched_across_queues_at_any_rate() {
    for missing in [None, Some(Side::Client), Some(Side::Server)] {
        let (mut tap, mut numbers) = (Tap::default(), 0..);
        for (connections, ticks) in [(1, 30), (3000, 2), (2, 400)] {
            for _ in 0..ticks {
                tap.mirror(numbers.by_ref().take(connections).flat_map(conversation), missing);
                let status = tap.tick(1);
                assert_eq!(
                    status.one_way_connections,
                    missing.map_or(0, |_| status.connections)
                );
            }
            assert!((10..=2048).contains(&tap.tick(20).connections));
        }
        assert_eq!((tap.tick(310).connections, tap.facts.directions.level), (0, 0));
    }
}

#[test]
fn lasting_connection_shows_the_fault_and_its_repair() {
    let (mut tap, mut connection) = (Tap::default(), Connection::new(0));
    for missing in [None, Some(Side::Server), None] {
        for _ in 0..8 {
            tap.mirror(exchange(&mut connection), missing);
            tap.tick(5);
        }
        assert_eq!(tap.tick(0).one_way_connections, u64::from(missing.is_some()));
    }
}

#[test]
fn scans_syslog_and_dead_hosts_are_no_connections() {
    let mut tap = Tap::default();
    for number in 0..50 {
        let [syn, backscatter, _] = Connection::new(number).open();
        let mut dead = Connection::new(100 + number);
        let unanswered = [
            syn,
            backscatter,
            Connection::new(200 + number).acknowledge(Side::Client),
            dead.send(Side::Client, b"first"),
            dead.send(Side::Client, b"second"),
            dead.datagram(Side::Client, b"<13>syslog"),
        ];
        for _ in 0..3 {
            tap.mirror(unanswered.clone(), None);
            let status = tap.tick(1);
            assert_eq!((status.connections, status.doubled_frames), (0, 0));
        }
    }
}

#[test]
fn busy_queue_outweighs_a_quiet_one_and_counts_last_a_minute() {
    let (mut tap, mut connection) = (Tap::default(), Connection::new(0));
    for number in 0..1100 {
        let frame = ethernet(&connection.send(Side::Client, &[0; 146]).1);
        match number {
            0..100 => tap.receive(0, &frame[..128]),
            _ => (0..2).for_each(|_| tap.receive(1, &frame)),
        }
    }
    let status = tap.tick(295);
    assert_eq!(
        (status.unicast_frames, status.doubled_frames, status.cut_frames),
        (2100, 1000, 100)
    );
    assert_eq!(
        (status.longest_cut_bytes, status.longest_whole_bytes),
        (Some(128), Some(200))
    );
    assert_eq!(
        tap.tick(5),
        MirrorStatus {
            last_unicast_ns: Some(0),
            ..MirrorStatus::default()
        }
    );
}

#[test]
fn floods_offloads_and_fragmented_tunnels_are_no_faults() {
    let mut tap = Tap::default();
    let (side, packet) = Connection::new(0).send(Side::Client, &[0; 9000]);
    let mut frame = ethernet(&packet);
    (0..10).for_each(|_| tap.receive(0, &frame));
    // Segmentation offload may leave the length of the packet 0.
    frame[16..18].fill(0);
    tap.receive(0, &frame);
    for fragment in fragments(&in_vxlan(side, &packet), 1400) {
        tap.receive(0, &ethernet(&fragment));
    }
    let status = tap.tick(1);
    assert_eq!(
        (status.unicast_frames, status.doubled_frames, status.cut_frames),
        (18, 0, 0)
    );
}

#[test]
fn few_unicasts_among_broadcasts_count_only_as_answers_between_other_stations() {
    const OWN: u8 = 2;
    let counts = |broadcasts, unicasts: &[[u8; 2]]| {
        let mut tap = Tap::default();
        tap.facts.set_own_addresses(vec![[OWN; 6]]);
        for _ in 0..30 {
            (0..broadcasts).for_each(|_| tap.receive(0, &[0xff; 60]));
            for [to, from] in unicasts {
                tap.receive(1, &[[*to; 6], [*from; 6], [0; 6]].concat());
            }
            tap.tick(5);
        }
        tap.tick(0).last_unicast_ns.is_some()
    };
    assert!(!counts(9, &[[4, 6], [8, 8], [OWN, 4], [4, OWN]]));
    assert!(!counts(0, &[[4, OWN]]));
    assert!(counts(9, &[[4, 6], [6, 4]]));
    assert!(counts(1, &[[OWN, 4], [4, OWN]]));
    assert!(counts(200, &[[4, 6]; 10]));
}

proptest! {
    #[test]
    fn damaged_frames_keep_the_counts_consistent(changes in prop::collection::vec((0..100usize, any::<u8>(), 0..120usize), 0..40)) {
        let mut tap = Tap::default();
        let (side, packet) = Connection::new(0).send(Side::Client, &[0; 100]);
        let mut frame = ethernet(&in_vxlan(side, &packet));
        for (at, byte, length) in changes {
            frame[at] = byte;
            tap.receive(0, &frame[..length]);
        }
        let status = tap.tick(20);
        prop_assert!(status.cut_frames.max(status.doubled_frames) <= status.unicast_frames);
    }
}
