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
    collector.add(&packet, false);
}

#[test]
fn server_keeps_its_nearest_flows_once_for_a_side_that_is_read_in_parts() {
    let (resolver, upstream) = (Ipv4Addr::new(10, 0, 0, 53), Ipv4Addr::new(192, 0, 2, 1));
    let mut plan = SubjectPlan::new(Subject::of_host(resolver.into()), 60, 0);
    plan.add_event(0);
    let offered = StartsRead::default();
    let mut stamps = Vec::new();
    for until_ns in (50..=500).step_by(50) {
        let Some(request) = plan.nearest(until_ns) else {
            break;
        };
        let mut collector = Collector::new(vec![request.clone()]);
        for ns in request.period {
            let client = Ipv4Addr::new(10, 0, 1, ns as u8);
            add_datagram(&mut collector, ns, (client, 50_000), (resolver, 53));
            add_datagram(&mut collector, ns, (resolver, 40_000 + ns as u16), (upstream, 53));
        }
        let excerpt = collector.all.pop().unwrap().finish(&offered).unwrap();
        stamps.extend(excerpt.records.packets().map(|packet| packet.stamp_ns));
        plan.add_excerpt(excerpt, &[]);
    }
    assert_eq!(stamps, Vec::from_iter(0..64));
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
        server_flows: SERVER_FLOWS,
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
