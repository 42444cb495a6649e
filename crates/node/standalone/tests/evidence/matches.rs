//! What an alert has matched can be read from its file, for real clients of five protocols.

use std::fs;
use std::path::Path;
use std::process::Command;

use trawl_fixtures::wait::blocking;
use trawl_traffic::test_support::{FAR, NEAR, NetworkNamespace};

use crate::sensor::{PROGRAM, SHIPPED_POLICY, Sensor};

const PEERS: &str = include_str!("matches.sh");
const FIRST_RULE: usize = 100;
/// The protocol and port of a rule, its options, and the text that it matches.
const CASES: [(&str, &str, &str); 25] = [
    ("http1 80", "http.uri; content:MARK;", "mark-uri"),
    ("http1 80", "http.header; content:MARK;", "mark-header"),
    ("http1 80", "http.request_body; content:MARK;", "mark-request"),
    (
        "http1 80",
        "flow:to_client; file.data; content:MARK;",
        "mark-response",
    ),
    ("tcp 80", "flow:established; content:MARK;", "mark-raw"),
    ("http2 8080", "http.uri; content:MARK;", "mark-uri"),
    ("http2 8080", "http.request_header; content:MARK;", "mark-header"),
    ("http2 8080", "http.user_agent; content:MARK;", "mark-agent"),
    (
        "http2 8080",
        "flow:to_server; file.data; content:MARK;",
        "mark-request",
    ),
    (
        "http2 8080",
        "flow:to_client; file.data; content:MARK;",
        "mark-response",
    ),
    ("dns 53", "dns.query; content:MARK;", "mark-query"),
    ("dns 53", "dns.query; pcre:\"/pattern[0-9]+/\";", "mark-pattern42"),
    ("dns 53", "dns.query; content:MARK;", "mark-stream"),
    ("udp 53", "flow:to_server; content:MARK;", "mark-raw"),
    ("udp 53", "flow:to_client; content:MARK;", "mark-answer"),
    ("tls 443", "tls.sni; content:MARK;", "mark-name"),
    (
        "tls 443",
        "flow:to_client; tls.cert_subject; content:MARK;",
        "mark-subject",
    ),
    (
        "tls 443",
        "flow:to_client; tls.cert_issuer; content:MARK;",
        "mark-issuer",
    ),
    ("tls 443", "flow:to_client; tls.version:1.2;", "TLS 1.2"),
    ("tcp 443", "flow:established; content:MARK;", "mark-alpn"),
    ("smb 445", "smb.share; content:MARK;", "mark-share"),
    ("smb 445", "smb.ntlmssp_user; content:MARK;", "mark-user"),
    ("smb 445", "file.name; content:MARK;", "mark-file"),
    ("smb 445", "file.data; content:MARK;", "mark-data"),
    ("tcp 445", "flow:established; content:MARK;", "mark-raw"),
];

fn transcripts(sensor: &Sensor) -> Vec<String> {
    let exports = tempfile::tempdir().unwrap();
    let mut export = Command::new(PROGRAM);
    export
        .args(["export", "--since=1h", "-o"])
        .arg(sensor.path("captures"))
        .arg("--to")
        .arg(exports.path());
    export.output().unwrap();
    let files = fs::read_dir(&exports).unwrap().map(|entry| entry.unwrap().path());
    let follow = |file| {
        let mut trawlctl = Command::new(Path::new(PROGRAM).with_file_name("trawlctl"));
        String::from_utf8(
            trawlctl
                .args(["capture", "follow"])
                .arg(file)
                .output()
                .unwrap()
                .stdout,
        )
        .unwrap()
    };
    files
        .filter(|file| file.extension().is_some_and(|end| end == "pcapng"))
        .map(follow)
        .collect()
}

fn check(suricata: &str) {
    let (mut sensor, clients) = (Sensor::new(SHIPPED_POLICY), NetworkNamespace::new());
    sensor.suricata = vec![suricata.into()];
    sensor
        .namespace
        .ip(&["link", "set", FAR, "netns", clients.name()]);
    sensor.namespace.shell(&format!(
        "ip address add 192.0.2.1/24 dev {NEAR}; ethtool -K {NEAR} tx off gso off"
    ));
    clients.shell(&format!(
        "ip link set {FAR} up; ip address add 192.0.2.2/24 dev {FAR}; ethtool -K {FAR} tx off gso off"
    ));
    for (rule, (service, options, text)) in (FIRST_RULE..).zip(CASES) {
        let ((protocol, port), options) = (
            service.split_once(' ').unwrap(),
            options.replace("MARK", &format!("\"{text}\"")),
        );
        sensor.append(
            "rules",
            &format!(
                "alert {protocol} any any <> any {port} (msg:\"case\"; {options} priority:1; sid:{rule};)\n"
            ),
        );
    }
    let mut sensor = sensor.start();
    let mut servers = sensor.namespace.command("unshare");
    servers.args(["--pid", "--kill-child", "bash", "-c", PEERS, "-", "servers"]);
    sensor.spawn("servers", servers, "serving all");
    let run = clients
        .command("bash")
        .args(["-c", PEERS, "-", "clients"])
        .current_dir(sensor.path(""))
        .output()
        .unwrap();
    assert!(run.status.success(), "{run:?}");

    let rules = FIRST_RULE..FIRST_RULE + CASES.len();
    let is_of = |transcript: &String, rule| transcript.contains(&format!("sid:{rule};"));
    let is_missing = |all: &[String], rule| !all.iter().any(|transcript| is_of(transcript, rule));
    let mut all = Vec::new();
    let missing = || {
        all = transcripts(&sensor);
        Vec::from_iter(rules.clone().filter(|rule| is_missing(&all, *rule)))
    };
    blocking::until("a file of each rule", missing, Vec::is_empty);
    for (rule, (service, options, text)) in rules.zip(CASES) {
        for transcript in all.iter().filter(|transcript| is_of(transcript, rule)) {
            let lines = || transcript.lines().filter(|line| !line.contains("sid:"));
            assert!(lines().any(|line| line.contains(text)), "{rule}: {transcript}");
            let highlighted = String::from_iter(lines().filter(|line| line.get(1..2) == Some("!")));
            assert!(!highlighted.contains("innocent"), "{rule}: {transcript}");
            if options.starts_with("http.uri") || options.starts_with("dns.query") {
                let is_of_another = |line: &str| line.starts_with('=') && line.contains("innocent");
                assert!(!lines().any(is_of_another), "{rule}: {transcript}");
            }
            assert!(
                highlighted.contains(text) || !service.ends_with(" 80"),
                "{rule}: {transcript}"
            );
        }
    }
}

#[test]
fn matches_are_readable_with_suricata_7() {
    check("suricata");
}

#[test]
fn matches_are_readable_with_suricata_8() {
    check(&std::env::var("TRAWL_SURICATA_8").expect("run dev/test evidence"));
}
