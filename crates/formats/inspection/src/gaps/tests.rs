use trawl_filter::summary::decode;
use trawl_traffic::conversation::Side::{Client, Server};
use trawl_traffic::conversation::{Connection, Packet, ethernet, fragments, in_vxlan};

use super::{Frame, GapCounter, Gaps, MAX_CONNECTIONS, MAX_RUNS};

type Wrapper = fn(&Packet) -> Vec<Vec<u8>>;

/// Each packet's index is its time.
fn gaps(packets: &[Packet]) -> Gaps {
    let mut counter = GapCounter::default();
    for (stamp_ns, (_, packet)) in (0..).zip(packets) {
        let bytes = &ethernet(packet);
        counter.push(Frame {
            bytes,
            wire_length: bytes.len() as u32,
            stamp_ns,
        });
    }
    counter.finish()
}

fn totals(packets: &[Packet]) -> (u64, u64) {
    let gaps = gaps(packets);
    (gaps.connections, gaps.bytes)
}

/// The server's segments of 100 bytes begin at the index 3.
fn download(segments: usize) -> Vec<Packet> {
    let mut connection = Connection::new(0);
    let mut packets = connection.open().to_vec();
    packets.extend((0..segments).map(|_| connection.send(Server, &[0; 100])));
    packets.extend(connection.close());
    packets
}

/// Adds to the server's sequence numbers, and to the client's.
fn shifted(packets: &[Packet], [server, client]: [u32; 2]) -> Vec<Packet> {
    let mut packets = packets.to_vec();
    for (side, packet) in &mut packets {
        let steps = if *side == Server {
            [server, client]
        } else {
            [client, server]
        };
        for (number, step) in packet[24..32].as_chunks_mut().0.iter_mut().zip(steps) {
            *number = u32::from_be_bytes(*number).wrapping_add(step).to_be_bytes();
        }
    }
    packets
}

#[test]
fn missing_segments_count_until_they_arrive() {
    for shift in [0, u32::MAX - 5300] {
        let mut packets = shifted(&download(9), [shift; 2]);
        let late = [packets.remove(11), packets.remove(7), packets.remove(4)];
        assert_eq!(totals(&packets), (1, 300));
        packets.extend(late);
        assert_eq!(totals(&packets), (0, 0));
    }
}

#[test]
fn gap_of_any_size_is_counted() {
    let packets = download(4);
    for size in [1, 400_000, 1 << 30, 3 << 30] {
        let cut = [&packets[..5], &shifted(&packets[5..], [size, 0])].concat();
        assert_eq!(totals(&cut), (1, size.into()));
    }
}

#[test]
fn stray_segments_are_no_gap() {
    let packets = download(4);
    for (index, shift) in [
        (2, 100_000),
        (2, 1 << 30),
        (0, 1 << 30),
        (4, 1 << 30),
        (7, 3 << 30),
    ] {
        for at in 1..packets.len() {
            let stray = shifted(&packets[index..=index], [shift; 2]);
            let mixed = [&packets[..at], &stray, &packets[at..]].concat();
            assert_eq!(totals(&mixed), (0, 0), "{index} {shift} {at}");
        }
    }
}

#[test]
fn missing_start_or_direction_is_no_gap() {
    let packets = download(4);
    assert_eq!(totals(&packets[5..]), (0, 0));
    for side in [Client, Server] {
        let own = Vec::from_iter(packets.iter().filter(|packet| packet.0 == side).cloned());
        assert_eq!(totals(&own), (0, 0));
    }
}

#[test]
fn gap_precedes_only_the_rest_of_its_connection() {
    for shift in [5000, 1 << 30] {
        let mut packets = download(4);
        packets.remove(4);
        let next_ns = packets.len() as u64;
        packets.extend(shifted(&download(4), [shift; 2]));
        let (gaps, key) = (gaps(&packets), decode(&ethernet(&packets[0].1)).flow.unwrap().0);
        assert_eq!((gaps.connections, gaps.bytes), (1, 100));
        assert!(!gaps.precede(&key, 0, 3) && gaps.precede(&key, 0, 4));
        assert!(!gaps.precede(&key, next_ns, next_ns + 4));
    }
}

#[test]
fn segments_count_in_fragments_and_tunnels() {
    let mut packets = download(4);
    packets.remove(4);
    let wrappers: [Wrapper; 4] = [
        |(_, packet)| fragments(packet, 48),
        |(_, packet)| fragments(packet, 48).into_iter().rev().collect(),
        |(side, packet)| vec![in_vxlan(*side, packet)],
        |(side, packet)| fragments(&in_vxlan(*side, packet), 96),
    ];
    for wrap in wrappers {
        let wrapped = packets.iter().flat_map(wrap).map(|packet| (Client, packet));
        assert_eq!(totals(&Vec::from_iter(wrapped)), (1, 100));
    }
}

#[test]
fn totals_hold_beyond_the_limits_of_memory() {
    let mut packets = download(4 * MAX_RUNS);
    for index in (0..2 * MAX_RUNS).rev() {
        packets.remove(3 + 2 * index);
    }
    packets.extend((1..=MAX_CONNECTIONS as u32).map(|number| Connection::new(number).send(Client, b"a")));
    assert_eq!(totals(&packets), (1, 200 * MAX_RUNS as u64));
}
