use std::time::Duration;

use rustix::process::Signal;

use crate::support::*;

#[test]
fn records_the_same_packets_in_the_same_order_as_tcpdump() {
    // Redirection hides frames from other readers of the same end, so tcpdump then listens at the far one.
    for (arguments, listen) in [(&[][..], NEAR), (&["--exclusive"], FAR)] {
        let host = TestHost::new();
        let tcpdump = host.tcpdump(listen, &host.path("tcpdump.pcap"));
        let child = Recording::start(
            &host,
            &[arguments, &["--duration", "4s", "-o", "ours.pcapng"]].concat(),
        );
        child.wait_for("recording near0");
        let (far, near) = (host.sender(FAR), host.sender(NEAR));
        let mut count = 0;
        for i in 0..3000u32 {
            let mut bytes = frame(i, (i % 7) as u16 + 1, 60 + (i as usize * 31) % 1440);
            if i % 5 == 0 {
                bytes = tagged(&bytes, (i % 4000) as u16 + 1);
            }
            if arguments.is_empty() && i % 11 == 0 {
                near.send(&bytes).unwrap();
            } else {
                far.send(&bytes).unwrap();
            }
            count += 1;
        }
        let (code, printed) = child.finish();
        assert_eq!(code, Some(0), "{printed}");
        let theirs = tcpdump.finish(count);
        let ours: Vec<_> = packets_of(&host.path("ours.pcapng"))
            .into_iter()
            .map(|p| p.bytes)
            .collect();
        assert_eq!(ours.len(), count);
        assert!(ours == theirs, "the same packets in the same order");
        for reader in [
            &["tshark", "-n", "-r"][..],
            &["tcpdump", "-n", "-r"],
            &["capinfos"],
        ] {
            let mut command = std::process::Command::new(reader[0]);
            let output = command
                .args(&reader[1..])
                .arg(host.path("ours.pcapng"))
                .output()
                .unwrap();
            let complaint = String::from_utf8_lossy(&output.stderr).to_lowercase();
            assert!(output.status.success(), "{reader:?}: {complaint}");
            for word in ["error", "truncat", "damaged", "corrupt", "cut short"] {
                assert!(!complaint.contains(word), "{reader:?}: {complaint}");
            }
        }
    }
}

#[test]
fn sigint_and_sighup_finish_the_file() {
    for (arguments, signal) in [(&["--node"][..], Signal::INT), (&["--exclusive"], Signal::HUP)] {
        let host = TestHost::new();
        let child = Recording::start(&host, &[arguments, &["--duration", "1h", "-o", "f"]].concat());
        child.wait_for("recording near0");
        host.sender(FAR).send(&frame(1, 53, 100)).unwrap();
        std::thread::sleep(Duration::from_millis(300));
        child.signal(signal);
        let (code, printed) = child.finish();
        assert_eq!(code, Some(0), "{printed}");
        assert!(
            printed.contains("interrupted; the file is complete up to then"),
            "{printed}"
        );
        assert!(printed.contains("f: 1 packet, "), "{printed}");
        assert_eq!(packets_of(&host.path("f")).len(), 1);
    }
}

#[test]
fn deleted_interface_ends_the_recording_with_an_error() {
    for arguments in [&[][..], &["--exclusive"]] {
        let host = TestHost::new();
        let child = Recording::start(&host, &[arguments, &["--duration", "1h", "-o", "f"]].concat());
        child.wait_for("recording near0");
        host.sender(FAR).send(&frame(1, 53, 100)).unwrap();
        std::thread::sleep(Duration::from_millis(300));
        host.ip(&["link", "del", NEAR]);
        let (code, printed) = child.finish();
        assert_eq!(code, Some(1), "{printed}");
        assert!(printed.contains("is gone"), "{printed}");
        assert_eq!(packets_of(&host.path("f")).len(), 1);
    }
}

#[test]
fn recording_reports_that_the_link_is_down() {
    let host = TestHost::new();
    host.ip(&["link", "set", NEAR, "down"]);
    let (code, printed) = Recording::start(&host, &["--node", "--duration", "100ms", "-o", "f"]).finish();
    assert_eq!(code, Some(0), "{printed}");
    assert!(printed.contains("is down"), "{printed}");
}

#[tokio::test(flavor = "multi_thread")]
async fn closing_comment_names_an_outage_of_the_link() {
    for has_daemon in [false, true] {
        let host = TestHost::new();
        let _daemon = has_daemon.then(|| host.start_daemon(host.daemon_command(&[])));
        let _attachment = match has_daemon {
            true => Some(attach(&host.client(), node(NEAR)).await),
            false => None,
        };
        let child = Recording::start(&host, &["--duration", "1h", "-o", "f"]);
        let size = || std::fs::metadata(host.path("f")).map_or(0, |file| file.len());
        let far = host.sender(FAR);
        blocking::until_true("the file has packets", || {
            far.send(&frame(1, 53, 1400)).unwrap();
            size() > 1400
        });
        host.ip(&["link", "set", FAR, "down"]);
        child.signal(Signal::INT);
        let (code, printed) = child.finish();
        assert_eq!(code, Some(0), "{printed}");
        let file = std::fs::read(host.path("f")).unwrap();
        assert!(
            String::from_utf8_lossy(&file).contains("; may lack more: LinkDown "),
            "{printed}"
        );
    }
}

#[test]
fn wrong_arguments_are_explained_and_leave_no_file() {
    let host = TestHost::new();
    std::fs::write(host.path("mine"), "precious").unwrap();
    let cases: [(&[&str], &str); 11] = [
        (&["-o", "-"], "standard output is not supported"),
        (&["-o", "mine"], "already exists"),
        (
            &["-o", "f", "--filter", "host example.com"],
            "names are not looked up",
        ),
        (&["-o", "f", "--filter", "ip6 and arp"], "rejects all packets"),
        (&["-o", "f", "--duration", "2h"], "--duration must be 1ms to 1h"),
        (
            &["-o", "mine", "--duration", "2h"],
            "--duration must be 1ms to 1h",
        ),
        (&["-o", "f", "--max-size", "10"], "--max-size must be 1Mi to 1Gi"),
        (&["-o", "f", "--snaplen", "3"], "--snaplen must be"),
        (&["-o", "f", "--pre", "31d"], "--pre must be at most 30d"),
        (&["-o", "f", "--interface", NEAR], "an interface is named twice"),
        (&["-o", "no/such/dir/f"], "cannot create"),
    ];
    for (arguments, wanted) in cases {
        let (code, printed) = Recording::start(&host, &[arguments, &["--node"]].concat()).finish();
        let usage = !matches!(wanted, "already exists" | "cannot create");
        assert_eq!(code, Some(1 + i32::from(usage)), "{arguments:?}: {printed}");
        assert!(printed.contains(wanted), "{arguments:?}: {printed}");
        assert!(!host.path("f").exists(), "{arguments:?}");
    }
    assert_eq!(std::fs::read(host.path("mine")).unwrap(), b"precious");
    let mut command = host.command(PROGRAM);
    let output = command
        .args(["record", "--interface", "nope0", "-o"])
        .arg(host.path("f"))
        .output()
        .unwrap();
    let printed = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(
        printed.contains("interface nope0 not found in this network namespace"),
        "{printed}"
    );
    assert!(!host.path("f").exists());
}

#[test]
fn record_takes_no_interface_with_an_ip_address() {
    let host = TestHost::new();
    host.ip(&["addr", "add", "10.99.0.1/24", "dev", NEAR]);
    let (code, printed) = Recording::start(&host, &["--exclusive", "-o", "f"]).finish();
    assert_eq!(code, Some(1));
    assert!(
        printed.contains("has an IP address") && printed.contains("--exclusive"),
        "{printed}"
    );
    assert!(!host.path("f").exists());
}

#[test]
fn filter_finds_a_host_in_a_tunnel_and_behind_a_made_up_mirror() {
    use trawl_fixtures::encapsulations::{Conversation, Encapsulation};
    let frames = [Encapsulation::Vxlan, Encapsulation::Tzsp]
        .map(|tunnel| Conversation::IP4.frames(&[tunnel]).remove(0));
    for (arguments, expected) in [
        (&["-f", "host 192.0.2.1"][..], &frames[..]),
        (&["-f", "host 203.0.113.1", "--tunnels"], &frames),
        (&["-f", "host 203.0.113.1"], &frames),
        (&["-f", "host 192.0.2.1", "--no-tunnels"], &frames[1..]),
    ] {
        let host = TestHost::new();
        let child = Recording::start(
            &host,
            &[arguments, &["--duration", "1s", "-o", "ours.pcapng"]].concat(),
        );
        child.wait_for("recording near0");
        let far = host.sender(FAR);
        frames.iter().for_each(|frame| far.send(frame).unwrap());
        let (code, printed) = child.finish();
        assert_eq!(code, Some(0), "{printed}");
        let recorded = packets_of(&host.path("ours.pcapng"))
            .into_iter()
            .map(|packet| packet.bytes);
        assert_eq!(Vec::from_iter(recorded), expected, "{arguments:?}");
    }
}
