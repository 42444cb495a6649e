//! `trawlctl policy test` on logs and policies as people have them.

use super::*;

fn data(name: &str) -> String {
    format!("{}/tests/data/logs/{name}", env!("CARGO_MANIFEST_DIR"))
}

async fn dry_run(policy: &str, events: &str) -> Finished {
    call(&["policy", "test", "-f", &data(policy), "--events", events]).await
}

async fn on_bytes(log: &[u8]) -> Finished {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, log).unwrap();
    dry_run("policy.yaml", file.path().to_str().unwrap()).await
}

async fn plain() -> Finished {
    let done = dry_run("policy.yaml", &data("eve.json")).await;
    assert!(done.code == 0 && done.out.contains("1  Created"), "{done:?}");
    done
}

#[tokio::test]
async fn compressed_utf16_and_cee_logs_equal_the_plain_log() {
    let plain = plain().await;
    for name in ["eve.json.1.gz", "eve.json.zst", "eve-utf16.json", "cee.json"] {
        let done = dry_run("policy.yaml", &data(name)).await;
        assert_eq!(
            (done.code, &done.out, &done.err),
            (0, &plain.out, &plain.err),
            "{name}"
        );
    }
}

#[tokio::test]
async fn every_encoding_with_a_syslog_prefix_equals_the_plain_log() {
    let (plain, line) = (plain().await, fs::read_to_string(data("eve.json")).unwrap());
    for prefix in ["", "\u{feff}", "Mar  1 12:00:00 sensor suricata[812]: @cee: "] {
        let text = format!("{prefix}{}\r\n", line.trim());
        let utf16 = |bytes: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(bytes).collect();
        for log in [
            text.clone().into_bytes(),
            utf16(u16::to_le_bytes),
            utf16(u16::to_be_bytes),
        ] {
            assert_eq!(on_bytes(&log).await.out, plain.out, "{prefix:?} {:?}", &log[..4]);
        }
    }
}

#[tokio::test]
async fn unreadable_log_is_refused_with_its_cause() {
    let gzip = fs::read(data("eve.json.1.gz")).unwrap();
    for (log, cause) in [(&gzip[..100], "cut off"), (b"\xff\xfe\0\0{\0\0\0", "UTF-32")] {
        let done = on_bytes(log).await;
        assert!(done.code == 2 && done.err.contains(cause), "{done:?}");
    }
}

#[tokio::test]
async fn line_that_expands_beyond_the_memory_limit_is_skipped() {
    // A zstd frame with a window of 128 KiB, and 8,192 blocks that each repeat one byte 128 Ki times: 1 GiB.
    let mut log = vec![0x28, 0xb5, 0x2f, 0xfd, 0, 0x38];
    log.extend([0x02, 0, 0x10, b'x'].repeat(8192));
    log.extend([0x09, 0, 0, b'\n']);
    log.extend(fs::read(data("eve.json.zst")).unwrap());
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, log).unwrap();
    let mut command = std::process::Command::new("sh");
    let script = r#"ulimit -d 262144 && exec "$0" policy test -f "$1" --events "$2""#;
    command
        .args(["-c", script, env!("CARGO_BIN_EXE_trawlctl"), &data("policy.yaml")])
        .arg(file.path());
    let done = run(command).await;
    assert!(
        done.out.contains("1  Malformed    longer than 1 MiB") && done.out.contains("2  Created"),
        "{done:?}"
    );
}

#[tokio::test]
async fn priority_5_matches_severity_4() {
    let done = dry_run("policy.yaml", &data("priority-5.json")).await;
    assert!(
        done.out.contains("severity 5") && done.out.contains("filter: host "),
        "{done:?}"
    );
    assert_eq!((done.code, done.err.trim()), (0, "lines 1, Created 1"));
}

#[tokio::test]
async fn messages_name_the_cause() {
    for (policy, events, cause) in [
        ("policy.yaml", "no-address.json", "has no IP addresses"),
        (
            "policy-deep.yaml",
            "eve.json",
            "(line 11, column 127): it is nested too deeply",
        ),
        (
            "policy-kind.yaml",
            "eve.json",
            r#"kind: must be spelled CapturePolicy, not "capturepolicy""#,
        ),
    ] {
        let done = dry_run(policy, &data(events)).await;
        assert!(
            done.code != 0 && (done.out.contains(cause) || done.err.contains(cause)),
            "{done:?}"
        );
    }
}

#[tokio::test]
async fn mapped_alert_selects_its_packets_in_both_families() {
    let done = dry_run("policy.yaml", &data("mapped.json")).await;
    let filter = trawl_filter::compile(done.out.trim().split_once("filter: ").unwrap().1).unwrap();
    for name in ["mapped.pcapng", "plain.pcapng"] {
        let frames = trawl_testbed::capture_files::packets(data(name).as_ref()).unwrap();
        let selected = frames
            .iter()
            .filter(|frame| filter.matches(frame, frame.len() as u32));
        assert_eq!(selected.count(), 8, "{name}");
    }
}

#[tokio::test]
async fn late_alert_shows_how_far_back_its_capture_begins() {
    let late =
        r#"{"pkt_src": "stream (flow timeout)", "flow": {"start": "2026-03-01T11:58:57.000000+0000"}, "#;
    let line = fs::read_to_string(data("eve.json"))
        .unwrap()
        .replacen('{', late, 1);
    let done = on_bytes(line.as_bytes()).await;
    assert!(
        done.out.contains("from the start of its flow 64s earlier"),
        "{done:?}"
    );
}
