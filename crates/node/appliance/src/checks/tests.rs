use std::path::Path;

use serde_json::{Value, json};
use trawl_control::Counters;

use super::*;
use crate::boot_entries;
use crate::configuration::tests::{embedded, joining};

pub fn settings() -> Settings {
    let image = json!({"id": "trawl", "version": "2", "minDiskGib": 21, "updateKeyring": "/k", "rebootsAfterUpdate": true, "sysupdate": "/s"});
    serde_json::from_value(
        json!({"file": "/a", "mirrorInterfaces": ["en*"], "mode": "embedded", "image": image}),
    )
    .expect("settings")
}

fn link(name: &str, flag: &str, scope: &str) -> Link {
    let link = json!({"ifname": name, "address": "02:00:00:00:00:01", "flags": [flag], "addr_info": [{"local": "192.0.2.5", "scope": scope}]});
    serde_json::from_value(link).expect("link")
}

fn set_entries(facts: &mut Facts, versions: [&str; 2]) {
    let entry =
        |version| boot_entries::parse("trawl", Path::new(&format!("trawl_{version}.efi"))).expect("entry");
    facts.boot_entries = Ok(versions.map(entry).into());
}

pub fn healthy() -> Facts {
    Facts {
        configuration: Some(Ok(joining(&json!({})))),
        links: Ok(vec![
            link("enp1s0", "LOWER_UP", "global"),
            link("enp2s0", "UP", ""),
        ]),
        sizing: None,
        tap_nics: Vec::new(),
        is_state_mounted: true,
        disk_bytes: Some(32 << 30),
        attachments: Ok(Vec::new()),
        is_kubelet_healthy: true,
        failed_k3s_dependency: None,
        server_probe: Some(ProbeResult::Reachable),
        boot_entries: Ok(Vec::new()),
        has_update_failed: false,
        free_bytes: 8 << 30,
        data_free_bytes: None,
        has_unused_data_disk: false,
        has_install_failed: false,
        has_reboot_failed: false,
        firewall: None,
        objects: Ok(workloads::tests::healthy()),
        now: jiff::Timestamp::UNIX_EPOCH,
        is_clock_synchronized: Ok(true),
        are_network_policies_unapplied: false,
        certificate_validity: None,
        host_fingerprint: Some("SHA256:a".into()),
        image_disks: vec!["/dev/vda".into()],
        notes: Vec::new(),
    }
}

/// An attachment that has received nothing since 1970, with these fields replaced.
pub fn attachment(fields: &Value) -> AttachmentStatus {
    let mut status = json!({
        "tap": {"namespace": "n", "name": "mirror", "uid": "u"},
        "source": {"type": "MirrorInterface", "value": {"interface": "a", "promiscuous": true}},
        "ifindex": 3, "mode": "copy", "modeProved": true, "modeRefusals": [], "linkUp": true, "attachedAtNs": 1,
        "activeCaptures": 0, "counters": Counters::default(),
    });
    for (name, value) in fields.as_object().expect("fields") {
        status[name] = value.clone();
    }
    serde_json::from_value(status).expect("status")
}

fn evaluate(settings: &Settings, facts: &Facts) -> Vec<Check> {
    super::evaluate(settings, facts, &mut LinkMonitors::default())
}

fn problems(settings: &Settings, facts: &Facts) -> Vec<String> {
    let failed = evaluate(settings, facts)
        .into_iter()
        .filter(|check| check.level() == Level::Problem);
    failed
        .map(|check| format!("{}: {}", check.name, check.text()))
        .collect()
}

#[test]
fn healthy_sensor_lists_its_mirrors_without_the_management_interface() {
    assert_eq!(problems(&settings(), &healthy()), [""; 0]);
    let mirrors = &evaluate(&settings(), &healthy())[5].text();
    assert!(
        mirrors.contains("enp2s0") && !mirrors.contains("enp1s0"),
        "{mirrors}"
    );
}

#[test]
fn failed_dependency_of_k3s_is_named() {
    for server_probe in [None, Some(ProbeResult::Reachable)] {
        let facts = Facts {
            server_probe,
            is_kubelet_healthy: false,
            failed_k3s_dependency: Some("trawl-create-cas"),
            ..healthy()
        };
        assert_eq!(
            problems(&settings(), &facts)[0],
            "cluster: k3s cannot start, because trawl-create-cas failed; see journalctl -u trawl-create-cas"
        );
    }
}

#[test]
fn unapplied_network_policies_are_a_problem() {
    let facts = Facts {
        are_network_policies_unapplied: true,
        ..healthy()
    };
    assert_eq!(
        problems(&settings(), &facts),
        [
            "isolation: found no rules of NetworkPolicies, so pods may reach any address; see journalctl -u k3s -u trawl-check-network-policies"
        ]
    );
}

#[test]
fn failed_reboot_and_stopped_firewall_are_problems() {
    let mut facts = healthy();
    set_entries(&mut facts, ["2", "3+3"]);
    facts.has_reboot_failed = true;
    facts.firewall = Some(firewall::FirewallState {
        unit: Ok("inactive".into()),
        ports: None,
    });
    let found = problems(&settings(), &facts);
    assert!(found[0].contains("the reboot into 3 failed"), "{found:?}");
    assert!(found[1].starts_with("firewall: not running"), "{found:?}");
}

#[test]
fn each_fault_is_the_first_problem_and_says_what_to_do() {
    type Fault = fn(&mut Facts);
    let faults: [(Fault, &str); 25] = [
        (
            |f| f.data_free_bytes = Some(0),
            "space: the data disk is nearly full",
        ),
        (
            |f| f.has_unused_data_disk = true,
            "disk: a data disk is not mounted",
        ),
        (
            |f| f.is_clock_synchronized = Ok(false),
            "clock: not synchronized, and its date is 1970-01-01",
        ),
        (
            |f| f.is_clock_synchronized = Err("no bus".into()),
            "clock: unknown",
        ),
        (
            |f| f.image_disks.push("/dev/sda".into()),
            "/dev/vda and /dev/sda each contain an image",
        ),
        (
            |f| f.notes.push(("usb", Err("not taken".into()))),
            "usb: not taken",
        ),
        (|f| f.configuration = None, "trawl.json: not found; create"),
        (
            |f| f.configuration = Some(Err(vec!["name: a".into()])),
            "reboot\nname: a",
        ),
        (
            |f| (f.is_state_mounted, f.disk_bytes) = (false, Some(16 << 30)),
            "disk: too small: it has 16 GiB and needs 21",
        ),
        (
            |f| f.is_state_mounted = false,
            "disk: the state partition cannot be mounted",
        ),
        (
            |f| f.links = Ok(vec![link("eno1", "UP", "")]),
            "no interface enp1s0; put one of these into management.interface, and reboot\neno1",
        ),
        (
            |f| f.links = Ok(vec![link("enp1s0", "UP", "global")]),
            "enp1s0 has no link",
        ),
        (
            |f| f.links = Ok(vec![link("enp1s0", "LOWER_UP", "link")]),
            "enp1s0 has no address",
        ),
        (
            |f| f.links = Ok(vec![link("enp1s0", "LOWER_UP", "global")]),
            "mirrors: there is no interface besides",
        ),
        (|f| f.links = Err("no ip".into()), "cannot list the interfaces"),
        (|f| f.attachments = Err("refused".into()), "captured: unavailable"),
        (
            |f| f.server_probe = Some(ProbeResult::Unreachable("timed out".into())),
            "6443 is unreachable (timed out)",
        ),
        (
            |f| f.server_probe = Some(ProbeResult::TokenRefused),
            "refuses the token; run",
        ),
        (|f| f.is_kubelet_healthy = false, "kubectl delete node sensor-1"),
        (|f| f.free_bytes = 0, "space: /var is nearly full"),
        (|f| f.has_install_failed = true, "trawl: its manifests"),
        (
            |f| f.objects = Err("refused".into()),
            "trawl: not available yet (refused)",
        ),
        (|f| f.has_update_failed = true, "the last update failed"),
        (|f| f.boot_entries = Err("gone".into()), "cannot read /boot"),
        (
            |f| set_entries(f, ["2", "3+0-3"]),
            "version: trawl 2; 3 was rolled back",
        ),
    ];
    for (fault, words) in faults {
        let mut facts = healthy();
        fault(&mut facts);
        let found = problems(&settings(), &facts);
        assert!(
            found.first().is_some_and(|first| first.contains(words)),
            "{words}: {found:?}"
        );
    }
}

#[test]
fn having_no_taps_does_not_show_that_they_work() {
    let unproved = evaluate(&settings(), &healthy())
        .into_iter()
        .filter(|check| !check.works());
    assert_eq!(Vec::from_iter(unproved.map(|check| check.name)), ["taps"]);
}

#[test]
fn mirror_interface_that_is_named_must_exist() {
    let mut settings = settings();
    settings.mirror_interfaces.push("ens9".into());
    assert!(problems(&settings, &healthy())[0].starts_with("mirrors: there is no interface ens9"));
}

#[test]
fn last_try_of_the_running_version_is_no_rollback() {
    let mut facts = healthy();
    set_entries(&mut facts, ["1", "2+0-3"]);
    assert_eq!(evaluate(&settings(), &facts)[0].text(), "trawl 2, on trial");
}

#[test]
fn embedded_sensor_prints_the_command_that_connects_to_it() {
    let (mut settings, mut facts) = (settings(), healthy());
    (settings.mode, facts.configuration) = (Some(Mode::Embedded), Some(Ok(embedded(&json!({})))));
    let ssh = evaluate(&settings, &facts)
        .into_iter()
        .find(|check| check.name == "ssh");
    assert_eq!(
        ssh.expect("a line").text(),
        "trawlctl connect sensor-1.example --fingerprint SHA256:a"
    );
}

#[test]
fn addresses_from_dhcp_can_be_unusable_too() {
    assert_eq!(unusable(&["2001:db8::5", "192.0.2.5"]), None);
    assert!(unusable(&["10.42.0.77"]).is_some_and(|why| why.starts_with("10.42.0.77 lies in 10.42.0.0/16")));
    assert!(unusable(&["2001:db8::5"]).is_some_and(|why| why.contains("IPv4 only")));
}

#[test]
fn missing_or_failed_interface_of_a_tap_is_named() {
    let mut facts = healthy();
    let tap = json!({"interface": "enp2s0", "additionalInterfaces": ["enp3s0"]});
    facts.configuration = Some(Ok(embedded(&json!({"tap": tap}))));
    let found = problems(&settings(), &facts).concat();
    assert!(
        found.contains("no interface enp3s0; put one of these into tap.additionalInterfaces"),
        "{found}"
    );

    let one = |name, problem: Option<&str>| json!({"name": name, "ifindex": 3, "mode": "copy", "linkUp": true, "counters": Counters::default(), "problem": problem});
    let status = |problem| {
        vec![attachment(
            &json!({"problem": problem, "interfaces": [one("a", None), one("b", problem)]}),
        )]
    };
    assert_eq!(capture_modes(&status(None)), "mirror: a copy + b copy");
    facts.attachments = Ok(status(Some("link of b is down")));
    let found = problems(&settings(), &facts).concat();
    assert!(
        found.contains("taps: tap mirror: InterfaceDown: link of b is down"),
        "{found}"
    );
}
