//! The manual's command for a mirror interface, with Debian's settings for Suricata.

use std::os::unix::fs::{MetadataExt, PermissionsExt};

use rustix::process::{Pid, Signal, kill_process};
use trawl_fixtures::encapsulations::Conversation;

use super::*;

const RULE: &str = r#"alert udp any any -> any 53 (msg:"marker"; priority:1; sid:1;)"#;

impl Machine {
    /// With a rule directory as `suricata-update` creates it.
    fn with_debian_settings() -> Self {
        let machine = Self::new();
        let rules = machine.path("rules");
        fs::create_dir(&rules).unwrap();
        fs::set_permissions(&rules, PermissionsExt::from_mode(0o750)).unwrap();
        fs::write(rules.join("suricata.rules"), RULE).unwrap();
        let settings = fs::read_to_string("/etc/suricata/suricata.yaml").unwrap();
        let settings = settings.replace("/var/lib/suricata/rules", rules.to_str().unwrap());
        fs::write(machine.path("suricata.yaml"), settings).unwrap();
        machine
    }

    fn start_on_mirror(&self) -> Running {
        let mut command = self.standalone();
        command.args(["--mirror", "--cut-encrypted", "--"]);
        command.args(["suricata", "--pcap=trawl0", "--runmode", "single", "-c"]);
        let running = self.start(command.arg(self.path("suricata.yaml")));
        self.wait_printed("Engine started");
        running
    }

    fn suricata_process(&self) -> String {
        let settings = self.path("suricata.yaml").display().to_string();
        let found = trawl_testbed::command::output("pgrep", &["-f", &format!("^suricata .*{settings}")]);
        found.unwrap().trim().into()
    }

    fn private_log(&self) -> PathBuf {
        self.path(NEAR).join(".state/suricata/eve.json")
    }

    fn send_datagram(&self, source_port: u16, port: u16) {
        self.namespace
            .sender(FAR)
            .send(&frame_from(source_port, 0, port))
            .unwrap();
    }

    fn wait_archived(&self, alerts: usize) {
        let archived = || self.printed().matches(r#""archived":"#).count();
        blocking::until("the alerts", archived, |count| *count == alerts);
    }
}

#[test]
fn rule_on_home_net_fires_on_global_ipv6_also_after_a_reload() {
    let machine = Machine::with_debian_settings();
    let rule = r#"alert tcp $HOME_NET any -> $EXTERNAL_NET 7000 (content:"FIELD-MARK"; priority:1; sid:1;)"#;
    fs::write(machine.path("rules/suricata.rules"), rule).unwrap();
    let _running = machine.start_on_mirror();
    let far = machine.namespace.sender(FAR);
    let alerts_after = |port, count| {
        for frame in Conversation::IP6.with_client_port(port).frames(&[]) {
            far.send(&frame).unwrap();
        }
        machine.wait_archived(count);
    };
    alerts_after(40_000, 1);
    let process = Pid::from_raw(machine.suricata_process().parse().unwrap());
    kill_process(process.unwrap(), Signal::USR2).unwrap();
    machine.wait_printed("rule reload complete");
    alerts_after(40_001, 2);
}

#[test]
fn home_net_of_a_suricata_on_the_feed_is_checked_for_ipv6() {
    let machine = Machine::with_debian_settings();
    let settings = fs::read_to_string(machine.path("suricata.yaml")).unwrap();
    let settings = settings.replace("172.16.0.0/12]", "fd00::/8]");
    fs::write(machine.path("suricata.yaml"), settings).unwrap();
    let _running = machine.start_on_mirror();
    let (far, frames) = (machine.namespace.sender(FAR), Conversation::IP6.frames(&[]));
    blocking::until_true("the warning", || {
        for frame in frames.iter().cycle().take(10 * frames.len()) {
            far.send(frame).unwrap();
        }
        machine.printed().contains("cannot fire on IPv6; set HOME_NET")
    });
}

#[test]
fn suricata_has_no_privileges_and_a_private_log_of_alerts() {
    let machine = Machine::with_debian_settings();
    let running = machine.start_on_mirror();
    let process = machine.suricata_process();
    let status = fs::read_to_string(format!("/proc/{process}/status")).unwrap();
    for line in [
        "Uid:\t65530\t65530\t65530",
        "CapPrm:\t0000000000000000",
        "CapBnd:\t0000000000000000",
        "NoNewPrivs:\t1",
    ] {
        assert!(status.contains(line), "{status}");
    }
    machine.send_datagram(1, 53);
    machine.wait_archived(1);

    fs::write(machine.path("rules/suricata.rules"), RULE.replace("53", "54")).unwrap();
    let socket = machine.private_log().with_file_name("command.socket");
    let mut source_ports = 2..;
    blocking::until_true("an alert of the new rule", || {
        trawl_testbed::command::output("suricatasc", &["-c", "reload-rules", socket.to_str().unwrap()])
            .unwrap();
        machine.send_datagram(source_ports.next().unwrap(), 54);
        fs::read_to_string(machine.private_log())
            .unwrap()
            .contains(r#""dest_port":54"#)
    });
    running.terminate();

    let log = machine.private_log();
    for path in [&log, log.parent().unwrap()] {
        assert_eq!(path.metadata().unwrap().mode() & 0o077, 0);
    }
    assert_eq!(
        machine.files(".state/suricata", ".log"),
        [log.with_file_name("suricata.log").display().to_string()]
    );
    for line in fs::read_to_string(log).unwrap().lines() {
        let record: Value = serde_json::from_str(line).unwrap();
        assert!(
            record["event_type"] != "alert" || record["packet"].is_string(),
            "{line}"
        );
    }
}

#[test]
fn log_is_read_in_the_directory_that_suricata_is_given() {
    let machine = Machine::with_debian_settings();
    let logs = machine.path("logs");
    fs::create_dir(&logs).unwrap();
    fs::set_permissions(&logs, PermissionsExt::from_mode(0o777)).unwrap();
    let mut command = machine.standalone();
    command.args([
        "--mirror",
        "--",
        "suricata",
        "--pcap=trawl0",
        "--runmode",
        "single",
    ]);
    command.args(["--set=unix-command.enabled=no", "-l"]).arg(&logs);
    let running = machine.start(command.arg("-c").arg(machine.path("suricata.yaml")));
    machine.wait_printed("Engine started");
    machine.send_datagram(1, 53);
    machine.wait_archived(1);
    running.terminate();
    assert!(
        fs::read_to_string(logs.join("fast.log"))
            .unwrap()
            .contains("marker")
    );
    assert!(!machine.private_log().exists());
}

#[test]
fn private_log_is_rotated_without_losing_an_alert() {
    let machine = Machine::with_debian_settings();
    let running = machine.start_on_mirror();
    let inode = || machine.private_log().metadata().map(|file| file.ino()).ok();
    let (first, mut sent) = (inode(), 0);
    let mut log = File::options().append(true).open(machine.private_log()).unwrap();
    log.write_all(&vec![b'\n'; 32 << 20]).unwrap();
    blocking::until_true("an alert in the next file", || {
        sent += 1;
        machine.send_datagram(sent, 53);
        inode() != first && machine.private_log().metadata().is_ok_and(|file| file.len() > 0)
    });
    machine.wait_archived(sent.into());
    blocking::until_true("the rotated file is deleted", || {
        log.metadata().unwrap().nlink() == 0
    });
    running.terminate();
    assert!(!machine.printed().contains("EventsMissed"));
}

#[test]
fn alert_that_was_unread_at_a_crash_is_read_after_the_restart() {
    let machine = Machine::with_debian_settings();
    let running = machine.start_on_mirror();
    kill_process(Pid::from_child(&running.0), Signal::STOP).unwrap();
    machine.send_datagram(1, 53);
    blocking::until_true("the alert", || {
        fs::read_to_string(machine.private_log())
            .unwrap()
            .contains("marker")
    });
    drop(running);
    blocking::until_true("the end of its daemon", || {
        !machine
            .namespace
            .command("ip")
            .args(["link", "show", NEAR])
            .output()
            .is_ok_and(|shown| String::from_utf8_lossy(&shown.stdout).contains("xdp"))
    });
    let running = machine.start_on_mirror();
    machine.wait_archived(1);
    running.terminate();
}

#[test]
fn logged_packet_is_stored_only_if_its_alert_names_the_tap() {
    // The frame of a datagram from 10.9.0.1:1 to 10.9.0.2:53 with the text SECRET.
    const PACKET: &str = "AgICAgICBAQEBAQECABFAAAiAAAAAEARAAAKCQABCgkAAgABADUADgAAU0VDUkVU";
    for (interface, outcome) in [("trawl0", "Missing"), (NEAR, "Partial")] {
        let machine = Machine::new();
        let running = machine.start(&mut machine.with_own_daemon());
        let line = json!({
            "timestamp": Timestamp::now(), "event_type": "alert", "proto": "UDP", "in_iface": interface,
            "src_ip": "10.9.0.1", "src_port": 1, "dest_ip": "10.9.0.2", "dest_port": 53,
            "alert": {"signature_id": 1, "severity": 1}, "packet": PACKET, "packet_info": {"linktype": 1},
        });
        let mut log = File::options()
            .append(true)
            .open(machine.path("eve.json"))
            .unwrap();
        log.write_all(format!("{line}\n").as_bytes()).unwrap();
        machine.wait_archived(1);
        running.terminate();
        assert!(
            machine.printed().contains(&format!(r#""archived":"{outcome}""#)),
            "{}",
            machine.printed()
        );
    }
}
