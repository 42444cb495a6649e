use std::net::Ipv4Addr;

use super::super::Subject;
use super::*;

#[test]
fn ports_that_a_scan_touches_count_as_memory() {
    let hosts = Vec::from_iter((1..=120).map(|number| Ipv4Addr::new(10, 0, 0, number)));
    let requests = hosts.iter().map(|host| Request {
        subject: Subject::of_host((*host).into()),
        period: 0..10,
        event_ns: 0,
        side: Side::After,
        room: 2 << 20,
        snaplen: 64,
        is_server: false,
    });
    let mut collector = Collector::new(requests.collect());
    let headers = [8, 0, 0x45, 0, 0, 28, 0, 0, 0, 0, 64, 17, 0, 0, 192, 0, 2, 1];
    for host in hosts {
        for port in 1..=1000_u16 {
            let ports = [60_000, port, 8, 0].map(u16::to_be_bytes).concat();
            let bytes = [&[2; 12][..], &headers, &host.octets(), &ports].concat();
            let packet = Packet {
                stamp_ns: 1,
                wire_length: 42,
                queue: None,
                bytes: &bytes,
            };
            collector.add(&packet, false);
        }
    }
    let ports: usize = collector.all.iter().map(|one| one.clients.len()).sum();
    assert!((10_000..MAX_BYTES / ENTRY_BYTES).contains(&ports), "{ports}");
}
