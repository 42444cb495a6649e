//! IP packets behind the headers of other link types than Ethernet.

/// Each link type that Trawl reads, with a header to put before this IPv4 or IPv6 packet. Some have several forms.
pub fn headers(packet: &[u8]) -> Vec<(u16, Vec<u8>)> {
    let is_ipv6 = packet[0] >> 4 == 6;
    let pick = |ipv4: u8, ipv6: u8| if is_ipv6 { ipv6 } else { ipv4 };
    let ether_type: &[u8] = &[pick(0x08, 0x86), pick(0x00, 0xDD)];
    let ethernet: &[u8] = &[&[2; 6], &[4; 6], ether_type].concat();
    let snap: &[u8] = &[b"\xaa\xaa\x03\0\0\0", ether_type].concat();
    let wifi = |control: u8| [&[control, 1, 0, 0][..], &[2; 18], &[0; 2]].concat();
    let ppp = pick(0x21, 0x57);
    let attribute = packet.len() as u16 + 4;
    let (linux, bsd, darwin) = (pick(2, 10), pick(2, 24), pick(2, 30));
    let mut pktap = vec![0; 108];
    (pktap[0], pktap[4], pktap[8]) = (108, 1, 1);
    vec![
        (1, ethernet.into()),
        (0, vec![darwin, 0, 0, 0]),
        (0, vec![0, 0, 0, pick(2, 28)]),
        (108, vec![0, 0, 0, bsd]),
        (12, vec![]),
        (14, vec![]),
        (101, vec![]),
        (pick(228, 229).into(), vec![]),
        (
            113,
            [b"\0\0\0\x01\0\x06\x02\x02\x02\x02\x02\x02\0\0", ether_type].concat(),
        ),
        (
            276,
            [ether_type, b"\0\0\0\0\0\x02\xff\xfe\x04\0\0\0\0\0\0\0\0\0"].concat(),
        ),
        (9, vec![0xFF, 3, 0, ppp]),
        (9, vec![ppp]),
        (50, vec![0xFF, 3, 0, ppp]),
        (50, [b"\x0f\0", ether_type].concat()),
        (204, vec![1, 0xFF, 3, 0, ppp]),
        (104, [b"\x0f\0", ether_type].concat()),
        (107, vec![4, 1, 3, pick(0xCC, 0x8E)]),
        (107, [b"\x04\x01", ether_type].concat()),
        (100, snap.into()),
        (
            239,
            [
                &[linux, 0, 0, 0, 6, 0, 10, 0, b'x', 0, 0, 0][..],
                &attribute.to_le_bytes(),
                &[9, 0],
            ]
            .concat(),
        ),
        (117, [&[61, bsd][..], &[0; 62]].concat()),
        (109, [&[bsd][..], &[0; 11]].concat()),
        (105, [&wifi(0x08), snap].concat()),
        // With a timer, and with padding after the QoS field.
        (
            127,
            [
                b"\0\0\x11\0\x03\0\0\0\0\0\0\0\0\0\0\0\x20",
                &wifi(0x88)[..],
                &[0; 4],
                snap,
            ]
            .concat(),
        ),
        (192, [b"\0\0\x08\0\x01\0\0\0", ethernet].concat()),
        (149, [&pktap, ethernet].concat()),
        (258, [&pktap, ethernet].concat()),
    ]
}
