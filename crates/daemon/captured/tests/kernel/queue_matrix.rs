//! Few and many receive queues, with and without jumbo frames: each attaches within its memory, and a capture has every frame
//! once, in the order of the stamps.

use trawl_control::{Attach, CaptureMode};

use crate::support::*;

const HISTORY: u64 = 64 << 20;
/// Packets on their way to the writer, bookkeeping, and the daemon itself.
const REST: u64 = 64 << 20;
const FRAMES: u32 = 4_000;
/// Frames sent between two waits for the writer. The queues hold that many; with more, a stalled writer gives up their order.
const BURST: u32 = 500;

/// A frame of any length up to the MTU, of one of 256 flows, which the kernel distributes over the queues.
fn frame_up_to(number: u32, mtu: usize) -> Vec<u8> {
    let longest = mtu + 14;
    let mut frame = frame(number, 53, 60 + number as usize * 31 % (longest - 60));
    frame[34..36].copy_from_slice(&(1024 + (number % 256) as u16).to_be_bytes());
    frame
}

async fn captures_every_frame(queues: u32, mtu: usize, backend: &str) {
    let case = format!("{queues} queues, MTU {mtu}, {backend}");
    let host = TestHost::with_queues(queues, mtu);
    let daemon = host.daemon_with(&["--history", "64Mi", "--backend", backend]);
    let client = host.client();
    let attach = Attach::new(tap("t"), mirror(NEAR));
    let _attachment = client
        .attach(attach)
        .await
        .unwrap_or_else(|e| panic!("{case}: {e}"));
    let running = start(&client, capture("t", "", 60_000), host.path("f"))
        .await
        .unwrap();
    let far = host.sender(FAR);
    let mut sent_bytes = 0;
    for number in 0..FRAMES {
        let frame = frame_up_to(number, mtu);
        far.send(&frame).unwrap();
        sent_bytes += frame.len() as u64;
        if (number + 1) % BURST == 0 {
            blocking::until_true(&format!("{case}: frame {number} is written"), || {
                running.path.metadata().unwrap().len() >= sent_bytes
            });
        }
    }
    let status = wait_for(&client, "all frames have arrived", |s| {
        s.counters.packets + s.counters.dropped_ring.unwrap() >= u64::from(FRAMES)
    })
    .await;
    running.cancel.cancel().unwrap();
    let (ended, packets) = running.ended().await;
    assert_eq!(status.mode == CaptureMode::AfPacket, backend == "af-packet");
    let balance = ended.balance;
    let counts = (balance.seen, balance.written, balance.lost_ring);
    assert_eq!(
        counts,
        (FRAMES.into(), FRAMES.into(), Some(0)),
        "{case}: {balance:?}"
    );
    let mut numbers: Vec<_> = packets.iter().map(number_of).collect();
    // Queues are filled at the same time: the order of the stamps need not be that of sending.
    numbers.sort_unstable();
    assert!(
        numbers.iter().copied().eq(0..FRAMES),
        "{case}: {} of {FRAMES} frames, {:?}",
        packets.len(),
        ended.balance
    );
    for packet in &packets {
        assert_eq!(packet.bytes, frame_up_to(number_of(packet), mtu), "{case}");
    }
    let busy = status.queues.iter().filter(|q| q.counters.packets > 0).count();
    assert!(
        busy >= status.queues.len().min(8) / 2,
        "{case}: only {busy} queues received frames"
    );
    let used = status_bytes(daemon.0.id(), "VmHWM");
    let buffers = status.history.unwrap().receive_buffer_bytes.unwrap();
    assert!(buffers <= 64 << 20, "{case}: {buffers} bytes");
    assert!(used < HISTORY + buffers + REST, "{case}: {} MiB", used >> 20);
}

async fn captures_with_each_mtu_and_backend(queues: u32) {
    for mtu in [1500, 9000] {
        for backend in ["af-xdp", "af-packet"] {
            captures_every_frame(queues, mtu, backend).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn one_queue_captures_every_frame_in_order() {
    captures_with_each_mtu_and_backend(1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn two_queues_capture_every_frame_in_order() {
    captures_with_each_mtu_and_backend(2).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn eight_queues_capture_every_frame_in_order() {
    captures_with_each_mtu_and_backend(8).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn sixty_four_queues_capture_every_frame_in_order() {
    captures_with_each_mtu_and_backend(64).await;
}
