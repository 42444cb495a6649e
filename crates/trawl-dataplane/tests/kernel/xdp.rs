//! What only AF_XDP does.

use std::time::Duration;

use trawl_control::CaptureMode;
use trawl_dataplane::clock;
use trawl_dataplane::ring::RingOptions;
use trawl_dataplane::ring::queue::{Position, Queue};

use crate::support::*;

#[test]
fn held_bytes_outlive_their_ring_but_free_the_queue() {
    let _network = enter_network();
    let far = far_sender();
    let mut opened = mirror(&history(0));
    let queue = &mut opened.queues[0];
    let mut at = queue.end();
    far.send(&frame(7, 200)).unwrap();
    receive(queue, 1);
    let mut held = Vec::new();
    queue.visit(&mut at, 1, &mut |f| assert!(f.hold(150, &mut held)));
    let memory = queue.memory();
    drop(opened);
    let mut again = mirror(&history(0));
    assert_eq!(again.mode, CaptureMode::Copy);
    for i in 0..20_000 {
        far.send(&frame(i, 200)).unwrap();
        again.queues[0].receive().unwrap();
    }
    assert_eq!(memory.bytes(&held[0]), &frame(7, 200)[..150]);
}

#[test]
fn a_held_frame_is_never_overwritten() {
    let _network = enter_network();
    let mut opened = mirror(&history(8 << 20));
    let queue = &mut opened.queues[0];
    let memory = queue.memory();
    let mut at = queue.end();
    let (mut held, mut numbers) = (Vec::new(), Vec::new());
    receive_while(queue, send(0..4000, 500));
    // Every third frame, every ninth of them twice.
    queue.visit(&mut at, 4000, &mut |f| {
        let number = number_in(f.bytes);
        for _ in 0..match number % 9 {
            0 => 2,
            3 | 6 => 1,
            _ => 0,
        } {
            assert!(f.hold(500, &mut held));
            numbers.push(number);
        }
    });
    assert_eq!(receive_while(queue, send(4000..60_000, 400)), 56_000);
    for (held, number) in held.iter().zip(&numbers) {
        assert_eq!(memory.bytes(held), frame(*number, 500));
    }
    // In any order, and the doubly held ones only with their second return.
    while held.len() > numbers.len() / 2 {
        let mut some = held.split_off(held.len() - held.len() / 3);
        some.reverse();
        queue.release_held(&mut some);
        assert!(some.is_empty());
        receive_while(queue, send(0..10_000, 300));
        for (held, number) in held.iter().zip(&numbers) {
            assert_eq!(memory.bytes(held), frame(*number, 500));
        }
    }
    queue.release_held(&mut held);
    assert_eq!(queue.losses().unwrap().ring, Some(0));
    let all = receive_while(queue, send(0..30_000, 300));
    let history = queue.history();
    assert_eq!((all, history.packets), (30_000, history.budget_bytes / 2048));
}

#[test]
fn limits_held_buffers_to_keep_receiving() {
    let _network = enter_network();
    let mut opened = mirror(&history(0));
    let queue = &mut opened.queues[0];
    let mut at = queue.end();
    let mut held = Vec::new();
    for round in 0..20 {
        assert_eq!(receive_while(queue, send(0..1000, 60)), 1000);
        queue.visit(&mut at, 1000, &mut |f| {
            let _ = f.hold(60, &mut held);
        });
        assert_eq!(held.len(), queue.max_held().min(1000 * (round + 1)));
    }
    assert_eq!(queue.losses().unwrap().ring, Some(0));
}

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
fn receives_and_holds_multi_buffer_frames_in_driver_mode() {
    let _network = enter_network_with(&["mtu", "9000"], &["mtu", "9000"]);
    let mut opened = mirror(&history(32 << 20));
    assert_eq!(opened.mode, CaptureMode::Copy, "{:?}", opened.refusals);
    let queue = &mut opened.queues[0];
    let memory = queue.memory();
    let far = far_sender();
    let length = |n: u32| [60, 3000, 3824, 3825, 9014, 1514][n as usize % 6];
    let mut at = queue.end();
    let (mut held, mut frames) = (Vec::new(), 0);
    for n in 0..30_000 {
        far.send(&frame(n, length(n))).unwrap();
        frames += queue.receive().unwrap().frames;
        if n < 600 {
            queue.visit(&mut at, 10, &mut |f| {
                let start = held.len();
                assert!(f.hold(f.len(), &mut held));
                assert_eq!(held.len() - start, 1 + f.more.len());
            });
        }
    }
    frames += drain(queue);
    let losses = queue.losses().unwrap();
    assert_eq!(
        (frames, losses.ring, losses.offered),
        (30_000, Some(0), Some(30_000))
    );

    let bytes: Vec<u8> = held.iter().flat_map(|h| memory.bytes(h).to_vec()).collect();
    let sent: Vec<u8> = (0..)
        .flat_map(|n| frame(n, length(n)))
        .take(bytes.len())
        .collect();
    assert!(bytes.len() > 1_000_000 && bytes == sent);
    queue.release_held(&mut held);

    let history = queue.history();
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
    assert!(opened.refusals[0].starts_with("zero-copy: cannot "));
    assert!(opened.refusals[1].starts_with("copy: cannot "));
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
        error.contains("another program holds the interface: find it with"),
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
    assert_eq!(queue.batch_delay(), None);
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
fn memory_stays_within_budget_and_reserve() {
    let _network = enter_network();
    let mut opened = mirror(&history(48 << 20));
    let queue = &mut opened.queues[0];
    far_sender().send(&frame(1, 100)).unwrap();
    receive(queue, 1);
    let mut place = 0;
    queue.visit(&mut Position::default(), 1, &mut |f| {
        place = f.bytes.as_ptr() as usize;
    });
    // In the list of mappings: "first-last rights ...", then lines like "Rss: 12 kB".
    let list = std::fs::read_to_string("/proc/self/smaps").unwrap();
    let mut lines = list.lines().skip_while(|line| {
        let range = line.split(' ').next().unwrap_or_default().split_once('-');
        let ends = range.map(|(a, b)| (usize::from_str_radix(a, 16), usize::from_str_radix(b, 16)));
        !matches!(ends, Some((Ok(first), Ok(last))) if (first..last).contains(&place))
    });
    let resident = lines.find_map(|line| line.strip_prefix("Rss:")).unwrap();
    let resident: u64 = resident.trim().trim_end_matches(" kB").parse().unwrap();
    assert_eq!(queue.history().budget_bytes, 48 << 20);
    assert!((48 << 10..=80 << 10).contains(&resident), "{resident} KiB");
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
    assert!(error.contains("another program holds the interface"), "{error}");
}
