//! Frames as a node leaves them to its NIC, plain and in tunnels.

use proptest::prelude::*;

use super::headers::{TCP, UDP};
use super::*;

const ETHERNET: [u8; 12] = [2, 0, 0, 0, 0, 1, 2, 0, 0, 0, 0, 2];
const MTU: usize = 1500;
const FIN_PSH_ACK_CWR: u8 = 0x99;

/// An Ethernet frame with one VLAN tag.
fn ethernet(ether_type: u16, payload: &[u8]) -> Vec<u8> {
    let tag = [0x81, 0, 0, 7];
    [&ETHERNET[..], &tag, &ether_type.to_be_bytes(), payload].concat()
}

fn pseudo_header(ip: &[u8], length: usize) -> Vec<u8> {
    let (addresses, protocol) = match ip[0] >> 4 {
        4 => (&ip[12..20], ip[9]),
        _ => (&ip[8..40], ip[6]),
    };
    [addresses, &[0, protocol], &(length as u32).to_be_bytes()].concat()
}

fn ip(version: u8, protocol: u8, payload: &[u8]) -> Vec<u8> {
    let length = payload.len();
    let mut ip = if version == 4 {
        let mut ip = vec![
            0x45, 0, 0, 0, 0xff, 0xff, 0x40, 0, 64, protocol, 0, 0, 10, 0, 0, 1, 10, 0, 0, 2,
        ];
        ip[2..4].copy_from_slice(&(length as u16 + 20).to_be_bytes());
        let checksum = !sum(&ip);
        ip[10..12].copy_from_slice(&checksum.to_be_bytes());
        ip
    } else {
        let mut ip = vec![0x60, 0, 0, 0, 0, 0, protocol, 64];
        ip[4..6].copy_from_slice(&(length as u16).to_be_bytes());
        ip.extend((0..32).map(|n| n * 7));
        ip
    };
    ip.extend_from_slice(payload);
    ip
}

/// An IP packet with a TCP segment of which only the pseudo-header was summed up.
fn tcp(version: u8, payload: usize) -> Vec<u8> {
    let mut tcp = vec![
        0x13,
        0x88,
        0,
        80,
        0xff,
        0xff,
        0xff,
        0xf0,
        0,
        0,
        0,
        1,
        0x50,
        FIN_PSH_ACK_CWR,
        1,
        0,
        0,
        0,
        0,
        0,
    ];
    tcp.extend((0..payload).map(|n| (n / 3) as u8));
    let mut packet = ip(version, TCP, &tcp);
    let at = packet.len() - tcp.len();
    let unfinished = sum(&pseudo_header(&packet, tcp.len()));
    packet[at + 16..at + 18].copy_from_slice(&unfinished.to_be_bytes());
    packet
}

/// A VXLAN packet, whose own checksum is there or not.
fn vxlan(version: u8, inside: &[u8], with_checksum: bool) -> Vec<u8> {
    let payload = [&[8, 0, 0, 0, 0, 0, 5, 0][..], inside].concat();
    let length = payload.len() as u16 + 8;
    let mut udp = [
        &[0x30, 0, 0x12, 0xb5][..],
        &length.to_be_bytes(),
        &[0, 0],
        &payload,
    ]
    .concat();
    if with_checksum {
        // The tests recalculate it: any value but zero says that there is one.
        udp[6] = 1;
    }
    ip(version, UDP, &udp)
}

fn finished(frame: &[u8], mtu: usize) -> Vec<Vec<u8>> {
    let mut all = Vec::new();
    finish(frame, mtu, &mut Vec::new(), |bytes| all.push(bytes.to_vec()));
    all
}

/// Checks lengths and checksums of an IP packet. Returns the TCP header and payload.
fn check(ip: &[u8]) -> Vec<u8> {
    let (header, length) = match ip[0] >> 4 {
        4 => (20, usize::from(u16::from_be_bytes([ip[2], ip[3]]))),
        _ => (40, usize::from(u16::from_be_bytes([ip[4], ip[5]])) + 40),
    };
    assert_eq!(length, ip.len());
    assert!(header == 40 || sum(&ip[..20]) == 0xffff);
    let transport = &ip[header..];
    let whole = [&pseudo_header(ip, transport.len())[..], transport].concat();
    if ip[if header == 20 { 9 } else { 6 }] == TCP {
        assert_eq!(sum(&whole), 0xffff);
        return transport.to_vec();
    }
    assert_eq!(
        usize::from(u16::from_be_bytes([transport[4], transport[5]])),
        transport.len()
    );
    assert!(transport[6..8] == [0, 0] || sum(&whole) == 0xffff);
    check(&transport[8 + 8 + 18..])
}

#[test]
fn segments_are_complete_frames_in_order() {
    let inner = |version| ethernet(if version == 4 { 0x0800 } else { 0x86dd }, &tcp(version, 20_000));
    let cases = [
        (0x0800, tcp(4, 20_000)),
        (0x86dd, tcp(6, 20_001)),
        (0x0800, vxlan(4, &inner(4), false)),
        (0x0800, vxlan(4, &inner(6), true)),
        (0x86dd, vxlan(6, &inner(4), true)),
    ];
    for (ether_type, packet) in cases {
        let frame = ethernet(ether_type, &packet);
        let segments = finished(&frame, MTU);
        let (mut payload, last) = (Vec::new(), segments.len() - 1);
        for (number, bytes) in segments.iter().enumerate() {
            assert_eq!(bytes.len() == MTU + 18, number < last, "{number} of {last}");
            let tcp = check(&bytes[18..]);
            let sequence = u32::from_be_bytes(*tcp[4..].first_chunk().unwrap());
            assert_eq!(sequence, 0xffff_fff0_u32.wrapping_add(payload.len() as u32));
            let expected = match number {
                0 => 0x90,
                n if n == last => 0x19,
                _ => 0x10,
            };
            assert_eq!(tcp[13], expected, "flags of {number}");
            payload.extend_from_slice(&tcp[20..]);
        }
        assert!(payload.iter().enumerate().all(|(n, byte)| *byte == (n / 3) as u8));
        assert!(payload.len() >= 20_000);
    }
}

#[test]
fn finds_only_unfinished_checksums() {
    let frame = ethernet(0x0800, &tcp(4, 100));
    let start = |frame: &[u8]| Headers::read(frame).map(|headers| headers.transport.at);
    assert_eq!(start(&frame), Some(38));
    let mut finished = frame.clone();
    finished[54] ^= 1;
    assert_eq!(start(&finished), None);
    let tunnel = ethernet(0x0800, &vxlan(4, &frame, false));
    assert_eq!(start(&tunnel), Some(18 + 20 + 16 + 38));
    let ip_in_ip = ethernet(0x0800, &ip(4, 41, &tcp(6, 9)));
    assert_eq!(start(&ip_in_ip), Some(18 + 20 + 40));
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..Default::default() })]

    #[test]
    fn damaged_frames_cause_no_panic(
        at in 0usize..140, byte in any::<u8>(), length in 0usize..400, mtu in 0usize..200, version in 0u8..3,
    ) {
        let inner = ethernet(0x86dd, &tcp(6, 200));
        let mut frame = match version {
            0 => ethernet(0x0800, &tcp(4, 300)),
            1 => inner,
            _ => ethernet(0x0800, &vxlan(4, &inner, true)),
        };
        frame[at] = byte;
        frame.truncate(length);
        finished(&frame, mtu);
    }
}
