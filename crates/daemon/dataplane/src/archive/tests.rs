//! Timeouts and bounds, by a clock that the test moves. The engine's tests have the way of the packets.

mod stored;

use std::time::{Duration, Instant};

use proptest::prelude::*;
use trawl_control::{
    ArchiveEvent, ArchiveOutcome, ArchiveRule, ArchiveTerms, Authentication, CaptureMode, FlowIdentity,
    OmissionCause, TapIdentity,
};
use trawl_filter::decode;
use trawl_fixtures::encapsulations::{Conversation, Encapsulation};
use trawl_history::Packet;
use trawl_history::archive::{Deposit, FlowKey, Gap, StoredFlow};

use super::assembly::assemble;
use super::follower::{Now, TapState, hash_of};
use super::followers::Followers;
use super::limit;
use super::messages::{QueuePast, ToSink};
use crate::capture::statistics::MeasuredLosses;
use crate::flow_tag::FlowTag;
use crate::ring::flow_history::{Chunk, FlowHistory, Record};
use crate::ring::queue::Frame;

const EVENT_NS: u64 = 1 << 60;

fn packets(frames: &[Vec<u8>]) -> Vec<Packet<'_>> {
    let stamped = (EVENT_NS..).zip(frames);
    stamped
        .map(|(stamp_ns, bytes)| Packet {
            stamp_ns,
            wire_length: bytes.len() as u32,
            queue: None,
            bytes,
        })
        .collect()
}

fn event(port: u16, rule: u32) -> ArchiveEvent {
    let Conversation { client, server } = Conversation::IP4;
    ArchiveEvent {
        serial: 0,
        fingerprint: String::new(),
        time_ns: EVENT_NS,
        is_late: false,
        flow: FlowIdentity {
            addresses: [client.ip(), server.ip()],
            protocol: 6,
            ports: Some([port, server.port()]),
            vlans: vec![],
            start_ns: Some(EVENT_NS),
        },
        terms: ArchiveTerms {
            rule: ArchiveRule {
                severity: 1,
                id: rule,
            },
            retention_seconds: 8000,
            snaplen: 0,
            max_flow_bytes: 1 << 20,
        },
        description: String::new(),
        hints: Default::default(),
        context: Default::default(),
    }
}

struct Harness {
    followers: Followers,
    tap: TapState,
    at: Instant,
}

impl Harness {
    /// Each event has these frames as its past.
    fn new(events: Vec<ArchiveEvent>, past: &[Vec<u8>]) -> Self {
        Self::with_packets(events, &packets(past))
    }

    fn with_packets(events: Vec<ArchiveEvent>, past: &[Packet<'_>]) -> Self {
        Self::with_live(events, past, &Chunk::default())
    }

    /// The live frames arrive before the past.
    fn with_live(events: Vec<ArchiveEvent>, past: &[Packet<'_>], live: &Chunk) -> Self {
        Self::recording_since(0, events, past, live)
    }

    fn recording_since(from_ns: u64, events: Vec<ArchiveEvent>, past: &[Packet<'_>], live: &Chunk) -> Self {
        let (mut followers, now, count) = (
            Followers::new(1),
            Now {
                wall_ns: EVENT_NS,
                at: Instant::now(),
            },
            events.len(),
        );
        followers.add_events(events, now);
        followers.add_live(count as u64, live, now.at);
        for id in 1..=count as u64 {
            followers.add_past(
                id,
                QueuePast {
                    records: past.into(),
                    from_ns,
                    ..QueuePast::default()
                },
                now,
            );
        }
        followers.read_flow_starts(&FlowHistory::default(), u64::MAX, |_| true, |_| None);
        let tap = TapState {
            key: (&TapIdentity {
                namespace: String::new(),
                name: String::new(),
                uid: String::new(),
            })
                .into(),
            interface: String::new(),
            mode: CaptureMode::Copy,
            measured: MeasuredLosses {
                ring: true,
                nic: false,
            },
            samples: vec![],
            outages: vec![],
            drops: vec![],
            reached_ns: EVENT_NS,
        };
        Self {
            followers,
            tap,
            at: now.at,
        }
    }

    fn pass(&mut self, seconds: u64) -> Vec<Deposit> {
        self.at += Duration::from_secs(seconds);
        self.tap.reached_ns += seconds * 1_000_000_000;
        self.followers.take_deposits(&self.tap, self.at)
    }

    fn forgotten(&self) -> &[FlowTag] {
        match self.followers.orders.last() {
            Some(ToSink::Forget(tags)) => tags,
            _ => &[],
        }
    }
}

#[test]
fn silence_ends_a_flow_and_a_forward_clock_step_does_not() {
    for (sent, seconds) in [(1, 660), (4, 7500), (7, 7500), (8, 75)] {
        let mut harness = Harness::new(vec![event(40_000, 1)], &Conversation::IP4.frames(&[])[..sent]);
        let mut deposits = harness.pass(1);
        assert_eq!(deposits[0].parts[0].has_ended, sent == 8);
        harness.tap.reached_ns += 1 << 55;
        assert!(harness.pass(seconds - 2).is_empty() && harness.forgotten().is_empty());
        deposits.extend(harness.pass(1));
        assert!(deposits.last().unwrap().parts[0].has_ended && harness.forgotten().len() == 1);
    }
}

#[test]
fn many_silent_flows_end_at_most_five_seconds_late() {
    let events = (0..8000).map(|port| event(port, 1));
    let mut harness = Harness::new(events.collect(), &Conversation::IP4.frames(&[])[..1]);
    harness.pass(1);
    harness.pass(658);
    assert!(harness.pass(4).is_empty() && harness.forgotten().is_empty());
    harness.pass(1);
    assert_eq!(harness.forgotten().len(), 8000);
}

#[test]
fn later_connection_on_the_same_ports_is_left_out() {
    let frames = Conversation::IP4.frames(&[]);
    // The event's own connection is absent, or has the same sequence numbers.
    for own in [0, frames.len()] {
        let mut all = packets(&frames[..own]);
        all.extend(packets(&frames).into_iter().map(|packet| Packet {
            stamp_ns: packet.stamp_ns + 6_000_000_000,
            ..packet
        }));
        let deposits = Harness::with_packets(vec![event(40_000, 1)], &all).pass(7);
        assert_eq!(deposits[0].parts[0].records.packets().count(), own);
    }
}

#[test]
fn routed_copy_that_arrives_before_the_past_is_left_out() {
    let frames = Conversation::IP4.frames(&[Encapsulation::Vlan]);
    let (mut alert, mut copy, mut live) = (event(40_000, 1), frames[7].clone(), Chunk::default());
    alert.flow.vlans = decode::vlans(&copy).collect();
    copy[15] ^= 1;
    live.push(&Record {
        hash: hash_of(&alert.flow),
        frame: Frame {
            bytes: &copy,
            wire_length: copy.len() as u32,
            stamp_ns: EVENT_NS + 9,
            unfinished_checksum: false,
        },
        marks_bulk: false,
    });
    let deposits = Harness::with_live(vec![alert], &packets(&frames), &live).pass(1);
    assert!(deposits[0].parts[0].records.packets().eq(packets(&frames)));
}

#[test]
fn tunnel_that_0_3_0_stored_states_its_missing_frames() {
    const PROTOCOL: usize = 23;
    let mut keep_alive = Conversation::IP4.frames(&[]).remove(0);
    keep_alive[PROTOCOL] = 47;
    let mut gre = event(0, 1);
    (gre.flow.protocol, gre.flow.ports) = (47, None);
    let unmarked = FlowKey::new(&gre.flow, gre.time_ns);
    let parts = Harness::new(vec![gre], &[keep_alive]).pass(1).remove(0).parts;
    let mut flow = StoredFlow {
        event: parts[0].events[0].clone(),
        parts,
        is_cut: false,
        authentication: Authentication::NoKey,
    };
    assert_eq!(assemble(&flow).gaps, []);
    flow.parts.iter_mut().for_each(|part| part.flow = unmarked);
    let stored = assemble(&flow);
    assert_eq!(stored.gaps, [Gap::new(OmissionCause::NotArchived, stored.window)]);
}

#[test]
fn silence_before_datagrams_must_exceed_their_longest_pause() {
    const PROTOCOL: usize = 23;
    const SECOND: u64 = 1_000_000_000;
    let mut datagram = [Conversation::IP4.frames(&[]).remove(0)];
    datagram[0][PROTOCOL] = 17;
    // The seconds that were recorded before the first datagram, the pause after it, and the end of an outage.
    for (recorded, pause, link_up, is_whole) in [
        (4, 0, None, false),
        (5, 0, None, true),
        (64, 60, None, false),
        (65, 60, None, true),
        (360, 359, None, true),
        (999, 0, Some(4), false),
        (999, 0, Some(5), true),
    ] {
        let (mut alert, first) = (event(40_000, 1), packets(&datagram)[0]);
        alert.flow.protocol = 17;
        let past = [
            first,
            Packet {
                stamp_ns: EVENT_NS + pause * SECOND,
                ..first
            },
        ];
        let mut harness = Harness::recording_since(
            EVENT_NS - recorded * SECOND,
            vec![alert],
            &past,
            &Chunk::default(),
        );
        let outage = link_up.map(|seconds| Gap::new(OmissionCause::LinkDown, 0..EVENT_NS - seconds * SECOND));
        harness.tap.outages.extend(outage);
        let deposits = [harness.pass(1), harness.pass(1000)];
        // The second datagram comes after the receipt, unless there is no pause.
        let outcome = deposits[0][0].receipts[0].outcome;
        assert_eq!(
            outcome == ArchiveOutcome::Whole,
            is_whole || pause > 0,
            "{recorded}"
        );
        let parts = Vec::from_iter(deposits.into_iter().flatten().flat_map(|deposit| deposit.parts));
        let flow = StoredFlow {
            event: parts[0].events[0].clone(),
            parts,
            is_cut: false,
            authentication: Authentication::NoKey,
        };
        let expected = (!is_whole).then(|| Gap::new(OmissionCause::OpeningMissing, 0..EVENT_NS));
        assert_eq!(assemble(&flow).gaps, Vec::from_iter(expected), "{recorded}");
    }
}

#[test]
fn scan_is_archived_but_displaces_no_other_rule_from_being_followed() {
    let events = [event(0, 1)]
        .into_iter()
        .chain((1..40_000).map(|port| event(port, 2)));
    let mut harness = Harness::new(events.collect(), &Conversation::IP4.frames(&[])[..1]);
    let deposits = harness.pass(1);
    assert!(deposits.len() == 40_000 && deposits.iter().all(|deposit| !deposit.parts[0].has_ended));
    assert!(harness.forgotten().len() > 8000);
    assert!(
        !harness
            .forgotten()
            .contains(&FlowTag::of(hash_of(&event(0, 1).flow)))
    );
}

#[test]
fn limit_keeps_the_trigger_within_a_burst() {
    let frames = vec![vec![0; 1500]; 200];
    let mut burst = packets(&frames);
    burst
        .iter_mut()
        .for_each(|packet| packet.stamp_ns = (packet.stamp_ns - EVENT_NS) * 1200);
    limit::apply(&mut burst, 120_000, 16 << 10, |packet| packet.bytes.len());
    assert!(burst.iter().any(|packet| packet.stamp_ns == 120_000));
}

#[test]
fn event_looks_back_again_after_a_drop_or_a_long_time() {
    for (is_dropped, seconds, looks_back) in [(false, 1, false), (true, 1, true), (false, 1100, true)] {
        let mut harness = Harness::new(vec![event(40_000, 1)], &Conversation::IP4.frames(&[])[..4]);
        harness.pass(1);
        harness.pass(seconds);
        harness.followers.orders.clear();
        let time_ns = harness.tap.reached_ns;
        if is_dropped {
            harness.followers.note_drop(time_ns);
        }
        harness.followers.add_events(
            vec![ArchiveEvent {
                time_ns,
                ..event(40_000, 1)
            }],
            Now {
                wall_ns: time_ns,
                at: harness.at,
            },
        );
        assert_eq!(
            matches!(harness.followers.orders[..], [ToSink::Follow(_)]),
            looks_back
        );
    }
}

impl Harness {
    /// A live frame of so many bytes, on the flow of this port.
    fn receive(&mut self, port: u16, bytes: usize) {
        let (mut live, mut frame) = (Chunk::default(), Conversation::IP4.frames(&[]).remove(2));
        frame.resize(bytes, 0);
        self.tap.reached_ns += 1000;
        let frame = Frame {
            bytes: &frame,
            wire_length: bytes as u32,
            stamp_ns: self.tap.reached_ns,
            unfinished_checksum: false,
        };
        live.push(&Record {
            hash: hash_of(&event(port, 1).flow),
            frame,
            marks_bulk: false,
        });
        self.followers.add_live(u64::MAX, &live, self.at);
    }

    /// Returns the limit of the past that it asks the queues for, unless it joins.
    fn alert(&mut self, rule: ArchiveRule) -> Option<usize> {
        let (mut event, time_ns) = (event(40_000, 0), self.tap.reached_ns);
        (event.time_ns, event.terms.rule) = (time_ns, rule);
        self.followers.orders.clear();
        self.followers.add_events(
            vec![event],
            Now {
                wall_ns: time_ns,
                at: self.at,
            },
        );
        match &self.followers.orders[..] {
            [ToSink::Follow(wanted)] => Some(wanted[0].max_bytes),
            _ => None,
        }
    }
}

const SEVERE: ArchiveRule = ArchiveRule { severity: 1, id: 1 };
const MINOR: ArchiveRule = ArchiveRule { severity: 3, id: 3 };

#[test]
fn flow_is_stored_once_under_its_most_severe_rule_and_claimed_by_all() {
    let (mut first, frames) = (event(40_000, 0), Conversation::IP4.frames(&[]));
    first.terms.rule = MINOR;
    let mut harness = Harness::new(vec![first], &frames[..4]);
    assert_eq!(harness.pass(1)[0].parts[0].claims, []);
    harness.receive(40_000, 100);
    assert_eq!(harness.alert(SEVERE), None);
    let [Deposit { terms, parts, .. }] = &harness.pass(1)[..] else {
        panic!()
    };
    assert_eq!(
        (
            terms.rule,
            parts[0].records.packets().count(),
            parts[0].claimed_from_ns
        ),
        (SEVERE, 1, Some(EVENT_NS))
    );
    assert_eq!(
        Vec::from_iter(parts[0].claims.iter().map(|claim| (claim.rule, claim.events))),
        [(SEVERE, 1), (MINOR, 0)]
    );
}

#[test]
fn new_rule_gets_its_own_copy_of_a_flow_that_is_old_or_was_evicted() {
    for (seconds, is_evicted, looks_back) in [(890, false, false), (910, false, true), (1, true, true)] {
        let mut harness = Harness::new(vec![event(40_000, 1)], &Conversation::IP4.frames(&[])[..4]);
        harness.pass(1);
        harness.pass(seconds);
        harness
            .followers
            .evicted
            .extend(is_evicted.then_some((SEVERE, EVENT_NS + 1)));
        assert_eq!(harness.alert(MINOR).is_some(), looks_back);
    }
}

#[test]
fn repeated_alerts_renew_the_room_of_a_flow_up_to_four_times_its_limit() {
    let mut harness = Harness::new(vec![event(40_000, 1)], &Conversation::IP4.frames(&[])[..4]);
    let mut stored = 0;
    let limit = (0..100).find_map(|_| {
        (0..25).for_each(|_| harness.receive(40_000, 8000));
        let limit = harness.alert(SEVERE);
        stored += harness
            .pass(1)
            .iter()
            .flat_map(|deposit| &deposit.parts)
            .map(|part| part.records.bytes())
            .sum::<usize>();
        limit
    });
    assert_eq!(limit, Some(64 << 10));
    assert!((4 << 20..9 << 19).contains(&stored), "{stored}");
}

#[test]
fn idle_connections_are_deposited_together_once_a_minute() {
    let mut harness = Harness::new(
        (0..20).map(|port| event(port, 1)).collect(),
        &Conversation::IP4.frames(&[])[..4],
    );
    harness.pass(1);
    harness.pass(300);
    let counts = (0..200).map(|second| {
        harness.receive(second % 20, 100);
        harness.pass(1).len()
    });
    assert!((3..=4).contains(&counts.filter(|count| *count > 0).count()));
}

proptest! {
    #[test]
    fn limit_keeps_the_trigger_and_cuts_only_what_is_too_large(
        sizes in prop::collection::vec(1..1500usize, 1..100), past in 1..100usize, max_bytes in 2000..80_000usize,
    ) {
        let past = past.min(sizes.len());
        let [earlier, later] = limit::cuts(&sizes, past, max_bytes, |size| *size);
        let (all, cut): (usize, usize) = (sizes.iter().sum(), earlier.clone().chain(later.clone()).map(|at| sizes[at]).sum());
        prop_assert!(all - cut <= max_bytes && (cut > 0) == (all > max_bytes));
        prop_assert!(!earlier.contains(&(past - 1)) && later.start >= past);
    }

    #[test]
    fn any_headers_are_archived_whole(changes in prop::collection::vec((0..8usize, 12..54usize, any::<u8>()), 0..40)) {
        let mut frames = Conversation::IP4.frames(&[]);
        changes.into_iter().for_each(|(frame, at, byte)| frames[frame][at] = byte);
        let deposits = Harness::new(vec![event(40_000, 1)], &frames).pass(1);
        prop_assert!(deposits[0].parts[0].records.packets().eq(packets(&frames)));
    }
}
