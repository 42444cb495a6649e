use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use proptest::prelude::*;

use super::*;
use crate::ring::queue::Frame;

const SECOND_NS: u64 = 1_000_000_000;

fn history(mebibytes: u64, history_age: Option<Duration>) -> History {
    let options = RingOptions {
        history_bytes: mebibytes << 20,
        history_age,
        ..RingOptions::default()
    };
    History::new(&"test0".parse().unwrap(), &options).unwrap()
}

fn queues(history: &History, count: usize) -> Vec<QueueHistory> {
    (0..count).map(|_| history.add_queue(1).unwrap()).collect()
}

fn frame(bytes: &[u8], stamp_ns: u64) -> Frame<'_> {
    Frame {
        bytes,
        wire_length: bytes.len() as u32 + stamp_ns as u32 % 3,
        stamp_ns,
        unfinished_checksum: stamp_ns.is_multiple_of(5),
    }
}

/// The content of the frame with this stamp.
fn content(stamp_ns: u64, length: usize) -> Vec<u8> {
    (0..length).map(|i| (i as u64 * 7 + stamp_ns) as u8).collect()
}

/// Pushes 20,000 frames of 512 bytes a second, each to the queue that `choose` names for its number.
fn push_seconds(queues: &mut [QueueHistory], seconds: std::ops::Range<u64>, choose: impl Fn(u64) -> u64) {
    for number in seconds.start * 20_000..seconds.end * 20_000 {
        let queue = choose(number) as usize % queues.len();
        queues[queue].push(&frame(&[0; 512], (number + 1) * 50_000));
    }
}

fn complete_from_ns(queues: &[QueueHistory]) -> u64 {
    queues
        .iter()
        .map(|queue| queue.state().complete_from_ns)
        .max()
        .unwrap()
}

#[test]
fn sixty_four_mebibytes_reach_six_seconds_whatever_the_queues() {
    let spreads: [fn(u64) -> u64; 4] = [
        |_| 0,
        |number| number,
        |number| number.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 40,
        // The load moves to another queue every two seconds.
        |number| number / 40_000,
    ];
    for count in [1, 8, 64] {
        for (kind, spread) in spreads.iter().enumerate() {
            let mut queues = queues(&history(64, None), count);
            push_seconds(&mut queues, 0..6, spread);
            assert!(queues.iter().all(|queue| !queue.state().is_full));
            for second in 7..10 {
                push_seconds(&mut queues, second - 1..second, spread);
                let now = second * SECOND_NS;
                let from_ns = queues.iter().map(|queue| queue.lasting_from_ns(now - 50_000_000));
                let from_ns = from_ns.max().unwrap();
                assert!(
                    now - from_ns >= 6 * SECOND_NS,
                    "{count} queues, spread {kind}: {}",
                    now - from_ns
                );
                assert!(from_ns > complete_from_ns(&queues));
                let kept = queues
                    .iter_mut()
                    .map(|queue| queue.end().number - queue.seek(from_ns).number);
                assert_eq!(kept.sum::<u64>(), (now - from_ns) / 50_000 + 1);
            }
            let state = queues[0].state();
            assert_eq!((state.used_bytes, state.budget_bytes), (64 << 20, 64 << 20));
        }
    }
}

#[test]
fn an_age_bounds_the_memory_that_is_used() {
    let mut queues = queues(&history(256, Some(Duration::from_secs(2))), 4);
    for second in 1..=10 {
        push_seconds(&mut queues, second - 1..second, |number| number);
        for queue in &mut queues {
            queue.expire(second * SECOND_NS, queue.end());
        }
    }
    let reach_ns = 10 * SECOND_NS - complete_from_ns(&queues);
    assert!(
        (3 * SECOND_NS..3 * SECOND_NS + 30_000_000).contains(&reach_ns),
        "{reach_ns}"
    );
    let state = queues[0].state();
    assert!(state.is_full && state.used_bytes < 31 << 20, "{state:?}");
    assert_eq!((state.budget_bytes, state.max_age_ms), (256 << 20, Some(2000)));
}

#[test]
fn bytes_bound_a_history_with_an_age() {
    let mut queues = queues(&history(8, Some(Duration::from_secs(60))), 1);
    push_seconds(&mut queues, 0..2, |_| 0);
    let state = queues[0].state();
    assert!(state.is_full && state.used_bytes == 8 << 20, "{state:?}");
    assert!(state.complete_from_ns > SECOND_NS);
}

#[test]
fn frames_that_a_reader_needs_outlive_the_age() {
    let mut queues = queues(&history(64, Some(Duration::ZERO)), 1);
    push_seconds(&mut queues, 0..1, |_| 0);
    let (queue, mut at) = (&mut queues[0], Position::of(10_000));
    queue.expire(100 * SECOND_NS, at);
    assert!(queue.state().packets < 10_100);
    let visited = queue.visit(&mut at, u64::MAX, &mut |_| {});
    assert_eq!((visited.frames, visited.overrun), (10_000, 0));
}

#[test]
fn a_block_that_is_evicted_while_it_is_read_stays_intact() {
    let history = History::of_blocks(8, 256).unwrap();
    let [mut reader, mut other] = [1, 1].map(|ns| history.add_queue(ns).unwrap());
    (1..=12).for_each(|stamp| reader.push(&frame(&content(stamp, 48), stamp)));
    let mut at = Position::default();
    let first = reader.visit(&mut at, u64::MAX, &mut |seen| {
        (0..40).for_each(|_| other.push(&frame(&[0xff; 48], 100)));
        assert_eq!(seen.bytes, content(seen.stamp_ns, 48));
    });
    assert_eq!((first.frames, first.overrun), (4, 0));
    let second = reader.visit(&mut at, u64::MAX, &mut |_| {});
    assert_eq!((second.frames, second.overrun), (4, 4));
    assert_eq!(reader.state().used_bytes, 7 * 256, "the block is spare now");
}

#[test]
fn threads_that_take_blocks_from_each_other_read_only_their_frames() {
    let history = History::of_blocks(24, 512).unwrap();
    let length = |stamp: u64| (stamp * 37 % 700) as usize;
    let has_overrun = AtomicBool::new(false);
    let run = |mut queue: QueueHistory| {
        let (mut at, mut counted) = (Position::default(), 0);
        for stamp in 1..=10_000 {
            queue.push(&frame(&content(stamp, length(stamp)), stamp));
            while stamp % 50 == 0 && at.number < stamp {
                let mut stamps = Vec::new();
                let visited = queue.visit(&mut at, 7, &mut |seen| {
                    assert_eq!(
                        *seen,
                        frame(&content(seen.stamp_ns, length(seen.stamp_ns)), seen.stamp_ns)
                    );
                    stamps.push(seen.stamp_ns);
                });
                counted += visited.overrun;
                assert!(stamps.into_iter().eq(counted + 1..=counted + visited.frames));
                counted += visited.frames;
                has_overrun.fetch_or(visited.overrun > 0, Ordering::Relaxed);
            }
        }
        assert_eq!(counted, 10_000);
    };
    std::thread::scope(|scope| {
        for queue in queues(&history, 4) {
            scope.spawn(|| run(queue));
        }
    });
    assert!(has_overrun.into_inner());
}

#[test]
fn a_backlog_with_old_stamps_is_not_recycled_first() {
    let history = History::of_blocks(16, 256).unwrap();
    let [mut late, mut busy] = [1, 1].map(|ns| history.add_queue(ns).unwrap());
    (1000..1100).for_each(|stamp| busy.push(&frame(&[0; 48], stamp)));
    (1..=20).for_each(|stamp| late.push(&frame(&[0; 48], stamp)));
    assert_eq!(late.state().packets, 20);
    assert!(late.lasting_from_ns(u64::MAX) > busy.state().complete_from_ns);
}

#[test]
fn frames_stay_until_they_are_delivered() {
    let history = History::of_blocks(16, 256).unwrap();
    let [mut stalled, mut busy] = [1, 1].map(|ns| history.add_queue(ns).unwrap());
    let mut flood = || {
        for _ in 0..200 {
            busy.push(&frame(&[0; 48], 100));
            busy.mark_delivered();
        }
    };
    (1..=20).for_each(|stamp| stalled.push(&frame(&[0; 48], stamp)));
    flood();
    assert_eq!(stalled.state().packets, 20);
    stalled.mark_delivered();
    flood();
    assert_eq!(
        stalled.state().packets,
        4,
        "only the block that it writes is left"
    );
}

#[test]
fn a_frame_is_recycled_when_it_is_due() {
    let history = History::of_blocks(16, 256).unwrap();
    let [mut quiet, mut busy] = [1, 1].map(|ns| history.add_queue(ns).unwrap());
    (1..=20).for_each(|stamp| quiet.push(&frame(&[0; 48], stamp)));
    let due = quiet.recycling(Position::of(9)).due;
    while quiet.state().packets > 10 {
        assert!(quiet.recycling(quiet.end()).now < due);
        busy.push(&frame(&[0; 48], 100));
    }
    assert_eq!(quiet.recycling(quiet.end()).now, due);
}

#[test]
fn stamps_decrease_only_after_a_reset() {
    let queue = &mut queues(&History::of_blocks(8, 64).unwrap(), 1)[0];
    let mut at = queue.end();
    let mut stamps = |queue: &mut QueueHistory| {
        let mut stamps = Vec::new();
        let visited = queue.visit(&mut at, 10, &mut |seen| stamps.push(seen.stamp_ns));
        (stamps, visited.overrun)
    };
    [50, 40, 60]
        .into_iter()
        .for_each(|ns| queue.push(&frame(&[1; 30], ns)));
    assert_eq!(stamps(queue), (vec![50, 50, 60], 0));
    queue.push(&frame(&[1; 30], 70));
    queue.reset(5);
    assert_eq!((queue.state().packets, queue.state().complete_from_ns), (0, 5));
    assert_eq!((queue.newest_ns(), queue.seek(0).number), (None, 4));
    queue.push(&frame(&[2; 30], 10));
    assert_eq!(stamps(queue), (vec![10], 1));
}

#[test]
fn refuses_more_queues_than_blocks() {
    let history = History::of_blocks(2, 64).unwrap();
    let _queues = queues(&history, 2);
    let refusal = history.add_queue(1).unwrap_err().to_string();
    assert!(refusal.contains("raise `--history`"), "{refusal}");
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    /// Each step pushes a frame of some length to a queue, and lets its reader take some frames.
    #[test]
    fn every_frame_is_read_whole_or_counted_and_the_start_is_true(
        blocks in 3usize..40,
        steps in prop::collection::vec((0usize..3, prop_oneof![0usize..60, 0usize..400], 0u64..3), 1..200),
    ) {
        let mut queues = queues(&History::of_blocks(blocks, 100).unwrap(), 3);
        let mut sent: [Vec<(u64, Vec<u8>)>; 3] = Default::default();
        let mut readers = [Position::default(); 3];
        for (stamp, (number, length, limit)) in (1..).zip(steps) {
            let (queue, at, sent) = (&mut queues[number], &mut readers[number], &mut sent[number]);
            sent.push((stamp, content(stamp, length)));
            queue.push(&frame(&content(stamp, length), stamp));
            let (before, mut read) = (at.number, Vec::new());
            let visited = queue.visit(at, limit, &mut |seen| {
                assert_eq!(*seen, frame(seen.bytes, seen.stamp_ns));
                read.push((seen.stamp_ns, seen.bytes.to_vec()));
            });
            prop_assert_eq!(&read[..], &sent[(before + visited.overrun) as usize..at.number as usize]);
            prop_assert!(visited.frames == limit || at.number == queue.end().number);
        }
        for (queue, sent) in queues.iter_mut().zip(&sent) {
            let state = queue.state();
            let oldest = sent.len() - state.packets as usize;
            prop_assert_eq!(sent.partition_point(|(stamp, _)| *stamp < state.complete_from_ns), oldest);
            prop_assert_eq!(state.is_full, oldest > 0);
            for (number, (stamp, bytes)) in sent.iter().enumerate().skip(oldest) {
                for mut at in [queue.seek(*stamp), Position::of(number as u64)] {
                    let mut read = None;
                    queue.visit(&mut at, 1, &mut |seen| read = Some(seen.bytes.to_vec()));
                    prop_assert_eq!((at.number, read.as_ref()), (number as u64 + 1, Some(bytes)));
                }
            }
        }
    }
}
