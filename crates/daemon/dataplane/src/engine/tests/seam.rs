//! The receive thread driven step by step: whatever comes when, no gap, no duplicate, and the balance adds up.

use std::sync::LazyLock;
use std::sync::mpsc::{Sender, channel};

use proptest::prelude::*;
use rustix::event::{EventfdFlags, eventfd};

use super::*;
use crate::buffers::merged_queues::QueueMessage;
use crate::buffers::pool::QueuePosition;
use crate::capture::writer::FromQueue;
use crate::engine::receive_loop::ReceiveLoop;
use wire::STEP_NS;

const FRAMES: u64 = 1500;
const FIRST_NS: u64 = 1_800_000_000_000_000_000;
/// Filters and the ports that they keep: so many that their verdicts are cached.
const FILTERS: [(&str, &[u16]); 6] = [
    ("", &[53, 80]),
    ("udp port 53", &[53]),
    ("udp port 80", &[80]),
    ("ip and not port 53", &[80]),
    ("dst port 53", &[53]),
    ("udp", &[53, 80]),
];
static COMPILED: LazyLock<Vec<Filter>> =
    LazyLock::new(|| FILTERS.iter().map(|(text, _)| filter(text)).collect());

#[derive(Clone, Debug)]
enum Step {
    Send(u64),
    Poll,
    /// Give writers time.
    Pause,
    /// Trigger so many frames ago, window from `before` to `after` frames around it.
    CaptureStart {
        ago: u64,
        before: u64,
        after: u64,
        filter: usize,
        room: u64,
    },
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        4 => (1u64..120).prop_map(Step::Send),
        6 => Just(Step::Poll),
        1 => Just(Step::Pause),
        2 => (0u64..300, 0u64..300, 1u64..600, 0..FILTERS.len(), prop_oneof![Just(u64::MAX / 2), 0u64..60_000])
            .prop_map(|(ago, before, after, filter, room)| Step::CaptureStart { ago, before, after, filter, room }),
    ]
}

struct Harness {
    receive_loop: ReceiveLoop,
    wire: Arc<Wire>,
    captures: Vec<TestCapture>,
    _commands: Sender<Command>,
}

/// A capture, and what was asked of it.
struct TestCapture {
    file: File,
    ended: Receiver<Ended>,
    window: Arc<Window>,
    filter: usize,
    room: u64,
    covered_ns: u64,
}

impl Harness {
    fn new(budget: u64, max_pending_bytes: usize) -> Self {
        let wire = Wire::new(&Arc::new(FIRST_NS.into()));
        let ring = WireQueue::open(&wire);
        let history = wire::history(1, budget).add_queue(1).unwrap();
        let (commands, inbox) = channel();
        let wake = Arc::new(eventfd(0, EventfdFlags::NONBLOCK).unwrap());
        let mut receive_loop = ReceiveLoop::new(
            ring,
            history,
            Arc::default(),
            inbox,
            wake,
            Arc::default(),
            QueuePosition { number: 0, count: 1 },
        );
        receive_loop.set_max_pending_bytes(max_pending_bytes);
        Self {
            receive_loop,
            wire,
            captures: Vec::new(),
            _commands: commands,
        }
    }

    fn sent(&self) -> u64 {
        self.wire.sent.load(Ordering::Relaxed)
    }

    fn poll_once(&mut self) -> bool {
        // Up to the moment before the next frame.
        let now = self.wire.stamp(self.sent()) - 1;
        self.receive_loop.poll_once(now)
    }

    fn start(&mut self, number: u64, filter: usize, room: u64, from_ns: u64, end_ns: u64) {
        let (file, (done, ended)) = (empty_file(), channel());
        let window = Arc::new(Window::new(number, 0, end_ns, room, 0));
        let measured = MeasuredLosses {
            ring: true,
            nic: false,
        };
        let on_end = Box::new(move |e| drop(done.send(e)));
        let destination = Destination::new(&spec(""), file.try_clone().unwrap(), measured, on_end);
        let out = writer::start(WriterConfig {
            output: Output::File(Box::new(destination)),
            measured,
            window: Arc::clone(&window),
            queues: 1,
            request: Box::new(|_| true),
            on_close: Box::new(|| {}),
        });
        let start = CaptureStart {
            filter: COMPILED[filter].clone(),
            drop_duplicates: false,
            window: Arc::clone(&window),
            from_ns,
            has_disk: false,
            out: out.unwrap(),
        };
        let (reply, answer) = sync_channel(1);
        self.receive_loop
            .handle_command(Command::Capture(Box::new(start), reply));
        let covered_ns = from_ns.max(answer.recv().unwrap().complete_from_ns).min(end_ns);
        window.begin(covered_ns);
        self.captures.push(TestCapture {
            file,
            ended,
            window,
            filter,
            room,
            covered_ns,
        });
    }

    fn run(&mut self, step: &Step) {
        match *step {
            Step::Send(frames) => self.wire.send(frames.min(FRAMES - self.sent())),
            Step::Poll => drop(self.poll_once()),
            Step::Pause => std::thread::sleep(Duration::from_micros(200)),
            Step::CaptureStart {
                ago,
                before,
                after,
                filter,
                room,
            } => {
                let trigger = self.sent().saturating_sub(ago);
                let from_ns = self.wire.stamp(trigger.saturating_sub(before));
                let end_ns = self.wire.stamp(trigger + after);
                self.start(self.captures.len() as u64, filter, room, from_ns, end_ns);
            }
        }
    }

    /// Lets everything arrive and all windows end; returns the captures.
    fn finish(mut self) -> Vec<TestCapture> {
        while !self.poll_once() {}
        let captures = std::mem::take(&mut self.captures);
        blocking::until_true("all captures have ended", || {
            self.receive_loop.poll_once(u64::MAX);
            self.receive_loop.is_idle()
        });
        captures
    }
}

impl TestCapture {
    fn check(self, sent: u64) {
        let ended = self.ended.recv_timeout(TIMEOUT).expect("it ends");
        let packets = read(&content(&self.file));
        let numbers: Vec<_> = packets.iter().map(Read::number).collect();
        let b = ended.balance;
        assert!(b.adds_up(), "{b:?}");
        assert_eq!(
            (b.written, ended.packets),
            (numbers.len() as u64, numbers.len() as u64)
        );
        assert!(
            numbers.is_sorted_by(|a, b| a < b),
            "duplicate or out of order: {numbers:?}"
        );
        for p in &packets {
            assert_eq!(p.bytes, wire::bytes_of(p.number()));
        }
        let stamp = |n: u64| FIRST_NS + n * STEP_NS;
        let window = self.covered_ns..self.window.end_ns();
        let inside: Vec<_> = (0..sent).filter(|n| window.contains(&stamp(*n))).collect();
        let matching = |n: &u64| FILTERS[self.filter].1.contains(&wire::port_of(*n));
        let wanted: Vec<_> = inside.iter().copied().filter(matching).collect();
        assert!(
            numbers.iter().all(|n| wanted.contains(n)),
            "{numbers:?} is not of {wanted:?}"
        );
        let room_of = |n: u64| trawl_pcapng::write::packet_length(wire::bytes_of(n).len(), None) as u64;
        match ended.stop_reason {
            StopReason::Duration => {
                assert!(b.seen >= inside.len() as u64);
                if b.lost_history == 0 {
                    assert_eq!((b.seen, b.matched), (inside.len() as u64, wanted.len() as u64));
                }
                if b.lost_history + b.lost_writer == 0 {
                    assert_eq!(numbers, wanted);
                }
            }
            StopReason::Size => {
                let used: u64 = numbers.iter().map(|n| room_of(*n)).sum();
                assert!(used <= self.room);
                if b.lost_history == 0 && b.lost_writer == 1 {
                    assert_eq!(numbers, wanted[..numbers.len()]);
                    assert!(used + room_of(wanted[numbers.len()]) > self.room);
                }
            }
            other => panic!("{other:?} {:?}", ended.message),
        }
    }
}

#[test]
fn a_backward_clock_step_ends_captures_and_resets_the_history() {
    const HOUR_NS: u64 = 3_600_000_000_000;
    let mut h = Harness::new(1000, 1 << 20);
    let stamp = |n: u64| FIRST_NS + n * STEP_NS;
    h.wire.send(50);
    h.poll_once();
    h.start(0, 0, 1 << 20, stamp(20), stamp(0) + HOUR_NS);
    h.poll_once();
    h.receive_loop.check_clock_step(stamp(50));
    h.receive_loop.check_clock_step(stamp(50) - 900_000_000);
    assert!(
        !h.receive_loop.is_idle(),
        "a clock that is corrected a little ends nothing"
    );
    h.wire.send(10);
    h.receive_loop.check_clock_step(stamp(50) - HOUR_NS);
    assert!(h.receive_loop.is_idle());
    let capture = h.captures.pop().unwrap();
    let ended = capture.ended.recv_timeout(TIMEOUT).expect("it ends");
    assert_eq!(
        (ended.stop_reason, ended.ended_at_ns),
        (StopReason::Error, stamp(50))
    );
    let message = ended.message.unwrap();
    assert!(message.contains("set back by 3600 s"), "{message}");
    let b = ended.balance;
    assert!(b.adds_up() && b.seen == 40 && b.written == 40, "{b:?}");
    h.start(1, 0, 1 << 20, stamp(20), stamp(1000));
    h.wire.send(5);
    h.poll_once();
    let after = h.receive_loop.poll_once(stamp(2000));
    assert!(after || h.receive_loop.is_idle());
    let capture = h.captures.pop().unwrap();
    let _ = capture.ended.recv_timeout(TIMEOUT).expect("it ends");
    let numbers: Vec<_> = read(&content(&capture.file)).iter().map(Read::number).collect();
    assert_eq!(numbers, (60..65).collect::<Vec<_>>(), "nothing from before");
}

#[test]
fn a_paused_capture_is_flushed_before_another_queue_recycles_its_frames() {
    let history = wire::history(2, 500);
    let [quiet, busy] = [(); 2].map(|()| Wire::new(&Arc::new(FIRST_NS.into())));
    let [mut paused, mut other] = [(0, &quiet), (1, &busy)].map(|(number, wire)| {
        let ring = WireQueue::open(wire);
        let history = history.add_queue(1).unwrap();
        let wake = Arc::new(eventfd(0, EventfdFlags::NONBLOCK).unwrap());
        ReceiveLoop::new(
            ring,
            history,
            Arc::default(),
            channel().1,
            wake,
            Arc::default(),
            QueuePosition { number, count: 2 },
        )
    });
    paused.set_max_pending_bytes(500);
    // The test is the writer, and returns no buffer.
    let (out, messages) = channel();
    let window = Arc::new(Window::new(1, 0, u64::MAX, u64::MAX / 2, 0));
    let start = CaptureStart {
        filter: COMPILED[0].clone(),
        drop_duplicates: false,
        window: Arc::clone(&window),
        from_ns: FIRST_NS,
        has_disk: false,
        out,
    };
    paused.handle_command(Command::Capture(Box::new(start), sync_channel(1).0));
    window.begin(FIRST_NS);
    quiet.send(60);
    let mut unreturned = Vec::new();
    let mut is_flushed_after = |frames| {
        busy.send(frames);
        while !other.poll_once(FIRST_NS) {}
        while !paused.poll_once(FIRST_NS) {}
        unreturned.extend(messages.try_iter().map(|sent| sent.message));
        unreturned
            .iter()
            .any(|message| matches!(message, FromQueue::Packets(QueueMessage::ForceFlush)))
    };
    assert!(!is_flushed_after(0) && !is_flushed_after(300));
    // The history has room for 1,000 frames, so none is recycled yet.
    assert!(is_flushed_after(400));
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 150, ..ProptestConfig::default() })]

    #[test]
    fn captures_have_no_gap_no_duplicate_and_a_correct_balance(
        steps in prop::collection::vec(step(), 1..80),
        budget in 1u64..400,
        max_pending_bytes in prop_oneof![500usize..5000, Just(16 << 20)],
    ) {
        let mut harness = Harness::new(budget, max_pending_bytes);
        steps.iter().for_each(|step| harness.run(step));
        let sent = harness.sent();
        harness.finish().into_iter().for_each(|capture| capture.check(sent));
    }
}

#[test]
fn a_capture_becomes_live_without_gap_from_any_start() {
    for ago in 0..200 {
        let mut harness = Harness::new(300, 16 << 20);
        harness.wire.send(250);
        while !harness.poll_once() {}
        harness.run(&Step::CaptureStart {
            ago,
            before: 0,
            after: 900,
            filter: 0,
            room: u64::MAX / 2,
        });
        for _ in 0..10 {
            harness.wire.send(1 + ago % 70);
            harness.poll_once();
        }
        let sent = harness.sent();
        for capture in harness.finish() {
            capture.check(sent);
        }
    }
}
