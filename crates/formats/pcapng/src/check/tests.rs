//! Files of both byte orders, whole and with every kind of wrong length.

use proptest::prelude::*;

use super::{CheckError, Checker, FileSummary, MAX_COMMENTS};
use crate::TimestampResolution;

/// Writes blocks in one byte order.
#[derive(Clone, Default)]
struct File {
    big: bool,
    bytes: Vec<u8>,
}

impl File {
    fn new(big: bool) -> Self {
        Self { big, bytes: vec![] }
    }

    fn u32(&self, value: u32) -> [u8; 4] {
        if self.big {
            value.to_be_bytes()
        } else {
            value.to_le_bytes()
        }
    }

    fn u16(&self, value: u16) -> [u8; 2] {
        if self.big {
            value.to_be_bytes()
        } else {
            value.to_le_bytes()
        }
    }

    fn option(&self, code: u16, value: &[u8]) -> Vec<u8> {
        let mut out = [self.u16(code), self.u16(value.len() as u16)].concat();
        out.extend(value);
        out.resize(out.len().next_multiple_of(4), 0);
        out
    }

    fn options(&self, options: &[(u16, &[u8])]) -> Vec<u8> {
        let mut out: Vec<u8> = options
            .iter()
            .flat_map(|(code, value)| self.option(*code, value))
            .collect();
        if !options.is_empty() {
            out.extend([0; 4]);
        }
        out
    }

    fn block(mut self, kind: u32, body: &[u8]) -> Self {
        let length = self.u32(body.len() as u32 + 12);
        let kind = self.u32(kind);
        self.bytes.extend([&kind[..], &length, body, &length].concat());
        self
    }

    fn section(self, options: &[(u16, &[u8])]) -> Self {
        let mut body = [
            self.u32(0x1A2B_3C4D).to_vec(),
            self.u16(1).to_vec(),
            self.u16(0).to_vec(),
        ]
        .concat();
        body.extend([0xFF; 8]);
        body.extend(self.options(options));
        self.block(0x0A0D_0D0A, &body)
    }

    fn interface(self, snaplen: u32, options: &[(u16, &[u8])]) -> Self {
        let mut body = [self.u16(1), self.u16(0)].concat();
        body.extend(self.u32(snaplen));
        body.extend(self.options(options));
        self.block(1, &body)
    }

    fn packet(self, interface: u32, ticks: u64, data: &[u8], original: u32) -> Self {
        let words = [
            interface,
            (ticks >> 32) as u32,
            ticks as u32,
            data.len() as u32,
            original,
        ];
        let mut body: Vec<u8> = words.iter().flat_map(|w| self.u32(*w)).collect();
        body.extend(data);
        body.resize(body.len().next_multiple_of(4), 0);
        self.block(6, &body)
    }

    fn nanoseconds(self) -> Self {
        self.interface(0, &[(2, b"mirror0"), (9, &[9])])
    }
}

fn check(bytes: &[u8], chunk: usize) -> Result<FileSummary, CheckError> {
    let mut checker = Checker::new();
    for piece in bytes.chunks(chunk.max(1)) {
        checker.push(piece)?;
    }
    checker.finish()
}

fn sample(big: bool) -> File {
    File::new(big)
        .section(&[(4, b"trawl-captured 0.1.0"), (1, b"who"), (1, b"why")])
        .nanoseconds()
        .packet(0, 1_790_000_000_123_456_789, &[7; 60], 60)
        .packet(0, 1_790_000_000_123_456_790, &[8; 61], 1_500)
}

#[test]
fn summary_does_not_depend_on_byte_order_or_chunk_size() {
    for big in [false, true] {
        let file = sample(big).bytes;
        for chunk in [1, 2, 3, 5, 7, 11, 13, 64, 1_000, file.len()] {
            let found = check(&file, chunk).unwrap();
            assert_eq!(
                (found.packets, found.truncated_packets, found.sections),
                (2, 1, 1)
            );
            assert_eq!(found.first_packet_ns, Some(1_790_000_000_123_456_789));
            assert_eq!(found.last_packet_ns, Some(1_790_000_000_123_456_790));
            assert_eq!(found.whole_bytes, file.len() as u64);
            assert_eq!(found.application.as_deref(), Some("trawl-captured 0.1.0"));
            assert_eq!(found.comments, ["who", "why"]);
            assert_eq!(found.interfaces[0].name.as_deref(), Some("mirror0"));
            assert_eq!(
                (found.interfaces[0].link_type, found.interfaces[0].resolution),
                (1, TimestampResolution::Decimal(9))
            );
        }
    }
}

#[test]
fn cut_file_is_whole_up_to_its_last_complete_block() {
    let whole = sample(false);
    let ends: Vec<usize> = {
        let section = File::new(false).section(&[(4, b"trawl-captured 0.1.0"), (1, b"who"), (1, b"why")]);
        let interface = section.clone().nanoseconds();
        let first = interface.clone().packet(0, 1, &[7; 60], 60);
        [
            0,
            section.bytes.len(),
            interface.bytes.len(),
            first.bytes.len(),
            whole.bytes.len(),
        ]
        .into()
    };
    for cut in 0..=whole.bytes.len() {
        let mut checker = Checker::new();
        checker.push(&whole.bytes[..cut]).unwrap();
        let last = ends.iter().rposition(|end| *end <= cut).unwrap();
        assert_eq!(checker.summary().whole_bytes, ends[last] as u64, "cut at {cut}");
        assert_eq!(
            checker.summary().packets,
            last.saturating_sub(2) as u64,
            "cut at {cut}"
        );
        let finished = checker.finish();
        match ends.contains(&cut) {
            true if cut == 0 => assert_eq!(finished, Err(CheckError::Empty)),
            true => assert!(finished.is_ok(), "cut at {cut}: {finished:?}"),
            false => assert_eq!(
                finished,
                Err(CheckError::Incomplete {
                    at: ends[last] as u64
                })
            ),
        }
    }
}

#[test]
fn counts_a_packet_only_with_a_correct_trailing_length() {
    let mut file = sample(false).bytes;
    let length = file.len();
    file[length - 1] ^= 1;
    let mut checker = Checker::new();
    let error = checker.push(&file).unwrap_err();
    assert!(matches!(error, CheckError::LengthMismatch { .. }), "{error}");
    assert_eq!(checker.summary().packets, 1);
    assert_eq!(checker.push(&[]), Err(error), "the error stays");
}

#[test]
fn refuses_impossible_block_lengths() {
    let head = File::new(false).section(&[]).nanoseconds();
    let at = head.bytes.len() as u64;
    let error_of = |kind: u32, length: u32| {
        let mut bytes = head.bytes.clone();
        bytes.extend(kind.to_le_bytes());
        bytes.extend(length.to_le_bytes());
        bytes.extend([0; 64]);
        check(&bytes, 4096).unwrap_err()
    };
    for (kind, length) in [
        (6, 0),
        (6, 4),
        (6, 28),
        (6, 33),
        (1, 16),
        (3, 12),
        (5, 8),
        (0x0BAD, 11),
    ] {
        assert_eq!(
            error_of(kind, length),
            CheckError::BadLength { at, length },
            "kind {kind}"
        );
    }
    for (kind, length) in [(6, 0xFFFF_FFFC), (1, 64 * 1024 + 4), (99, 16 * 1024 * 1024 + 4)] {
        assert_eq!(
            error_of(kind, length),
            CheckError::TooLarge { at, length },
            "kind {kind}"
        );
    }
}

#[test]
fn refuses_a_packet_longer_than_its_block() {
    let head = File::new(false).section(&[]).nanoseconds();
    let at = head.bytes.len() as u64;
    let words = [0u32, 0, 0, 65, 65];
    let mut body: Vec<u8> = words.iter().flat_map(|w| w.to_le_bytes()).collect();
    body.extend([0; 64]);
    let file = head.block(6, &body);
    assert_eq!(
        check(&file.bytes, 7),
        Err(CheckError::PacketTooLong { at, captured: 65 })
    );
}

#[test]
fn refuses_a_packet_of_an_undescribed_interface() {
    let head = File::new(false).section(&[]).nanoseconds();
    let at = head.bytes.len() as u64;
    let file = head.packet(1, 0, &[0; 60], 60);
    assert_eq!(
        check(&file.bytes, 100),
        Err(CheckError::UnknownInterface { at, interface: 1 })
    );
    // A new section forgets the interfaces of the one before.
    let two = sample(false).section(&[]).packet(0, 0, &[0; 60], 60);
    assert!(matches!(
        check(&two.bytes, 100),
        Err(CheckError::UnknownInterface { interface: 0, .. })
    ));
}

#[test]
fn counts_simple_and_obsolete_packet_blocks() {
    let file = File::new(true).section(&[]).interface(64, &[]);
    let simple = [&file.u32(1_500)[..], &[1; 64]].concat();
    let old = [
        &file.u16(0)[..],
        &file.u16(0),
        &file.u32(0),
        &file.u32(5),
        &file.u32(3),
        &file.u32(3),
        &[1, 2, 3, 0],
    ]
    .concat();
    let found = check(&file.block(3, &simple).block(2, &old).bytes, 3).unwrap();
    assert_eq!((found.packets, found.truncated_packets), (2, 1));
    assert_eq!(
        found.first_packet_ns,
        Some(5_000),
        "the default resolution is microseconds"
    );
}

#[test]
fn passes_over_unknown_blocks_of_any_length() {
    for length in [0, 4, 8, 16, 100_000] {
        let file = File::new(false)
            .section(&[])
            .block(0xBAD, &vec![0xAA; length])
            .nanoseconds();
        assert!(check(&file.bytes, 11).is_ok(), "{length}");
    }
}

#[test]
fn names_what_is_not_pcapng() {
    assert_eq!(check(b"", 1), Err(CheckError::Empty));
    assert_eq!(
        check(&[0xD4, 0xC3, 0xB2, 0xA1, 2, 0, 4, 0, 0, 0, 0, 0], 12),
        Err(CheckError::NotPcapng)
    );
    assert_eq!(
        check(&[0x0A, 0x0D, 0x0D, 0x0A, 28, 0, 0, 0, 1, 2, 3, 4], 12),
        Err(CheckError::BadByteOrder { at: 0 })
    );
    let mut file = File::new(false).section(&[]).bytes;
    file[12] = 2;
    assert_eq!(
        check(&file, 99),
        Err(CheckError::BadVersion {
            at: 0,
            major: 2,
            minor: 0
        })
    );
}

#[test]
fn refuses_malformed_options() {
    let file = File::new(false).section(&[]);
    let at = file.bytes.len() as u64;
    let body = [&[1, 0, 0, 0, 0, 0, 0, 0][..], &[2, 0, 200, 0], b"eth0"].concat();
    assert_eq!(
        check(&file.clone().block(1, &body).bytes, 9),
        Err(CheckError::BadOption { at, code: 2 })
    );
    for (code, value) in [(9, &[19u8][..]), (9, &[0xC0]), (9, &[9, 9]), (14, &[0; 4])] {
        let file = file.clone().interface(0, &[(code, value)]);
        assert_eq!(
            check(&file.bytes, 9),
            Err(CheckError::BadOption { at, code }),
            "{code} {value:?}"
        );
    }
}

#[test]
fn keeps_a_bounded_number_of_comments() {
    let mut file = File::new(false);
    for _ in 0..200 {
        file = file.section(&[(1, b"again")]);
    }
    let found = check(&file.bytes, 1_000).unwrap();
    assert_eq!((found.sections, found.comments.len()), (200, MAX_COMMENTS));
}

#[test]
fn counts_the_same_packets_as_the_pcap_file_crate() {
    for big in [false, true] {
        let file = sample(big).bytes;
        let mut reader = pcap_file::pcapng::PcapNgReader::new(&file[..]).unwrap();
        let mut packets = 0;
        while let Some(block) = reader.next_block() {
            packets += u64::from(block.unwrap().0.into_enhanced_packet().is_some());
        }
        assert_eq!(packets, check(&file, 4_096).unwrap().packets);
    }
}

/// captured writes `epb_queue` into each packet of an interface with several receive queues, and the loss balance as a
/// comment.
#[test]
fn packet_options_and_statistics_do_not_change_the_count() {
    for big in [false, true] {
        let mut file = sample(big);
        let words = [0, 400_000_000, 1, 5, 60].map(|w| file.u32(w)).concat();
        let queue = file.u32(3);
        let options = file.options(&[(6, &queue)]);
        file = file.block(6, &[&words[..], &[9; 5], &[0; 3], &options].concat());
        let words = [0, 400_000_000, 2].map(|w| file.u32(w)).concat();
        let options = file.options(&[(1, b"seen 3 = matched 3  "), (4, &[0; 8])]);
        file = file.block(5, &[words, options].concat());
        for chunk in [1, 7, 4_096] {
            assert_eq!(check(&file.bytes, chunk).unwrap().packets, 3);
        }
    }
}

proptest! {
    #[test]
    fn any_bytes_are_checked_without_panic_or_overcount(bytes in proptest::collection::vec(any::<u8>(), 0..400)) {
        let mut checker = Checker::new();
        let _ = checker.push(&bytes);
        prop_assert!(checker.summary().whole_bytes <= bytes.len() as u64);
        let _ = checker.finish();
    }

    #[test]
    fn damaged_file_gives_the_same_result_in_any_chunks(
        flips in proptest::collection::vec((0usize..400, any::<u8>()), 1..6),
        chunk in 1usize..40,
        big in any::<bool>(),
    ) {
        let mut bytes = sample(big).bytes;
        for (at, value) in flips {
            let at = at % bytes.len();
            bytes[at] = value;
        }
        prop_assert_eq!(check(&bytes, chunk), check(&bytes, bytes.len()));
    }
}
