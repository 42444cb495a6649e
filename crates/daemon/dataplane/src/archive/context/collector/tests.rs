use std::net::Ipv4Addr;

use super::super::Subject;
use super::super::plan::{PlannedEvent, SubjectPlan};
use super::*;

const HOST: Ipv4Addr = Ipv4Addr::new(10, 0, 0, 53);
const SECOND_NS: u64 = 1_000_000_000;
const EVENT_NS: u64 = 1000 * SECOND_NS;
const SYN: u8 = 0x02;
const RST: u8 = 0x04;
const ACK: u8 = 0x10;

type End = (Ipv4Addr, u16);

fn stranger(number: u32) -> Ipv4Addr {
    (0x6440_0000 + number).into()
}

/// One read of one side of an event.
struct Read(Collector);

impl Read {
    /// The whole side before the event, or the one after it.
    fn of(event: PlannedEvent, is_before: bool) -> Self {
        let mut plan = SubjectPlan::new(Subject::of_host(HOST.into()), 60, 0);
        plan.add_event(event);
        let mut due = plan.due(u64::MAX, 0);
        due.retain(|request| is_before == (request.period.start < event.time_ns));
        Self(Collector::new(due))
    }

    fn after() -> Self {
        Self::of(PlannedEvent::at(EVENT_NS), false)
    }

    fn send(&mut self, stamp_ns: u64, from: End, to: End, flags: u8, payload: u16) {
        let [high, low] = (40 + payload).to_be_bytes();
        let ip = [8, 0, 0x45, 0, high, low, 0, 0, 0, 0, 64, 6, 0, 0];
        let ports = [from.1, to.1].map(u16::to_be_bytes).concat();
        let tcp = [
            &ports[..],
            &[0; 8],
            &[0x50, flags],
            &vec![0; 6 + usize::from(payload)],
        ]
        .concat();
        let bytes = [&[2; 12][..], &ip, &from.0.octets(), &to.0.octets(), &tcp].concat();
        let _ = self.0.add(&Packet {
            stamp_ns,
            wire_length: bytes.len() as u32,
            queue: None,
            bytes: &bytes,
        });
    }

    /// Four frames, which all have this stamp.
    fn connect(&mut self, stamp_ns: u64, client: End, server: End, payload: u16) {
        self.send(stamp_ns, client, server, SYN, 0);
        self.send(stamp_ns, server, client, SYN | ACK, 0);
        self.send(stamp_ns, client, server, ACK, payload);
        self.send(stamp_ns, server, client, ACK, payload);
    }

    fn finish(mut self) -> Excerpt {
        let recorded = Recorded {
            starts: (0..u64::MAX).into(),
            ..Recorded::default()
        };
        Excerpt::of(self.0.all.pop().unwrap().unwrap(), &recorded)
    }
}

fn frames_at(excerpt: &Excerpt, ns: u64) -> usize {
    excerpt
        .records
        .packets()
        .filter(|packet| packet.stamp_ns == ns)
        .count()
}

/// Sends 40,000 of the noise, with three steps of an intrusion before, amid and after it. All steps must be kept.
#[track_caller]
fn check_steps(noise: impl Fn(&mut Read, u64, u32)) -> Excerpt {
    let (mut read, mut steps) = (Read::after(), Vec::new());
    for number in 0..40_000 {
        let ns = EVENT_NS + 10 * u64::from(number);
        noise(&mut read, ns, number);
        if number % 19_999 == 0 {
            let port = 41_000 + number as u16 / 100;
            read.connect(ns + 1, ([203, 0, 113, 77].into(), port), (HOST, 22), 3000);
            read.connect(ns + 2, (HOST, port), ([203, 0, 113, 50].into(), 50_050), 3000);
            read.connect(ns + 3, (HOST, port), ([203, 0, 113, 50].into(), 443), 3000);
            steps.extend(ns + 1..=ns + 3);
        }
        assert!(read.0.bytes < 5 << 20);
    }
    let excerpt = read.finish();
    assert_eq!(
        Vec::from_iter(steps.iter().map(|ns| frames_at(&excerpt, *ns))),
        [4; 9]
    );
    assert_eq!(excerpt.gaps[0].cause, OmissionCause::NoRoomForOtherFlows);
    assert!(excerpt.records.bytes() <= 2 << 20);
    excerpt
}

#[test]
fn probes_make_no_server_and_are_sampled() {
    let scans = [
        check_steps(|read, ns, number| read.send(ns, (stranger(number), 50_000), (HOST, 23), SYN, 0)),
        check_steps(|read, ns, number| {
            read.send(ns, (stranger(number), 50_000), (HOST, 22), SYN, 0);
            read.send(ns, (HOST, 22), (stranger(number), 50_000), SYN | ACK, 0);
        }),
        check_steps(|read, ns, number| {
            read.send(ns, (HOST, 61_000), (stranger(0), number as u16), ACK, 0);
            read.send(ns, (stranger(0), number as u16), (HOST, 61_000), RST, 0);
        }),
    ];
    for excerpt in scans {
        assert!(!excerpt.request.is_server);
        assert!((80 << 10..256 << 10).contains(&excerpt.records.bytes()));
    }
}

#[test]
fn tiny_answered_flows_take_no_room_from_the_steps() {
    let port = |number: u32| 1024 + number as u16;
    let intruder = Ipv4Addr::new(203, 0, 113, 77);
    check_steps(|read, ns, n| read.connect(ns, (stranger(n), 50_000), (HOST, 80), 1));
    check_steps(|read, ns, n| read.connect(ns, (stranger(n % 8), port(n)), (HOST, 22), 1));
    check_steps(|read, ns, n| read.connect(ns, (intruder, port(n)), (HOST, 80), 1));
    check_steps(|read, ns, n| read.connect(ns, (HOST, 61_000), (stranger(n), 445), 1));
    check_steps(|read, ns, n| read.connect(ns, (HOST, 61_000), (stranger(0), port(n)), 1));
}

#[test]
fn forged_flows_of_several_packets_take_no_room_from_the_steps() {
    check_steps(|read, ns, n| {
        (0..3).for_each(|_| read.send(ns, (stranger(n), 60_000), (HOST, n as u16), ACK, 0));
    });
}

#[test]
fn context_with_room_has_everything_and_no_gap() {
    let mut read = Read::after();
    for number in 0..200 {
        read.connect(
            EVENT_NS + number,
            (HOST, 40_000 + number as u16),
            (stranger(1), 443),
            2000,
        );
        read.send(
            EVENT_NS + number,
            (stranger(number as u32), 50_000),
            (HOST, 23),
            SYN,
            0,
        );
    }
    let excerpt = read.finish();
    assert_eq!((excerpt.records.packets().count(), excerpt.gaps), (1000, vec![]));
}

#[test]
fn proxy_keeps_the_requests_just_before_the_flow_of_the_alert() {
    let event = PlannedEvent {
        flow_from_ns: EVENT_NS - 5000,
        ..PlannedEvent::at(EVENT_NS)
    };
    let mut read = Read::of(event, true);
    for number in 1..=10_000 {
        let ns = EVENT_NS - 10_001 + u64::from(number);
        read.connect(ns, (stranger(number), 50_000), (HOST, 3128), 100);
    }
    let excerpt = read.finish();
    let kept = (1..=10_000).filter(|age_ns| frames_at(&excerpt, EVENT_NS - age_ns) == 4);
    assert_eq!(Vec::from_iter(kept), Vec::from_iter((1..=64).chain(5000..5016)));
}

#[test]
fn side_that_is_read_in_parts_keeps_few_flows_of_a_server_and_room_for_its_end() {
    let (mut plan, mut flows) = (SubjectPlan::new(Subject::of_host(HOST.into()), 60, 0), Vec::new());
    plan.add_event(PlannedEvent::at(0));
    for minute in 0..10 {
        let from_ns = minute * 60 * SECOND_NS;
        let mut read = Read(Collector::new(plan.due(from_ns + 60 * SECOND_NS, u64::MAX)));
        for number in 0..500 {
            read.connect(
                from_ns + u64::from(number),
                (stranger(number), 50_000),
                (HOST, 53),
                100,
            );
        }
        let excerpt = read.finish();
        flows.push(excerpt.records.packets().count() / 4);
        plan.add_excerpt(excerpt, &[]);
    }
    assert_eq!(flows, [64, 7, 7, 7, 7, 7, 7, 7, 7, 7]);
    assert!(plan.is_done());
}

#[test]
fn largest_contexts_wait_while_the_memory_is_full() {
    let hosts = Vec::from_iter((0..120).map(stranger));
    let requests = hosts.iter().flat_map(|host| {
        let mut plan = SubjectPlan::new(Subject::of_host((*host).into()), 60, 0);
        plan.add_event(PlannedEvent::at(0));
        plan.due(u64::MAX, 0)
    });
    let mut read = Read(Collector::new(requests.collect()));
    for host in hosts {
        (1..=1000).for_each(|port| read.send(1, (HOST, 60_000), (host, port), SYN, 0));
    }
    let samples = || read.0.all.iter().flatten();
    assert!((10..120).contains(&samples().count()));
    assert!(samples().map(Sample::memory_bytes).sum::<usize>() <= MAX_BYTES);
}
