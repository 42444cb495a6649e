//! Taps with several interfaces: a network TAP delivers each direction on its own NIC.

use trawl_control::{Attach, Attachment, Capture, Client, ErrorCode, Source, StopReason};
use trawl_traffic::sender::packet::PacketSender;

use crate::support::*;

const SECOND: &str = "near1";
const SECOND_FAR: &str = "far1";

/// The second link has three queues, and the first has one.
fn host() -> TestHost {
    let host = TestHost::new();
    host.add_link_with_queues((SECOND, SECOND_FAR), 3, 1500);
    host
}

fn request(name: &str, source: Source, additional: &[&str]) -> Attach {
    Attach {
        additional_interfaces: additional.iter().map(|name| (*name).into()).collect(),
        ..Attach::new(tap(name), source)
    }
}

async fn attach_both(client: &Client, source: Source) -> Attachment {
    client.attach(request("t", source, &[SECOND])).await.unwrap()
}

/// Sends numbered frames of many flows, on the two links in turns.
fn send(host: &TestHost, numbers: std::ops::Range<u32>) {
    let senders: [PacketSender; 2] = [FAR, SECOND_FAR].map(|far| host.sender(far));
    numbers.for_each(|number| senders[number as usize % 2].send(&frame_of_flow(number)).unwrap());
}

fn numbers(packets: &[Packet]) -> Vec<u32> {
    packets.iter().map(number_of).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn history_and_live_packets_of_both_directions_are_merged_in_order() {
    for (source, backend) in [
        (mirror(NEAR), "af-xdp"),
        (mirror(NEAR), "af-packet"),
        (node(NEAR), "af-packet"),
    ] {
        let host = host();
        let (_daemon, client) = (host.daemon_with(&["--backend", backend]), host.client());
        let _attachment = attach_both(&client, source).await;
        send(&host, 0..400);
        wait_for_frames(&client, 400).await;
        let past = Capture {
            pre_trigger_ms: 60_000,
            ..capture("t", "", 60_000)
        };
        let running = start(&client, past, host.path("f")).await.unwrap();
        send(&host, 400..800);
        let status = wait_for(&client, "all have arrived", |s| s.counters.packets == 800).await;
        let each = status
            .interfaces
            .iter()
            .map(|one| (&*one.name, one.counters.packets));
        assert_eq!(Vec::from_iter(each), [(NEAR, 400), (SECOND, 400)]);
        assert_eq!(
            (status.problem, status.history.unwrap().budget_bytes),
            (None, 64 << 20)
        );
        running.cancel.cancel().unwrap();
        assert_eq!(
            numbers(&running.ended().await.1),
            Vec::from_iter(0..800),
            "{backend}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn veth_feed_has_one_sender_although_each_interface_hashes_symmetrically() {
    let (host, analyzer) = (host(), TestHost::new());
    let (daemon, client) = (host.daemon(), host.client());
    let _attachment = attach_both(&client, node(NEAR)).await;
    let _fed = client
        .feed(feed("mon0"), analyzer.namespace.open())
        .await
        .unwrap();
    let tcpdump = analyzer.tcpdump("mon0", &analyzer.path("f"));
    send(&host, 0..500);
    assert!(tcpdump.finish(500).into_iter().eq((0..500).map(frame_of_flow)));
    let threads = run(&["sh", "-c", &format!("cat /proc/{}/task/*/comm", daemon.0.id())]);
    assert_eq!(threads.matches("trawl-feed").count(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn one_ring_on_disk_has_both_directions_and_is_found_by_either_name() {
    let host = host();
    let directory = host.path("history").display().to_string();
    let _daemon = host.daemon_with(&["--disk-history=64Mi", "--disk-history-dir", &directory]);
    let client = host.client();
    let _attachment = attach_both(&client, mirror(NEAR)).await;
    send(&host, 0..8);
    wait_for(&client, "the disk has them", |s| {
        s.disk_history.as_ref().unwrap().packets == 8
    })
    .await;
    for name in [NEAR, SECOND] {
        let mut export = host.command(PROGRAM);
        export.args([
            "history",
            "export",
            "--dir",
            &directory,
            "--interface",
            name,
            "--from=-1m",
            "-o",
            name,
        ]);
        let (_, printed) = Recording::spawn(&host, export).finish();
        assert_eq!(
            numbers(&packets_of(&host.path(name))),
            Vec::from_iter(0..8),
            "{printed}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn link_that_is_down_or_silent_is_named_while_captures_go_on() {
    let host = host();
    let (_daemon, client) = (host.daemon(), host.client());
    let _attachment = attach_both(&client, mirror(NEAR)).await;
    let running = start(&client, capture("t", "", 120_000), host.path("f"))
        .await
        .unwrap();
    let has = |words: &'static str| {
        move |s: &trawl_control::AttachmentStatus| {
            s.problem
                .as_ref()
                .is_some_and(|problem| problem.starts_with(words))
        }
    };
    host.ip(&["link", "set", SECOND_FAR, "down"]);
    let down = wait_for(&client, "it is down", has("link of near1 is down")).await;
    assert!(
        down.is_partial() && !down.link_up && down.interfaces[0].problem.is_none(),
        "{down:?}"
    );
    host.send_flows(60);
    host.ip(&["link", "set", SECOND_FAR, "up"]);
    let silent = wait_for(&client, "it is silent", has("near1 is silent")).await;
    assert!(silent.is_partial() && silent.link_up, "{silent:?}");
    let (_, printed) = Recording::start(&host, &["--duration=1ms", "-o", "half"]).finish();
    assert!(
        printed.contains("A PART OF THE TRAFFIC IS MISSING: near1 is silent"),
        "{printed}"
    );
    send(&host, 60..62);
    wait_for(&client, "it has recovered", |s| {
        s.problem.is_none() && s.counters.packets == 62
    })
    .await;
    running.cancel.cancel().unwrap();
    assert_eq!(numbers(&running.ended().await.1), Vec::from_iter(0..62));
}

#[tokio::test(flavor = "multi_thread")]
async fn missing_interface_refuses_or_closes_the_whole_tap_until_it_is_back() {
    let host = TestHost::new();
    let (_daemon, client) = (host.daemon(), host.client());
    let refused = refusal(client.attach(request("t", mirror(NEAR), &[SECOND])).await);
    assert!(
        refused.message.contains("interface near1 not found"),
        "{refused:?}"
    );
    assert_eq!(xdp_programs(&host), 0);

    host.add_link_with_queues((SECOND, SECOND_FAR), 1, 1500);
    let _attachment = attach_both(&client, mirror(NEAR)).await;
    let running = start(&client, capture("t", "", 120_000), host.path("f"))
        .await
        .unwrap();
    host.ip(&["link", "delete", SECOND]);
    let closed = wait_for(&client, "it is closed", |s| s.closed).await;
    assert!(closed.problem.unwrap().contains("near1"));
    assert_eq!(running.ended().await.0.stop_reason, StopReason::Error);
    host.add_link_with_queues((SECOND, SECOND_FAR), 1, 1500);
    wait_for(&client, "it works", |s| s.problem.is_none()).await;
    send(&host, 0..8);
    wait_for(&client, "both receive", |s| {
        s.interfaces.iter().all(|one| one.counters.packets == 4)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn losses_of_all_nics_are_summed() {
    let host = host();
    let (_daemon, client) = (host.daemon_with(&["--backend=af-packet"]), host.client());
    let _attachment = attach_both(&client, mirror(NEAR)).await;
    for near in [NEAR, SECOND] {
        host.ip(&["link", "set", near, "mtu", "1000"]);
    }
    let running = start(&client, capture("t", "", 120_000), host.path("f"))
        .await
        .unwrap();
    // The sender retries a dropped frame for a while, so the number of losses is the kernel's.
    let lost = [(NEAR, FAR), (SECOND, SECOND_FAR)].map(|(near, far)| {
        host.sender(far).send(&frame(1, 53, 1400)).unwrap_err();
        let count = host.shell(&format!("cat /sys/class/net/{near}/statistics/rx_dropped"));
        count.trim().parse::<u64>().unwrap()
    });
    assert!(lost.iter().all(|count| *count > 0));
    let sum = Some(lost.iter().sum());
    wait_for(&client, "they are counted", |s| s.counters.dropped_nic == sum).await;
    running.cancel.cancel().unwrap();
    assert_eq!(running.ended().await.0.balance.lost_nic, sum);
}

#[tokio::test(flavor = "multi_thread")]
async fn each_interface_belongs_to_one_mirror_tap() {
    let host = host();
    let (_daemon, client) = (host.daemon(), host.client());
    let mut one = attach(&client, mirror(NEAR)).await;
    let refused = refusal(client.attach(request("u", mirror(SECOND), &[NEAR])).await);
    assert!(refused.message.contains("near0 is in use by"), "{refused:?}");
    // The same tap with one more interface must not join what it had.
    let both = attach_both(&client, mirror(NEAR)).await;
    assert_eq!(both.status().interfaces.len(), 2);
    one.closed().await;
    let refused = refusal(client.attach(request("u", node(SECOND), &[])).await);
    assert_eq!(refused.code, ErrorCode::InterfaceConflict);
}

#[tokio::test(flavor = "multi_thread")]
async fn one_interface_under_two_names_is_refused() {
    let host = host();
    host.ip(&["link", "property", "add", "dev", NEAR, "altname", "alias0"]);
    let (_daemon, client) = (host.daemon(), host.client());
    let refused = refusal(client.attach(request("t", node(NEAR), &["alias0"])).await);
    assert!(
        refused.message.contains("two names of one interface"),
        "{refused:?}"
    );
}

#[test]
fn record_merges_the_interfaces_that_it_is_given() {
    let host = host();
    let recording = Recording::start(&host, &["--exclusive", "-i", SECOND, "--duration=3s", "-o", "f"]);
    recording.wait_for("recording near0+near1");
    send(&host, 0..8);
    let (code, printed) = recording.finish();
    assert_eq!(code, Some(0), "{printed}");
    assert_eq!(numbers(&packets_of(&host.path("f"))), Vec::from_iter(0..8));
}
