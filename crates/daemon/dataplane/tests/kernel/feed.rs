//! Feeds into other network namespaces.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{BufRead, BufReader};
use std::os::fd::{AsFd, OwnedFd};
use std::process::{Command, Stdio};
use std::time::Instant;

use rustix::thread::{
    CapabilitySet, CapabilitySets, LinkNameSpaceType, move_into_link_name_space, set_capabilities,
};
use trawl_dataplane::InterfaceName;
use trawl_dataplane::buffers::batch::{Batch, BatchedPacket};
use trawl_dataplane::feed::{self, FeedError, FeedOutput, SendReport, TapLink, Veth};
use trawl_dataplane::ring::queue::Frame;
use trawl_filter::flow_table::FlowMark;
use trawl_fixtures::process::KillOnDrop;
use trawl_traffic::test_support::unused_namespace_name;

use crate::support::{
    self, ReceivedFrame, blocking, datagram, drain, enter_network, far_sender, frame, history,
    payload_number, receive, rest, run, tagged,
};

/// The analyzer's end.
pub const MON: &str = "mon0";

pub fn mon() -> InterfaceName {
    MON.parse().unwrap()
}

fn create(name: &InterfaceName, netns: OwnedFd) -> Result<Veth, FeedError> {
    Veth::create(name, netns, tap(9000))
}

/// A tap with one queue.
pub fn tap(mtu: u32) -> TapLink {
    TapLink { mtu, queues: 1 }
}

fn veth(analyzer: &Analyzer) -> Veth {
    create(&mon(), analyzer.netns()).unwrap()
}

/// An analyzer's network namespace.
pub struct Analyzer(String);

impl Analyzer {
    pub fn new() -> Self {
        let name = unused_namespace_name();
        run(&["ip", "netns", "add", &name]);
        Self(name)
    }

    fn path(&self) -> String {
        format!("/run/netns/{}", self.0)
    }

    pub fn netns(&self) -> OwnedFd {
        File::open(self.path()).unwrap().into()
    }

    pub fn shell(&self, script: &str) -> String {
        run(&["ip", "netns", "exec", &self.0, "sh", "-c", script])
    }

    /// Does something there, on a thread of its own.
    pub fn inside<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> T {
        let netns = self.netns();
        let there = std::thread::spawn(move || {
            move_into_link_name_space(netns.as_fd(), Some(LinkNameSpaceType::Network)).unwrap();
            work()
        });
        there.join().unwrap()
    }

    pub fn reader(&self) -> support::Opened {
        self.inside(|| support::node_at(MON, &history(8 << 20)))
    }
}

impl Drop for Analyzer {
    fn drop(&mut self) {
        let _ = Command::new("ip").args(["netns", "del", &self.0]).status();
    }
}

pub fn batch(frames: &[Vec<u8>]) -> Batch {
    let mut batch = Batch::default();
    for bytes in frames {
        batch.push(
            &Frame {
                bytes,
                wire_length: bytes.len() as u32,
                stamp_ns: 1,
                unfinished_checksum: false,
            },
            FlowMark::default(),
        );
    }
    batch
}

pub fn all(batch: &Batch) -> Vec<BatchedPacket<'_>> {
    batch.slice(0..batch.packets.len()).collect()
}

/// Frames of many sizes, some with one and some with two tags.
fn all_sorts() -> Vec<Vec<u8>> {
    let sizes = [60, 61, 64, 128, 590, 1514, 1518, 4000, 8999, 9000, 9013, 9014];
    let sizes = sizes.into_iter().cycle().take(200).enumerate();
    sizes
        .map(|(number, size)| {
            let plain = frame(number as u32, size);
            match number % 3 {
                0 => plain,
                1 => tagged(&plain, 7),
                _ => tagged(&tagged(&plain, 8), 9),
            }
        })
        .collect()
}

fn bytes(frames: Vec<ReceivedFrame>) -> Vec<Vec<u8>> {
    frames.into_iter().map(|f| f.bytes).collect()
}

#[test]
fn copied_frames_of_all_sizes_and_tags_arrive_unchanged() {
    let _network = enter_network();
    let analyzer = Analyzer::new();
    let mut veth = veth(&analyzer);
    let mut reader = analyzer.reader();
    let queue = &mut reader.queues[0];
    let (frames, mut from) = (all_sorts(), queue.end());
    let sent = veth.send(&all(&batch(&frames)));
    let length = frames.iter().map(|f| f.len() as u64).sum();
    assert_eq!(
        sent,
        SendReport {
            packets: 200,
            bytes: length,
            ..SendReport::default()
        }
    );
    receive(queue, 200);
    assert_eq!(bytes(rest(queue, &mut from).0), frames);
}

#[test]
fn sends_multi_buffer_frames_that_af_xdp_received() {
    let network = enter_network();
    network.shell("ip link set near0 mtu 9000; ip link set far0 mtu 9000");
    let mut mirror = support::mirror(&history(16 << 20));
    let far = far_sender();
    let frames: Vec<_> = [60, 300, 1514, 3000, 6000, 9000]
        .into_iter()
        .enumerate()
        .map(|(n, size)| tagged(&frame(n as u32, size), 5))
        .collect();
    let analyzer = Analyzer::new();
    let mut veth = veth(&analyzer);
    let mut reader = analyzer.reader();
    let (from, to) = (&mut mirror.queues[0], &mut reader.queues[0]);
    let (mut at, mut read_from) = (from.end(), to.end());
    for frame in &frames {
        far.send(frame).unwrap();
    }
    receive(from, frames.len() as u64);
    let mut batch = Batch::default();
    from.visit(&mut at, 100, &mut |frame| batch.push(frame, FlowMark::default()));
    let sent = veth.send(&all(&batch));
    assert_eq!((sent.packets, sent.dropped, sent.problem), (6, 0, None));
    receive(to, frames.len() as u64);
    assert_eq!(bytes(rest(to, &mut read_from).0), frames);
}

#[test]
fn the_link_carries_only_unchanged_copies() {
    let network = enter_network();
    network.shell("echo 0 > /proc/sys/net/ipv6/conf/default/disable_ipv6");
    network.shell("echo 0 > /proc/sys/net/ipv6/conf/all/disable_ipv6");
    let analyzer = Analyzer::new();
    let veth = veth(&analyzer);
    // Router solicitations, duplicate address detection and group reports would come within this time.
    std::thread::sleep(std::time::Duration::from_millis(2500));
    let near = network.shell(&format!(
        "ip -s -d -j link show {}; ip addr show {}",
        veth.end(),
        veth.end()
    ));
    let far = analyzer.shell(&format!("ip -s -d -j link show {MON}; ip addr show {MON}"));
    for end in [near, far] {
        assert!(end.contains("\"inet6_addr_gen_mode\":\"none\""), "{end}");
        assert!(!end.contains("inet "), "{end}");
        assert!(!end.contains("inet6 "), "{end}");
        assert!(
            end.contains("NOARP") && end.contains("mtu 9118") && end.contains("LOWER_UP"),
            "{end}"
        );
        assert!(!end.contains("MULTICAST"), "{end}");
        assert_eq!(end.matches("\"packets\":0").count(), 2, "{end}");
    }
    let features = analyzer.shell(&format!("ethtool -k {MON}"));
    for off in [
        "generic-receive-offload",
        "rx-vlan-offload",
        "rx-gro-list",
        "large-receive-offload",
    ] {
        assert!(features.contains(&format!("{off}: off")), "{features}");
    }
}

#[test]
fn a_stuck_reader_does_not_affect_other_feeds() {
    let _network = enter_network();
    let (lazy, eager) = (Analyzer::new(), Analyzer::new());
    let mut feeds = [&lazy, &eager].map(veth);
    let _unread = lazy.reader();
    let mut reader = eager.reader();
    let queue = &mut reader.queues[0];
    let mut arrived = 0;
    let mut slow_sends = 0;
    for round in 0..200u32 {
        let frames: Vec<_> = (0..100).map(|n| frame(round * 100 + n, 1400)).collect();
        let batch = batch(&frames);
        for feed in &mut feeds {
            let began = Instant::now();
            let sent = feed.send(&all(&batch));
            assert!(began.elapsed().as_secs() < 5, "a send has waited for a reader");
            slow_sends += u32::from(began.elapsed().as_secs() >= 1);
            assert_eq!((sent.packets + sent.dropped, sent.problem), (100, None));
        }
        arrived += queue.receive().unwrap().frames;
    }
    blocking::until_true("the eager reader has all", || {
        arrived += queue.receive().unwrap().frames;
        arrived == 20_000
    });
    // A sender that waited for the stuck reader would wait in every round once its ring is full.
    assert!(slow_sends < 10, "{slow_sends} sends took a second or longer");
}

#[test]
fn reports_an_interface_that_is_down_or_deleted() {
    let _network = enter_network();
    let analyzer = Analyzer::new();
    let batch = batch(&[frame(1, 60), frame(2, 60)]);
    let mut veth = veth(&analyzer);
    assert_eq!(veth.send(&all(&batch)).packets, 2);
    analyzer.shell(&format!("ip link set {MON} down"));
    let sent = veth.send(&all(&batch));
    assert_eq!((sent.packets, sent.dropped), (0, 2));
    assert!(
        sent.problem
            .as_ref()
            .unwrap()
            .contains("mon0 is down in the analyzer's"),
        "{sent:?}"
    );
    analyzer.shell(&format!("ip link set {MON} up"));
    let sent = veth.send(&all(&batch));
    assert_eq!((sent.packets, sent.problem), (2, None));
    analyzer.shell(&format!("ip link del {MON}"));
    for _ in 0..2 {
        let sent = veth.send(&all(&batch));
        assert_eq!((sent.packets, sent.dropped), (0, 2));
        assert!(
            sent.problem.as_ref().unwrap().contains("mon0 is gone"),
            "{sent:?}"
        );
    }
}

#[test]
fn a_feed_does_not_keep_its_namespace_alive() {
    let network = enter_network();
    let analyzer = Analyzer::new();
    let netns = analyzer.netns();
    let mut veth = create(&mon(), netns).unwrap();
    let end = veth.end().clone();
    drop(analyzer);
    blocking::until_true("the end here is gone", || {
        !network.shell("ls /sys/class/net").contains(end.as_str())
    });
    let problem = veth.idle().problem;
    assert!(problem.as_ref().unwrap().contains("mon0 is gone"), "{problem:?}");
}

#[test]
fn an_engine_feed_carries_all_frames_and_reports_problems() {
    const FRAMES: u32 = 5000;
    let network = enter_network();
    let analyzer = Analyzer::new();
    let engine = support::mirror_engine(&history(16 << 20));
    let veth = veth(&analyzer);
    let feed = engine
        .feed(MON.into(), &Default::default(), vec![Box::new(veth)])
        .unwrap();
    let mut reader = analyzer.reader();
    let queue = &mut reader.queues[0];
    let (far, mut from, mut numbers) = (far_sender(), queue.end(), Vec::new());
    let mut read = || {
        queue.receive().unwrap();
        let (seen, overrun) = rest(queue, &mut from);
        assert_eq!(overrun, 0);
        let untagged = |f: ReceivedFrame| [&f.bytes[..12], &f.bytes[16..]].concat();
        numbers.extend(seen.into_iter().map(|f| support::number_in(&untagged(f))));
        numbers.len()
    };
    for number in 0..FRAMES {
        far.send(&tagged(&frame(number, 60 + number as usize % 1400), 7))
            .unwrap();
        if number % 32 == 0 {
            std::thread::sleep(std::time::Duration::from_micros(200));
            read();
        }
    }
    blocking::until_true("all frames are at the analyzer", || read() == FRAMES as usize);
    assert!(numbers.into_iter().eq(0..FRAMES));
    let status = feed.status();
    assert_eq!(
        (status.packets, status.dropped),
        (u64::from(FRAMES), 0),
        "{status:?}"
    );
    // Without any traffic.
    analyzer.shell(&format!("ip link del {MON}"));
    blocking::until_true("the feed says what is wrong", || {
        feed.status().problem.is_some_and(|p| p.contains("mon0 is gone"))
    });
    drop(feed);
    blocking::until_true("the end here is gone", || {
        !network.shell("ip -o link").contains("trawlf")
    });
}

/// The reply to a [`datagram`].
fn reply(datagram: &[u8]) -> Vec<u8> {
    let mut reply = datagram.to_vec();
    reply[26..34].rotate_left(4);
    reply[34..38].rotate_left(2);
    reply
}

#[test]
fn conversations_stay_on_one_queue_of_the_analyzer() {
    const QUEUES: u32 = 4;
    const FLOWS: u32 = 50;
    let _network = enter_network();
    let analyzer = Analyzer::new();
    let tap = TapLink {
        queues: QUEUES,
        ..tap(1500)
    };
    let veth = Veth::create(&mon(), analyzer.netns(), tap).unwrap();
    let mut senders = [veth.try_clone().unwrap(), veth];
    let mut reader = analyzer.inside(|| support::try_mirror(MON, &history(8 << 20)).unwrap());
    assert_eq!(reader.queues.len(), QUEUES as usize);
    for number in 0..10 * FLOWS {
        let datagram = datagram(number);
        let pair = batch(&[datagram.clone(), reply(&datagram)]);
        let sent = senders[(number % FLOWS % 2) as usize].send(&all(&pair));
        assert_eq!((sent.packets, sent.problem), (2, None));
    }
    let (mut queue_of, mut arrived) = (BTreeMap::new(), 0);
    for (queue, ring) in reader.queues.iter_mut().enumerate() {
        let (mut at, mut last) = (ring.end(), BTreeMap::new());
        drain(ring);
        for frame in rest(ring, &mut at).0 {
            let number = payload_number(&frame.bytes);
            assert_eq!(*queue_of.entry(number % FLOWS).or_insert(queue), queue);
            assert!(
                last.insert(number % FLOWS, number)
                    .is_none_or(|last| last <= number)
            );
            arrived += 1;
        }
    }
    assert_eq!(arrived, 20 * FLOWS);
    let used: BTreeSet<_> = queue_of.values().collect();
    assert_eq!(used.len(), QUEUES as usize);
}

#[test]
fn a_loopback_can_be_fed() {
    const LOOPBACK_MTU: u32 = 65_536;
    let _network = enter_network();
    let analyzer = Analyzer::new();
    let mut veth = Veth::create(&mon(), analyzer.netns(), tap(LOOPBACK_MTU)).unwrap();
    let sent = veth.send(&all(&batch(&[frame(1, 65_000)])));
    assert_eq!((sent.packets, sent.problem), (1, None));
}

#[test]
fn drops_only_the_frame_that_is_too_long() {
    let _network = enter_network();
    let analyzer = Analyzer::new();
    let mut veth = veth(&analyzer);
    let frames = [frame(1, 60), frame(2, 20_000), frame(3, 60)];
    let sent = veth.send(&all(&batch(&frames)));
    assert_eq!((sent.packets, sent.dropped), (2, 1));
    assert!(sent.problem.unwrap().contains("20000 bytes"));
}

#[test]
fn a_rejected_feed_leaves_no_interface_behind() {
    let network = enter_network();
    let analyzer = Analyzer::new();
    let links = || network.shell("ip -o link | cut -d: -f2");
    let before = links();
    let create = |fd: OwnedFd| create(&mon(), fd).unwrap_err();

    let file = create(tempfile::tempfile().unwrap().into());
    assert!(
        matches!(file, FeedError::NotANetworkNamespace("no namespace at all")),
        "{file}"
    );
    let mount = create(File::open("/proc/self/ns/mnt").unwrap().into());
    assert!(
        matches!(
            mount,
            FeedError::NotANetworkNamespace("another kind of namespace")
        ),
        "{mount}"
    );

    analyzer.shell(&format!("ip link add {MON} type bridge"));
    let taken = create(analyzer.netns());
    assert!(
        matches!(&taken, FeedError::NameTaken(name) if *name == mon()),
        "{taken}"
    );
    analyzer.shell(&format!("ip link del {MON}"));

    // The file stays when the namespace has ended, and is no namespace any more.
    let path = analyzer.path();
    run(&["umount", &path]);
    let ended = create(File::open(&path).unwrap().into());
    assert!(matches!(ended, FeedError::NotANetworkNamespace(_)), "{ended}");
    assert_eq!(links(), before);
}

#[test]
fn each_feed_has_its_own_interfaces_and_deletes_them() {
    let network = enter_network();
    let analyzer = Analyzer::new();
    let first = veth(&analyzer);
    let second = create(&"mon1".parse().unwrap(), analyzer.netns()).unwrap();
    assert_eq!(
        (first.end().as_str(), second.end().as_str()),
        ("trawlf0", "trawlf1")
    );
    drop(first);
    let here = network.shell("ls /sys/class/net; ip -o link");
    assert!(!here.contains("trawlf0") && here.contains("trawlf1"), "{here}");
    let there = analyzer.shell("ip -o link");
    assert!(!there.contains("mon0") && there.contains("mon1"), "{there}");
}

/// Does something on a thread that has these capabilities alone.
fn with_capabilities<T: Send + 'static>(
    capabilities: CapabilitySet,
    work: impl FnOnce() -> T + Send + 'static,
) -> T {
    let sets = CapabilitySets {
        effective: capabilities,
        permitted: capabilities,
        inheritable: CapabilitySet::empty(),
    };
    let worker = std::thread::spawn(move || {
        set_capabilities(None, sets).unwrap();
        work()
    });
    worker.join().unwrap()
}

#[test]
fn a_feed_needs_only_net_admin_and_net_raw() {
    let network = enter_network();
    let analyzer = Analyzer::new();
    let netns = analyzer.netns();
    let enough = CapabilitySet::NET_ADMIN | CapabilitySet::NET_RAW;
    let sent = with_capabilities(enough, move || {
        create(&mon(), netns).unwrap().send(&all(&batch(&[frame(1, 60)])))
    });
    assert_eq!((sent.packets, sent.problem), (1, None));
    assert!(!network.shell("ip -o link").contains("trawlf"));
    for (capabilities, step) in [
        (CapabilitySet::NET_RAW, "make a veth pair"),
        (CapabilitySet::NET_ADMIN, "open a packet socket"),
    ] {
        let netns = analyzer.netns();
        let refused = with_capabilities(capabilities, move || create(&mon(), netns).unwrap_err());
        assert!(
            matches!(refused, FeedError::NotPermitted { step: s } if s == step),
            "{refused}"
        );
        assert!(!network.shell("ip -o link").contains("trawlf"));
    }
}

#[test]
fn a_feed_works_within_the_namespace_of_captured() {
    let network = enter_network();
    let own = File::open("/proc/thread-self/ns/net").unwrap();
    let veth = create(&mon(), own.into()).unwrap();
    assert!(network.shell("ip -o link").contains("mon0@trawlf0"));
    drop(veth);
}

/// Set in the process that is to be killed: the namespace of the analyzer.
const KEEP_OPEN: &str = "TRAWL_TEST_KEEPS_A_FEED";

#[test]
fn deletes_only_leftovers_of_killed_daemons() {
    if let Ok(path) = std::env::var(KEEP_OPEN) {
        let _veth = create(&mon(), File::open(path).unwrap().into()).unwrap();
        println!("\nready");
        std::thread::sleep(std::time::Duration::from_secs(60));
        return;
    }
    let network = enter_network();
    let (killed, living) = (Analyzer::new(), Analyzer::new());
    let ours = veth(&living);
    network.shell("ip link add trawlf7 type veth peer name theirs0");
    let test = "feed::deletes_only_leftovers_of_killed_daemons";
    let mut command = Command::new(std::env::current_exe().unwrap());
    command
        .args(["--exact", test, "--nocapture"])
        .env(KEEP_OPEN, killed.path())
        .stdout(Stdio::piped());
    let mut child = KillOnDrop::spawn(&mut command);
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
    assert!(lines.any(|line| line.unwrap() == "ready"));
    assert_eq!(
        feed::clean_leftovers().unwrap(),
        Vec::<String>::new(),
        "of a living process"
    );
    child.kill().unwrap();
    child.wait().unwrap();
    assert!(killed.shell("ip -o link").contains(MON));
    assert_eq!(feed::clean_leftovers().unwrap(), ["trawlf1"]);
    assert!(!killed.shell("ip -o link").contains(MON));
    assert!(living.shell("ip -o link").contains(MON));
    assert!(network.shell("ip -o link").contains("trawlf7"));
    drop(ours);
}
