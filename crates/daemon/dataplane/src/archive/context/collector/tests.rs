use std::net::Ipv4Addr;

use super::super::Subject;
use super::super::plan::SubjectPlan;
use super::*;

fn add_datagram(collector: &mut Collector, stamp_ns: u64, from: (Ipv4Addr, u16), to: (Ipv4Addr, u16)) {
    let headers = [8, 0, 0x45, 0, 0, 28, 0, 0, 0, 0, 64, 17, 0, 0];
    let ports = [from.1, to.1, 8, 0].map(u16::to_be_bytes).concat();
    let bytes = [&[2; 12][..], &headers, &from.0.octets(), &to.0.octets(), &ports].concat();
    let packet = Packet {
        stamp_ns,
        wire_length: 42,
        queue: None,
        bytes: &bytes,
    };
    let _ = collector.add(&packet);
}

const RESOLVER: Ipv4Addr = Ipv4Addr::new(10, 0, 0, 53);

/// What is kept of a resolver that is asked, and asks upstream, once in each nanosecond.
fn read_resolver(request: Request) -> Excerpt {
    read_resolver_with_ports(request, u16::MAX)
}

/// The resolver asks upstream from so many ports in turn.
fn read_resolver_with_ports(request: Request, ports: u16) -> Excerpt {
    let upstream = Ipv4Addr::new(192, 0, 2, 1);
    let mut collector = Collector::new(vec![request.clone()]);
    for ns in request.period.start..request.period.end.min(500) {
        let client = Ipv4Addr::new(10, 0, 1, ns as u8);
        add_datagram(&mut collector, ns, (client, 50_000), (RESOLVER, 53));
        add_datagram(
            &mut collector,
            ns,
            (RESOLVER, 40_000 + ns as u16 % ports),
            (upstream, 53),
        );
    }
    collector.all.pop().unwrap().finish(&Recorded::default()).unwrap()
}

fn resolver_plan(event_ns: u64) -> SubjectPlan {
    let mut plan = SubjectPlan::new(Subject::of_host(RESOLVER.into()), 60, 0);
    plan.add_event(event_ns);
    plan
}

fn stamps(excerpt: &Excerpt) -> Vec<u64> {
    excerpt.records.packets().map(|packet| packet.stamp_ns).collect()
}

#[test]
fn server_keeps_its_nearest_flows_once_for_a_side_that_is_read_in_parts() {
    let (mut plan, mut kept) = (resolver_plan(0), Vec::new());
    for until_ns in (50..=500).step_by(50) {
        let Some(request) = plan.nearest(until_ns) else {
            break;
        };
        let excerpt = read_resolver(request);
        kept.extend(stamps(&excerpt));
        plan.add_excerpt(excerpt, &[]);
    }
    assert_eq!(kept, Vec::from_iter(0..64));
}

#[test]
fn flow_of_a_server_that_spans_several_reads_counts_once() {
    let (mut plan, mut kept) = (resolver_plan(0), 0);
    for until_ns in (50..=500).step_by(50) {
        let excerpt = read_resolver_with_ports(plan.nearest(until_ns).unwrap(), 40);
        kept += stamps(&excerpt).len();
        plan.add_excerpt(excerpt, &[]);
    }
    assert_eq!(kept, 500);
}

#[test]
fn export_counts_the_stored_flows_of_a_server_that_are_nearer_than_what_it_reads() {
    let mut plan = resolver_plan(0);
    let stored = plan.add_excerpt(read_resolver(plan.nearest(50).unwrap()), &[]);
    let exported = |event_ns, reached_ns| {
        let plan = SubjectPlan::beside(Subject::of_host(RESOLVER.into()), event_ns, &stored);
        stamps(&read_resolver(plan.nearest(reached_ns).unwrap()))
    };
    assert_eq!(exported(0, 500), Vec::from_iter(50..64));
    assert_eq!(exported(300, 300), Vec::from_iter(236..300));
}

#[test]
fn ports_that_a_scan_touches_count_as_memory() {
    let hosts = Vec::from_iter((1..=120).map(|number| Ipv4Addr::new(10, 0, 0, number)));
    let requests = hosts.iter().map(|host| Request {
        subject: Subject::of_host((*host).into()),
        period: 0..10,
        event_ns: 0,
        side: Side::After,
        room: 2 << 20,
        initiated_flows: Vec::new(),
        snaplen: 64,
        is_server: false,
    });
    let mut collector = Collector::new(requests.collect());
    for host in hosts {
        for port in 1..=1000 {
            add_datagram(
                &mut collector,
                1,
                (Ipv4Addr::new(192, 0, 2, 1), 60_000),
                (host, port),
            );
        }
    }
    let ports: usize = collector.all.iter().map(|one| one.clients.len()).sum();
    assert!((10_000..MAX_BYTES / ENTRY_BYTES).contains(&ports), "{ports}");
}
