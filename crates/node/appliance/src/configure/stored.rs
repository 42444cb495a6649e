//! What a flashed sensor keeps through an update still works. The files are in `testing/fixtures/stored`.

use trawl_fixtures::stored;

use super::*;
use crate::sizing::tests::{machine, sized};

const VERSIONS: [&str; 3] = ["b9d0b08", "801334b0", "d7bf8c57"];

fn parse(name: &str, mode: Mode) -> Configuration {
    Configuration::parse(stored::text(name).as_bytes(), Some(mode)).unwrap()
}

#[test]
fn file_of_a_joining_sensor_has_the_same_effect() {
    for version in VERSIONS {
        let configuration = parse(&format!("{version}/trawl-join.json"), Mode::Join);
        assert_eq!(
            network(&configuration.management),
            "[Match]\nName=enp1s0\n[Network]\nDHCP=yes\n[DHCPv4]\nClientIdentifier=mac\nUseHostname=no\n"
        );
        assert_eq!(
            k3s(&configuration, &configuration.name, Some(Mode::Join)),
            r#"{"node-name":"sensor-1","server":"https://k3s.example:6443","token":"test00.0000000000000000"}"#
        );
    }
}

#[test]
fn file_of_an_embedded_sensor_has_the_same_effect() {
    for version in VERSIONS {
        let configuration = parse(&format!("{version}/trawl-embedded.json"), Mode::Embedded);
        assert_eq!(
            network(&configuration.management),
            "[Match]\nPermanentMACAddress=02:00:00:00:00:ab\n[Network]\nDNS=192.0.2.2\nNTP=time.example\nAddress=192.0.2.5/24\nGateway=192.0.2.1\n"
        );
        assert_eq!(
            k3s(&configuration, &configuration.name, Some(Mode::Embedded)),
            r#"{"node-name":"sensor-1","tls-san":["sensor-1.example"]}"#
        );
        assert_eq!(
            configuration.ssh_keys,
            ["ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA test"]
        );
    }
}

#[test]
fn settings_of_the_machine_have_the_same_effect() {
    let file = parse("801334b0/trawl-join.json", Mode::Join);
    assert_eq!(
        captured_environment(&file.history),
        "TRAWL_DISK_HISTORY=500Gi\nTRAWL_DISK_HISTORY_AGE=72h\nTRAWL_DISK_HISTORY_KEY=/run/trawl/history.key\n"
    );
    assert!(proxy_environment(file.proxy.as_deref()).contains("HTTPS_PROXY=http://proxy.example:3128\n"));
    assert_eq!(file.memory_history.size_mib(), Some(512));
    assert_eq!(file.memory_history.seconds, Some(30));
    assert_eq!(file.data_disk.as_deref(), Some("/dev/sdb"));
    assert_eq!(file.update.url.as_deref(), Some("https://updates.example/trawl"));
    assert!(file.update.keyring().is_some());
    let install = file.install.unwrap();
    assert_eq!((&*install.disk, install.overwrite), ("/dev/nvme0n1", true));
}

#[test]
fn settings_of_an_embedded_installation_keep_their_values() {
    let name = "801334b0/trawl-embedded.json";
    let file = parse(name, Mode::Embedded);
    let (tap, policy) = (file.tap.unwrap(), file.policy.unwrap());
    let (search, store) = (file.search.unwrap(), file.store.unwrap());
    let archive = file.rules.unwrap().archive().unwrap();
    let read = json!({
        "tap": {
            "interface": tap.interface, "additionalInterfaces": tap.additional_interfaces,
            "homeNetworks": tap.home_networks, "zeek": tap.zeek,
        },
        "policy": {
            "severities": policy.severities, "duration": policy.duration,
            "maxCapturesPerHour": policy.max_captures_per_hour,
        },
        "rules": {"source": "url", "url": archive.url, "publicKey": archive.public_key},
        "retention": file.retention,
        "search": {"enabled": search.enabled, "retentionDays": search.retention_days, "size": search.size},
        "store": {"s3": store.s3, "accessKeyId": store.access_key_id, "secretAccessKey": store.secret_access_key},
    });
    let written = stored::documents(&stored::text(name)).remove(0);
    for (field, value) in read.as_object().unwrap() {
        stored::assert_whole(value, &written[field]);
    }
}

#[test]
fn ports_queues_and_reboot_turn_keep_their_values() {
    let file = parse("d7bf8c57/trawl-join.json", Mode::Join);
    let ports = file
        .firewall
        .ranges
        .iter()
        .map(|range| (range.protocol, range.first, range.last));
    assert_eq!(
        Vec::from_iter(ports),
        [("tcp", 9100, 9100), ("tcp", 9962, 9964), ("udp", 51871, 51871)]
    );
    assert_eq!(file.captured.queues, Some(4));
    assert_eq!(file.captured.busy_poll_microseconds, Some(50));
    assert_eq!(file.captured.reserved_millicores, Some(500));
    assert_eq!(file.update.reboot_turn, Some(2));
}

#[test]
fn remembered_storage_settings_still_match_their_file() {
    let released = stored::document("d7bf8c57/appliance-storage.json");
    let read: usb::Storage = serde_json::from_value(released.clone()).unwrap();
    stored::assert_whole(&json!(read), &released);
    let file = parse("d7bf8c57/trawl-join.json", Mode::Join);
    assert_eq!(json!(usb::Storage::of(&file)), json!(read));
}

#[test]
fn sizing_shares_and_receivers_keep_their_values() {
    let name = "d7bf8c57/trawl-embedded.json";
    let (file, mut written) = (parse(name, Mode::Embedded), stored::document(name));
    let (tap, policy, sizing) = (file.tap.unwrap(), file.policy.unwrap(), file.sizing.unwrap());
    let read = json!({
        "tap": {"cutEncrypted": tap.cut_encrypted, "maxSilence": tap.max_silence},
        "policy": {
            "duration": policy.duration, "archiveFlows": policy.archive_flows,
            "maxCapturesPerRule": policy.max_captures_per_rule, "maxCapturesPerSource": policy.max_captures_per_source,
        },
        "sizing": {
            "automatic": sizing.automatic, "peakMbps": sizing.peak_mbps,
            "suricata": {"cpus": sizing.suricata.cpus, "memory": sizing.suricata.memory},
            "zeek": {"cpus": sizing.zeek.cpus, "memory": sizing.zeek.memory},
        },
    });
    stored::assert_whole(&written, &read);
    let notifications = file.notifications.unwrap();
    let secrets = written["notifications"]["secrets"].take();
    assert!(
        notifications
            .secrets
            .keys()
            .eq(secrets.as_object().unwrap().keys())
    );
    stored::assert_whole(&json!(notifications), &written["notifications"]);
}

#[test]
fn exclusions_flow_history_and_labels_keep_their_values() {
    let name = "0.4.0/trawl-embedded.json";
    let (file, mut written) = (parse(name, Mode::Embedded), stored::document(name));
    let (tap, policy) = (file.tap.unwrap(), file.policy.unwrap());
    let read = json!({
        "tap": {"neverRecord": tap.never_record, "disabledRules": tap.disabled_rules, "acceptedProblems": tap.accepted_problems},
        "policy": {"flowHistoryOnDisk": policy.flow_history_on_disk},
    });
    stored::assert_whole(&written, &read);
    written["notifications"]["secrets"].take();
    stored::assert_whole(&json!(file.notifications), &written["notifications"]);
}

#[test]
fn hunts_stores_and_daily_writes_keep_their_values() {
    let name = "0.5.0/trawl-embedded.json";
    let file = parse(name, Mode::Embedded);
    let (tap, policy) = (file.tap.unwrap(), file.policy.unwrap());
    let read = json!({
        "tap": {
            "interface": tap.interface, "huntNewRules": tap.hunt_new_rules, "neverRecord": tap.never_record,
            "acceptedProblems": tap.accepted_problems,
        },
        "policy": {"archiveFlows": policy.archive_flows, "flowHistoryOnDisk": policy.flow_history_on_disk},
        "archive": {"flowHistoryDailyWrites": file.archive.flow_history_daily_writes},
    });
    let written = stored::document(name);
    for (field, value) in read.as_object().unwrap() {
        stored::assert_whole(value, &written[field]);
    }
}

/// An update does not partition the disk again, so it must find the partitions by the same labels and types, and fit.
#[test]
fn image_keeps_the_labels_types_and_sizes_of_its_partitions() {
    let today = fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../images/disk.nix")).unwrap();
    let mut lines = today.lines().map(str::trim);
    for line in stored::text("b9d0b08/partitions.txt").lines() {
        assert!(
            lines.any(|found| found == line),
            "images/disk.nix has lost or moved `{line}`"
        );
    }
}

#[test]
fn rollback_notices_shares_that_the_older_version_would_refuse() {
    let file = br#"{"policy": {"maxCapturesPerRule": 3, "maxCapturesPerSource": 5}}"#;
    assert_eq!(
        unknown_fields(file, LATER_FIELDS),
        ["policy.maxCapturesPerRule", "policy.maxCapturesPerSource"]
    );
    assert!(unknown_fields(file, &known_fields()).is_empty());
}

#[test]
fn file_from_before_the_archive_gets_both_stores() {
    let file = parse("801334b0/trawl-embedded.json", Mode::Embedded);
    let starter =
        installation::describe(&file, &file.name, &sized(machine(4, 8), &file))["starter"].to_string();
    assert!(starter.contains("archive-other-alerts") && !starter.contains("archiveFlows"));
    assert!(!starter.contains("flowHistoryOnDisk"));
}

#[test]
fn rollback_notices_the_fields_of_the_archive() {
    let file = br#"{"archive": {}, "policy": {"archiveFlows": true}}"#;
    assert_eq!(unknown_fields(file, "policy"), ["archive", "policy.archiveFlows"]);
    assert!(unknown_fields(file, &known_fields()).is_empty());
}

#[test]
fn rollback_notices_the_ports_and_the_turn() {
    let file = br#"{"firewall": {}, "update": {"rebootTurn": 1}}"#;
    assert_eq!(unknown_fields(file, "update"), ["firewall", "update.rebootTurn"]);
    assert!(unknown_fields(file, &known_fields()).is_empty());
}

#[test]
fn rollback_notices_the_maximum_silence() {
    let file = br#"{"tap": {"maxSilence": "72h"}}"#;
    assert_eq!(unknown_fields(file, LATER_FIELDS), ["tap.maxSilence"]);
}

#[test]
fn fixed_sizing_keeps_the_analyzers_and_queues_of_a_large_machine() {
    let mut file = parse("801334b0/trawl-embedded.json", Mode::Embedded);
    file.sizing.get_or_insert_default().automatic = Some(false);
    let sizing = sized(machine(32, 64), &file);
    let tap = &installation::describe(&file, &file.name, &sizing)["starter"][0];
    for (name, memory) in [("suricata", "2Gi"), ("zeek", "1Gi")] {
        let resources =
            json!({"requests": {"cpu": "500m", "memory": "512Mi"}, "limits": {"cpu": "1", "memory": memory}});
        assert_eq!(
            tap["spec"]["analyzers"][name],
            json!({"enabled": true, "resources": resources})
        );
    }
    assert_eq!(resources::interface_environment(&file, &sizing), "");
}

#[test]
fn rollback_notices_the_fields_of_the_sizing() {
    let file = br#"{"sizing": {}, "tap": {"cutEncrypted": true}, "captured": {"queues": 2}}"#;
    assert_eq!(
        unknown_fields(file, "tap captured"),
        ["sizing", "tap.cutEncrypted", "captured.queues"]
    );
    assert!(unknown_fields(file, &known_fields()).is_empty());
}

#[test]
fn rollback_notices_a_duration_that_the_older_version_would_refuse() {
    let file = |text| format!(r#"{{"policy": {{"duration": "{text}"}}}}"#).into_bytes();
    for text in ["1m30s", "1.5m", "1500ms", "05m"] {
        assert_eq!(unknown_fields(&file(text), "policy"), ["policy.duration"]);
        assert!(unknown_fields(&file(text), &known_fields()).is_empty());
    }
    assert!(unknown_fields(&file("90s"), "policy").is_empty());
}
