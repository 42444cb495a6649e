//! A history that is asked for by time, or sized from the memory.

use trawl_control::{Attach, Capture};

use crate::support::*;

#[tokio::test(flavor = "multi_thread")]
async fn history_by_time_keeps_new_packets_and_lets_old_ones_go() {
    let host = TestHost::new();
    let _daemon = host.daemon_with(&["--history-time=2s", "--history=32Mi"]);
    let client = host.client();
    let attachment = attach(&client, mirror(NEAR)).await;
    let young = attachment.status().history.unwrap();
    assert_eq!(
        (young.max_age_ms, young.budget_bytes >> 20, young.is_full),
        (Some(2000), 32, false)
    );
    host.send_flows(100);
    let sent_ns = trawl_dataplane::clock::realtime_ns();
    let far = host.sender(FAR);
    let status = wait_for(&client, "the first packets have left", |status| {
        far.send(&frame(0, 7, 1400)).unwrap();
        status
            .history
            .is_some_and(|history| history.complete_from_ns > sent_ns)
    })
    .await;
    let reach_ns = status.history_reach_ns(trawl_dataplane::clock::realtime_ns());
    assert!(reach_ns >= Some(2_000_000_000), "{status:?}");
    let past = Capture {
        pre_trigger_ms: 60_000,
        ..capture("t", "", 1)
    };
    let (_, packets) = start(&client, past, host.path("f")).await.unwrap().ended().await;
    assert!(!packets.is_empty() && packets.iter().all(|packet| packet.stamp_ns > sent_ns));
}

#[tokio::test(flavor = "multi_thread")]
async fn history_without_a_size_follows_the_limit_of_the_cgroup() {
    // A stated size wins, even if it equals the default.
    for (arguments, history_from_memory, mib) in [
        (&[][..], false, 64),
        (&[], true, 128),
        (&["--history=auto"], false, 128),
        (&["--history-time=1m"], false, 128),
        (&["--history=64Mi"], true, 64),
    ] {
        let (host, cgroup) = (TestHost::new(), Cgroup::with_memory_limit(512 << 20));
        let mut command = host.daemon_command(arguments);
        cgroup.enter(&mut command);
        let _daemon = host.start_daemon(command);
        let request = Attach {
            history_from_memory,
            ..Attach::new(tap("t"), mirror(NEAR))
        };
        let attachment = host.client().attach(request).await.unwrap();
        assert_eq!(
            attachment.status().history.unwrap().budget_bytes >> 20,
            mib,
            "{arguments:?}"
        );
    }
}
