//! What `trawl-captured feed` says and does when its program or its tap has a problem.

use super::*;

const TCPDUMP: [&str; 5] = ["tcpdump", "-ni", "trawl0", "-w", "/dev/null"];

impl Fed<'_> {
    fn wait_printed(&self, words: &str) {
        blocking::until(words, || self.output("stderr"), |text| text.contains(words));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn packets_that_the_tap_loses_are_counted() {
    let host = TestHost::new();
    let (daemon, client) = (host.daemon_with(&["--history=0"]), host.client());
    let fed = Fed::start(&host, &[], &TCPDUMP).await;
    fed.wait_printed("listening");
    daemon.signal(Signal::STOP);
    host.send_flows(30_000);
    daemon.signal(Signal::CONT);
    let counters = async || client.status().await.unwrap().attachments[0].counters;
    let counted = wait::until("all are counted", counters, |counters| {
        counters.packets + counters.dropped_ring.unwrap_or(0) == 30_000
    });
    let (lost, summary) = (30_000 - counted.await.packets, fed.stop());
    let before = summary.rsplit_once(" lost before the feed").unwrap().0;
    let reported: u64 = before.rsplit(' ').next().unwrap().parse().unwrap();
    assert!(lost > 0 && reported == lost, "{lost}: {summary}");
}

#[tokio::test(flavor = "multi_thread")]
async fn link_that_is_down_and_a_daemon_that_stays_away_are_reported() {
    let host = TestHost::new();
    let daemon = host.daemon();
    let fed = Fed::start(&host, &[], &TCPDUMP).await;
    fed.wait_printed("listening");
    host.ip(&["link", "set", FAR, "down"]);
    fed.wait_printed("no packets arrive: link of near0 is down");
    host.ip(&["link", "set", FAR, "up"]);
    fed.wait_printed("works again");
    drop(daemon);
    fed.wait_printed("retrying");
    assert!(fed.stop().contains("the feed was interrupted"));
}

#[tokio::test(flavor = "multi_thread")]
async fn stopped_program_is_reported_and_ended() {
    let host = TestHost::new();
    let _daemon = host.daemon();
    let script = "echo $$ $HOME >own; exec tcpdump -ni trawl0 -w /dev/null";
    let fed = Fed::start(&host, &[], &["sh", "-c", script]).await;
    host.send_flows(1);
    wait_until_read(&host.client(), 1).await;
    let own = fed.output("own");
    let (process, home) = own.trim().split_once(' ').unwrap();
    assert_eq!(home, "/nonexistent");
    run(&["kill", "-STOP", process]);
    blocking::until_true("it has stopped", || {
        fs::read_to_string(format!("/proc/{process}/stat")).is_ok_and(|stat| stat.contains(") T "))
    });
    host.send_flows(5);
    fed.wait_printed("has stopped, or is too slow");
    assert!(!fed.stop().contains("killed"));
}

#[tokio::test(flavor = "multi_thread")]
async fn interface_of_another_client_is_left_to_it_after_a_restart() {
    let host = TestHost::new();
    let daemon = host.daemon();
    let _first = attach(&host.client(), mirror(NEAR)).await;
    let fed = Fed::start(&host, &[], &TCPDUMP).await;
    fed.wait_printed("listening");
    drop(daemon);
    let _daemon = host.daemon();
    fed.wait_printed("has not attached");
    let _second = attach(&host.client(), mirror(NEAR)).await;
    fed.wait_printed("gets packets again");
}

#[test]
fn end_of_its_own_daemon_ends_the_program() {
    let host = TestHost::new();
    let mut command = host.command(PROGRAM);
    let script = "kill -KILL $(pgrep -P $PPID -x trawl-captured); exec sleep 100";
    command.args([
        "feed",
        "--user=root",
        "--exclusive",
        "-i",
        NEAR,
        "--",
        "sh",
        "-c",
        script,
    ]);
    let feed = Recording::spawn(&host, command);
    feed.wait_for("the daemon that this command started has ended");
    let (code, output) = feed.finish();
    assert_eq!(
        host.shell(&format!("cat /sys/class/net/{NEAR}/mtu")).trim(),
        "1500"
    );
    assert!(
        code == Some(1) && output.contains("the feed was interrupted"),
        "{output}"
    );
}
