use std::collections::{HashMap, HashSet};

use super::*;

/// The client's address and port.
fn flow(frame: &[u8]) -> [u8; 6] {
    let side = usize::from(frame[26] != 10);
    let (address, port) = (&frame[26 + 4 * side..], &frame[34 + 2 * side..]);
    [address[0], address[1], address[2], address[3], port[0], port[1]]
}

#[test]
fn seed_decides_the_frames() {
    let frames = |seed| Vec::from_iter(Mix::new(seed, 10).take(2000));
    assert!(frames(1) == frames(1) && frames(1) != frames(2));
}

#[test]
fn starts_of_flows_have_the_published_shares_of_the_bytes() {
    let mut sizes = HashMap::<_, u64>::new();
    for frame in Mix::new(1, 100).take(1_000_000) {
        *sizes.entry(flow(&frame)).or_default() += frame.len() as u64;
    }
    let all: u64 = sizes.values().sum();
    for (cut_off, published) in [(10_000, 0.019), (100_000, 0.053), (1_000_000, 0.14)] {
        let share = sizes.values().map(|size| cut_off.min(*size)).sum::<u64>() as f64 / all as f64;
        assert!((0.9..1.5).contains(&(share / published)), "{cut_off}: {share}");
    }
    let small = sizes.values().filter(|size| **size < 100_000).count() as f64 / sizes.len() as f64;
    assert!((0.975..0.99).contains(&small), "{small}");
}

#[test]
fn as_many_connections_stay_open_as_were_asked_for() {
    const TCP: u8 = 6;
    let (mix, mut open) = (Mix::new(1, 1000), HashSet::new());
    let opening = mix.opening_frames() as usize;
    for (number, frame) in mix
        .take(200_000)
        .enumerate()
        .filter(|(_, frame)| frame[23] == TCP)
    {
        match frame[47] & 3 {
            1 => drop(open.remove(&flow(&frame))),
            2 => drop(open.insert(flow(&frame))),
            _ => {}
        }
        assert!(
            number < opening || (999..=1000 + CLASSES * TRANSFERS).contains(&open.len()),
            "{}",
            open.len()
        );
    }
}

#[test]
fn a_few_requests_ask_for_the_needles() {
    for needle in [NEEDLE_PATH.as_bytes(), b"\x03bad\x07example\x03net"] {
        let short = Mix::new(1, 10).take(300_000).filter(|frame| frame.len() < 160);
        let found = short.filter(|frame| frame.windows(needle.len()).any(|bytes| bytes == needle));
        assert!((1..60).contains(&found.count()));
    }
}
