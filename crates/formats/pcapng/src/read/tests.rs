use super::pcapng::MAX_STATISTICS;
use super::{Packet, PacketReader, ReadError};
use crate::block::{
    ByteOrder, ENHANCED_PACKET, INTERFACE_DESCRIPTION, INTERFACE_STATISTICS, MAX_BLOCK, OBSOLETE_PACKET,
    SECTION_HEADER, SIMPLE_PACKET,
};

fn block(order: ByteOrder, kind: u32, body: &[u8]) -> Vec<u8> {
    let word = |n: u32| match order {
        ByteOrder::Little => n.to_le_bytes(),
        ByteOrder::Big => n.to_be_bytes(),
    };
    let mut body = body.to_vec();
    body.resize(body.len().next_multiple_of(4), 0);
    let length = word(body.len() as u32 + 12);
    [&word(kind)[..], &length, &body, &length].concat()
}

fn words(order: ByteOrder, numbers: &[u32]) -> Vec<u8> {
    let bytes = numbers.iter().flat_map(|n| match order {
        ByteOrder::Little => n.to_le_bytes(),
        ByteOrder::Big => n.to_be_bytes(),
    });
    bytes.collect()
}

fn section(order: ByteOrder) -> Vec<u8> {
    let version = match order {
        ByteOrder::Little => 0x0000_0001,
        ByteOrder::Big => 0x0001_0000,
    };
    block(
        order,
        SECTION_HEADER,
        &words(order, &[0x1A2B_3C4D, version, u32::MAX, u32::MAX]),
    )
}

fn interface(order: ByteOrder, link: u16, snaplen: u32) -> Vec<u8> {
    let link = match order {
        ByteOrder::Little => link.to_le_bytes(),
        ByteOrder::Big => link.to_be_bytes(),
    };
    let body = [&link[..], &[0, 0], &words(order, &[snaplen])].concat();
    block(order, INTERFACE_DESCRIPTION, &body)
}

fn enhanced(order: ByteOrder, interface: u32, wire: u32, data: &[u8]) -> Vec<u8> {
    let mut body = words(order, &[interface, 0, 0, data.len() as u32, wire]);
    body.extend(data);
    block(order, ENHANCED_PACKET, &body)
}

/// Little-endian.
fn option(code: u16, value: &[u8]) -> Vec<u8> {
    let mut bytes = [code.to_le_bytes(), (value.len() as u16).to_le_bytes()].concat();
    bytes.extend(value);
    bytes.resize(bytes.len().next_multiple_of(4), 0);
    bytes
}

/// A little-endian description of an Ethernet interface.
fn described(options: &[Vec<u8>]) -> Vec<u8> {
    let body = [&[1, 0, 0, 0, 0, 0, 0, 0][..], &options.concat()].concat();
    block(ByteOrder::Little, INTERFACE_DESCRIPTION, &body)
}

fn pcapng(order: ByteOrder) -> Vec<u8> {
    let mut old = match order {
        ByteOrder::Little => vec![1, 0, 0, 0],
        ByteOrder::Big => vec![0, 1, 0, 0],
    };
    old.extend(words(order, &[0, 0, 3, 3]));
    old.extend([7, 8, 9]);
    let simple = [&words(order, &[9])[..], &[1, 2, 3, 4]].concat();
    [
        section(order),
        interface(order, 1, 4),
        interface(order, 1, 0),
        block(order, 5, &[0; 12]),
        enhanced(order, 1, 5, &[1, 2, 3, 4, 5]),
        enhanced(order, 0, 1500, &[6]),
        block(order, SIMPLE_PACKET, &simple),
        block(order, OBSOLETE_PACKET, &old),
        block(order, 0x8000_0BAD, &[]),
    ]
    .concat()
}

fn pcap(order: ByteOrder, magic: u32, link: u32) -> Vec<u8> {
    let mut file = words(order, &[magic, 0x0004_0002, 0, 0, 262_144, link]);
    file.extend(words(order, &[0, 0, 2, 60]));
    file.extend([1, 2]);
    file.extend(words(order, &[0, 0, 0, 0]));
    file
}

fn read(bytes: &[u8]) -> Result<Vec<Packet>, ReadError> {
    let mut file = PacketReader::open(bytes)?;
    let mut packets = Vec::new();
    while let Some(packet) = file.next_packet()? {
        // Times have tests of their own.
        packets.push(Packet {
            time_ns: None,
            ..packet
        });
    }
    Ok(packets)
}

fn packet(wire_length: u32, data: &[u8]) -> Packet {
    Packet {
        link_type: 1,
        wire_length,
        data: data.to_vec(),
        time_ns: None,
        comment: None,
    }
}

#[test]
fn reads_packets_of_every_block_type_in_both_byte_orders() {
    let expected = [
        packet(5, &[1, 2, 3, 4, 5]),
        packet(1500, &[6]),
        packet(9, &[1, 2, 3, 4]),
        packet(3, &[7, 8, 9]),
    ];
    for order in [ByteOrder::Little, ByteOrder::Big] {
        assert_eq!(read(&pcapng(order)).expect("reads"), expected, "{order:?}");
        // A second section begins afresh, in whatever order.
        let two = [pcapng(order), pcapng(ByteOrder::Big)].concat();
        assert_eq!(read(&two).expect("reads").len(), 8);
    }
}

#[test]
fn reads_pcap_files_of_both_resolutions_and_byte_orders() {
    for order in [ByteOrder::Little, ByteOrder::Big] {
        for magic in [0xA1B2_C3D4, 0xA1B2_3C4D] {
            let expected = [packet(60, &[1, 2]), packet(0, &[])];
            assert_eq!(read(&pcap(order, magic, 1)).expect("reads"), expected);
            assert_eq!(
                read(&pcap(order, magic, 0x2400_0001)).expect("reads"),
                expected,
                "with check sequences"
            );
        }
    }
}

#[test]
fn names_the_place_where_a_cut_file_ends() {
    for whole in [pcapng(ByteOrder::Little), pcap(ByteOrder::Little, 0xA1B2_C3D4, 1)] {
        let mut ends = 0;
        for length in 4..whole.len() {
            match read(&whole[..length]) {
                Ok(_) => ends += 1,
                Err(ReadError::Incomplete { at }) => assert!(at < length as u64),
                Err(error) => panic!("{length}: {error}"),
            }
        }
        assert!(ends <= 9, "only the borders of blocks are ends, not {ends}");
    }
}

#[test]
fn names_the_place_of_damage() {
    let order = ByteOrder::Little;
    let after = |bytes: Vec<u8>| [section(order), interface(order, 1, 0), bytes].concat();
    let at = (section(order).len() + interface(order, 1, 0).len()) as u64;
    let mut unequal = enhanced(order, 0, 4, &[1, 2, 3, 4]);
    let last = unequal.len() - 1;
    unequal[last] ^= 1;
    let length = |length: u32| [&words(order, &[ENHANCED_PACKET, length])[..], &[0; 64]].concat();
    for bytes in [
        unequal,
        length(0),
        length(13),
        length(MAX_BLOCK + 4),
        length(u32::MAX - 3),
        enhanced(order, 1, 4, &[1]),
        block(order, ENHANCED_PACKET, &words(order, &[0, 0, 0, 5, 5, 0])),
        block(order, ENHANCED_PACKET, &words(order, &[0, 0, 0, u32::MAX, 5, 0])),
        block(order, ENHANCED_PACKET, &[]),
        block(order, INTERFACE_DESCRIPTION, &[]),
        block(order, SECTION_HEADER, &[0; 16]),
    ] {
        match read(&after(bytes)) {
            Err(ReadError::Damaged { at: place, .. }) => assert_eq!(place, at),
            other => panic!("{other:?}"),
        }
    }
    let mut huge = pcap(order, 0xA1B2_C3D4, 1);
    huge[32..36].fill(0xff);
    assert!(matches!(read(&huge), Err(ReadError::Damaged { at: 24, .. })));
}

#[test]
fn reads_modified_pcap_files() {
    for order in [ByteOrder::Little, ByteOrder::Big] {
        let header = words(order, &[0xA1B2_CD34, 0x0004_0002, 0, 0, 2048, 1]);
        let record = [words(order, &[0, 0, 2, 60, 7, 0x0800]), vec![1, 2]].concat();
        let file = [header, record.clone(), record].concat();
        assert_eq!(
            read(&file).expect("reads"),
            [packet(60, &[1, 2]), packet(60, &[1, 2])]
        );
    }
}

#[test]
fn each_packet_has_the_link_type_of_its_interface() {
    let link_types = |file: &[u8]| Vec::from_iter(read(file).expect("reads").iter().map(|p| p.link_type));
    let with = |order, [first, second]: [u16; 2]| {
        let described = [
            section(order),
            interface(order, first, 0),
            interface(order, second, 0),
        ];
        [
            described.concat(),
            enhanced(order, 1, 1, &[1]),
            enhanced(order, 0, 1, &[1]),
        ]
        .concat()
    };
    let sections = [with(ByteOrder::Little, [1, 113]), with(ByteOrder::Big, [276, 0])];
    assert_eq!(link_types(&sections.concat()), [113, 1, 0, 276]);
    assert_eq!(link_types(&pcap(ByteOrder::Big, 0xA1B2_C3D4, 101)), [101, 101]);
}

#[test]
fn refuses_other_formats() {
    assert!(matches!(read(&[]), Err(ReadError::Empty)));
    for foreign in [&b"abc"[..], b"GIF89a-------", &[0; 64]] {
        assert!(matches!(read(foreign), Err(ReadError::UnknownFormat)));
    }
}

#[test]
fn one_wrong_byte_never_causes_a_panic() {
    for whole in [pcapng(ByteOrder::Big), pcap(ByteOrder::Little, 0xA1B2_C3D4, 1)] {
        for at in 0..whole.len() {
            for value in [0, 1, 0x7f, 0x80, 0xff] {
                let mut bytes = whole.clone();
                bytes[at] = value;
                let _ = read(&bytes);
            }
        }
    }
}

#[test]
fn converts_time_stamps_to_nanoseconds() {
    use ByteOrder::{Big, Little};
    let stamped = |ticks: u64| {
        let mut body = words(Little, &[0, (ticks >> 32) as u32, ticks as u32, 1, 1]);
        body.extend([7, 0, 0, 0]);
        body.extend(option(1, b"why"));
        block(Little, ENHANCED_PACKET, &body)
    };
    for (options, ticks, expected) in [
        (vec![], 1_700_000_000_000_001, Some(1_700_000_000_000_001_000)),
        (
            vec![option(9, &[9])],
            1_700_000_000_000_000_001,
            Some(1_700_000_000_000_000_001),
        ),
        (vec![option(9, &[0x81])], 5, Some(2_500_000_000)),
        (
            vec![option(9, &[0]), option(14, &60_i64.to_le_bytes())],
            5,
            Some(65_000_000_000),
        ),
        (vec![option(9, &[0])], u64::MAX, None),
        (vec![option(9, &[19])], 7, Some(7_000)),
    ] {
        let bytes = [section(Little), described(&options), stamped(ticks)].concat();
        let packet = PacketReader::open(&bytes[..])
            .expect("file")
            .next_packet()
            .expect("packet");
        let packet = packet.expect("one");
        assert_eq!(packet.time_ns, expected);
        assert_eq!(packet.comment.as_deref(), Some("why"));
    }
    for (order, magic, expected) in [
        (Little, 0xa1b2_c3d4, 3_000_004_000),
        (Big, 0xa1b2_c3d4, 3_000_004_000),
        (Little, 0xa1b2_3c4d, 3_000_000_004),
        (Big, 0xa1b2_3c4d, 3_000_000_004_u64),
    ] {
        let mut bytes = words(order, &[magic, 0x0004_0002, 0, 0, 262_144, 1]);
        bytes.extend(words(order, &[3, 4, 1, 60]));
        bytes.push(9);
        let packet = PacketReader::open(&bytes[..])
            .expect("file")
            .next_packet()
            .expect("packet");
        assert_eq!(packet.expect("one").time_ns, Some(expected));
    }
}

#[test]
fn keeps_a_bounded_number_of_statistics_comments() {
    let comment = |text: &str| {
        let mut body = words(ByteOrder::Little, &[0, 0, 0]);
        body.extend([1, 0, text.len() as u8, 0]);
        body.extend(text.as_bytes());
        body.resize(body.len().next_multiple_of(4), 0);
        block(ByteOrder::Little, INTERFACE_STATISTICS, &body)
    };
    let mut bytes = [section(ByteOrder::Little), interface(ByteOrder::Little, 1, 0)].concat();
    for number in 0..40 {
        bytes.extend(comment(&format!("seen {number}")));
    }
    let mut file = PacketReader::open(&bytes[..]).expect("file");
    assert_eq!(file.next_packet().expect("end"), None);
    assert_eq!(file.statistics_comments().len(), MAX_STATISTICS);
    assert_eq!(
        file.statistics_comments().last().map(String::as_str),
        Some("seen 39")
    );
}

/// ADR 36 rests on this: once `PcapNgReader` reads all of these files, it can replace the module `pcapng`.
#[test]
fn reads_files_that_the_reader_of_pcap_file_refuses() {
    use ByteOrder::Little;
    let latin_1 = b"Verbindung f\xFCr G\xE4ste";
    let plain = [
        section(Little),
        described(&[]),
        enhanced(Little, 0, 4, &[1, 2, 3, 4]),
    ];
    let commented = |kind, fields: &[u32]| {
        block(
            Little,
            kind,
            &[words(Little, fields), option(1, latin_1)].concat(),
        )
    };
    for (case, index, replacement) in [
        (
            "text of a section",
            0,
            commented(SECTION_HEADER, &[0x1A2B_3C4D, 1, 0, 0]),
        ),
        ("name of an interface", 1, described(&[option(2, latin_1)])),
        ("picoseconds", 1, described(&[option(9, &[12])])),
        ("2^-32 seconds", 1, described(&[option(9, &[0x80 | 32])])),
        ("empty filter", 1, described(&[option(11, &[])])),
        (
            "reserved field",
            1,
            block(Little, INTERFACE_DESCRIPTION, &words(Little, &[0x1_0001, 0])),
        ),
        (
            "comment of a packet",
            2,
            commented(ENHANCED_PACKET, &[0, 0, 0, 4, 4, 0x0403_0201]),
        ),
        ("no length on the wire", 2, enhanced(Little, 0, 0, &[1, 2, 3, 4])),
    ] {
        let mut blocks = plain.clone();
        blocks[index] = replacement;
        let file = blocks.concat();
        let found = Vec::from_iter(
            read(&file)
                .expect(case)
                .into_iter()
                .map(|p| (p.wire_length, p.data)),
        );
        assert_eq!(found, [(4, vec![1, 2, 3, 4])], "{case}");
        let by_library = pcap_file::pcapng::PcapNgReader::new(&file[..])
            .and_then(|reader| reader.into_iter().collect::<Result<Vec<_>, _>>());
        assert!(by_library.is_err(), "{case}");
    }
}

#[test]
fn reads_the_largest_block_and_record() {
    let order = ByteOrder::Little;
    let data = vec![7; MAX_BLOCK as usize - 32];
    let pcapng = [section(order), described(&[]), enhanced(order, 0, 0, &data)].concat();
    assert!(read(&pcapng).expect("reads") == [packet(MAX_BLOCK - 32, &data)]);
    let data = vec![7; MAX_BLOCK as usize];
    let pcap = [
        &words(
            order,
            &[0xA1B2_C3D4, 0x0004_0002, 0, 0, 96, 1, 0, 0, MAX_BLOCK, 0],
        ),
        &data[..],
    ]
    .concat();
    assert!(read(&pcap).expect("reads") == [packet(MAX_BLOCK, &data)]);
}

#[test]
fn returns_each_packet_of_a_pipe_without_waiting_for_more() {
    /// Gives one byte at a time, and then fails where a pipe would block.
    struct Pipe<'a>(&'a [u8]);
    impl std::io::Read for Pipe<'_> {
        fn read(&mut self, buffer: &mut [u8]) -> std::io::Result<usize> {
            if self.0.is_empty() {
                return Err(std::io::ErrorKind::WouldBlock.into());
            }
            self.0.read(&mut buffer[..1])
        }
    }
    for whole in [pcapng(ByteOrder::Big), pcap(ByteOrder::Little, 0xA1B2_C3D4, 1)] {
        let mut file = PacketReader::open(Pipe(&whole)).expect("file");
        for expected in read(&whole).expect("reads") {
            assert_eq!(
                file.next_packet().expect("reads").expect("packet").data,
                expected.data
            );
        }
        assert!(matches!(file.next_packet(), Err(ReadError::Io(_))));
        assert_eq!(file.position(), whole.len() as u64);
    }
}

#[test]
fn overwritten_packet_keeps_nothing_of_the_one_before() {
    let order = ByteOrder::Little;
    let commented = [words(order, &[0, 0, 5, 8, 8]), vec![9; 8], option(1, b"note")].concat();
    let file = [
        section(order),
        interface(order, 1, 0),
        block(order, ENHANCED_PACKET, &commented),
        block(order, SIMPLE_PACKET, &[2, 0, 0, 0, 7, 7]),
    ]
    .concat();
    let (mut reader, mut packet) = (PacketReader::open(&file[..]).unwrap(), Packet::default());
    assert!(reader.read_packet(&mut packet).unwrap());
    assert_eq!(
        (packet.time_ns, packet.comment.as_deref()),
        (Some(5000), Some("note"))
    );
    assert!(reader.read_packet(&mut packet).unwrap());
    let simple = Packet {
        link_type: 1,
        wire_length: 2,
        data: vec![7, 7],
        ..Packet::default()
    };
    assert_eq!(packet, simple);
    assert!(!reader.read_packet(&mut packet).unwrap());
}
