//! The tests of `trawlctl` compare the usual headers with tshark.

use trawl_fixtures::capture::link_types::headers;

use super::names::*;
use super::*;

const PACKETS: [(u16, &[u8]); 2] = [(IPV4, b"\x45 and the rest"), (IPV6, b"\x60 and the rest")];

#[test]
fn every_link_type_yields_its_ip_packet() {
    for (ether_type, packet) in PACKETS {
        for (link_type, header) in headers(packet) {
            let data = [&header, packet].concat();
            let frame = to_ethernet(link_type, &data).unwrap_or_else(|| panic!("{link_type}: {header:x?}"));
            assert_eq!(
                frame.bytes[12..],
                [&ether_type.to_be_bytes(), packet].concat(),
                "{link_type}"
            );
            assert_eq!(frame.has_addresses, frame.bytes[..12] != [0; 12], "{link_type}");
        }
    }
}

#[test]
fn cut_or_wrong_header_never_causes_a_panic() {
    let (_, packet) = PACKETS[0];
    for (link_type, header) in headers(packet) {
        for at in 0..header.len() {
            let cut = to_ethernet(link_type, &header[..at]);
            assert!(
                cut.is_none_or(|frame| frame.bytes.len() < 14 + 8),
                "{link_type} at {at}"
            );
            for value in [0, 1, 0x7f, 0x80, 0xff] {
                let mut data = [&header, packet].concat();
                data[at] = value;
                to_ethernet(link_type, &data);
            }
        }
    }
}

#[test]
fn other_protocols_are_not_taken_for_ip() {
    let ip = PACKETS[0].1;
    let wifi = |control: [u8; 2]| [&control[..], &[0; 22], b"\xaa\xaa\x03\0\0\0\x08\0", ip].concat();
    for (what, link_type, data) in [
        (
            "netlink",
            LINUX_SLL,
            [b"\0\0\x03\x38\0\0\0\0\0\0\0\0\0\0\x08\0", ip].concat(),
        ),
        (
            "CAN",
            LINUX_SLL,
            [b"\0\0\x01\x18\0\0\0\0\0\0\0\0\0\0\0\x0c", ip].concat(),
        ),
        ("AppleTalk", NULL, [b"\x10\0\0\0", ip].concat()),
        ("LCP", PPP, [b"\xff\x03\xc0\x21", ip].concat()),
        ("SLARP", C_HDLC, [b"\x8f\0\x80\x35", ip].concat()),
        ("no payload", NFLOG, b"\x02\0\0\0\0\0\x01\0\0\0\x01\0".to_vec()),
        ("beacon", IEEE802_11, wifi([0x80, 0])),
        ("encrypted", IEEE802_11, wifi([0x08, 0x41])),
        ("PPI in itself", PPI, b"\0\0\0\0\xc0\0\0\0".to_vec()),
        ("private", 147, ip.to_vec()),
        (
            "private, and not PKTAP",
            USER2,
            [b"\x0c\0\0\0\x01\0\0\0\x65\0\0\0", ip].concat(),
        ),
    ] {
        assert_eq!(to_ethernet(link_type, &data), None, "{what}");
    }
}

#[test]
fn cooked_llc_packet_becomes_a_frame_with_a_length() {
    let stp = b"\0\x02\0\x01\0\x06\x02\0\0\0\0\x01\0\0\0\x04\x42\x42\x03\0\0";
    assert_eq!(
        to_ethernet(LINUX_SLL, stp).unwrap().bytes[12..],
        *b"\0\x05\x42\x42\x03\0\0"
    );
}

#[test]
fn wifi_frame_keeps_the_addresses_of_both_ends() {
    for (direction, destination, source) in [(0, 1, 2), (1, 3, 2), (2, 1, 3), (3, 3, 4)] {
        let fourth: &[u8] = if direction == 3 { &[4; 6] } else { &[] };
        let data = [
            &[8, direction, 0, 0][..],
            &[1; 6],
            &[2; 6],
            &[3; 6],
            &[0; 2],
            fourth,
            b"\x42\x42\x03",
        ]
        .concat();
        let frame = to_ethernet(IEEE802_11, &data).unwrap();
        assert_eq!(frame.bytes[..12], [[destination; 6], [source; 6]].concat());
    }
}

#[test]
fn message_names_the_most_frequent_link_types() {
    let mut counts = LinkCounts::default();
    [253, 147, 253]
        .into_iter()
        .for_each(|link_type| counts.add(link_type));
    assert_eq!(counts.to_string(), "2 of Netlink, 1 of link type 147");
    (1000..1100).for_each(|link_type| counts.add(link_type));
    assert!(counts.to_string().ends_with("1 of link type 1003, 96 of others"));
}
