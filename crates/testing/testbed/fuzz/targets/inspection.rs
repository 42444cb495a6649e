//! Any bytes as the frames of a link: preparing them for Suricata ends, and cannot multiply its load without limit.
//! Each frame follows a byte that chooses its cut and its pause, and one with its length.
#![no_main]

use trawl_inspection::{Cut, Frame, Pipeline, Reader};

/// The credit of a bridge, and the most frames that one frame becomes without it.
const CREDIT: usize = 1 << 15;
const MAX_FACTOR: usize = 32;

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    let (mut pipeline, mut rest) = (Pipeline::new(Reader::Suricata), input);
    let (mut stamp_ns, mut pushed, mut delivered) = (0, 0, 0);
    let mut deliver = |frame: Frame<'_>, has_room: bool| {
        assert!(frame.bytes.len() <= frame.wire_length as usize);
        delivered += 1;
        has_room
    };
    while let [choice, length, tail @ ..] = rest
        && let Some((bytes, tail)) = tail.split_at_checked(usize::from(*length))
    {
        let cut = [Cut::Before, Cut::Ciphertext, Cut::Reached, Cut::Beyond][usize::from(choice & 3)];
        stamp_ns += [0, 1, 300, 700][usize::from(choice >> 2 & 3)] * 1_000_000_000;
        let frame = Frame {
            bytes,
            wire_length: bytes.len() as u32,
            stamp_ns,
        };
        pipeline.expire(stamp_ns, &mut deliver);
        pipeline.push(frame, cut, *choice < 0xf0, &mut deliver);
        (rest, pushed) = (tail, pushed + 1);
    }
    pipeline.finish(&mut deliver);
    assert!(delivered <= CREDIT + MAX_FACTOR * pushed);
});
