//! What the XDP program drops of the flows that are named to it, and an engine that names them.
//!
//! `vm-tests/shunt` runs these tests on the ports of emulated NICs, and sets `TRAWL_CABLE_MODE` to the mode that they must have.

use std::io;
use std::os::fd::BorrowedFd;
use std::sync::Arc;
use std::sync::mpsc::channel;
use std::time::{Duration, Instant};

use rustix::thread::{CapabilitySet, capabilities, set_capabilities};
use trawl_control::{ChecksumAlgorithm, StopReason};
use trawl_dataplane::buffers::batch::BatchedPacket;
use trawl_dataplane::feed::{Selected, Selection};
use trawl_dataplane::ring::history::QueueHistory;
use trawl_dataplane::ring::queue::{Frame, Losses, ReceivedTotals, RingBacklogLevel};
use trawl_dataplane::ring::shunt::{Shunt, ShuntReason, ShuntSlot};
use trawl_dataplane::ring::{Ring, xdp};
use trawl_dataplane::{CaptureSpec, Engine, FeedOutput, History, MirrorInterface, SendReport, clock};
use trawl_filter::{Flow, decode};
use trawl_fixtures::wait::TIMEOUT;
use trawl_history::{Directory, DiskRing, RingOwner, Settings};
use trawl_traffic::conversation::Side::{Client, Server};
use trawl_traffic::conversation::{Connection, Packet, ethernet, fragments};
use trawl_traffic::sender::packet::PacketSender;

use crate::support::*;

const SECOND: u64 = 1_000_000_000;

struct Link {
    opened: Opened,
    far: PacketSender,
    network: Option<NetworkNamespace>,
}

impl Link {
    fn new() -> Self {
        let cable_mode = std::env::var("TRAWL_CABLE_MODE").ok();
        let network = cable_mode.is_none().then(enter_network);
        let mut link = Self {
            opened: as_installed(|| mirror(&history(0))),
            far: far_sender(),
            network,
        };
        if let Some(mode) = cable_mode {
            assert_eq!(link.opened.mode.as_str(), mode, "{:?}", link.opened.refusals);
            link.wait_for_carrier();
        }
        link
    }

    /// A NIC may reset its link for the program.
    fn wait_for_carrier(&mut self) {
        let queue = &mut self.opened.queues[0];
        let arrives = || {
            let _ = self.far.send(&frame(0, 60));
            std::thread::sleep(Duration::from_millis(200));
            queue.receive().unwrap().frames
        };
        blocking::until("the link is up", arrives, |frames| *frames > 0);
    }

    fn shunt(&mut self) -> &mut dyn Shunt {
        self.opened.queues[0]
            .ring
            .shunt()
            .expect("the kernel takes the shunt")
    }

    fn name_at(&mut self, bytes: &[u8], stamp_ns: u64) -> Option<ShuntSlot> {
        self.name_for(ShuntReason::Overload, bytes, stamp_ns)
    }

    fn name_for(&mut self, reason: ShuntReason, bytes: &[u8], stamp_ns: u64) -> Option<ShuntSlot> {
        let frame = Frame {
            bytes,
            wire_length: bytes.len() as u32,
            stamp_ns,
            unfinished_checksum: false,
        };
        self.shunt().name(&frame, reason)
    }

    /// Sends a frame, which must be either received unchanged or counted as shunted.
    fn drops(&mut self, frame: &[u8]) -> bool {
        let queue = &mut self.opened.queues[0];
        let (mut at, before) = (queue.end(), queue.losses().unwrap().shunted);
        self.far.send(frame).unwrap();
        let began = Instant::now();
        while queue.receive().unwrap().frames == 0 {
            let losses = queue.losses().unwrap();
            if losses.shunted > before {
                assert_eq!(losses.ring, losses.shunted);
                return true;
            }
            assert!(began.elapsed() < TIMEOUT, "{frame:02x?} has vanished");
        }
        // A NIC pads short frames.
        assert!(rest(queue, &mut at).0[0].bytes.starts_with(frame));
        false
    }
}

/// Works with the capabilities of the systemd unit, for which the verifier is stricter than for root.
fn as_installed<T>(work: impl FnOnce() -> T) -> T {
    let all = capabilities(None).unwrap();
    let mut few = all;
    few.effective &=
        CapabilitySet::NET_RAW | CapabilitySet::NET_ADMIN | CapabilitySet::BPF | CapabilitySet::IPC_LOCK;
    set_capabilities(None, few).unwrap();
    let result = work();
    set_capabilities(None, all).unwrap();
    result
}

/// A stamp whose second outlasts the test.
fn distant_ns() -> u64 {
    clock::realtime_ns() + 3600 * SECOND
}

fn wait_for_next_second() {
    std::thread::sleep(Duration::from_nanos(
        SECOND - clock::realtime_ns() % SECOND + 1_000_000,
    ));
}

fn ip4((_, packet): Packet) -> Vec<u8> {
    ethernet(&packet)
}

fn ip6((_, packet): Packet) -> Vec<u8> {
    let (prefix, length) = ([0x20; 12], (packet.len() as u16 - 20).to_be_bytes());
    let header = [0x86, 0xdd, 0x60, 0, 0, 0, length[0], length[1], packet[9], 64];
    [
        &[2; 12],
        &header[..],
        &prefix,
        &packet[12..16],
        &prefix,
        &packet[16..],
    ]
    .concat()
}

fn with_tags(frame: &[u8], count: usize) -> Vec<u8> {
    let tags = [[0x88, 0xa8, 0, 7], [0x81, 0, 1, 9], [0x81, 0, 0, 3]];
    [&frame[..12], tags[..count].as_flattened(), &frame[12..]].concat()
}

#[test]
fn kernel_drops_only_the_named_direction_of_a_flow() {
    let (mut link, stamp_ns) = (Link::new(), distant_ns());
    let has_veth = link.network.is_some();
    let identity = |frame: &[u8]| (Flow::of(frame), Vec::from_iter(decode::vlans(frame)));
    for (tags, is_tcp) in (0..3).flat_map(|tags| [(tags, true), (tags, false)]) {
        for version in [ip4, ip6] {
            let mut flow = Connection::new(1);
            let [named, next, answer] = [Server, Server, Client].map(|side| {
                let packet = if is_tcp {
                    flow.send(side, &[1; 40])
                } else {
                    flow.datagram(side, &[1; 40])
                };
                with_tags(&version(packet), tags)
            });
            assert!(!link.drops(&named));
            let slot = link.name_at(&named, stamp_ns).unwrap();
            assert!(link.drops(&named) && link.drops(&next) && !link.drops(&answer));
            assert!(!link.drops(&with_tags(&version(flow.acknowledge(Server)), tags)));
            // An emulated NIC does not send malformed headers.
            let changed_places = (12..named.len() - 39).filter(|_| has_veth);
            for (at, bit) in changed_places.flat_map(|at| [1, 0x20, 0x80].map(|bit| (at, bit))) {
                let mut changed = named.clone();
                changed[at] ^= bit;
                assert!(
                    !link.drops(&changed) || identity(&changed) == identity(&named),
                    "{at} {bit}"
                );
            }
            link.shunt().lift(slot);
            assert!(!link.drops(&next));
        }
    }
}

#[test]
fn unwanted_frames_are_counted_with_their_bytes_and_are_no_loss() {
    let (mut link, stamp_ns, mut sent) = (Link::new(), distant_ns(), ReceivedTotals::default());
    for tags in 0..3 {
        for version in [ip4, ip6] {
            let mut flow = Connection::new(1);
            let [named, next] =
                [40, 700].map(|bytes| with_tags(&version(flow.send(Server, &vec![1; bytes])), tags));
            let slot = link.name_for(ShuntReason::Unwanted, &named, stamp_ns).unwrap();
            link.far.send(&next).unwrap();
            (sent.frames, sent.bytes) = (sent.frames + 1, sent.bytes + next.len() as u64);
            let losses = || link.opened.queues[0].losses().unwrap();
            let losses = blocking::until("it is counted", losses, |losses| losses.cut == sent);
            assert_eq!((losses.ring, losses.shunted), (Some(0), Some(0)));
            link.shunt().lift(slot);
        }
    }
}

#[test]
fn starts_ends_fragments_and_unknown_headers_always_pass() {
    let (mut link, mut flow, stamp_ns) = (Link::new(), Connection::new(1), distant_ns());
    let mut quic = Connection::new(2);
    let (data, datagram) = (flow.send(Server, &[1; 400]), quic.datagram(Server, &[1; 400]));
    let named = [data.clone(), flow.acknowledge(Client), datagram.clone()].map(ip4);
    for named in named.into_iter().chain([ip6(data.clone())]) {
        link.name_at(&named, stamp_ns).unwrap();
        assert!(link.drops(&named));
    }
    let [syn, answer, _] = flow.open();
    let long_header = quic.datagram(Server, &[0xc0, 0, 0, 0, 1, 8]);
    let mut passing = Vec::from([syn, answer, flow.finish(Server), flow.reset(Client), long_header].map(ip4));
    passing.extend(fragments(&datagram.1, 200).iter().map(|packet| ethernet(packet)));
    passing.extend([with_tags(&ip4(data.clone()), 3), ip6(data)[..64].to_vec()]);
    for frame in passing {
        assert!(link.name_at(&frame, stamp_ns).is_none() && !link.drops(&frame));
    }
}

#[test]
fn shunt_ends_with_its_second_and_spares_the_next_connection_on_its_ports() {
    let (mut link, mut flow) = (Link::new(), Connection::new(1));
    let (data, syn) = (ip4(flow.send(Server, &[1; 400])), ip4(flow.open()[0].clone()));
    wait_for_next_second();
    link.name_at(&data, clock::realtime_ns()).unwrap();
    assert!(link.drops(&data));
    // The daemon lags, and so meets this frame of the old connection after the kernel has passed the new SYN.
    let old_ns = clock::realtime_ns() - 100_000;
    std::thread::sleep(Duration::from_millis(1));
    assert!(!link.drops(&syn) && !link.drops(&data));
    assert!(link.name_at(&data, old_ns).is_none() && !link.drops(&data));

    std::thread::sleep(Duration::from_millis(1));
    link.name_at(&data, clock::realtime_ns()).unwrap();
    assert!(link.drops(&data));
    wait_for_next_second();
    assert!(!link.drops(&data));
}

#[test]
fn full_table_and_colliding_flows_drop_no_other_flow() {
    let (mut link, stamp_ns) = (Link::new(), distant_ns());
    let frames =
        Vec::from_iter((0..100_000).map(|number| ip4(Connection::new(number).send(Server, &[1; 9]))));
    let named = Vec::from_iter(frames.iter().map(|frame| link.name_at(frame, stamp_ns).is_some()));
    assert!((8000..=16_384).contains(&named.iter().filter(|is_named| **is_named).count()));
    for (frame, is_named) in frames.iter().zip(named).step_by(101) {
        assert_eq!(link.drops(frame), is_named);
    }
}

#[test]
fn backlog_reaches_the_last_limit_before_a_frame_is_lost() {
    let mut link = Link::new();
    let capacity = link.shunt().fill().capacity;
    let wanted = capacity / 8 * 7 + 1;
    for sent in 1..=wanted {
        link.far.send(&frame(0, 60)).unwrap();
        let began = Instant::now();
        while link.shunt().fill().unread < sent {
            assert!(began.elapsed() < TIMEOUT, "frame {sent} of {wanted} has vanished");
        }
        let is_due = link.opened.queues[0].ring.backlog_level() == RingBacklogLevel::Due;
        assert_eq!(is_due, sent >= capacity / 16);
    }
    assert_eq!(link.opened.queues[0].losses().unwrap().ring, Some(0));
}

/// Receives at most 25,000 frames a second.
#[derive(Debug)]
struct SlowRing(Box<dyn Ring>);

impl Ring for SlowRing {
    fn receive(&mut self, history: &mut QueueHistory) -> io::Result<ReceivedTotals> {
        let arrived = self.0.receive(history)?;
        std::thread::sleep(Duration::from_micros(40 * arrived.frames));
        Ok(arrived)
    }

    fn opened_ns(&self) -> u64 {
        self.0.opened_ns()
    }

    fn buffer_bytes(&self) -> u64 {
        self.0.buffer_bytes()
    }

    fn losses(&mut self) -> io::Result<Losses> {
        self.0.losses()
    }

    fn shunt(&mut self) -> Option<&mut dyn Shunt> {
        self.0.shunt()
    }

    fn poll_fd(&self) -> BorrowedFd<'_> {
        self.0.poll_fd()
    }

    fn clock_source(&self) -> &'static str {
        self.0.clock_source()
    }

    fn visibility_delay_ns(&self) -> u64 {
        self.0.visibility_delay_ns()
    }
}

fn without_past(filter: &str) -> CaptureSpec {
    CaptureSpec {
        filter: blocking::until("it compiles", || trawl_filter::compile(filter), Result::is_ok).unwrap(),
        filter_text: String::new(),
        trigger_ns: None,
        pre_trigger_ns: 0,
        duration_ns: 600 * SECOND,
        max_size: 64 << 20,
        snaplen: 0,
        drop_duplicates: false,
        comments: vec![],
        interface: NEAR.into(),
        application: String::new(),
        speed: None,
        checksum: ChecksumAlgorithm::Crc32,
        event: None,
        flow_starts: false,
    }
}

#[test]
fn overloaded_engine_with_several_queues_shunts_what_no_capture_wants() {
    let queues = ["numrxqueues", "4", "numtxqueues", "4"];
    let (_network, options) = (enter_network_with(&queues, &queues), history(64 << 20));
    let mut rings = xdp::open(&MirrorInterface(NEAR.parse().unwrap()), &options).unwrap();
    rings.queues = Vec::from_iter(rings.queues.into_iter().map(|ring| Box::new(SlowRing(ring)) as _));
    let engine = Engine::start(rings, &History::new(&NEAR.parse().unwrap(), &options).unwrap()).unwrap();
    let spec = without_past("port 10000");
    let (done, ended) = channel();
    let on_end = Box::new(move |ended| drop(done.send(ended)));
    engine
        .capture(spec, tempfile::tempfile().unwrap(), on_end)
        .unwrap();

    let frames =
        Vec::from_iter((0..32).map(|number| ip4(Connection::new(number).datagram(Server, &[1; 500]))));
    let (far, mut rounds) = (far_sender(), 0);
    let mut send = || {
        frames.iter().for_each(|frame| far.send(frame).unwrap());
        rounds += 1;
        rounds
    };
    let began = Instant::now();
    while engine
        .queues()
        .iter()
        .filter(|queue| queue.counters.shunted > Some(5000))
        .count()
        < 2
    {
        assert!(began.elapsed() < TIMEOUT, "{:?}", engine.counters());
        (0..20).for_each(|_| _ = send());
    }
    let wanted = send();
    let counters = blocking::until(
        "every frame is counted",
        || engine.counters(),
        |counters| counters.packets + counters.dropped_ring.unwrap() == 32 * wanted,
    );
    let periods = engine.shunted(&(0..u64::MAX));
    assert!(periods.last().unwrap().until_ns < clock::realtime_ns() + SECOND);

    engine.stop("the test is over");
    let balance = ended.recv_timeout(TIMEOUT).unwrap().balance;
    let overflow = counters.dropped_ring.unwrap() - counters.shunted.unwrap();
    assert!(
        balance.adds_up() && balance.written + overflow >= wanted,
        "{balance}"
    );
    assert_eq!(
        (balance.seen + overflow, balance.lost_ring),
        (32 * wanted, Some(overflow))
    );
}

struct Counting;

impl FeedOutput for Counting {
    fn send(&mut self, packets: &[BatchedPacket<'_>]) -> SendReport {
        SendReport {
            packets: packets.len() as u64,
            ..SendReport::default()
        }
    }
}

#[test]
fn kernel_cuts_for_a_feed_until_another_wants_the_flow() {
    cut_until_wanted(None);
}

#[test]
fn kernel_cuts_nothing_for_a_history_on_disk_whose_writer_has_not_begun() {
    let path = tempfile::tempdir().unwrap();
    let directory = Directory::open(path.path(), Settings::smallest([1; 32].into())).unwrap();
    let [interface, namespace, name] = [NEAR, "test", "test"].map(String::from);
    cut_until_wanted(Some(&directory.ring(RingOwner {
        interface,
        namespace,
        name,
    })));
}

/// The flow is wanted by this history on disk, or else by a second feed.
fn cut_until_wanted(disk: Option<&Arc<DiskRing>>) {
    let (_network, options) = (enter_network(), history(8 << 20));
    let rings = xdp::open(&MirrorInterface(NEAR.parse().unwrap()), &options).unwrap();
    let engine = Engine::start(rings, &History::new(&NEAR.parse().unwrap(), &options).unwrap()).unwrap();
    let feed = |cut_off_bytes| {
        let selection = Selection {
            cut_off_bytes,
            ..Selection::default()
        };
        let output = Box::new(Selected::new(&selection, 1500, Counting));
        engine.feed("test0".into(), &selection, vec![output]).unwrap()
    };
    let (frame, far) = (ip4(Connection::new(1).datagram(Server, &[1; 1400])), far_sender());
    let send = |count: u64| {
        (0..count).for_each(|_| far.send(&frame).unwrap());
        std::thread::sleep(Duration::from_millis(10));
        count
    };
    let (cutting, began, mut sent) = (feed(Some(1000)), Instant::now(), 0);
    while engine.counters().cut_in_kernel < Some(1000) {
        assert!(began.elapsed() < TIMEOUT, "{:?}", engine.counters());
        sent += send(50);
    }
    let capture = engine.capture(without_past("udp"), tempfile::tempfile().unwrap(), Box::new(drop));
    let capture = capture.unwrap();
    assert_eq!(capture.notes().omissions, []);
    assert_eq!(capture.covered_from_ns, capture.requested_from_ns);
    engine.cancel(capture.id, StopReason::Cancelled, None);
    let before = engine.counters().cut_in_kernel.unwrap();
    while engine.counters().cut_in_kernel < Some(before + 1000) {
        assert!(began.elapsed() < TIMEOUT, "{:?}", engine.counters());
        sent += send(50);
    }
    let uncut = disk.is_none().then(|| feed(None));
    if let Some(ring) = disk {
        engine.ensure_disk_writer(ring, false).unwrap();
    }
    // A queue handles its commands in order, and replies to a capture. This one does not want the flow.
    let barrier = engine.capture(without_past("tcp"), tempfile::tempfile().unwrap(), Box::new(drop));
    engine.cancel(barrier.unwrap().id, StopReason::Cancelled, None);
    let settled = |sent: u64| {
        let counters = blocking::until("all is counted", || engine.counters(), |now| now.packets == sent);
        assert_eq!(
            (counters.bytes, counters.dropped_ring),
            (sent * frame.len() as u64, Some(0))
        );
        assert_eq!(counters.dropped_nic, Some(0));
        blocking::until_true("the feed counts the cut", || {
            let status = cutting.status();
            status.packets + status.cut_off.unwrap() == sent
        });
        counters.cut_in_kernel
    };
    let cut = settled(sent);
    let later = (0..150).map(|_| send(50)).sum::<u64>();
    assert_eq!(settled(sent + later), cut);
    if let Some(feed) = uncut {
        blocking::until_true("the second feed has them", || feed.status().packets >= later);
    }
    assert!(engine.shunted(&(0..u64::MAX)).is_empty());
}
