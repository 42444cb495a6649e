//! Size bounds, to the byte.

use trawl_control::{Capture, Source, StopReason};

use crate::support::*;

const LIMITS: usize = 200;
const AT_ONCE: usize = 10;

async fn random_limits_under_load(source: Source) {
    let host = TestHost::new();
    let _daemon = host.daemon();
    let client = host.client();
    let _attachment = attach(&client, source).await;
    let load = Load::start(&host, 40_000);
    let (mut random, mut tight) = (Random::new(), 0);
    for batch in 0..LIMITS / AT_ONCE {
        let mut running = Vec::new();
        for i in 0..AT_ONCE {
            let limit = random.between(1 << 20, (1 << 20) + 400_000);
            let request = Capture {
                max_size_bytes: limit,
                pre_trigger_ms: random.between(0, 50),
                ..capture("t", "", 60_000)
            };
            let path = host.path(&format!("{batch}-{i}"));
            running.push((start(&client, request, path).await.unwrap(), limit));
        }
        for (running, limit) in running {
            let path = running.path.clone();
            let (ended, packets) = running.ended().await;
            std::fs::remove_file(path).unwrap();
            assert_eq!(ended.stop_reason, StopReason::Size);
            assert!(ended.bytes <= limit, "{} over {limit}", ended.bytes);
            let b = ended.balance;
            assert_eq!(
                (b.lost_writer, b.lost_history),
                (1, 0),
                "the one that did not fit: {b:?}"
            );
            assert!(
                packets.iter().all(|p| p.bytes.len() == length_of(number_of(p))),
                "all are whole"
            );
            // Otherwise the packet that did not fit is unknown.
            if b.lost_ring == Some(0) {
                tight += 1;
                let next = number_of(packets.last().unwrap()) + 1;
                let block = 32 + length_of(next).next_multiple_of(4) as u64;
                assert!(
                    ended.bytes + block > limit,
                    "{} bytes and packet {next} of {block} would have fitted into {limit}",
                    ended.bytes
                );
            }
        }
    }
    load.stop();
    assert!(
        tight > LIMITS / 2,
        "only {tight} of {LIMITS} files could be judged to the byte"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn random_size_limits_are_exact_on_a_mirror_interface() {
    random_limits_under_load(mirror(NEAR)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn random_size_limits_are_exact_on_a_node_interface() {
    random_limits_under_load(node(NEAR)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn full_capture_of_a_node_leaves_room_for_pod_names() {
    let host = TestHost::new();
    let _daemon = host.daemon_with(&["--pod-names"]);
    let client = host.client();
    let _attachment = attach(&client, node(NEAR)).await;
    let load = Load::start(&host, 40_000);
    let request = Capture {
        max_size_bytes: 1 << 20,
        ..capture("t", "", 60_000)
    };
    let (ended, _) = start(&client, request, host.path("full"))
        .await
        .unwrap()
        .ended()
        .await;
    load.stop();
    assert!((990 << 10..=992 << 10).contains(&ended.bytes), "{ended:?}");
}
