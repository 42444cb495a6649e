use std::os::fd::OwnedFd;
use std::sync::atomic::Ordering::Relaxed;

use super::*;

const FRAMES: u64 = 6000;

/// An engine whose frames are stamped from the first one that is sent. Its history has about `budget` frames of
/// each queue.
fn engine(queues: usize, budget: u64) -> (Engine, Vec<Arc<Wire>>) {
    let first_ns = Arc::default();
    let wires: Vec<_> = (0..queues).map(|_| Wire::new(&first_ns)).collect();
    (
        Engine::start(opened(&wires), &wire::history(queues, budget)).unwrap(),
        wires,
    )
}

/// Waits until a running capture has written this many packets.
fn wait_for_written(capture: &Capturing, packets: u64) {
    let what = format!("{packets} packets are written");
    blocking::until(
        &what,
        || capture.running.written().packets,
        |written| *written >= packets,
    );
}

fn numbers(packets: &[Read]) -> Vec<u64> {
    packets.iter().map(Read::number).collect()
}

#[test]
fn frames_of_all_queues_arrive_in_one_file_in_order() {
    let (engine, wires) = engine(2, FRAMES);
    let capture = begin(&engine, spec("udp port 53"));
    for _ in 0..20 {
        wires.iter().for_each(|w| w.send(100));
        std::thread::sleep(Duration::from_millis(1));
    }
    blocking::until_true("all has arrived", || engine.counters().packets == 4000);
    wires[0].send(1000);
    blocking::until_true("more has arrived", || engine.counters().packets == 5000);
    wait_for_written(&capture, 1);
    engine.end_captures("enough");
    let (ended, packets) = capture.end();
    assert_eq!(ended.balance.seen, 5000);
    assert_eq!(ended.stop_reason, StopReason::Error);
    assert_eq!(ended.message.as_deref(), Some("enough"));
    for (queue, sent) in [(0, 3000), (1, 2000)] {
        let of_queue: Vec<_> = packets
            .iter()
            .filter(|p| p.queue == Some(queue))
            .map(Read::number)
            .collect();
        let wanted: Vec<_> = (0..sent).filter(|n| wire::port_of(*n) == 53).collect();
        assert_eq!(of_queue, wanted);
    }
}

#[test]
fn capture_that_a_stop_ends_does_not_cover_the_time_of_the_detach() {
    let (engine, wires) = engine(1, FRAMES);
    let capture = begin(&engine, spec("udp"));
    wires[0].send(10);
    blocking::until_true("they arrive", || engine.counters().packets == 10);
    let detached_ns = stop_slowly(&engine);
    let (ended, packets) = capture.end();
    assert_eq!((ended.stop_reason, packets.len()), (StopReason::Error, 10));
    assert!(ended.ended_at_ns < detached_ns - 200_000_000);
}

struct Stamps(Arc<Mutex<Vec<u64>>>);

impl FeedOutput for Stamps {
    fn send(&mut self, packets: &[BatchedPacket<'_>]) -> SendReport {
        self.0.lock().extend(packets.iter().map(|p| p.packet.stamp_ns));
        SendReport::default()
    }
}

#[test]
fn a_feed_with_one_output_gets_frames_of_all_queues_in_order() {
    let (engine, wires) = engine(3, FRAMES);
    let stamps = Arc::default();
    let output = Box::new(Stamps(Arc::clone(&stamps)));
    let feed = engine
        .feed("all".into(), &Default::default(), vec![output])
        .unwrap();
    wait_for_commands(&engine);
    for round in 0..30 {
        wires[round % 3].send(100);
        std::thread::sleep(Duration::from_millis(1));
    }
    blocking::until_true("all has arrived", || engine.counters().packets == 3000);
    blocking::until_true("it is sent while the feed runs", || stamps.lock().len() > 1000);
    engine.stop("done");
    blocking::until_true("the feed has ended", || feed.has_ended());
    let stamps = stamps.lock();
    assert_eq!(stamps.len(), 3000);
    assert!(stamps.is_sorted());
}

#[test]
fn the_size_limit_holds_across_queues_and_ends_all() {
    for limit in [20_000, 20_001, 33_333, 50_000] {
        let (engine, wires) = engine(3, FRAMES);
        let capture = begin(
            &engine,
            CaptureSpec {
                max_size: limit,
                ..spec("")
            },
        );
        wires.iter().for_each(|w| w.send(1000));
        let (ended, packets) = capture.end();
        assert_eq!(
            (ended.stop_reason, ended.balance.lost_writer),
            (StopReason::Size, 1)
        );
        for (queue, wire) in (0..).zip(&wires) {
            let count = packets.iter().filter(|p| p.queue == Some(queue)).count();
            let next_ns = wire.stamp(count as u64);
            assert!(next_ns >= ended.ended_at_ns, "queue {queue} lacks a packet");
        }
        assert!(ended.bytes <= limit);
        assert!(
            ended.bytes + 12 + 32 + 304 > limit,
            "the next packet would not have fitted"
        );
    }
}

#[test]
fn captures_with_equal_filters_get_the_same_packets() {
    let (engine, wires) = engine(1, 100);
    let all: Vec<_> = (0..8)
        .map(|i| {
            begin(
                &engine,
                spec(if i % 2 == 0 { "udp port 53" } else { "udp port 80" }),
            )
        })
        .collect();
    wires[0].send(FRAMES);
    blocking::until_true("all has arrived", || engine.counters().packets == FRAMES);
    let ids: Vec<_> = all.iter().map(|c| c.running.id).collect();
    all.iter().for_each(|capture| wait_for_written(capture, 1));
    ids.iter()
        .for_each(|id| engine.cancel(*id, StopReason::Cancelled, None));
    for (i, capture) in all.into_iter().enumerate() {
        let port = if i % 2 == 0 { 53 } else { 80 };
        let (ended, packets) = capture.end();
        assert_eq!(ended.stop_reason, StopReason::Cancelled);
        assert_eq!(ended.balance.lost_writer, 0);
        let wanted: Vec<_> = (0..FRAMES).filter(|n| wire::port_of(*n) == port).collect();
        assert!(
            numbers(&packets) == wanted,
            "not the wanted {} packets",
            wanted.len()
        );
        assert_eq!(ended.balance.seen, FRAMES);
    }
    assert_eq!(engine.active_captures(), 0);
}

#[test]
fn captures_a_past_window_from_the_history_at_once() {
    let (engine, wires) = engine(1, 1000);
    wires[0].send(2000);
    blocking::until_true("all has arrived", || engine.counters().packets == 2000);
    blocking::until_true("the history is reported", || {
        engine
            .history()
            .is_some_and(|history| history.complete_from_ns > wires[0].stamp(990))
    });
    let capture = begin(
        &engine,
        CaptureSpec {
            trigger_ns: Some(wires[0].stamp(1600)),
            pre_trigger_ns: 100 * wire::STEP_NS,
            duration_ns: 50 * wire::STEP_NS,
            ..spec("")
        },
    );
    let running = capture.running.clone();
    let covered = (running.requested_from_ns, running.covered_from_ns);
    assert_eq!(covered, (wires[0].stamp(1500), wires[0].stamp(1500)));
    let (ended, packets) = capture.end();
    assert_eq!(ended.stop_reason, StopReason::Duration);
    assert_eq!(numbers(&packets), (1500..1650).collect::<Vec<_>>());
    assert!(
        running.started_at_ns > wires[0].stamp(1650),
        "it was begun when all was over"
    );
    let moments = (ended.started_at_ns, ended.ended_at_ns);
    assert_eq!(moments, (running.started_at_ns, running.started_at_ns));
}

#[test]
fn reports_the_covered_start_when_the_history_is_shorter() {
    let (engine, wires) = engine(1, 1000);
    wires[0].send(3000);
    blocking::until_true("all has arrived", || engine.counters().packets == 3000);
    // Beside traffic the oldest frames are left out.
    let quiet_ns = wires[0].stamp(3000) + 100_000_000;
    blocking::until_true("the link is quiet", || clock::realtime_ns() > quiet_ns);
    let capture = begin(
        &engine,
        CaptureSpec {
            trigger_ns: Some(wires[0].stamp(2990)),
            pre_trigger_ns: 2500 * wire::STEP_NS,
            ..spec("")
        },
    );
    assert_eq!(capture.running.requested_from_ns, wires[0].stamp(490));
    let covered_ns = capture.running.covered_from_ns;
    let first = (0..3000).find(|n| wires[0].stamp(*n) >= covered_ns).unwrap();
    assert!((1990..2015).contains(&first), "{first}");
    blocking::until_true("it has come out of the way", || {
        capture.running.written().packets > 500
    });
    wires[0].send(100);
    blocking::until_true("all has arrived", || engine.counters().packets == 3100);
    engine.stop("done");
    let (ended, packets) = capture.end();
    assert_eq!(numbers(&packets), (first..3100).collect::<Vec<_>>());
    assert_eq!(ended.message.as_deref(), Some("done"));
}

#[test]
fn a_busy_queue_takes_the_history_of_quiet_ones() {
    let (engine, wires) = engine(4, 1000);
    for round in 1..=10 {
        wires[..2].iter().for_each(|wire| wire.send(100));
        blocking::until_true("all has arrived", || engine.counters().packets == round * 200);
    }
    wires[1].send(3500);
    blocking::until_true("all has arrived", || engine.counters().packets == 5500);
    let quiet_ns = wires[1].stamp(4500) + 100_000_000;
    blocking::until_true("the link is quiet", || clock::realtime_ns() > quiet_ns);
    let past = CaptureSpec {
        trigger_ns: Some(wires[1].stamp(0)),
        duration_ns: 4500 * wire::STEP_NS,
        ..spec("")
    };
    let capture = begin(&engine, past);
    let covered_ns = capture.running.covered_from_ns;
    let first = (0..4500).find(|n| wires[0].stamp(*n) >= covered_ns).unwrap();
    // Both queues have the same stamps, and lose their oldest frames alike.
    assert!((700..=800).contains(&first), "{first}");
    let (ended, packets) = capture.end();
    assert_eq!(ended.balance.lost_history, 0);
    for (queue, sent) in [(0, 1000), (1, 4500)] {
        let of_queue = packets.iter().filter(|p| p.queue == Some(queue));
        assert!(of_queue.map(Read::number).eq(first..sent), "queue {queue}");
    }
}

#[test]
fn rejects_a_trigger_in_the_future() {
    let (engine, _) = engine(1, 100);
    let spec = CaptureSpec {
        trigger_ns: Some(clock::realtime_ns() + 5_000_000_000),
        ..spec("")
    };
    let refused = engine.capture(spec, empty_file(), Box::new(|_| {}));
    assert!(matches!(
        refused,
        Err(EngineError::Future {
            ahead_ms: 4900..=5000
        })
    ));
}

#[test]
fn rejects_a_size_limit_below_an_empty_file() {
    let (engine, _) = engine(1, 100);
    let with = |max_size| CaptureSpec { max_size, ..spec("") };
    let refused = engine.capture(with(100), empty_file(), Box::new(|_| {}));
    let Err(EngineError::NoRoom { needed }) = refused else {
        panic!("{refused:?}")
    };
    assert!(
        engine
            .capture(with(needed - 1), empty_file(), Box::new(|_| {}))
            .is_err()
    );
    assert!(
        engine
            .capture(with(needed), empty_file(), Box::new(|_| {}))
            .is_ok()
    );
}

#[test]
fn a_window_without_frames_ends_in_time() {
    let (engine, _) = engine(2, FRAMES);
    let capture = begin(
        &engine,
        CaptureSpec {
            duration_ns: 30_000_000,
            ..spec("")
        },
    );
    let (ended, packets) = capture.end();
    assert_eq!((ended.stop_reason, packets.len()), (StopReason::Duration, 0));
    assert_eq!(ended.balance.lost_ring, Some(0));
    assert_eq!(ended.balance.lost_nic, None);
}

#[test]
fn a_slow_feed_loses_only_its_own_frames() {
    let (engine, wires) = engine(1, 100);
    let (quick, slow) = (Arc::default(), Arc::default());
    let output = |to: &Arc<Mutex<Vec<Vec<u8>>>>, pause| {
        let output: Box<dyn FeedOutput> = Box::new(Collect(Arc::clone(to), pause));
        vec![output]
    };
    let handle = engine
        .feed(
            "quick".into(),
            &Default::default(),
            output(&quick, Duration::ZERO),
        )
        .unwrap();
    let lazy = engine
        .feed(
            "slow".into(),
            &Default::default(),
            output(&slow, Duration::from_millis(300)),
        )
        .unwrap();
    wait_for_commands(&engine);
    let capture = begin(&engine, spec(""));
    for _ in 0..60 {
        wires[0].send(FRAMES / 60);
        std::thread::sleep(Duration::from_millis(1));
    }
    blocking::until_true("the quick one has everything", || {
        quick.lock().len() as u64 == FRAMES
    });
    let all: Vec<_> = (0..FRAMES).map(wire::bytes_of).collect();
    assert_eq!(*quick.lock(), all);
    assert_eq!(handle.status().packets, FRAMES);
    assert_eq!(engine.feeds().len(), 2);
    drop((handle, lazy));
    wait_for_written(&capture, FRAMES);
    engine.cancel(capture.running.id, StopReason::Cancelled, None);
    assert_eq!(capture.end().1.len() as u64, FRAMES);
    blocking::until_true("the feeds are over", || engine.feeds().is_empty());
}

#[test]
fn each_queue_has_a_sender_when_there_are_as_many_outputs() {
    let (engine, wires) = engine(2, FRAMES);
    let collected: [Arc<Mutex<Vec<Vec<u8>>>>; 2] = Default::default();
    let outputs = collected.each_ref().map(|to| {
        let output: Box<dyn FeedOutput> = Box::new(Collect(Arc::clone(to), Duration::ZERO));
        output
    });
    let feed = engine
        .feed("two".into(), &Default::default(), outputs.into())
        .unwrap();
    wait_for_commands(&engine);
    wires[0].send(100);
    wires[1].send(30);
    blocking::until_true("everything was sent", || feed.status().packets == 130);
    assert_eq!(collected.map(|c| c.lock().len()), [100, 30]);
}

/// A feed misses the frames that a receive thread takes before it has read the command for that feed.
fn wait_for_commands(engine: &Engine) {
    for receiver in &*engine.receivers {
        let (resume, resumed) = sync_channel(0);
        receiver.send(Command::Pause(resumed)).unwrap();
        resume.send(()).unwrap();
    }
}

struct Panics;

impl FeedOutput for Panics {
    fn send(&mut self, _: &[BatchedPacket<'_>]) -> SendReport {
        panic!("the output of this feed panics")
    }
}

#[test]
fn receiving_goes_on_after_a_sender_or_writer_panicked() {
    let (engine, wires) = engine(1, 100);
    let feed = engine
        .feed("ends".into(), &Default::default(), vec![Box::new(Panics)])
        .unwrap();
    let panics = Box::new(|_| panic!("the end of this capture panics"));
    engine.capture(spec(""), empty_file(), panics).unwrap();
    for _ in 0..20 {
        wires[0].send(50);
        std::thread::sleep(Duration::from_millis(1));
    }
    blocking::until_true("the feed has ended", || feed.has_ended());
    engine.end_captures("enough");
    let capture = begin(
        &engine,
        CaptureSpec {
            trigger_ns: Some(wires[0].stamp(1000)),
            ..spec("")
        },
    );
    wires[0].send(50);
    wait_for_written(&capture, 50);
    assert_eq!(engine.problem(), None);
}

#[test]
fn a_blocked_writer_loses_only_its_own_packets() {
    let (engine, wires) = engine(1, 100);
    let (unread, stuck) = io::pipe().unwrap();
    let (done, ended) = channel();
    let stuck_file = File::from(OwnedFd::from(stuck));
    let running = engine
        .capture(spec(""), stuck_file, Box::new(move |e| drop(done.send(e))))
        .unwrap();
    let capture = begin(&engine, spec(""));
    for _ in 0..60 {
        wires[0].send(FRAMES / 60);
        std::thread::sleep(Duration::from_millis(1));
    }
    blocking::until_true("all has arrived", || engine.counters().packets == FRAMES);
    wait_for_written(&capture, FRAMES);
    engine.cancel(capture.running.id, StopReason::Cancelled, None);
    assert_eq!(capture.end().0.packets, FRAMES);
    drop(unread);
    let ended = ended.recv_timeout(TIMEOUT).unwrap();
    assert_eq!(ended.stop_reason, StopReason::Error);
    assert!(ended.message.unwrap().contains("Broken pipe"));
    let b = ended.balance;
    assert!(b.adds_up() && b.lost_writer + b.lost_history > 0, "{b:?}");
    assert_eq!(running.written().packets, ended.packets);
}

#[test]
fn counts_ring_losses_since_the_start_of_the_window() {
    let (engine, wires) = engine(1, 100);
    wires[0].lost.store(7, Relaxed);
    blocking::until_true("it is sampled", || engine.counters().dropped_ring == Some(7));
    let capture = begin(&engine, spec(""));
    wires[0].lost.store(10, Relaxed);
    blocking::until_true("it is reported", || engine.counters().dropped_ring == Some(10));
    engine.cancel(capture.running.id, StopReason::Cancelled, None);
    assert_eq!(capture.end().0.balance.lost_ring, Some(3));
}

#[test]
fn closing_comment_names_outages_and_only_a_shunt_before_the_start() {
    use trawl_control::{Omission, OmissionCause};
    for (is_before_start, causes) in [(true, "LinkDown, Shunted"), (false, "LinkDown")] {
        let (engine, _wires) = engine(1, FRAMES);
        let outages = move |window: std::ops::Range<u64>| {
            let from_ns = if is_before_start {
                window.start - 1
            } else {
                window.end - 1
            };
            Vec::from(
                [OmissionCause::LinkDown, OmissionCause::Shunted].map(|cause| Omission {
                    cause,
                    from_ns,
                    until_ns: window.end,
                    interface: None,
                    packets: None,
                }),
            )
        };
        let (file, (done, ended)) = (empty_file(), channel());
        let (output, on_end) = (file.try_clone().unwrap(), Box::new(move |e| drop(done.send(e))));
        let running = engine.capture_with_outages(spec(""), output, Some(Box::new(outages)), on_end);
        engine.cancel(running.unwrap().id, StopReason::Cancelled, None);
        ended.recv_timeout(TIMEOUT).unwrap();
        assert!(String::from_utf8_lossy(&content(&file)).contains(&format!("; may lack more: {causes} ")));
    }
}
