use super::*;
use crate::frame::{Shape, Template};

type Sample = (u64, Option<u32>, u64);

/// A pcapng file of numbered frames: number, queue, stamp.
fn file(packets: &[Sample]) -> Vec<u8> {
    let mut template = Template::new(Shape::default(), 100).unwrap();
    let mut out = block(
        0x0a0d_0d0a,
        &[
            0x4d, 0x3c, 0x2b, 0x1a, 1, 0, 0, 0, 255, 255, 255, 255, 255, 255, 255, 255,
        ],
    );
    out.extend(block(1, &[1, 0, 0, 0, 0, 0, 0, 0, 9, 0, 1, 0, 9, 0, 0, 0]));
    for (number, queue, stamp) in packets {
        let frame = template.number(*number);
        let mut body = vec![0; 4];
        body.extend(((stamp >> 32) as u32).to_le_bytes());
        body.extend((*stamp as u32).to_le_bytes());
        body.extend([100, 0, 0, 0, 100, 0, 0, 0]);
        body.extend(frame);
        if let Some(queue) = queue {
            body.extend([6, 0, 4, 0]);
            body.extend(queue.to_le_bytes());
            body.extend([0; 4]);
        }
        out.extend(block(6, &body));
    }
    out
}

fn block(kind: u32, body: &[u8]) -> Vec<u8> {
    let length = (body.len() as u32 + 12).to_le_bytes();
    [&kind.to_le_bytes()[..], &length, body, &length].concat()
}

fn verified(packets: &[Sample], expectations: &Expectations) -> Report {
    verify(file(packets).as_slice(), expectations).unwrap()
}

#[test]
fn whole_stream_is_good_and_reports_the_file_hash() {
    let packets: Vec<_> = (10..1000).map(|n| (n, None, n)).collect();
    let report = verified(
        &packets,
        &Expectations {
            expect: Some(990),
            ..Expectations::default()
        },
    );
    assert!(report.is_good(), "{report}");
    let hash = hex::encode(Sha256::digest(file(&packets)));
    assert_eq!(report.sha256, hash);
    assert_eq!(
        (report.streams[0].first, report.streams[0].last),
        (Some(10), Some(999))
    );
}

#[test]
fn names_each_problem() {
    let cases: [(&[Sample], &str); 4] = [
        (
            &[(1, None, 1), (2, None, 2), (5, None, 3), (9, None, 4)],
            "stream 0: 5 numbers are missing in 2 gaps",
        ),
        (
            &[(1, None, 1), (2, None, 2), (2, None, 3)],
            "stream 0: 1 packets are duplicates",
        ),
        (
            &[(1, None, 1), (3, None, 2), (2, None, 3)],
            "stream 0: 1 packets are out of order",
        ),
        (
            &[(1, None, 5), (2, None, 4)],
            "1 timestamps go back within a queue",
        ),
    ];
    for (packets, problem) in cases {
        assert_eq!(verified(packets, &Expectations::default()).problems, [problem]);
    }
}

#[test]
fn checks_order_within_queues_and_gaps_across_them() {
    let packets = [(0, Some(0), 5), (2, Some(0), 9), (1, Some(1), 3), (3, Some(1), 4)];
    let report = verified(&packets, &Expectations::default());
    assert!(report.is_good(), "{report}");
    assert_eq!(report.queues, 2);
}

#[test]
fn a_capture_of_every_hundredth_is_whole_without_the_others() {
    let expectations = Expectations {
        every: 100,
        ..Expectations::default()
    };
    let packets: Vec<_> = (3..50).map(|n| (n * 100, None, n)).collect();
    assert!(verified(&packets, &expectations).is_good());
    let report = verified(&[(100, None, 1), (150, None, 2), (300, None, 3)], &expectations);
    assert_eq!(report.problems.len(), 2, "{report}");
}

#[test]
fn losses_that_were_counted_are_allowed_and_more_are_not() {
    let packets = [(1, None, 1), (4, None, 2)];
    for (lost, good) in [(0, false), (1, false), (2, true)] {
        assert_eq!(
            verified(
                &packets,
                &Expectations {
                    lost,
                    ..Expectations::default()
                }
            )
            .is_good(),
            good
        );
    }
    // Losses before the first or behind the last show in the expected count alone.
    for (lost, good) in [(2, false), (3, true)] {
        let expectations = Expectations {
            lost,
            expect: Some(5),
            ..Expectations::default()
        };
        assert_eq!(verified(&packets, &expectations).is_good(), good);
    }
}

#[test]
fn files_without_numbered_packets_are_not_good() {
    assert!(!verified(&[], &Expectations::default()).is_good());
    assert!(
        verified(
            &[],
            &Expectations {
                expect: Some(0),
                ..Expectations::default()
            }
        )
        .is_good()
    );
    for bytes in [&b""[..], b"abc", b"not a capture file at all"] {
        let report = verify(bytes, &Expectations::default()).unwrap();
        assert!(!report.is_good());
        assert_eq!(report.bytes, bytes.len() as u64);
    }
    let other = verified(
        &[(1, None, 1)],
        &Expectations {
            stream: Some(7),
            ..Expectations::default()
        },
    );
    assert_eq!((other.other, other.is_good()), (1, false));
}

#[test]
fn changed_payload_is_broken_and_its_number_missing() {
    let mut bytes = file(&[(1, None, 1), (2, None, 2), (3, None, 3)]);
    // The last byte of the second frame.
    let block = 28 + 100 + 4;
    let at = bytes.len() - block - 5;
    bytes[at] ^= 1;
    let report = verify(bytes.as_slice(), &Expectations::default()).unwrap();
    assert_eq!(
        (report.streams[0].broken, report.streams[0].missing),
        (1, 1),
        "{report}"
    );
}

#[test]
fn truncated_file_is_wrong_with_all_its_packets_counted() {
    let bytes = file(&[(1, None, 1), (2, None, 2)]);
    let report = verify(&bytes[..bytes.len() - 1], &Expectations::default()).unwrap();
    assert_eq!(report.packets, 1);
    assert!(report.problems[0].contains("ends inside"), "{report}");
    assert_eq!(report.bytes, bytes.len() as u64 - 1);
}
