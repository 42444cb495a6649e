//! `trawlctl capture analyze` with the real Suricata.

mod streams;

use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};

use rustix::process::{Pid, Signal, kill_process, test_kill_process};
use serde_json::json;
use tempfile::TempDir;
use trawl_fixtures::capture::{PUBLIC_KEY, manifest, signed_json};
use trawl_fixtures::evidence;
use trawl_fixtures::process::KillOnDrop;
use trawl_fixtures::wait::until_some;
use trawl_testbed::command::isolated;
use trawl_traffic::conversation::{Connection, Packet, Side, ethernet};

use super::view::{START, block, head, packet};
use super::*;
use crate::{FakeServer, TOKEN, answer, sha256};

pub const RULE: &str = r#"alert http $HOME_NET any -> $EXTERNAL_NET any (msg:"LOCAL new exploit"; flow:established,to_server; http.uri; content:"/exploit"; reference:cve,2021-44228; reference:url,a.example/b; sid:7;)"#;
const FOUND: &str = "1 alert: Suricata";
const NOBODY: u32 = 65534;

/// A request from 10.0.0.1 to 198.51.100.1 that [`RULE`] matches. The checksums of TCP are wrong, as with offloading.
pub fn conversation() -> Vec<Packet> {
    let mut connection = Connection::new(0);
    let mut packets = connection.open().to_vec();
    packets.push(connection.send(Side::Client, b"GET /exploit HTTP/1.1\r\nHost: a.example\r\n\r\n"));
    packets.push(connection.send(Side::Server, b"HTTP/1.1 204 No Content\r\n\r\n"));
    packets.extend(connection.close());
    packets
}

pub fn capture_of(frames: impl IntoIterator<Item = Vec<u8>>, snaplen: usize) -> Vec<u8> {
    let blocks = (0..)
        .zip(frames)
        .flat_map(|(n, frame)| packet(START + n * 1000, &frame, snaplen));
    head(&[]).into_iter().chain(blocks).collect()
}

pub fn capture(packets: &[Packet]) -> Vec<u8> {
    capture_of(packets.iter().map(|(_, ip)| ethernet(ip)), usize::MAX)
}

/// A working directory with `x.pcapng`, `a.rules`, and `tmp` for temporary files.
pub struct Desk(TempDir);

impl Desk {
    pub fn new(capture: &[u8], rules: &str) -> Self {
        let desk = Self(tempfile::tempdir().unwrap());
        fs::create_dir(desk.path("tmp")).unwrap();
        desk.write("x.pcapng", capture);
        desk.write("a.rules", rules);
        desk
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    pub fn write(&self, name: &str, content: impl AsRef<[u8]>) {
        fs::create_dir_all(self.path(name).parent().unwrap()).unwrap();
        fs::write(self.path(name), content).unwrap();
    }

    /// A Suricata that does this in place of an analysis.
    pub fn write_suricata(&self, script: &str) {
        let text = format!("#!/bin/sh\n[ \"$1\" != -V ] || exec suricata -V\n{script}\n");
        // Written by a child, because a file that this process has open while another test forks cannot be run.
        let mut shell = Command::new("sh");
        shell.args([
            "-c",
            r#"printf %s "$1" >suricata && chmod +x suricata"#,
            "sh",
            &text,
        ]);
        assert!(shell.current_dir(self.0.path()).status().unwrap().success());
    }

    fn prepare(&self, mut command: Command, args: &[&str]) -> Command {
        command.current_dir(self.0.path()).env("TMPDIR", self.path("tmp"));
        command.args(["capture", "analyze"]).args(args);
        command
    }

    pub fn assert_nothing_is_left(&self) {
        assert_eq!(fs::read_dir(self.path("tmp")).unwrap().count(), 0);
    }

    async fn call(&self, args: &[&str]) -> Finished {
        let done = run(self.prepare(trawlctl(), args)).await;
        self.assert_nothing_is_left();
        done
    }

    async fn analyze(&self, flags: &[&str]) -> Finished {
        self.call(&[&["x.pcapng", "--rules", "a.rules"], flags].concat())
            .await
    }
}

#[track_caller]
pub fn expect(done: &Finished, code: i32, phrases: &[&str]) {
    assert_eq!(done.code, code, "{done:?}");
    for phrase in phrases {
        assert!(
            done.out.contains(phrase) || done.err.contains(phrase),
            "{phrase}: {done:?}"
        );
    }
}

#[tokio::test]
async fn lists_alerts_as_a_table_and_as_observations() {
    let desk = Desk::new(&capture(&conversation()), RULE);
    let done = desk.analyze(&[]).await;
    expect(
        &done,
        0,
        &[
            "tcp 10.0.0.1:10000 -> 198.51.100.1:80   LOCAL new exploit",
            "ran 1 rule over 8 packets of x.pcapng",
        ],
    );
    assert_eq!(done.err, "");

    let done = desk.analyze(&["-o", "json"]).await;
    let alert: Value = serde_json::from_str(&done.out).unwrap();
    let signature = &alert["details"]["signature"];
    assert_eq!(
        signature["references"],
        json!(["cve,2021-44228", "url,a.example/b"])
    );
    assert_eq!(signature["path"], "/exploit");
    assert!(
        alert["event_time"]
            .as_str()
            .unwrap()
            .starts_with("2023-11-14T22:13:20")
    );
    assert!(
        done.out.contains("content:") && done.err.contains(FOUND),
        "{done:?}"
    );
}

#[tokio::test]
async fn outputs_of_a_sensor_give_references_and_keep_the_rest() {
    let rule = RULE.replace("sid:7", "metadata:cve CVE_2021_44228; sid:7");
    let desk = Desk::new(&capture(&conversation()), &rule);
    // Without the outputs of the command, those of the sensor's suricata.yaml apply.
    desk.write_suricata(r#"sed -i '/^outputs:/,/\[http]/d' analyze.yaml; exec suricata "$@""#);
    let done = desk.analyze(&["--suricata", "./suricata", "-o", "json"]).await;
    let fields = [
        r#""references":["cve,2021-44228","url,a.example/b"]"#,
        r#""metadata":{"cve":["CVE_2021_44228"]}"#,
        r#""host":"a.example""#,
        "packet_digest",
        "flow_start",
    ];
    expect(&done, 0, &fields);
    assert!(done.out.contains("content:"), "{done:?}");
}

#[tokio::test]
async fn no_alerts_says_how_many_rules_ran_over_how_many_packets() {
    let desk = Desk::new(&capture(&conversation()), &RULE.replace("/exploit", "/other"));
    expect(
        &desk.analyze(&[]).await,
        0,
        &["No alerts: ", "ran 1 rule over 8 packets"],
    );
}

#[tokio::test]
async fn finds_the_alert_in_what_a_mirror_leaves_of_a_connection() {
    let whole = conversation();
    let one_sided = Vec::from_iter(whole.iter().filter(|(side, _)| *side == Side::Client).cloned());
    let tagged_replies = whole.iter().map(|(side, ip)| {
        let mut frame = ethernet(ip);
        if *side == Side::Server {
            frame.splice(12..12, [0x81, 0, 0, 5]);
        }
        frame
    });
    for (file, warning) in [
        (capture(&whole[3..]), "1 TCP connection without the handshake"),
        (
            capture(&one_sided),
            "1 TCP connection with packets in one direction only",
        ),
        (capture_of(tagged_replies, usize::MAX), ""),
        (capture(&whole[..4]), ""),
    ] {
        expect(&Desk::new(&file, RULE).analyze(&[]).await, 0, &[FOUND, warning]);
    }
}

/// The replies come from a second interface, with this link type and another snaplen.
fn two_interfaces(link_type: u8) -> Vec<u8> {
    let mut file = [head(&[]), block(1, &[link_type, 0, 0, 0, 0, 8, 0, 0])].concat();
    for (side, ip) in conversation() {
        let bytes = if side == Side::Client { ethernet(&ip) } else { ip };
        let mut block = packet(START / [1, 1000][side as usize], &bytes, usize::MAX);
        block[8] = side as u8;
        file.extend(block);
    }
    file
}

#[tokio::test]
async fn reads_mixed_interfaces_and_compressed_files() {
    let desk = Desk::new(&two_interfaces(101), RULE);
    expect(&desk.analyze(&[]).await, 0, &[FOUND, "over 8 packets"]);
    desk.write("a.rules", "alert tcp any any -> any 7000 (flags:S; sid:1;)");
    for name in ["plain.pcap.gz", "plain.pcap.zst", "sll2.pcap"] {
        let path = Path::new(env!("CARGO_MANIFEST_DIR"))
            .join("tests/data/files")
            .join(name);
        let mut command = desk.prepare(trawlctl(), &["-", "--rules", "a.rules"]);
        let output = command.stdin(fs::File::open(path).unwrap()).output().unwrap();
        let text = String::from_utf8_lossy(&output.stdout);
        assert!(
            text.contains(FOUND) && text.contains("8 packets of standard input"),
            "{output:?}"
        );
    }
}

#[tokio::test]
async fn fails_when_packets_were_not_analyzed() {
    let whole = capture(&conversation());
    for (file, phrase) in [
        (whole[..whole.len() - 9].to_vec(), "ends in the middle of a block"),
        (two_interfaces(147), "over 5 of 8 packets"),
        (head(&[]), "the capture has no packets"),
        (
            capture_of([vec![0; 60], vec![0; 100_000]], usize::MAX),
            "Suricata read only 1 of 2 packets",
        ),
        (b"no capture".to_vec(), "neither a pcapng nor a pcap file"),
    ] {
        expect(&Desk::new(&file, RULE).analyze(&[]).await, 1, &[phrase]);
    }
}

#[tokio::test]
async fn rules_reach_the_end_and_the_hash_of_a_large_file() {
    let body = [&vec![b'.'; 3 << 20][..], b"LAST-BYTES"].concat();
    let length = format!("Content-Length: {}\r\n\r\n", body.len());
    let download = [
        ("GET /a HTTP/1.1\r\nHost: a\r\n\r\n".into(), &[][..]),
        (format!("HTTP/1.1 200 OK\r\n{length}"), &body),
    ];
    let upload = [
        (format!("PUT /a HTTP/1.1\r\nHost: a\r\n{length}"), &body[..]),
        ("HTTP/1.1 204 No Content\r\n\r\n".into(), &[]),
    ];
    let mut packets = Vec::new();
    for (number, messages) in [(0, download), (1, upload)] {
        let mut connection = Connection::new(number);
        packets.extend(connection.open());
        for (side, (head, body)) in [Side::Client, Side::Server].into_iter().zip(messages) {
            for segment in [head.as_bytes(), body].concat().chunks(1400) {
                packets.extend([
                    connection.send(side, segment),
                    connection.acknowledge(side.other()),
                ]);
            }
        }
        packets.extend(connection.close());
    }
    let rules = "alert http any any -> any any (msg:\"hash\"; filesha256:hashes; sid:1;)\n\
                 alert http any any -> any any (msg:\"end\"; file.data; content:\"LAST-BYTES\"; sid:2;)\n";
    let desk = Desk::new(&capture(&packets), rules);
    desk.write("hashes", sha256(&body) + "\n");
    let done = desk.analyze(&[]).await;
    expect(&done, 0, &["4 alerts"]);
    assert!(!done.err.contains("warning"), "{done:?}");
}

#[tokio::test]
async fn compressed_body_is_read_to_its_end_or_causes_a_warning() {
    let rule = "alert http any any -> any any (msg:\"end\"; file.data; content:\"LAST-BYTES\"; sid:1;)";
    let (desk, mut body) = (
        Desk::new(&[], rule),
        [&vec![b'.'; 3 << 20][..], b"LAST-BYTES"].concat(),
    );
    for layers in 1..=3 {
        desk.write("body", &body);
        body = Command::new("gzip")
            .arg("-c")
            .arg(desk.path("body"))
            .output()
            .unwrap()
            .stdout;
        let (encoding, length) = (vec!["gzip"; layers].join(", "), body.len());
        let head =
            format!("HTTP/1.1 200 OK\r\nContent-Encoding: {encoding}\r\nContent-Length: {length}\r\n\r\n");
        let mut connection = Connection::new(0);
        let mut packets = connection.open().to_vec();
        packets.push(connection.send(Side::Client, b"GET / HTTP/1.1\r\nHost: a\r\n\r\n"));
        for segment in [head.as_bytes(), &body].concat().chunks(1400) {
            packets.extend([
                connection.send(Side::Server, segment),
                connection.acknowledge(Side::Client),
            ]);
        }
        packets.extend(connection.close());
        desk.write("x.pcapng", capture(&packets));
        let done = desk.analyze(&[]).await;
        if layers < 3 {
            expect(&done, 0, &[FOUND]);
            assert!(!done.err.contains("warning"), "{done:?}");
        } else {
            expect(
                &done,
                0,
                &["No alerts", "1 HTTP connection with a body that Suricata stopped"],
            );
        }
    }
}

#[tokio::test]
async fn warns_of_what_hides_a_match() {
    let truncated = capture_of(conversation().iter().map(|(_, ip)| ethernet(ip)), 64);
    expect(
        &Desk::new(&truncated, RULE).analyze(&[]).await,
        0,
        &["No alerts", "2 packets truncated"],
    );

    let desk = Desk::new(&capture(&conversation()), RULE);
    expect(
        &desk.analyze(&["--home-net", "192.0.2.0/24"]).await,
        0,
        &["No alerts", "almost no packet of IPv4 is to or from HOME_NET"],
    );
    let both = ["--home-net", "10.0.0.0/8,198.51.100.1"];
    expect(
        &desk.analyze(&both).await,
        0,
        &["No alerts", "no packet is between HOME_NET and EXTERNAL_NET"],
    );
    expect(
        &desk
            .analyze(&[both, ["--external-net", "0.0.0.0/0,::/0"]].concat())
            .await,
        0,
        &[FOUND],
    );
    expect(&desk.analyze(&["--home-net", "0.0.0.0/0"]).await, 0, &[FOUND]);
}

#[tokio::test]
async fn names_the_rules_that_did_not_load() {
    let typo = RULE.replace("content", "contnet").replace("sid:7", "sid:8");
    let desk = Desk::new(&capture(&conversation()), &format!("{RULE}\n\n{typo}\n"));
    expect(
        &desk.analyze(&[]).await,
        1,
        &[
            FOUND,
            "ran 1 of 2 rules",
            "a.rules, line 3, sid 8: unknown rule keyword 'contnet'",
        ],
    );
    desk.write("a.rules", typo);
    expect(
        &desk.analyze(&[]).await,
        1,
        &["ran 0 of 1 rule", "no rule was loaded"],
    );
    desk.write("a.rules", format!("#{RULE}"));
    expect(&desk.analyze(&[]).await, 2, &["there is no rule in a.rules"]);
    expect(
        &desk.analyze(&["--rules", "tmp"]).await,
        2,
        &["has no file *.rules"],
    );
    expect(
        &desk.analyze(&["--rules", "b.rules"]).await,
        2,
        &["cannot read b.rules"],
    );
}

#[tokio::test]
async fn names_the_line_of_a_rule_that_is_not_utf8() {
    let desk = Desk::new(&capture(&conversation()), "");
    let latin1 = b"\n# caf\xe9\nalert tcp any any -> any any (msg:\"caf\xe9\"; sid:8;)\n";
    desk.write("a.rules", [RULE.as_bytes(), latin1].concat());
    expect(
        &desk.analyze(&[]).await,
        1,
        &[FOUND, "1 rule did not load\n  a.rules, line 3: not valid UTF-8"],
    );
}

#[tokio::test]
async fn runs_rules_that_suricata_alone_would_skip() {
    let desk = Desk::new(&capture(&conversation()), "");
    let utf16 = format!("\u{feff}{RULE}\r\n")
        .encode_utf16()
        .flat_map(u16::to_le_bytes)
        .collect();
    for text in [
        format!("  {RULE}").into_bytes(),
        format!("#\r{RULE}\r").into_bytes(),
        utf16,
    ] {
        desk.write("a.rules", text);
        expect(
            &desk.analyze(&[]).await,
            0,
            &[FOUND, "a sensor needs it corrected"],
        );
    }
}

#[tokio::test]
async fn rules_of_a_directory_find_their_datasets() {
    let desk = Desk::new(&capture(&conversation()), "");
    desk.write("set/deep/hosts.list", "YS5leGFtcGxl\n");
    desk.write(
        "set/deep/b.rules",
        "alert http any any -> any any (http.host; dataset:isset,hosts,type string,load hosts.list; sid:1;)",
    );
    expect(
        &desk
            .analyze(&["--rules", "set", "--rules", "set/deep/b.rules"])
            .await,
        0,
        &[FOUND, "ran 1 rule"],
    );
}

#[tokio::test]
async fn names_stay_data_and_messages_stay_text() {
    let desk = Desk::new(&[], "");
    let (file, rules) = ("-r $(x) \u{1b}[2J", "-S [a]*\"\u{1b}[2J\n.rules");
    desk.write(file, capture(&conversation()));
    desk.write(
        rules,
        format!("{}\nbad\u{1b}[2J", RULE.replace("LOCAL", "\u{9b}2J\u{202e}")),
    );
    let done = desk.call(&[&format!("--rules={rules}"), "--", file]).await;
    expect(&done, 1, &[FOUND, "new exploit", ".rules, line 2: "]);
    assert!(!(done.out + &done.err).contains(['\u{1b}', '\u{9b}', '\u{202e}']));
}

#[tokio::test]
async fn alerts_without_addresses_are_listed() {
    let mut frame = ethernet(&conversation()[0].1);
    frame[14] = 0x41;
    let rule =
        r#"alert pkthdr any any -> any any (msg:"short header"; decode-event:ipv4.hlen_too_small; sid:9;)"#;
    let desk = Desk::new(&capture_of([frame], usize::MAX), rule);
    expect(&desk.analyze(&[]).await, 0, &[FOUND, "short header"]);
    expect(
        &desk.analyze(&["-o", "json"]).await,
        0,
        &[FOUND, r#""signature_id":9"#],
    );
}

#[tokio::test]
async fn segments_that_lie_far_apart_do_not_blame_the_memory_cap() {
    let desk = Desk::new(&capture(&conversation()), RULE);
    desk.write(
        "far.json",
        include_str!("../../../../formats/events/tests/data/eve/far-segments.json"),
    );
    desk.write_suricata(&format!(
        "suricata \"$@\" && cat {} >>eve.json",
        desk.path("far.json").display()
    ));
    let done = desk.analyze(&["--suricata", "./suricata"]).await;
    expect(&done, 1, &["reached stream.reassembly.max-regions"]);
    assert!(!done.err.contains("reassembly.memcap"), "{done:?}");
}

#[tokio::test]
async fn files_of_suricata_are_private() {
    let desk = Desk::new(&capture(&conversation()), RULE);
    desk.write_suricata(
        r#"touch payload; [ "$(stat -c %a . payload | xargs)" = '700 600' ] && exec suricata "$@""#,
    );
    let suricata = desk.path("suricata");
    expect(
        &desk.analyze(&["--suricata", suricata.to_str().unwrap()]).await,
        0,
        &[FOUND],
    );
}

#[tokio::test]
async fn invalid_alerts_are_counted() {
    let rule = r#"alert tcp any any -> any any (msg:"zero"; flags:S; priority:0; sid:9;)"#;
    let done = Desk::new(&capture(&conversation()), rule).analyze(&[]).await;
    expect(&done, 1, &[FOUND, "1 alert cannot be listed, of rule 9 (zero)"]);
}

#[tokio::test]
async fn config_changes_settings_but_not_the_outputs() {
    let desk = Desk::new(&capture(&conversation()), RULE);
    desk.write(
        "site.yaml",
        "%YAML 1.1\n---\noutputs: []\nvars.address-groups.HOME_NET: \"[192.0.2.1]\"\n",
    );
    expect(
        &desk.analyze(&["--config", "site.yaml"]).await,
        0,
        &["No alerts", "HOME_NET from --config"],
    );
    expect(
        &desk
            .analyze(&["--config", "site.yaml", "--home-net", "10.0.0.1"])
            .await,
        0,
        &[FOUND],
    );
    desk.write("site.yaml", "%YAML 1.1\n---\na: [\n");
    expect(
        &desk.analyze(&["--config", "site.yaml"]).await,
        1,
        &["ended without a result", "line"],
    );
}

#[tokio::test]
async fn missing_or_crashing_suricata_is_no_result() {
    let desk = Desk::new(&capture(&conversation()), RULE);
    expect(
        &desk.analyze(&["--suricata", "./suricata"]).await,
        2,
        &["cannot run ./suricata: it is not installed"],
    );
    for (script, phrase) in [
        ("suricata \"$@\"; kill -KILL $$", "SIGKILL"),
        (": >eve.json", "did not report how many packets"),
    ] {
        desk.write_suricata(script);
        expect(&desk.analyze(&["--suricata", "./suricata"]).await, 1, &[phrase]);
    }
}

#[tokio::test]
async fn rules_default_to_those_of_the_machine() {
    let desk = Desk::new(&capture(&conversation()), RULE);
    desk.write(
        "own.yaml",
        format!(
            "%YAML 1.1\n---\ndefault-rule-path: {}\nrule-files: [a.rules]\n",
            desk.0.path().display()
        ),
    );
    desk.write_suricata(r#"[ "$1" != --dump-config ] || set -- "$1" -c own.yaml; exec suricata "$@""#);
    expect(
        &desk.call(&["x.pcapng", "--suricata", "./suricata"]).await,
        0,
        &[FOUND],
    );
    fs::remove_file(desk.path("a.rules")).unwrap();
    expect(
        &desk.call(&["x.pcapng", "--suricata", "./suricata"]).await,
        2,
        &["a.rules", "suricata-update"],
    );
}

#[tokio::test]
async fn rules_of_the_machine_get_its_variables() {
    let rule = RULE.replace(
        "$HOME_NET any -> $EXTERNAL_NET any",
        "$EXTERNAL_NET any -> $HOME_NET $SHOP_PORTS",
    );
    let desk = Desk::new(&capture(&conversation()), &rule);
    let groups = "address-groups: {HOME_NET: '[$LAB]', LAB: 198.51.100.0/24, EXTERNAL_NET: '!$HOME_NET'}";
    desk.write(
        "own.yaml",
        format!(
            "%YAML 1.1\n---\nvars:\n  {groups}\n  port-groups: {{SHOP_PORTS: 80}}\nrule-files: [{}]\n",
            desk.path("a.rules").display()
        ),
    );
    desk.write_suricata(r#"[ "$1" != --dump-config ] || set -- "$1" -c own.yaml; exec suricata "$@""#);
    let args = ["x.pcapng", "--suricata", "./suricata", "--home-net=10.0.0.0/8"];
    let done = desk.call(&args[..3]).await;
    expect(&done, 0, &[FOUND, "HOME_NET [$LAB] from this machine's Suricata"]);
    assert_eq!(done.err, "");
    expect(&desk.call(&args).await, 0, &["No alerts", "HOME_NET 10.0.0.0/8"]);
}

#[tokio::test]
async fn home_networks_are_judged_for_each_address_family() {
    let hosts = [1u128, 2].map(|host| ((0x2001_0db8 << 96) | host).to_be_bytes());
    let mut ipv6 = Vec::new();
    let datagram = etherparse::PacketBuilder::ethernet2([2; 6], [4; 6]).ipv6(hosts[0], hosts[1], 64);
    datagram.udp(7000, 7000).write(&mut ipv6, b"a").unwrap();
    let frames = conversation().into_iter().map(|(_, ip)| ethernet(&ip));
    let desk = Desk::new(&capture_of(frames.chain([ipv6]), usize::MAX), RULE);
    assert_eq!(desk.analyze(&[]).await.err, "");
    expect(
        &desk.analyze(&["--home-net=10.0.0.0/8,fd00::/8"]).await,
        0,
        &[FOUND, "almost no packet of IPv6", "such as ::/0"],
    );
}

#[tokio::test]
async fn interrupt_leaves_no_process_and_no_file() {
    let desk = Desk::new(&capture(&conversation()), RULE);
    desk.write("pid", "");
    fs::set_permissions(desk.path("pid"), fs::Permissions::from_mode(0o666)).unwrap();
    desk.write_suricata("echo $$ >../../pid; exec sleep 600");
    let mut command = desk.prepare(
        trawlctl(),
        &["x.pcapng", "--rules", "a.rules", "--suricata", "./suricata"],
    );
    let analysis = KillOnDrop::spawn(command.stderr(Stdio::piped()));
    let read_pid = async || Pid::from_raw(fs::read_to_string(desk.path("pid")).ok()?.trim().parse().ok()?);
    let suricata = until_some("Suricata runs", read_pid).await;
    let directory = fs::read_dir(desk.path("tmp")).unwrap().next().unwrap().unwrap();
    assert_eq!(directory.metadata().unwrap().permissions().mode() & 0o777, 0o700);

    kill_process(Pid::from_child(&analysis), Signal::INT).unwrap();
    let output = analysis.wait_with_output().unwrap();
    assert_eq!(
        (output.status.code(), &output.stderr[..]),
        (Some(1), &b"error: interrupted\n"[..])
    );
    assert!(test_kill_process(suricata).is_err());
    desk.assert_nothing_is_left();
}

#[tokio::test]
async fn suricata_has_no_privileges_and_gets_private_rules() {
    let desk = Desk::new(&capture(&conversation()), RULE);
    let listed = "alert ip any any -> any any (msg:\"listed\"; ip.src; dataset:isnotset,known,type ip,load sets/known; sid:8;)";
    desk.write("private/a.rules", format!("{RULE}\n{listed}\n"));
    desk.write("private/sets/known", "203.0.113.9\n");
    fs::set_permissions(desk.path("private"), fs::Permissions::from_mode(0o700)).unwrap();
    desk.write_suricata(
        r#"[ "$(id -u)" != 0 ] && [ "$(grep -cE '^(CapPrm:\s0+|NoNewPrivs:\s1)$' /proc/self/status)" = 2 ] && exec suricata "$@""#,
    );
    let done = desk
        .call(&["x.pcapng", "--rules", "private", "--suricata", "./suricata"])
        .await;
    expect(&done, 0, &["listed"]);
}

#[tokio::test]
async fn works_for_a_user_who_is_not_root() {
    let desk = Desk::new(&capture(&conversation()), RULE);
    let mut command = trawlctl();
    if rustix::process::geteuid().is_root() {
        // That user may be unable to reach the build directory.
        let program = desk.path("trawlctl").display().to_string();
        trawl_testbed::command::output("cp", &[env!("CARGO_BIN_EXE_trawlctl"), &program]).unwrap();
        trawl_testbed::command::output(
            "chown",
            &["-R", &NOBODY.to_string(), desk.0.path().to_str().unwrap()],
        )
        .unwrap();
        command = isolated(&program);
        command.uid(NOBODY).gid(NOBODY);
    }
    expect(
        &run(desk.prepare(command, &["x.pcapng", "--rules", "a.rules"])).await,
        0,
        &[FOUND],
    );
}

#[tokio::test]
async fn file_is_compared_with_the_manifest_beside_it() {
    let desk = Desk::new(&capture(&conversation()), RULE);
    desk.write(
        "x.pcapng.manifest.json",
        signed_json(manifest("trawl-system", "x", "x-uid", &pcapng(3))),
    );
    expect(&desk.analyze(&[]).await, 1, &[FOUND, "differs from its manifest"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn named_capture_is_verified_and_gets_the_networks_of_its_tap() {
    let desk = Desk::new(
        &[],
        &RULE.replace("$HOME_NET any -> $EXTERNAL_NET", "$EXTERNAL_NET any -> $HOME_NET"),
    );
    let mut tap: Value =
        serde_saphyr::from_str(&fs::read_to_string(samples().join("networktap-mirror.yaml")).unwrap())
            .unwrap();
    tap["spec"]["analyzers"]["homeNetworks"] = json!(["198.51.100.0/24"]);
    let file = capture(&conversation());
    let stated = manifest("trawl-system", "x", "x-uid", &file);
    let tap_name = stated.tap.name.clone();
    for (served, tap_status, code, phrases) in [
        (&file, 200, 0, [FOUND, &format!("\"name\":\"{tap_name}\"")]),
        (
            &file,
            403,
            0,
            ["No alerts", "the home networks of the tap are unknown"],
        ),
        (&vec![0; file.len()], 200, 1, ["error: ", "is not the capture"]),
    ] {
        let (body, hash, stated, tap) = (served.clone(), sha256(&file), stated.clone(), tap.to_string());
        let content = move |_| answer(200, &[("x-trawl-sha256", &hash)], body.clone());
        let gateway =
            FakeServer::with_manifest(content, move || answer(200, &[], signed_json(stated.clone()))).await;
        let api = FakeServer::start(move |_| answer(tap_status, &[], tap.clone())).await;
        let kubeconfig = json!({
            "current-context": "c", "contexts": [{"name": "c", "context": {"cluster": "c", "namespace": "trawl-system"}}],
            "clusters": [{"name": "c", "cluster": {"server": api.url(), "certificate-authority": api.ca}}],
        });
        desk.write("kubeconfig", kubeconfig.to_string());
        let mut command = desk.prepare(
            trawlctl(),
            &[
                "x",
                "--rules",
                "a.rules",
                "-o",
                "json",
                "--token-stdin",
                "--manifest-key",
                PUBLIC_KEY,
            ],
        );
        command
            .env("KUBECONFIG", "kubeconfig")
            .args(["--gateway", &gateway.url(), "--gateway-ca"])
            .arg(&gateway.ca);
        expect(&run_with_input(command, TOKEN).await, code, &phrases);
        desk.assert_nothing_is_left();
    }
}

#[tokio::test]
async fn rule_fires_on_the_frames_inside_tzsp() {
    let rules = fs::read_to_string(evidence::path("field.rules")).unwrap();
    for (port, flags) in [(37008u16, &[][..]), (9999, &["--tunnel-port=9999"])] {
        let mut frames = evidence::frames("tzsp.pcap");
        for frame in &mut frames {
            frame[36..38].copy_from_slice(&port.to_be_bytes());
        }
        let desk = Desk::new(&capture_of(frames, usize::MAX), &rules);
        expect(&desk.analyze(flags).await, 0, &[FOUND, "198.51.100.1:80"]);
    }
}

#[tokio::test]
async fn rule_fires_inside_tunnels_that_suricata_does_not_open() {
    let rules = fs::read_to_string(evidence::path("field.rules")).unwrap();
    let mut frames = evidence::frames("vxlan-10800.pcap");
    let desk = Desk::new(&capture_of(frames.clone(), usize::MAX), &rules);
    expect(&desk.analyze(&[]).await, 0, &["--tunnel-port"]);
    expect(&desk.analyze(&["--tunnel-port=10800"]).await, 0, &[FOUND]);
    // GRE and ERSPAN type III are as long as UDP and VXLAN.
    for frame in &mut frames {
        frame[23] = 47;
        frame[34..50].fill(0);
        frame[36..39].copy_from_slice(&[0x22, 0xeb, 0x20]);
    }
    let desk = Desk::new(&capture_of(frames, usize::MAX), &rules);
    expect(&desk.analyze(&[]).await, 0, &[FOUND]);
}

#[tokio::test]
async fn rule_fires_inside_fragmented_vxlan_on_further_ports() {
    let rules = fs::read_to_string(evidence::path("field.rules")).unwrap();
    for (port, flags) in [(8472u16, &[][..]), (10_800, &["--tunnel-port=10800"])] {
        let frames = evidence::frames("vxlan-10800.pcap")
            .into_iter()
            .flat_map(|mut frame| {
                frame[36..38].copy_from_slice(&port.to_be_bytes());
                trawl_fixtures::encapsulations::fragments(&frame)
            });
        let desk = Desk::new(&capture_of(frames.collect::<Vec<_>>(), usize::MAX), &rules);
        // The rule is for any IP, and so matches the tunnel's fragments too.
        expect(
            &desk.analyze(flags).await,
            0,
            &["2 alerts", "tcp 192.0.2.1:40000"],
        );
    }
}
