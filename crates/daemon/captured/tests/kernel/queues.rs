//! Interfaces with several receive queues: their packets are in one order, and silent queues cost nothing.

use std::process::Command;
use std::time::Duration;

use rustix::thread::{CpuSet, sched_setaffinity};
use trawl_control::{AttachmentStatus, Capture, Client};
use trawl_traffic::sender::packet::PacketSender;

use crate::support::*;

const EXCHANGES: u32 = 3_000;

/// A TCP segment of a conversation between a client and port 80, with its number in the IP header.
fn segment(from_client: bool, (sequence, acknowledged): (u32, u32), payload: usize) -> Vec<u8> {
    let mut f = frame(0, 80, 54 + payload);
    f.truncate(54 + payload);
    let (client, server) = ([10, 0, 0, 1], [10, 0, 0, 2]);
    let ends = if from_client {
        [client, server]
    } else {
        [server, client]
    };
    let ports = if from_client { [4000u16, 80] } else { [80, 4000] };
    f[16..18].copy_from_slice(&(40 + payload as u16).to_be_bytes());
    f[23] = 6;
    f[26..34].copy_from_slice(&ends.concat());
    f[34..36].copy_from_slice(&ports[0].to_be_bytes());
    f[36..38].copy_from_slice(&ports[1].to_be_bytes());
    f[38..42].copy_from_slice(&sequence.to_be_bytes());
    f[42..46].copy_from_slice(&acknowledged.to_be_bytes());
    f[46..50].copy_from_slice(&[0x50, 0x18, 0xff, 0xff]);
    f
}

/// Makes this thread send to one receive queue: a veth picks it by the sending CPU.
fn send_to_queue(queue: usize) {
    let mut set = CpuSet::new();
    set.set(queue);
    sched_setaffinity(None, &set).unwrap();
}

/// Sends a conversation whose directions arrive at different queues.
fn converse(far: &PacketSender) {
    const PAYLOAD: u32 = 700;
    for exchange in 0..EXCHANGES {
        let sequence = 1 + exchange * PAYLOAD;
        send_to_queue(0);
        far.send(&segment(true, (sequence, 1), PAYLOAD as usize)).unwrap();
        send_to_queue(1);
        far.send(&segment(false, (1, sequence + PAYLOAD), 0)).unwrap();
    }
}

/// Ends a capture when so many packets have arrived, and returns them all.
async fn finish(client: &Client, running: Running, count: u32) -> Vec<Packet> {
    let arrived = |s: &AttachmentStatus| s.counters.packets >= u64::from(count);
    wait_for(client, "all packets have arrived", arrived).await;
    running.cancel.cancel().unwrap();
    let (ended, packets) = running.ended().await;
    let lost = (ended.balance.lost_ring, ended.balance.lost_history);
    assert_eq!((packets.len(), lost), (count as usize, (Some(0), 0)));
    packets
}

#[tokio::test(flavor = "multi_thread")]
async fn a_conversation_over_two_queues_is_captured_without_retransmissions() {
    let host = TestHost::with_queues(2, 1500);
    let _daemon = host.daemon();
    let client = host.client();
    let _attachment = attach(&client, mirror(NEAR)).await;
    let running = start(&client, capture("t", "tcp", 60_000), host.path("f"))
        .await
        .unwrap();
    let sender = host
        .namespace
        .spawn(|| converse(&PacketSender::open(FAR, true).unwrap()));
    sender.join().unwrap();
    let path = running.path.clone();
    finish(&client, running, 2 * EXCHANGES).await;
    let queues = status_of(&client, "t").await.queues;
    let each = queues.iter().map(|q| q.counters.packets).collect::<Vec<_>>();
    assert_eq!(each, [u64::from(EXCHANGES); 2]);
    let mut tshark = Command::new("tshark");
    let tshark = tshark.args(["-n", "-Y", "tcp.analysis.flags", "-r"]).arg(path);
    let flagged = String::from_utf8(tshark.output().unwrap().stdout).unwrap();
    assert_eq!(flagged, "", "{} segments look wrong", flagged.lines().count());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_busy_queue_loses_nothing_beside_a_silent_one() {
    const FRAMES: u32 = 20_000;
    const HISTORY: u64 = 4 << 20;
    let host = TestHost::with_queues(2, 1500);
    let _daemon = host.daemon_with(&["--node-threads", "2", "--history", "4Mi"]);
    for (source, name) in both_sources().into_iter().zip(["mirror", "node"]) {
        let client = host.client();
        let attachment = attach(&client, source).await;
        let running = start(&client, capture("t", "", 60_000), host.path(name))
            .await
            .unwrap();
        let path = running.path.clone();
        let sender = host.namespace.spawn(move || {
            let far = PacketSender::open(FAR, true).unwrap();
            send_to_queue(0);
            for number in 0..FRAMES {
                far.send(&frame(number, 53, 1400)).unwrap();
                if number % 100 == 0 {
                    let written = || path.metadata().unwrap().len();
                    let sent = u64::from(number) * 1400;
                    blocking::until_true("the history has room", || sent < written() + HISTORY / 8);
                }
            }
        });
        sender.join().unwrap();
        let packets = finish(&client, running, FRAMES).await;
        assert!(packets.iter().map(number_of).eq(0..FRAMES), "{name}");
        drop(attachment);
    }
}

/// Sends frames to the first of two queues, and every hundredth to the second. By AF_PACKET it is chosen by the flow.
fn send_unevenly(count: u32) {
    let far = PacketSender::open(FAR, true).unwrap();
    for number in 0..count {
        let port = if number % 100 == 0 {
            std::thread::sleep(Duration::from_millis(3));
            send_to_queue(1);
            1000 + (number / 100 % 97) as u16
        } else {
            send_to_queue(0);
            53
        };
        far.send(&frame(number, port, 1400)).unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_whole_history_of_uneven_queues_is_captured_in_order() {
    const FRAMES: u32 = 20_000;
    let host = TestHost::with_queues(2, 1500);
    let _daemon = host.daemon_with(&["--node-threads", "2", "--history", "32Mi"]);
    for (source, name) in both_sources().into_iter().zip(["mirror", "node"]) {
        let client = host.client();
        let attachment = attach(&client, source).await;
        host.namespace.spawn(|| send_unevenly(FRAMES)).join().unwrap();
        let arrived = |s: &AttachmentStatus| s.counters.packets == u64::from(FRAMES);
        wait_for(&client, "all packets have arrived", arrived).await;
        // Beside traffic the oldest packets are left out.
        tokio::time::sleep(Duration::from_millis(100)).await;
        // Each may hold half of what one alone may hold.
        let mut captures = Vec::new();
        for number in 0..2 {
            let everything = Capture {
                pre_trigger_ms: 300_000,
                ..capture("t", "", 200)
            };
            let path = host.path(&format!("{name}{number}"));
            captures.push(start(&client, everything, path).await.unwrap());
        }
        for capture in captures {
            let (ended, packets) = capture.ended().await;
            assert_eq!(ended.balance.lost_history, 0, "{name}");
            let count = packets.len() as u32;
            assert!(count > 8_000, "{name}: {count} packets are not the whole history");
            assert!(packets.iter().map(number_of).eq(FRAMES - count..FRAMES), "{name}");
        }
        drop(attachment);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn silent_queues_sleep_while_a_capture_runs() {
    let host = TestHost::with_queues(16, 1500);
    let daemon = host.daemon();
    let client = host.client();
    let _attachment = attach(&client, mirror(NEAR)).await;
    let running = start(&client, capture("t", "", 60_000), host.path("f"))
        .await
        .unwrap();
    let before = receive_thread_sleeps(&daemon);
    tokio::time::sleep(Duration::from_secs(1)).await;
    let silent = receive_thread_sleeps(&daemon) - before;
    assert!((1..16 * 20).contains(&silent), "{silent} wake-ups in a second");
    running.cancel.cancel().unwrap();
    running.ended().await;
}
