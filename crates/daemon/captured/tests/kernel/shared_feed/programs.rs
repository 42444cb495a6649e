//! What programs see of a feed.

use std::net::{TcpListener, TcpStream};
use std::process::Command;

use super::*;

/// Compiles the program that reads as Zeek does.
fn like_zeek(host: &TestHost) -> &'static str {
    let source = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/tests/kernel/shared_feed/like_zeek.c"
    );
    let program = host.path("like-zeek");
    run(&[
        "cc",
        "-Wall",
        "-Wextra",
        "-Werror",
        source,
        "-lpcap",
        "-o",
        program.to_str().unwrap(),
    ]);
    "./like-zeek"
}

fn lines(fed: &Fed<'_>, count: usize) -> Vec<Vec<u64>> {
    let is_complete = |text: &String| text.matches('\n').count() >= count;
    let text = blocking::until(
        "the program has all packets",
        || fed.output("stdout"),
        is_complete,
    );
    let numbers = |line: &str| line.split(' ').map(|word| word.parse().unwrap()).collect();
    text.lines().map(numbers).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn program_sees_the_time_stamps_of_the_capture_and_no_history() {
    for source in both_sources() {
        let host = TestHost::new();
        let (_daemon, client) = (host.daemon(), host.client());
        let _attachment = attach(&client, source).await;
        host.send_flows(50);
        wait_for_frames(&client, 50).await;
        let fed = Fed::start(&host, &[], &[like_zeek(&host)]).await;
        let running = start(&client, capture("t", "udp", 60_000), host.path("f"))
            .await
            .unwrap();
        host.send_flows(1000);
        let seen: Vec<_> = lines(&fed, 1000).iter().map(|line| (line[0], line[1])).collect();
        running.cancel.cancel().unwrap();
        let captured = running.ended().await.1;
        let expected = captured
            .iter()
            .map(|p| (p.stamp_ns / 1000, u64::from(number_of(p))));
        assert_eq!(seen, expected.collect::<Vec<_>>());
        let summary = fed.stop();
        assert!(
            summary.contains("feed: 1000 packets read, 0 unread, 0 lost"),
            "{summary}"
        );
    }
}

/// After an empty read Zeek follows the wall clock, and would expire the connections that wait in the ring.
#[tokio::test(flavor = "multi_thread")]
async fn first_read_finds_the_packets_that_have_waited() {
    let host = TestHost::new();
    let _daemon = host.daemon();
    let late = format!("until [ -e go ]; do sleep 0.02; done; exec {}", like_zeek(&host));
    let fed = Fed::start(&host, &[], &["sh", "-c", &late]).await;
    host.send_flows(100);
    wait_for_feed(&host.client(), "they wait", |feed| feed.packets == 100).await;
    File::create(host.path("go")).unwrap();
    assert_eq!(lines(&fed, 100)[99][3], 0, "empty reads");
}

#[tokio::test(flavor = "multi_thread")]
async fn packets_that_the_filter_of_a_program_discards_are_counted() {
    let host = TestHost::new();
    let _daemon = host.daemon();
    let fed = Fed::start(&host, &[], &["tcpdump", "-lni", "trawl0", "port 1001"]).await;
    host.send_flows(300);
    wait_until_read(&host.client(), 300).await;
    let is_balanced = |feed: &FeedStatus| {
        let printed = fed.output("stdout").lines().count() as u64;
        (1..300).contains(&printed) && feed.rings.unwrap().discarded == 300 - printed
    };
    wait_for_feed(&host.client(), "the others are counted", is_balanced).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn program_goes_on_when_the_daemon_is_killed_and_replaced() {
    let host = TestHost::new();
    let daemon = host.daemon();
    let fed = Fed::start(&host, &[], &[like_zeek(&host)]).await;
    host.send_flows(100);
    lines(&fed, 100);
    drop(daemon);
    blocking::until_true("the loss is reported", || {
        fed.output("stderr").contains("retrying")
    });
    let _daemon = host.daemon();
    wait_for_feed(&host.client(), "it is open again", |_| true).await;
    host.send_flows(100);
    let lines = lines(&fed, 200);
    assert!(
        lines.iter().map(|line| line[2]).eq(1..=200),
        "the statistics go on"
    );
    assert!(lines[199][3] < 1000, "it has spun meanwhile: {:?}", lines[199]);
    assert!(fed.stop().contains("the feed was interrupted"));
}

#[tokio::test(flavor = "multi_thread")]
async fn tcpdump_and_tshark_read_with_their_own_filters() {
    let programs: [&[&str]; 2] = [
        &["tcpdump", "-ni", "trawl0", "-c", "3", "port 1001"],
        &["tshark", "-ni", "trawl0", "-c", "3", "-f", "port 1001"],
    ];
    for program in programs {
        let host = TestHost::new();
        let _daemon = host.daemon();
        let mut fed = Fed::start(&host, &[], &[&["env", "HOME=."], program].concat()).await;
        host.send_flows(300);
        let status = blocking::until("it ends", || fed.command.try_wait().unwrap(), Option::is_some);
        assert!(status.unwrap().success(), "{}", fed.output("stderr"));
        assert_eq!(
            fed.output("stdout").matches("1001").count(),
            3,
            "{}",
            fed.output("stdout")
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn node_tap_delivers_segments_and_checksums_as_on_the_wire() {
    const BYTES: usize = 500_000;
    let (host, peer) = (
        TestHost::new(),
        trawl_traffic::test_support::NetworkNamespace::new(),
    );
    host.ip(&["link", "set", FAR, "netns", peer.name()]);
    host.shell(&format!(
        "ip addr add 10.0.0.1/24 dev {NEAR}; ethtool -K {NEAR} tx on tso on"
    ));
    peer.shell(&format!(
        "ip addr add 10.0.0.2/24 dev {FAR}; ip link set {FAR} up"
    ));
    let listener = peer
        .spawn(|| TcpListener::bind("10.0.0.2:80"))
        .join()
        .unwrap()
        .unwrap();
    let _daemon = host.daemon();
    let fed = Fed::start(&host, &["--node"], &["tcpdump", "-lnvvi", "trawl0", "tcp"]).await;
    let sender = host
        .namespace
        .spawn(|| std::io::Write::write_all(&mut TcpStream::connect("10.0.0.2:80")?, &vec![7; BYTES]));
    std::io::copy(&mut listener.accept().unwrap().0, &mut std::io::sink()).unwrap();
    sender.join().unwrap().unwrap();
    let text = blocking::until(
        "the end",
        || fed.output("stdout"),
        |text| text.contains("Flags [F"),
    );
    assert!(!text.contains("incorrect"), "{text}");
    assert!(text.matches("(correct)").count() > BYTES / 1500, "{text}");
}

#[test]
fn probe_tells_programs_with_a_shared_libpcap_from_others() {
    for (program, can_read) in [
        ("tcpdump --version", true),
        ("ls", false),
        ("env -i tcpdump --version", false),
    ] {
        let directory = tempfile::tempdir().unwrap();
        let library = trawl_feed::install_library(directory.path()).unwrap();
        let mut command = Command::new("sh");
        command.args(["-c", program]).current_dir(directory.path());
        let output = command
            .envs(trawl_feed::probe_environment(&library))
            .output()
            .unwrap();
        assert!(output.status.success() && output.stderr.is_empty(), "{output:?}");
        assert_eq!(
            directory.path().join(trawl_feed::PROBE_FILE).exists(),
            can_read,
            "{program}"
        );
    }
}

#[test]
fn library_asks_for_no_particular_c_library() {
    let directory = tempfile::tempdir().unwrap();
    let library = trawl_feed::install_library(directory.path()).unwrap();
    let headers = run(&["objdump", "-pT", library.to_str().unwrap()]);
    assert!(headers.contains("pcap_dispatch"), "{headers}");
    assert!(
        !headers.contains("NEEDED") && !headers.contains("GLIBC_"),
        "{headers}"
    );
}
