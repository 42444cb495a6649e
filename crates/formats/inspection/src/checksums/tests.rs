use proptest::prelude::*;

use super::*;

const FIN: u8 = 0x11;
const SYN: u8 = 0x02;
const RST: u8 = 0x04;
const ACK: u8 = 0x10;
const IP_CHECKSUM: usize = 24;
const TCP_CHECKSUM: usize = 50;
/// The sequence numbers wrap within each test.
const BASE: u32 = u32::MAX - 5;

fn tcp(is_client: bool, port: u16, flags: u8, numbers: [u32; 2], length: usize) -> Vec<u8> {
    let (mut hosts, mut ports) = ([[192, 0, 2, 1], [192, 0, 2, 2]], [port, 80].map(u16::to_be_bytes));
    if !is_client {
        hosts.reverse();
        ports.reverse();
    }
    let mut frame = [
        &[2; 12][..],
        &[8, 0, 0x45, 0],
        &(40 + length as u16).to_be_bytes(),
        &[0, 0, 0, 0, 64, 6, 0, 0],
        hosts.as_flattened(),
        ports.as_flattened(),
        numbers
            .map(|number| number.wrapping_add(BASE).to_be_bytes())
            .as_flattened(),
        &[0x50, flags, 0xff, 0xff, 0, 0, 0, 0],
        &vec![b'x'; length],
    ]
    .concat();
    let (ip, tcp) = (
        !sum(&frame[14..34]),
        !fold(u64::from(pseudo_header(&frame)) + u64::from(sum(&frame[34..]))),
    );
    frame[IP_CHECKSUM..][..2].copy_from_slice(&ip.to_be_bytes());
    with_checksum(frame, tcp)
}

fn pseudo_header(frame: &[u8]) -> u16 {
    pseudo_header_sum(&frame[26..34], 6, frame.len() - 34)
}

fn with_checksum(mut frame: Vec<u8>, checksum: u16) -> Vec<u8> {
    frame[TCP_CHECKSUM..][..2].copy_from_slice(&checksum.to_be_bytes());
    frame
}

fn unfinished(frame: Vec<u8>) -> Vec<u8> {
    let checksum = pseudo_header(&frame);
    with_checksum(frame, checksum)
}

fn damaged(mut frame: Vec<u8>, at: usize) -> Vec<u8> {
    frame[at] ^= 1;
    frame
}

fn client(flags: u8, start: u32, length: usize) -> Vec<u8> {
    tcp(true, 1000, flags, [start, 1], length)
}

fn acknowledgment(number: u32) -> Vec<u8> {
    tcp(false, 1000, ACK, [1, number], 0)
}

fn handshake(port: u16) -> Vec<Vec<u8>> {
    vec![
        tcp(true, port, SYN, [0, 0], 0),
        tcp(false, port, SYN | ACK, [0, 1], 0),
        tcp(true, port, ACK, [1, 1], 0),
    ]
}

/// The indices of the delivered frames. An empty frame is a pause of ten seconds.
fn run(frames: &[Vec<u8>]) -> Vec<usize> {
    let (mut checksums, mut delivered, mut stamp_ns) = (Checksums::default(), Vec::new(), 0);
    let mut deliver = |frame: Frame<'_>, index: usize| {
        assert_eq!(frame.bytes, frames[index]);
        delivered.push(index);
    };
    for (index, bytes) in frames.iter().enumerate() {
        stamp_ns += if bytes.is_empty() { 10_000_000_000 } else { 1000 };
        checksums.expire(stamp_ns, &mut deliver);
        let wire_length = bytes.len() as u32;
        checksums.push(
            Frame {
                bytes,
                wire_length,
                stamp_ns,
            },
            index,
            &mut deliver,
        );
        assert!(checksums.held_bytes <= MAX_HELD_BYTES && checksums.held.len() <= MAX_HELD_SEGMENTS);
    }
    checksums.expire(u64::MAX, &mut deliver);
    assert_eq!(delivered.len() + checksums.take_left_out() as usize, frames.len());
    delivered
}

fn after_handshake(frames: &[Vec<u8>]) -> Vec<usize> {
    let delivered = run(&[&handshake(1000), frames].concat());
    delivered[3..].iter().map(|index| index - 3).collect()
}

#[test]
fn leaves_out_every_kind_of_wrong_segment() {
    for decoy in [
        client(ACK, 1, 9),
        client(ACK, 1, 90),
        client(RST, 1, 0),
        client(FIN, 1, 0),
        client(ACK, 1, 0),
        client(SYN, 9, 0),
    ] {
        for wrong in [
            damaged(decoy.clone(), TCP_CHECKSUM),
            damaged(decoy.clone(), IP_CHECKSUM),
            with_checksum(decoy.clone(), 0),
            unfinished(decoy),
        ] {
            let (real, pause) = (client(ACK, 1, 9), Vec::new());
            assert_eq!(
                after_handshake(&[wrong.clone(), real.clone(), acknowledgment(10)]),
                [1, 2]
            );
            assert_eq!(
                after_handshake(&[real.clone(), wrong.clone(), acknowledgment(10), pause.clone()]),
                [0, 2, 3]
            );
            assert_eq!(
                after_handshake(&[wrong, pause, real, acknowledgment(10)]),
                [1, 2, 3]
            );
        }
    }
}

#[test]
fn wrong_first_segments_earn_no_tolerance() {
    let mut frames = vec![unfinished(client(SYN, 0, 0)); 3];
    frames.extend(handshake(1000));
    frames.extend([unfinished(client(ACK, 1, 9)), client(ACK, 1, 9)]);
    assert_eq!(run(&frames), [0, 1, 2, 3, 4, 5, 7]);
}

#[test]
fn flood_of_connections_lets_no_decoy_pass() {
    let mut frames = handshake(1000);
    frames
        .extend((1001..=u16::MAX).flat_map(|port| [true, false].map(|side| tcp(side, port, SYN, [0, 0], 0))));
    let decoy = frames.len();
    frames.extend([unfinished(client(ACK, 1, 9)), client(ACK, 1, 9)]);
    assert_eq!(run(&frames)[decoy..], [decoy + 1]);
}

#[test]
fn offload_passes_in_order_beside_right_checksums_of_its_address() {
    let mut offloaded = handshake(1000);
    offloaded.extend([client(ACK, 1, 9), acknowledgment(10), client(RST, 10, 0)]);
    let offloaded = Vec::from_iter(offloaded.into_iter().map(unfinished));
    let one_way = [0, 2, 3, 5].map(|index| offloaded[index].clone()).to_vec();
    for frames in [offloaded, one_way] {
        for frames in [[handshake(7), frames.clone()].concat(), frames] {
            assert_eq!(run(&frames), Vec::from_iter(0..frames.len()));
        }
    }
}

#[test]
fn merged_segment_passes_without_an_acknowledgment() {
    let merged = unfinished(client(ACK, 1, 3000));
    let one_way = [client(SYN, 0, 0), merged.clone(), client(FIN, 3001, 0)];
    assert_eq!(run(&one_way), [0, 1, 2]);
    assert_eq!(after_handshake(&[merged, Vec::new()]), [0, 1]);
}

#[test]
fn merged_segment_precedes_its_first_acknowledgment() {
    let (merged, next) = (unfinished(client(ACK, 1, 3000)), client(ACK, 3001, 9));
    assert_eq!(
        after_handshake(&[merged.clone(), next.clone(), acknowledgment(1000)]),
        [1, 0, 2]
    );
    assert_eq!(
        after_handshake(&[acknowledgment(3001), merged.clone(), next.clone()]),
        [0, 1, 2]
    );
    assert_eq!(
        after_handshake(&[next, merged.clone(), acknowledgment(3010)]),
        [0, 1, 2]
    );
    let resent = client(ACK, 1, 1000);
    assert_eq!(
        after_handshake(&[merged.clone(), resent, acknowledgment(3001)]),
        [1, 0, 2]
    );
    assert_eq!(after_handshake(std::slice::from_ref(&merged)), [0]);
    assert_eq!(run(&[client(SYN, 0, 0), merged, Vec::new()]), [0, 1, 2]);
}

#[test]
fn truncated_frames_pass() {
    assert_eq!(
        after_handshake(&[client(ACK, 1, 90)[..60].to_vec(), client(ACK, 1, 90)]),
        [0, 1]
    );
}

#[test]
fn routing_header_hides_the_checksum_only_with_hops_left() {
    for (hops_left, checksum) in [(0, Checksum::Wrong), (1, Checksum::Unknown)] {
        let ip = [0x86, 0xdd, 0x60, 0, 0, 0, 0, 28, 43, 64];
        let routing = [6, 0, 4, hops_left, 0, 0, 0, 0];
        let frame = [&[2; 12][..], &ip, &[1; 32], &routing, &client(ACK, 1, 0)[34..]].concat();
        assert_eq!(Segment::read(&frame).unwrap().checksum, checksum);
    }
}

#[test]
fn needs_at_most_two_mebibytes() {
    let tables = CONNECTIONS * size_of::<Connection>() + 8 * ADDRESS_WORDS + 2 * HELD_BUCKETS;
    assert!(tables + MAX_HELD_BYTES + 2 * MAX_HELD_SEGMENTS * size_of::<Held<u64>>() <= 2 << 20);
}

proptest! {
    #[test]
    fn sum_is_that_of_big_endian_words(bytes in prop::collection::vec(any::<u8>(), 0..99)) {
        let word = |pair: &[u8]| u64::from(pair[0]) << 8 | u64::from(*pair.get(1).unwrap_or(&0));
        prop_assert_eq!(sum(&bytes), fold(bytes.chunks(2).map(word).sum()));
    }

    /// Each step is a length, and whether the segment is merged, follows a decoy, and is acknowledged at once.
    #[test]
    fn delivers_exactly_what_the_receiver_accepts(steps in prop::collection::vec((1..3000_usize, any::<[bool; 3]>()), 1..30)) {
        let (mut frames, mut decoys, mut next) = (Vec::new(), Vec::new(), 1);
        for (length, [is_merged, has_decoy, is_acknowledged]) in steps {
            let right = client(ACK, next, length);
            let wrong = damaged(right.clone(), TCP_CHECKSUM);
            if has_decoy && !is_merged {
                decoys.push(frames.len());
                frames.push(wrong.clone());
            }
            frames.push(if is_merged { wrong } else { right });
            next += length as u32;
            frames.extend(is_acknowledged.then(|| acknowledgment(next)));
        }
        let mut delivered = after_handshake(&frames);
        delivered.sort_unstable();
        prop_assert_eq!(delivered, Vec::from_iter((0..frames.len()).filter(|index| !decoys.contains(index))));
    }

    #[test]
    fn accounts_for_any_frames(steps in prop::collection::vec((any::<(bool, u8)>(), [0..20_u32, 0..20_u32], 0..9_usize, 12..54_usize), 0..400)) {
        let frame = |((side, flags), numbers, length, at)| {
            let frame = tcp(side, 1000, flags, numbers, length);
            if at % 3 == 0 { frame } else { damaged(frame, at) }
        };
        run(&Vec::from_iter(steps.into_iter().map(frame)));
    }
}
