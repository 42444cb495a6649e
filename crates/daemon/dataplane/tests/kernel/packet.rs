//! What only AF_PACKET does.

use rustix::thread::{CpuSet, sched_getaffinity, sched_setaffinity};
use trawl_control::CaptureMode;
use trawl_dataplane::ring::RingOptions;
use trawl_dataplane::ring::history::Position;
use trawl_traffic::sender::packet::PacketSender;

use crate::support::*;

#[test]
fn fanout_delivers_every_frame_to_exactly_one_queue() {
    let _network = enter_network();
    let options = RingOptions {
        node_threads: 2,
        ..history(64 << 20)
    };
    let mut opened = node(&options);
    assert_eq!((opened.queues.len(), opened.mode), (2, CaptureMode::AfPacket));
    let sender = send_flows(40_000);
    let mut counts = [0; 2];
    for (count, queue) in counts.iter_mut().zip(&mut opened.queues) {
        *count = drain(queue);
    }
    sender.join().unwrap();
    let mut numbers = Vec::new();
    for (count, queue) in counts.iter_mut().zip(&mut opened.queues) {
        *count += drain(queue);
        assert_eq!(queue.losses().unwrap().offered, Some(*count));
        let (seen, _) = rest(queue, &mut Position::default());
        numbers.extend(seen.iter().map(|s| payload_number(&s.bytes)));
    }
    assert!(counts.iter().all(|c| *c > 1000), "{counts:?}");
    numbers.sort_unstable();
    assert!(numbers == (0..40_000).collect::<Vec<_>>());
}

#[test]
fn two_rings_on_one_interface_use_separate_fanout_groups() {
    let _network = enter_network();
    let options = RingOptions {
        node_threads: 2,
        ..history(0)
    };
    let (mut one, mut two) = (node(&options), node(&options));
    send_flows(1000).join().unwrap();
    for opened in [&mut one, &mut two] {
        assert_eq!(opened.queues.iter_mut().map(drain).sum::<u64>(), 1000);
    }
}

#[test]
fn captures_loopback_frames_once_and_sent_frames_too() {
    let network = enter_network();
    network.ip(&["link", "set", "lo", "up"]);
    let mut lo = node_at("lo", &history(0));
    let mut near = node(&history(0));
    let send = |name: &str| {
        let sender = PacketSender::open(name, false).unwrap();
        (0..200).for_each(|n| sender.send(&frame(n, 100)).unwrap());
    };
    send("lo");
    send(NEAR);
    for opened in [&mut lo, &mut near] {
        let queue = &mut opened.queues[0];
        receive(queue, 200);
        assert_eq!(queue.losses().unwrap().offered, Some(200));
        let (seen, _) = rest(queue, &mut Position::default());
        let numbers: Vec<_> = seen.iter().map(|s| number_in(&s.bytes)).collect();
        assert!(numbers == (0..200).collect::<Vec<_>>());
        let third = queue.seek(seen[150].stamp_ns);
        assert!(third.number <= 150);
    }
}

/// Sends on two CPUs, so that frames arrive on one while the other retires a block.
#[test]
fn full_history_loses_no_frames_from_two_cpus() {
    // Both senders together fill less than a quarter of the ring.
    const BURST: u64 = 2000;
    const ROUNDS: u64 = 100;
    let _network = enter_network();
    let mut opened = node(&history(8 << 20));
    let (queue, one) = (&mut opened.queues[0], frame(0, 1500));
    let send_on = |cpu, far: &PacketSender| {
        let mut cpus = CpuSet::new();
        cpus.set(cpu);
        sched_setaffinity(None, &cpus).unwrap();
        (0..BURST).for_each(|_| far.send(&one).unwrap());
    };
    let allowed = sched_getaffinity(None).unwrap();
    let cpus = (0..CpuSet::MAX_CPU).filter(|cpu| allowed.is_set(*cpu));
    let senders = Vec::from_iter(cpus.take(2).map(|cpu| (cpu, far_sender())));
    let mut arrived = 0;
    for _ in 0..ROUNDS {
        std::thread::scope(|scope| {
            for (cpu, far) in &senders {
                scope.spawn(|| send_on(*cpu, far));
            }
        });
        while let frames @ 1.. = queue.receive().unwrap().frames {
            arrived += frames;
        }
    }
    assert_eq!(queue.losses().unwrap().ring, Some(0));
    let sent = ROUNDS * BURST * senders.len() as u64;
    arrived += drain(queue);
    receive(queue, sent - arrived);
    assert_eq!(queue.losses().unwrap().offered, Some(sent));
}

#[test]
fn flood_does_not_overwrite_the_history_of_a_stalled_reader() {
    // Before and after the first block was recycled.
    for sent in [1000, 30_000] {
        let _network = enter_network();
        let mut opened = node(&history(8 << 20));
        let queue = &mut opened.queues[0];
        receive_while(queue, send(0..sent, 1000));
        let before = rest(queue, &mut Position::default());
        let (far, other) = (far_sender(), frame(u32::MAX, 1500));
        (0..40_000).for_each(|_| far.send(&other).unwrap());
        assert!(queue.losses().unwrap().ring > Some(0));
        assert!(
            rest(queue, &mut Position::default()) == before,
            "after {sent} frames"
        );
    }
}
