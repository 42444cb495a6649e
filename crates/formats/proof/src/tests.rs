use proptest::prelude::*;
use trawl_fixtures::encapsulations::{Conversation, Encapsulation, fragments};

use super::FlowEnd::{Closed, Idle, Open};
use super::*;

const SECOND: u64 = 1_000_000_000;
/// Stands for `H` in a script.
const HANDSHAKE: &str = ">S 100 0, <SA 500 101, >A 101 501";

/// Each segment has its direction and flags, its two numbers, and the bytes of its payload if it has any.
fn script(text: &str) -> Vec<Vec<u8>> {
    let templates = Conversation::IP4.frames(&[]);
    Vec::from_iter(text.replace('H', HANDSHAKE).split(", ").map(|segment| {
        let (flags, numbers) = segment.split_once(' ').unwrap();
        let numbers = Vec::from_iter(
            numbers
                .split(' ')
                .map(|number| number.parse::<u32>().unwrap())
                .chain([0]),
        );
        let mut frame = templates[usize::from(flags.starts_with('<'))].clone();
        frame.resize(54 + numbers[2] as usize, 0);
        frame[16..18].copy_from_slice(&(40 + numbers[2] as u16).to_be_bytes());
        frame[38..46].copy_from_slice([0, 1].map(|at| numbers[at].to_be_bytes()).as_flattened());
        frame[47] = flags
            .chars()
            .filter_map(|flag| Some(1 << "FSRPA".find(flag)?))
            .sum();
        // No checksum, as behind a NIC that offloads it.
        frame[50..52].fill(0);
        frame
    }))
}

/// One frame a second, from second 0.
fn stamped(frames: &[Vec<u8>]) -> impl Iterator<Item = Frame<'_>> {
    (0..)
        .zip(frames)
        .map(|(second, bytes)| Frame::whole(second * SECOND, bytes))
}

fn within(kind: FlowKind, frames: &[Vec<u8>], seconds: u64, recorded: &[(u64, u64)]) -> Proof {
    let recorded = recorded.iter().map(|(from, until)| from * SECOND..until * SECOND);
    prove(kind, stamped(frames), &(0..seconds * SECOND), &recorded.collect())
}

fn of_tcp(frames: &[Vec<u8>]) -> Proof {
    within(FlowKind::Tcp, frames, 100, &[(0, 100)])
}

fn seconds(holes: &[Range<u64>]) -> Vec<(u64, u64)> {
    holes
        .iter()
        .map(|hole| (hole.start / SECOND, hole.end / SECOND))
        .collect()
}

#[test]
fn only_a_close_ends_a_connection() {
    for (text, end) in [
        ("H", Open),
        ("H, >A 101 501 5, <A 501 106, >R 105 0", Open),
        ("H, >FA 101 501, <A 501 102, >R 101 0", Closed),
        ("<SA 500 101, >S 100 0, >A 101 501", Open),
        ("H, >FA 101 501, <FA 501 102, >A 102 502, <SA 500 101", Closed),
        ("H, >FA 101 501, <A 501 102", Open),
        ("H, >FA 101 501, <FA 501 102", Open),
        ("H, >FA 101 501, <FA 501 102, >A 102 502", Closed),
        ("H, >FA 101 501, >A 102 501 5, <FA 501 107, >A 107 502", Open),
        (">S 100 0, <RA 0 101", Closed),
        (">S 100 0, <RA 0 101, >S 100 0", Open),
        ("H, >R 101 0", Closed),
        ("H, >R 101 0, <A 501 101", Closed),
        ("H, >R 101 0, <A 501 101 5", Open),
        ("H, >R 101 0, >A 101 501", Open),
        ("H, >R 99 0", Open),
        ("H, >R 16777318 0", Open),
        ("H, >SR 101 0", Closed),
        ("H, >R 101 0, H", Open),
        ("H, >FA 101 501, <FA 501 102, >A 102 502, >S 100 0", Open),
    ] {
        let proof = of_tcp(&script(text));
        assert!(proof.end == end && proof.is_unbroken(), "{text}: {proof:?}");
    }
}

#[test]
fn holes_span_the_time_in_which_the_missing_data_was_sent() {
    for (text, holes) in [
        ("H, >A 101 501 5, >A 107 501 5", &[(3, 4)][..]),
        ("H, >A 101 501 5, >A 106 501, <A 501 107", &[(3, 5)]),
        ("H, >A 131 501 5, >A 111 501 5, >A 105 501", &[(0, 3), (0, 3)]),
        ("H, >A 111 501 5, >A 101 501 9", &[(0, 3)]),
        ("H, >A 111 501 5, >A 106 501 5, >A 101 501 5", &[]),
        ("H, >A 102 501 5, >A 101 501 1", &[]),
        ("H, >A 106 501 5, >A 116 501 5, >A 101 501 20", &[]),
        ("H, >A 100 501 1, <A 501 101, >A 99 501", &[]),
        ("H, <RA 501 123", &[(0, 3)]),
        ("H, <R 520 0", &[(1, 3)]),
        ("H, >R 16777317 0", &[(0, 3)]),
        ("H, <R 520 0, <A 501 101", &[]),
        ("H, <RA 501 900000000", &[]),
        (">S 100 0, >A 101 501", &[(0, 1)]),
        (">S 100 0, <A 501 101 5", &[(0, 1)]),
        (">S 100 0, <A 900000000 7, H", &[]),
        (">S 100 0, <SA 77 101, H", &[]),
        ("H, >A 20 501 5, >A 25 501 5", &[(2, 3)]),
        ("H, <SA 9000 701, >A 701 9001", &[(0, 4), (1, 4)]),
        ("H, <SA 20 701, >A 701 21", &[(2, 3)]),
        ("H, >A 105 501, >S 700 0, <SA 9000 701, >A 701 9001", &[(0, 3)]),
    ] {
        let proof = of_tcp(&script(text));
        let mut found = seconds(&proof.holes);
        found.sort_unstable();
        assert_eq!(
            (&found[..], proof.is_unbroken()),
            (holes, holes.is_empty()),
            "{text}"
        );
    }
}

#[test]
fn only_an_answered_syn_replaces_an_established_connection() {
    for (text, starts, has_handshake) in [
        (">S 100 0, H, <SA 500 101, >S 100 0, >A 101 501", &[0][..], true),
        (">S 100 0, <S 500 0, >SA 100 501, <SA 500 101", &[0], true),
        ("H, >S 700 0, <S 9000 0, >SA 700 9001", &[0, 3], true),
        ("H, <S 44 0, >S 700 0, <SA 9000 701", &[0, 4], true),
        ("H, >S 700 0, >S 700 0 9, <SA 9000 710", &[0, 3], true),
        (">S 7 0, H", &[0, 1], true),
        (">S 101 0, H", &[0, 1], true),
        (">S 100 0, <SA 500 8", &[0, 1], false),
        ("H, >S 700 0, >S 700 0, <SA 9000 701", &[0, 3], true),
        ("H, >S 600 0, >S 700 0, <SA 9000 701", &[0, 4], true),
        ("H, <SA 9000 101, >SA 700 9001", &[0, 3], false),
        ("H, >S 7 0, >A 8 9001", &[0, 3], false),
        ("H, >S 7 0, <A 501 101, >A 101 501 5, <A 501 8", &[0], true),
        ("H, >A 101 501 5, >S 105 0, <A 501 106", &[0], true),
        ("H, >FA 101 501, >S 700 0, >A 701 9001", &[0, 4], false),
        ("H, <FA 501 101, <SA 600 701, <A 601 701 5", &[0, 4], false),
        ("H, >R 101 0, >S 700 0, >A 701 9001", &[0, 4], false),
        ("H, >FA 101 501, >S 101 0, <A 501 102", &[0], true),
        ("H, >S 700 0, >A 701 501 5", &[0], true),
        (">A 101 501", &[], false),
    ] {
        let (frames, mut decoder, mut connection) = (script(text), Decoder::default(), Connection::default());
        let found = Vec::from_iter(
            stamped(&frames)
                .filter_map(|frame| Some(connection.add(decoder.add(frame)?).begun()?.stamp_ns / SECOND)),
        );
        assert_eq!(
            (&found[..], connection.has_handshake()),
            (starts, has_handshake),
            "{text}"
        );
    }
}

/// The connection after these frames, and where it has placed each one.
fn placed(frames: &[Vec<u8>]) -> (Connection, Vec<Placement>) {
    let (mut decoder, mut connection) = (Decoder::default(), Connection::default());
    let places = stamped(frames).map(|frame| connection.add(decoder.add(frame).unwrap()));
    let places = places.collect();
    (connection, places)
}

/// The initial numbers of the client and the server.
fn initial_numbers(frames: &[Vec<u8>]) -> [Option<u32>; 2] {
    let (connection, _) = placed(frames);
    let client = connection.client().unwrap();
    [client, 1 - client].map(|direction| connection.initial_number(direction))
}

/// What follows the SYN-ACK of `H`: the server greets, the client asks, and both close.
const DIALOGUE: &str =
    ">A 101 501, <A 501 101 7, >A 101 508, >A 101 508 5, <A 508 106 9, >FA 106 517, <FA 517 107, >A 107 518";

/// Moves the frames of one direction back by `places`.
fn delayed(frames: &[Vec<u8>], like: &[u8], places: usize) -> Vec<Vec<u8>> {
    let mut numbered = Vec::from_iter(frames.iter().cloned().enumerate());
    numbered.sort_by_key(|(at, frame)| {
        2 * at
            + if frame[26..30] == like[26..30] {
                2 * places + 1
            } else {
                0
            }
    });
    numbered.into_iter().map(|(_, frame)| frame).collect()
}

#[test]
fn acknowledgment_chooses_among_syn_acks_in_any_order() {
    for others in [[77, 400], [900, 600], [900_000_500, 3_400_000_000u32]] {
        for chosen in 0..3 {
            let mut answers = Vec::from(others.map(|number| format!("<SA {number} 101")));
            answers.insert(chosen, "<SA 500 101".into());
            let frames = script(&format!(">S 100 0, {}, {DIALOGUE}", answers.join(", ")));
            for (direction, places) in
                (0..2).flat_map(|direction| (0..frames.len()).map(move |at| (direction, at)))
            {
                let frames = delayed(&frames, &frames[direction], places);
                let (proof, case) = (of_tcp(&frames), format!("{answers:?} {direction} {places}"));
                assert!(proof.is_unbroken() && proof.end == Closed, "{case}: {proof:?}");
                assert_eq!(initial_numbers(&frames), [Some(100), Some(500)], "{case}");
            }
            assert_eq!(initial_numbers(&frames[1..]), [None, Some(500)]);
            assert_eq!(of_tcp(&frames[1..]).holes, []);
        }
    }
}

#[test]
fn flood_of_syn_acks_displaces_neither_the_first_nor_the_last() {
    let flood = Vec::from_iter((1..=40).map(|number| format!("<SA {} 101", number * 50_000_000))).join(", ");
    for (before, after, is_kept) in [
        ("", &flood[..], true),
        (&flood, "", true),
        (&flood, &flood, false),
    ] {
        let parts = [">S 100 0", before, "<SA 500 101", after, DIALOGUE];
        let frames = script(&Vec::from_iter(parts.into_iter().filter(|part| !part.is_empty())).join(", "));
        assert_eq!(
            within(FlowKind::Tcp, &frames, 999, &[(0, 999)]).is_unbroken(),
            is_kept
        );
        assert_eq!(initial_numbers(&frames)[1], is_kept.then_some(500));
    }
}

#[test]
fn forged_answer_with_data_does_not_outvote_the_client() {
    let text = format!(">S 100 0, <SA 900000000 101, <A 900000001 101 9, <SA 500 101, {DIALOGUE}");
    assert_eq!(initial_numbers(&script(&text)), [Some(100), Some(500)]);
}

#[test]
fn late_syn_belongs_to_its_connection_in_any_state() {
    let whole = script(&format!(">S 100 0, <SA 500 101, {DIALOGUE}"));
    for earlier in [
        "",
        ">S 70000000 0, <RA 0 70000001",
        ">S 70000000 0, <SA 90000000 70000001, >A 70000001 90000001",
    ] {
        let earlier = if earlier.is_empty() {
            vec![]
        } else {
            script(earlier)
        };
        for place in 1..whole.len() {
            let mut frames = whole.clone();
            frames[..=place].rotate_left(1);
            let proof = of_tcp(&[&earlier[..], &frames].concat());
            assert!(proof.is_unbroken() && proof.end == Closed, "{place}: {proof:?}");
        }
    }
    for text in [
        "<RA 0 101, >S 100 0",
        "<SA 500 101, <RA 501 101, >S 100 0",
        "<SA 500 101, <A 501 101 5, <RA 506 101, >S 100 0",
        ">A 106 501 5, >A 101 501 5, <SA 500 101, >S 100 0, >R 111 0",
    ] {
        let proof = of_tcp(&script(text));
        assert!(proof.is_unbroken() && proof.end == Closed, "{text}: {proof:?}");
    }
}

#[test]
fn late_syn_proves_no_opening_that_the_numbers_contradict() {
    let idle = ["<A 501 106"; 61].join(", ");
    for text in [
        "<SA 500 101, <A 501 101 5, >S 90 0",
        ">A 106 501 5, <SA 500 101, >S 100 0",
        ">A 106 501 5, >A 96 501 5, <SA 500 106, >S 105 0",
        &format!(">A 101 501 5, {idle}, >S 100 0, <SA 500 101"),
    ] {
        assert_eq!(of_tcp(&script(text)).missing_opening_ns, Some(0), "{text}");
    }
}

#[test]
fn probe_repeats_the_last_acknowledged_number() {
    for (text, is_probe) in [
        ("H, >A 100 501 1", true),
        ("H, >A 101 501 5, <A 501 106, >A 105 501 1", true),
        ("H, >FA 101 501, <A 501 102, >A 101 501 1", true),
        ("H, >A 101 501 5, >A 105 501 1", false),
        ("H, >A 101 501 5, <A 501 106, >A 104 501 1", false),
        ("H, >A 101 501 5, <A 501 106, >A 105 501 2", false),
        ("H, >A 101 501 4, <A 501 106, >A 105 501 1", false),
        ("H, >FA 101 501, <A 501 102, >FA 101 501", false),
        ("<A 501 106, >A 105 501 1", false),
    ] {
        assert_eq!(
            placed(&script(text)).1.last() == Some(&Placement::Probe),
            is_probe,
            "{text}"
        );
    }
}

#[test]
fn reset_with_a_wrong_checksum_counts_only_where_analyzers_get_it() {
    use trawl_inspection::checksums::{Checksums, fold, pseudo_header_sum, sum};
    for (right, end) in [(&[][..], Closed), (&[1], Closed), (&[0, 3], Closed), (&[0], Open)] {
        let mut frames = script("H, >R 101 0");
        for (at, frame) in frames.iter_mut().enumerate() {
            frame[24..26].fill(0);
            let tcp =
                fold(u64::from(pseudo_header_sum(&frame[26..34], 6, 20)) + u64::from(sum(&frame[34..])));
            let [ip, tcp] = [!sum(&frame[14..34]), !tcp ^ u16::from(!right.contains(&at))];
            frame[24..26].copy_from_slice(&ip.to_be_bytes());
            frame[50..52].copy_from_slice(&tcp.to_be_bytes());
        }
        assert_eq!(of_tcp(&frames).end, end, "{right:?}");
        let (mut checksums, mut passed) = (Checksums::default(), Vec::new());
        for (at, bytes) in frames.iter().enumerate() {
            let frame = trawl_inspection::Frame {
                bytes,
                wire_length: 54,
                stamp_ns: 0,
            };
            checksums.push(frame, at, |_, at| passed.push(at));
        }
        checksums.expire(u64::MAX, |_, at| passed.push(at));
        assert_eq!(passed.contains(&3), end == Closed, "{right:?}");
    }
}

#[test]
fn connection_owns_its_numbers_and_keeps_recent_holes() {
    let (frames, mut decoder) = (
        script("H, >A 106 501 5, >S 100 0, >A 200 501, >S 200 0, >A 99 501"),
        Decoder::default(),
    );
    let (segments, mut connection) = (
        Vec::from_iter(stamped(&frames).filter_map(|frame| decoder.add(frame))),
        Connection::default(),
    );
    segments[..4]
        .iter()
        .for_each(|segment| _ = connection.add(*segment));
    assert_eq!(
        [4, 5, 6, 7].map(|at| connection.owns(segments[at])),
        [true, true, false, false]
    );
    assert_eq!(
        [3, 4, 5].map(|second| connection.take_holes(second * SECOND).len()),
        [0, 1, 0]
    );
}

#[test]
fn connection_without_its_syn_lacks_its_opening() {
    let mut frames = Conversation::IP6.frames(&[Encapsulation::Vxlan]);
    assert!(of_tcp(&frames).is_unbroken() && of_tcp(&frames).end == Closed);
    assert_eq!(within(FlowKind::of_protocol(17), &frames, 9, &[(0, 9)]).end, Open);
    for first in 1..frames.len() {
        let proof = of_tcp(&frames[first..]);
        assert!(proof.missing_opening_ns == Some(0) && proof.holes.is_empty() && !proof.is_unbroken());
    }
    frames.iter_mut().for_each(|frame| frame.truncate(64));
    let unreadable = within(FlowKind::of_protocol(6), &frames, 999, &[(0, 999)]);
    assert_eq!((unreadable.missing_opening_ns, unreadable.end), (Some(0), Open));
    for text in [
        ">SR 100 0",
        ">S 100 0, >A 101 501 5, <A 501 106",
        "<SA 500 101",
        ">SA 100 501, <SA 500 101, >A 101 501",
        "<S 500 0, >SA 100 501, <SA 500 101, >A 101 501",
        ">S 100 0, >A 101 501 5, <S 500 0, <A 501 106",
        ">A 7 8, H",
        ">R 7 0, <S 500 0, >SA 100 501",
    ] {
        assert_eq!(of_tcp(&script(text)).missing_opening_ns, Some(0), "{text}");
    }
}

#[test]
fn silence_counts_only_where_it_was_recorded() {
    for kind in [FlowKind::Tcp, FlowKind::Connectionless] {
        let end = |seconds, recorded: &[(u64, u64)]| within(kind, &script(">S 100 0"), seconds, recorded).end;
        assert_eq!(
            [
                end(359, &[(0, 999)]),
                end(360, &[(0, 9), (9, 360)]),
                end(999, &[(0, 8), (9, 999)])
            ],
            [Open, Idle, Open]
        );
    }
    assert_eq!(within(FlowKind::Tcp, &script("H"), 9999, &[(0, 9999)]).end, Open);
    let proof = within(
        FlowKind::Tcp,
        &script("H, >R 120 0"),
        9,
        &[(0, 1), (2, 5), (20, 30)],
    );
    assert!(proof.end == Open && proof.holes.is_empty() && !proof.is_unbroken());
    assert_eq!(seconds(&proof.unrecorded), [(1, 2), (5, 9)]);
}

#[test]
fn fragments_count_when_all_are_there() {
    // The first of these segments is split within its header.
    for bytes in [1, 300] {
        let whole = script(&format!("H, >A 101 501 {bytes}, <A 501 {}", 101 + bytes));
        let parts = fragments(&whole[3]);
        for (order, is_whole) in [
            (&[0, 1][..], true),
            (&[1, 0], true),
            (&[0, 0, 1], true),
            (&[0], false),
            (&[1], false),
            (&[0, 1, 0], false),
        ] {
            let frames = [
                &whole[..3],
                &Vec::from_iter(order.iter().map(|at| parts[*at].clone())),
                &whole[4..],
            ]
            .concat();
            for kind in [FlowKind::Tcp, FlowKind::Connectionless] {
                assert_eq!(
                    within(kind, &frames, 9, &[(0, 9)]).is_unbroken(),
                    is_whole,
                    "{bytes} {order:?}"
                );
            }
        }
        for (second, holes) in [(29, 0), (30, 2)] {
            let apart = [0, 1].map(|at| Frame::whole(at as u64 * second * SECOND, &parts[at]));
            assert_eq!(
                prove(FlowKind::Connectionless, apart, &(0..0), &Periods::default())
                    .holes
                    .len(),
                holes
            );
        }
        let duplicated = [0, 0, 1, 1].map(|at| Frame::whole(1, &parts[at]));
        assert!(prove(FlowKind::Connectionless, duplicated, &(0..0), &Periods::default()).is_unbroken());
    }
}

#[test]
fn extension_header_in_a_fragmented_segment_is_no_data() {
    const OPTIONS: [u8; 8] = [6, 0, 1, 4, 0, 0, 0, 0];
    let mut frames = Conversation::IP6.frames(&[]);
    let (headers, payload) = (&frames[3][..54], [&OPTIONS, &frames[3][54..]].concat());
    let parts = [(1, &payload[..32]), (32, &payload[32..])].map(|(offset_and_more, part)| {
        let mut frame = [headers, &[60, 0, 0, offset_and_more, 0, 0, 0, 1], part].concat();
        frame[18..21].copy_from_slice(&[0, 8 + part.len() as u8, 44]);
        frame
    });
    frames.splice(3..4, parts);
    assert!(of_tcp(&frames).is_unbroken() && of_tcp(&frames).end == Closed);
}

#[test]
fn segment_that_a_mirror_has_sliced_is_a_hole_and_a_snaplen_is_none() {
    let mut frames = script("H, >A 101 501 300, <A 501 401");
    let wire_length = frames[3].len() as u32;
    frames[3].truncate(128);
    assert_eq!(seconds(&of_tcp(&frames).holes), [(3, 3)]);
    let cut_later = stamped(&frames).map(|frame| Frame { wire_length, ..frame });
    assert!(prove(FlowKind::Tcp, cut_later, &(0..0), &Periods::default()).is_unbroken());
}

#[test]
fn other_bytes_with_the_same_id_are_another_datagram() {
    let [first, later] = fragments(&script(">A 101 501 300")[0]);
    let [next, _] = fragments(&script(">A 401 501 300")[0]);
    let frames = [&first, &later, &next].map(|bytes| Frame::whole(SECOND, bytes));
    let proof = prove(FlowKind::Connectionless, frames, &(0..0), &Periods::default());
    assert_eq!(proof.holes.len(), 1);
}

#[test]
fn later_fragments_alone_prove_no_period() {
    let [first, later] = fragments(&script(">A 101 501 300")[0]);
    let holes = |frames: &[Vec<u8>]| seconds(&within(FlowKind::Connectionless, frames, 9, &[(0, 9)]).holes);
    assert_eq!(holes(std::slice::from_ref(&later)), [(0, 9)]);
    assert_eq!(holes(&[first, later.clone(), later]), [(1, 2)]);
    assert_eq!(holes(&[]), []);
}

#[test]
fn datagram_that_is_too_scattered_is_a_hole() {
    let [mut template, _] = fragments(&script(">A 101 501")[0]);
    for (count, is_whole) in [(32u16, true), (33, false)] {
        let offsets = (0..count).map(|at| 2 * at).chain((0..count).map(|at| 2 * at + 1));
        let frames = Vec::from_iter(offsets.map(|offset| {
            template[20..22]
                .copy_from_slice(&(offset | u16::from(offset + 1 < 2 * count) << 13).to_be_bytes());
            template.clone()
        }));
        assert_eq!(
            within(FlowKind::Connectionless, &frames, 99, &[(0, 99)]).is_unbroken(),
            is_whole
        );
    }
}

proptest! {
    #[test]
    fn missing_data_is_a_hole_wherever_the_numbers_wrap(offset in prop_oneof![any::<u32>(), u32::MAX - 520..], missing in 2..5usize) {
        let mut frames = Conversation::IP4.frames(&[]);
        for number in frames.iter_mut().flat_map(|frame| frame[38..46].as_chunks_mut().0) {
            *number = u32::from_be_bytes(*number).wrapping_add(offset).to_be_bytes();
        }
        frames.remove(missing);
        prop_assert_eq!(of_tcp(&frames).holes.len(), usize::from(missing > 2));
    }

    #[test]
    fn any_headers_give_holes_that_have_a_duration(changes in prop::collection::vec((0..8usize, 12..54usize, any::<u8>()), 0..40)) {
        let mut frames = Conversation::IP4.frames(&[]);
        changes.into_iter().for_each(|(frame, at, byte)| frames[frame][at] = byte);
        prop_assert!(of_tcp(&frames).holes.iter().all(|hole| !hole.is_empty()));
    }
}
