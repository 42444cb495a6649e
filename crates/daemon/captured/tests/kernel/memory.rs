//! The memory of attachments: only the receive buffers depend on the number of queues, and all is never more than the limit of the daemon.

use std::process::Command;

use trawl_control::{Attach, ErrorCode, Source};

use crate::support::*;

fn daemon_in(host: &TestHost, cgroup: &Cgroup, arguments: &[&str]) -> Daemon {
    let mut command: Command = host.daemon_command(arguments);
    cgroup.enter(&mut command);
    host.start_daemon(command)
}

#[tokio::test(flavor = "multi_thread")]
async fn many_queues_fit_into_the_shipped_memory_limit() {
    let host = TestHost::with_queues(64, 1500);
    let cgroup = Cgroup::with_memory_limit(shipped_mebibytes("limits: {memory:"));
    let history = format!("--history={}", shipped("--history="));
    let _daemon = daemon_in(&host, &cgroup, &[&history]);
    let client = host.client();
    let _attachment = attach(&client, mirror(NEAR)).await;
    host.sender(FAR).send(&frame(1, 53, 200)).unwrap();
    let status = wait_for(&client, "the frame is received", |s| s.counters.packets == 1).await;
    assert_eq!(status.queues.len(), 64);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_attachment_beyond_the_memory_limit_is_refused_and_others_go_on() {
    let host = TestHost::new();
    host.add_link_with_queues(("near1", "far1"), 64, 1500);
    let cgroup = Cgroup::with_memory_limit(200 << 20);
    let _daemon = daemon_in(&host, &cgroup, &["--history=64Mi"]);
    let client = host.client();
    let _attachment = attach(&client, mirror(NEAR)).await;
    let large = |source| Attach::new(tap("large"), source);
    host.shell("ethtool -K near1 gro on");
    let changes = LinkMonitor::start(&host, "near1");
    let refusal = refusal(client.attach(large(mirror("near1"))).await);
    assert_eq!(
        changes.finish(),
        "",
        "a NIC that cannot be attached is left alone"
    );
    assert_eq!(refusal.code, ErrorCode::InterfaceUnavailable);
    assert!(
        refusal
            .message
            .contains("the memory limit of this process, 200 MiB, leaves"),
        "{refusal:?}"
    );
    // Rings of AF_PACKET are memory of the kernel, which no cgroup is charged for. Only the history has to fit.
    let small = Attach {
        history_bytes: Some(8 << 20),
        ..large(node("near1"))
    };
    let _other = client.attach(small).await.unwrap();
    host.sender(FAR).send(&frame(1, 53, 200)).unwrap();
    wait_for(&client, "the frame is received", |s| s.counters.packets == 1).await;
}

/// Resident memory of a daemon that has attached this source, without the receive buffers that it reports, in bytes.
async fn resident_memory(queues: u32, source: Source) -> u64 {
    let host = TestHost::with_queues(queues, 1500);
    let threads = format!("--node-threads={queues}");
    let daemon = host.daemon_with(&["--history=64Mi", &threads]);
    let client = host.client();
    let _attachment = attach(&client, source).await;
    let status = wait_for(&client, "all queues report", |s| s.history.is_some()).await;
    assert_eq!(status.queues.len(), queues as usize);
    let buffers = status.history.unwrap().receive_buffer_bytes.unwrap();
    assert!((32 << 20..=64 << 20).contains(&buffers), "{buffers} bytes");
    status_bytes(daemon.0.id(), "VmRSS") - buffers
}

#[tokio::test(flavor = "multi_thread")]
async fn only_receive_buffers_grow_with_the_number_of_queues() {
    for source in both_sources() {
        let mut used = Vec::new();
        for queues in [1, 8, 64] {
            used.push(resident_memory(queues, source.clone()).await >> 20);
        }
        println!("{source:?}: {used:?} MiB with 1, 8 and 64 queues");
        let (least, most) = (used.iter().min().unwrap(), used.iter().max().unwrap());
        assert!(most - least <= 8, "{used:?} MiB");
    }
}
