//! `trawl-captured history`, `record --pre`, and the options of `serve`.

use super::*;

/// Two flows on disk: 100 frames to port 53, and 10 to port 99.
async fn two_flows(host: &TestHost, arguments: &[&str]) -> Daemon {
    let daemon = daemon(host, &host.path("history"), arguments);
    let (client, far) = (host.client(), host.sender(FAR));
    let _attachment = attach(&client, mirror(NEAR)).await;
    (0..110).for_each(|number| {
        far.send(&frame(number, if number < 100 { 53 } else { 99 }, 200))
            .unwrap();
    });
    wait_until_written(&client, realtime_ns()).await;
    daemon
}

#[tokio::test(flavor = "multi_thread")]
async fn first_attach_of_a_healthy_ring_reports_no_problem() {
    let host = TestHost::new();
    let _daemon = daemon(&host, &host.path("history"), &[]);
    let attachment = attach(&host.client(), mirror(NEAR)).await;
    assert_eq!(attachment.status().disk_history.as_ref().unwrap().problem, None);
}

#[tokio::test(flavor = "multi_thread")]
async fn lists_finds_and_exports_with_and_without_the_daemon() {
    let host = TestHost::new();
    let daemon = two_flows(&host, &[]).await;
    let run = |arguments: &[&str]| history(&host, &host.path("history"), arguments);
    let (code, printed) = run(&["list"]);
    let row: Vec<_> = printed.lines().nth(1).unwrap().split_whitespace().collect();
    assert_eq!(
        (code, row[0], &row[5..]),
        (Some(0), NEAR, &["110", "0", "0", "trawl-system/t"][..]),
        "{printed}"
    );
    let (_, printed) = run(&["find", "--from", "-10m"]);
    let flows: Vec<_> = printed.lines().filter(|line| line.contains("<->")).collect();
    assert!(
        flows[0].ends_with("100    19.5 KiB  udp 10.0.0.1:4000 <-> 10.0.0.2:53"),
        "{printed}"
    );
    assert!(
        flows.len() == 2 && printed.contains("begins only at") && !printed.contains("GAP"),
        "{printed}"
    );

    drop(daemon);
    let filter = "udp and host 10.0.0.1 and port 4000 and host 10.0.0.2 and port 99";
    assert!(
        run(&["find", "--from", "-10m", "--to=-0s", "--json"])
            .1
            .contains(filter)
    );
    let export = [
        "export",
        "--from",
        "-10m",
        "--to",
        "now",
        "--filter",
        filter,
        "-o",
        "flow.pcapng",
    ];
    let (code, printed) = run(&export);
    assert_eq!(code, Some(0), "{printed}");
    assert!(
        packets_of(&host.path("flow.pcapng"))
            .iter()
            .map(number_of)
            .eq(100..110)
    );
    for words in [
        "seen 110 = matched 10 + filtered 100",
        "GAP: not recorded from",
        "sha256 ",
    ] {
        assert!(printed.contains(words), "{printed}");
    }
    for (arguments, code, words) in [
        (&export[..], 1, "File exists"),
        (&["find", "--from", "-2h", "--to", "-1h"], 1, "does not cover"),
        (
            &["find", "--from", "-1m", "--to", "-2m"],
            2,
            "--from must be before --to",
        ),
        (&["find", "--from", "10m"], 0, "10.0.0.2:53"),
        (&["find", "--from", "soon"], 2, "write how long ago"),
        (&["find", "--from", "-1m", "-f", "hots 1"], 2, "--filter"),
        (
            &["list", "-i", "nope0"],
            1,
            "there are: --interface near0 --tap trawl-system/t",
        ),
    ] {
        let (found, printed) = run(arguments);
        assert!(
            found == Some(code) && printed.contains(words),
            "{arguments:?}: {printed}"
        );
    }
    assert!(
        history(&host, &host.path("none"), &["list"])
            .1
            .contains("serve --disk-history")
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn record_reaches_into_the_disk_of_an_earlier_daemon() {
    let host = TestHost::new();
    let memory = Mount::tmpfs(host.path("memory"), "1m");
    let key = format!("--disk-history-key={}/key", memory.0.display());
    drop(two_flows(&host, &[&key]).await);
    let directory = host.path("history");
    let _daemon = daemon(&host, &directory, &[&key]);
    let _attachment = attach(&host.client(), mirror(NEAR)).await;
    let (code, printed) = Recording::start(&host, &["--pre", "10m", "--duration", "1ms", "-o", "f"]).finish();
    assert!(
        code == Some(0) && printed.contains("from disk: 110 packets, 0 lost, "),
        "{printed}"
    );
    assert!(packets_of(&host.path("f")).iter().map(number_of).eq(0..110));

    let plain = &frame(0, 53, 200)[..38];
    let stored = std::fs::read(&faults::segments(&directory)[0]).unwrap();
    assert!(!stored.windows(plain.len()).any(|bytes| bytes == plain));
    let with_key = |key: &str| history(&host, &directory, &["list", "--key", key]);
    assert!(with_key("none").1.contains("is encrypted"));
    std::fs::write(host.path("other"), [0; 32]).unwrap();
    assert!(with_key("other").1.contains("another key"));
    assert!(with_key("memory/key").1.contains(" 110 "));
    std::fs::copy(host.path("memory/key"), host.path("replaced-1")).unwrap();
    assert!(with_key("other").1.contains(" 110 "));
}

#[tokio::test(flavor = "multi_thread")]
async fn size_of_zero_turns_the_history_off() {
    let host = TestHost::new();
    let _daemon = host.start_daemon(daemon_command(
        &host,
        &host.path("history"),
        &["--disk-history=0"],
    ));
    assert_eq!(
        attach(&host.client(), mirror(NEAR)).await.status().disk_history,
        None
    );
    assert!(!host.path("history").exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_is_stored_without_a_size_and_wrong_options_are_named() {
    let host = TestHost::new();
    for (argument, words) in [
        ("--disk-history=63Mi", "64Mi or more"),
        ("--disk-history-age=59s", "1m to"),
        ("--disk-history-cut-off=1", "1Ki to 1Gi"),
    ] {
        let (code, printed) =
            Recording::spawn(&host, daemon_command(&host, &host.path("history"), &[argument])).finish();
        assert!(
            code != Some(0) && printed.contains(words),
            "{argument}: {printed}"
        );
    }
    let _daemon = host.daemon();
    assert_eq!(
        attach(&host.client(), mirror(NEAR)).await.status().disk_history,
        None
    );
}
