//! What only AF_XDP does.

use std::time::Duration;

use trawl_control::CaptureMode;
use trawl_dataplane::clock;
use trawl_dataplane::ring::RingOptions;
use trawl_dataplane::ring::history::Position;

use crate::support::*;

#[test]
fn the_queues_together_receive_every_frame_once() {
    let _network = enter_network_with(
        &["numrxqueues", "2", "numtxqueues", "2"],
        &["numrxqueues", "2", "numtxqueues", "2"],
    );
    let mut opened = mirror(&history(128 << 20));
    assert_eq!((opened.queues.len(), opened.mode), (2, CaptureMode::Copy));
    let sender = send_flows(20_000);
    let mut counts = [0; 2];
    while !sender.is_finished() || counts.iter().sum::<u64>() < 20_000 {
        for (count, queue) in counts.iter_mut().zip(&mut opened.queues) {
            *count += queue.receive().unwrap().frames;
        }
    }
    let losses: Vec<_> = opened.queues.iter_mut().map(|q| q.losses().unwrap()).collect();
    assert_eq!(
        losses.iter().map(|l| l.offered).collect::<Vec<_>>(),
        counts.map(Some)
    );
    // The interface's own losses are told once.
    assert_eq!(losses.iter().map(|l| l.nic).collect::<Vec<_>>(), [Some(0), None]);
    let mut numbers = Vec::new();
    for queue in &mut opened.queues {
        let (seen, _) = rest(queue, &mut Position::default());
        let mine: Vec<_> = seen.iter().map(|s| payload_number(&s.bytes)).collect();
        assert!(mine.len() > 1000 && mine.is_sorted());
        numbers.extend(mine);
    }
    numbers.sort_unstable();
    assert!(numbers == (0..20_000).collect::<Vec<_>>());
}

#[test]
fn a_frame_without_socket_passes_on_unchanged() {
    let _network = enter_network_with(
        &["numrxqueues", "2", "numtxqueues", "2"],
        &["numrxqueues", "2", "numtxqueues", "2"],
    );
    let mut opened = mirror(&history(0));
    let mut beside = node(&history(0));
    drop(opened.queues.pop());
    // A child process of another test has a copy of the socket until its exec.
    std::thread::sleep(Duration::from_millis(300));
    send_flows(1000).join().unwrap();
    let mut passed = Vec::new();
    let (mut taken, mut places) = (0, vec![Position::default(); beside.queues.len()]);
    blocking::until_true("every frame is in one of both places", || {
        taken += opened.queues[0].receive().unwrap().frames;
        for (queue, at) in beside.queues.iter_mut().zip(&mut places) {
            queue.receive().unwrap();
            passed.extend(rest(queue, at).0);
        }
        taken + passed.len() as u64 == 1000
    });
    assert!(taken > 100 && passed.len() > 100, "{taken} taken");
    for seen in passed {
        assert_eq!(seen.bytes, datagram(payload_number(&seen.bytes)));
    }
}

#[test]
fn receives_multi_buffer_frames_in_driver_mode() {
    let _network = enter_network_with(&["mtu", "9000"], &["mtu", "9000"]);
    let mut opened = mirror(&history(32 << 20));
    assert_eq!(opened.mode, CaptureMode::Copy, "{:?}", opened.refusals);
    let queue = &mut opened.queues[0];
    let far = far_sender();
    let length = |n: u32| [60, 3000, 3824, 3825, 9014, 1514][n as usize % 6];
    let mut at = queue.end();
    let mut frames = 0;
    for n in 0..30_000 {
        far.send(&frame(n, length(n))).unwrap();
        frames += queue.receive().unwrap().frames;
    }
    frames += drain(queue);
    let losses = queue.losses().unwrap();
    assert_eq!(
        (frames, losses.ring, losses.offered),
        (30_000, Some(0), Some(30_000))
    );

    let history = queue.state();
    let (seen, overrun) = rest(queue, &mut at);
    assert_eq!(seen.len() as u64, history.packets);
    for (n, seen) in ((30_000 - history.packets as u32)..).zip(&seen) {
        assert_eq!(seen.bytes, frame(n, length(n)));
        assert_eq!(seen.wire_length as usize, length(n));
    }
    assert!(overrun > 0);
    let sought = queue.seek(seen[1000].stamp_ns);
    assert_eq!(sought.number, 30_000 - history.packets + 1000);
}

#[test]
fn falls_back_to_generic_mode_and_explains_each_refusal() {
    let network = enter_network();
    network.ip(&["link", "add", "bridge0", "type", "bridge"]);
    network.ip(&["link", "set", NEAR, "master", "bridge0"]);
    network.ip(&["link", "set", "bridge0", "up"]);
    let mut opened = try_mirror("bridge0", &history(0)).unwrap();
    assert_eq!(opened.mode, CaptureMode::Generic);
    assert_eq!(opened.refusals.len(), 2, "{:?}", opened.refusals);
    assert!(opened.refusals[0].starts_with("zero-copy: "));
    assert!(opened.refusals[1].starts_with("copy: "));
    let queue = &mut opened.queues[0];
    let far = far_sender();
    let before = clock::realtime_ns();
    (0..100).for_each(|n| far.send(&frame(n, 300)).unwrap());
    receive(queue, 100);
    let (seen, _) = rest(queue, &mut Position::default());
    for (n, seen) in (0..).zip(&seen) {
        assert_eq!(seen.bytes, frame(n, 300));
        assert!(seen.stamp_ns + 200_000 > before);
    }
    assert!(seen.is_sorted_by_key(|s| s.stamp_ns));
}

#[test]
fn closing_the_ring_detaches_the_xdp_program() {
    let network = enter_network();
    let attached = || {
        network
            .shell(&format!("ip -d link show {NEAR}"))
            .contains("prog/xdp")
    };
    let opened = mirror(&history(0));
    assert!(attached());
    drop(opened.guard);
    assert!(!attached());
}

#[test]
fn leaves_a_foreign_xdp_program_attached_and_reports_it() {
    let network = enter_network();
    network.ip(&["link", "add", "other0", "type", "veth", "peer", "name", "other1"]);
    network.ip(&["link", "set", "other0", "up"]);
    let lender = try_mirror("other0", &history(0)).unwrap();
    let text = network.shell("ip -j link show other0");
    let id = text
        .split("\"id\":")
        .nth(1)
        .unwrap()
        .split(&[',', '}'])
        .next()
        .unwrap();
    network.shell(&format!("bpftool net attach xdpdrv id {id} dev {NEAR}"));
    let error = try_mirror(NEAR, &history(0)).unwrap_err().to_string();
    assert!(
        error.contains("another program uses the interface: find it with"),
        "{error}"
    );
    let still = network.shell(&format!("ip -d link show {NEAR}"));
    assert!(still.contains(&format!("prog/xdp id {id} ")), "{still}");
    drop(lender);
}

#[test]
fn receives_once_a_link_that_was_down_is_up() {
    let network = enter_network();
    // The other end notices it up to a second later, and drops what it sends before.
    let set = |wanted: &str, state: &str| {
        network.ip(&["link", "set", NEAR, wanted]);
        let read = format!("cat /sys/class/net/{FAR}/operstate");
        blocking::until_true("the other end notices it", || {
            network.shell(&read).trim() == state
        });
    };
    set("down", "lowerlayerdown");
    let mut opened = mirror(&history(0));
    set("up", "up");
    far_sender().send(&frame(1, 60)).unwrap();
    receive(&mut opened.queues[0], 1);
    // And again after it was cut.
    set("down", "lowerlayerdown");
    set("up", "up");
    far_sender().send(&frame(2, 60)).unwrap();
    receive(&mut opened.queues[0], 1);
}

#[test]
fn busy_polling_receives_every_frame() {
    let _network = enter_network();
    let options = RingOptions {
        busy_poll_us: Some(20),
        ..history(16 << 20)
    };
    let mut opened = mirror(&options);
    let queue = &mut opened.queues[0];
    assert_eq!(queue.ring.batch_delay(), None);
    assert_eq!(receive_while(queue, send(0..10_000, 100)), 10_000);
}

#[test]
fn a_deleted_interface_keeps_its_history_and_counters() {
    let network = enter_network();
    let mut opened = mirror(&history(16 << 20));
    let queue = &mut opened.queues[0];
    receive_while(queue, send(0..100, 100));
    network.ip(&["link", "del", NEAR]);
    assert_eq!(queue.receive().unwrap().frames, 0);
    assert_eq!(rest(queue, &mut Position::default()).0.len(), 100);
    let losses = queue.losses().unwrap();
    assert_eq!((losses.offered, losses.nic), (Some(100), None));
}

#[test]
fn a_frame_whose_buffers_arrive_in_two_calls_is_whole() {
    let _network = enter_network_with(&["mtu", "9000"], &["mtu", "9000"]);
    let mut opened = mirror(&history(32 << 20));
    let (queue, far) = (&mut opened.queues[0], far_sender());
    // Each has three buffers, and a call takes a power of two.
    (0..1000).for_each(|n| far.send(&frame(n, 9014)).unwrap());
    assert_eq!(receive(queue, 1000), 1000 * 9014);
    let (seen, _) = rest(queue, &mut Position::default());
    assert!((0..).zip(&seen).all(|(n, seen)| seen.bytes == frame(n, 9014)));
}

#[test]
fn opening_waits_for_a_ring_that_is_closing() {
    let _network = enter_network();
    let first = mirror(&history(0));
    let closing = std::thread::spawn(move || {
        std::thread::sleep(Duration::from_millis(700));
        drop(first);
    });
    let second = mirror(&history(0));
    assert_eq!((second.mode, second.refusals.len()), (CaptureMode::Copy, 1));
    closing.join().unwrap();
    // Of two that stay, the second is refused and says why.
    let error = try_mirror(NEAR, &history(0)).unwrap_err().to_string();
    assert!(error.contains("another program uses the interface"), "{error}");
}
