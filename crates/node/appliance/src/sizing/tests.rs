use serde_json::{Value, json};

use super::*;
use crate::checks::tests::settings;
use crate::configuration::Mode;
use crate::configuration::tests::{embedded, file};

/// Firmware and kernel keep about a twentieth of the memory.
pub fn machine(cpus: u64, gib: u64) -> Machine {
    Machine {
        cpus,
        memory_mib: gib * 973,
        nic_mbps: None,
    }
}

pub fn with_tap(mut fields: Value) -> Configuration {
    fields["tap"]["interface"] = json!("a");
    embedded(&fields)
}

/// With the settings of the images.
pub fn sized(machine: Machine, file: &Configuration) -> Sizing {
    let settings = Settings {
        least_captured_memory_mib: Some(1536),
        ..settings()
    };
    decide(machine, &settings, file)
}

fn cpus(machine: Machine, fields: Value) -> Vec<u64> {
    Vec::from_iter(
        sized(machine, &with_tap(fields))
            .analyzers
            .iter()
            .map(|one| one.cpus),
    )
}

#[test]
fn examples_of_the_manual_are_what_it_decides() {
    let manual = include_str!("../../../../../docs/install/requirements.md");
    let rows = [(2, 5, 1), (4, 8, 1), (8, 16, 1), (32, 64, 1), (32, 64, 10)].map(|(cpus, gib, gbps)| {
        let machine = Machine {
            nic_mbps: Some(gbps * 1000),
            ..machine(cpus, gib)
        };
        let cells = [json!({}), json!({"cutEncrypted": true}), json!({"zeek": true})].map(|tap| {
            let sizing = sized(machine, &with_tap(json!({"tap": tap})));
            assert_eq!(sizing.shortage, None);
            let cpus = Vec::from_iter(sizing.analyzers.iter().map(|one| one.cpus.to_string()));
            let rates = sizing.analyzers.iter().map(|one| one.mbps);
            let mbps = rates.fold(sizing.max_queues.unwrap() * QUEUE_MBPS, u64::min);
            format!("{} ({mbps})", cpus.join(" + "))
        });
        format!(
            "| {cpus} CPUs, {gib} GiB | {gbps} Gbit/s | {} |\n",
            cells.join(" | ")
        )
    });
    assert!(manual.contains(&rows.concat()), "{}", rows.concat());
}

#[test]
fn rates_agree_with_the_table_of_the_requirements() {
    let manual = include_str!("../../../../../docs/install/requirements.md");
    let tap = with_tap(json!({"tap": {"cutEncrypted": true}})).tap.unwrap();
    let rate = |analyzer| Allocation::new(analyzer, 1, &tap).mbps;
    for (name, mbps) in [
        ("Capture daemon", QUEUE_MBPS),
        ("Suricata", rate(Analyzer::Suricata)),
        ("Zeek", rate(Analyzer::Zeek)),
    ] {
        let row = manual
            .lines()
            .find(|line| line.starts_with(&format!("| [{name}]")))
            .unwrap();
        let cores = row
            .split('|')
            .skip(2)
            .take(3)
            .map(|cell| cell.split(',').next().unwrap().trim());
        assert_eq!(
            Vec::from_iter(cores),
            [100_u64, 1000, 10_000].map(|link| link.div_ceil(mbps).to_string())
        );
    }
}

#[test]
fn memory_of_suricata_agrees_with_the_table_of_the_requirements() {
    let manual = include_str!("../../../../../docs/install/requirements.md");
    let tap = with_tap(json!({"tap": {"cutEncrypted": true}})).tap.unwrap();
    let cells = [(1, 100), (2, 1000), (11, 10_000)].map(|(cpus, link)| {
        let size = Allocation::new(Analyzer::Suricata, cpus, &tap).with_connections(u64::MAX, Some(link));
        format!("{cpus}, {}Gi", (size.limit_mib + 512) / 1024)
    });
    assert!(manual.contains(&cells.join(" | ")), "{cells:?}");
}

#[test]
fn other_pods_stay_schedulable_on_every_machine_that_is_accepted() {
    let files = [
        json!({}),
        json!({"tap": {"zeek": true}}),
        json!({"tap": {"zeek": true, "cutEncrypted": true}, "memoryHistory": {"size": "4Gi"}}),
        json!({"captured": {"reservedMillicores": 64_000}}),
        json!({"tap": {"zeek": true}, "sizing": {"suricata": {"cpus": 6}, "zeek": {"memory": "3Gi"}}}),
    ];
    for file in files.map(with_tap) {
        let machines = (1..=160).flat_map(|cpus| [2, 4, 5, 6, 8, 16, 512].map(|gib| machine(cpus, gib)));
        let accepted = Vec::from_iter(
            machines
                .map(|machine| sized(machine, &file))
                .filter(|sizing| sizing.shortage.is_none()),
        );
        assert!(accepted.len() > 300);
        for sizing in accepted {
            let mut millicores = sizing.reserved_millicores + SYSTEM_MILLICORES;
            let mut mib = sizing.captured_mib + SYSTEM_MIB;
            for one in &sizing.analyzers {
                millicores += one.request_millicores();
                mib += one.request_mib + one.cpus * RING_MIB;
                assert!(one.cpus <= MAX_THREADS && one.request_mib <= one.limit_mib);
                match one.analyzer {
                    // With less, each update of ET Open restarts it.
                    Analyzer::Suricata => assert!(one.limit_mib >= 2048),
                    Analyzer::Zeek => assert!(one.limit_mib >= one.cpus * ZEEK_PROCESS_MIB),
                }
            }
            assert!(
                millicores <= sizing.machine.cpus * 1000 && mib <= sizing.machine.memory_mib,
                "{sizing:?}"
            );
        }
    }
}

#[test]
fn fixed_sizes_grow_only_where_the_file_states_them() {
    let with = |sizing| cpus(machine(8, 16), json!({"sizing": sizing}));
    assert_eq!(with(json!({})), [6]);
    assert_eq!(with(json!({"automatic": false})), [1]);
    assert_eq!(with(json!({"automatic": false, "suricata": {"cpus": 3}})), [3]);
}

#[test]
fn sizing_is_automatic_by_default_only_with_an_embedded_control_plane() {
    for (mode, is_automatic) in [(Mode::Embedded, true), (Mode::Join, false)] {
        let settings = Settings {
            mode: Some(mode),
            ..settings()
        };
        let sizing = decide(machine(8, 16), &settings, &embedded(&json!({})));
        assert_eq!(sizing.is_automatic, is_automatic);
    }
}

#[test]
fn analyzers_get_what_the_file_leaves() {
    let of = |fields| cpus(machine(8, 16), fields);
    assert_eq!(
        of(json!({"tap": {"zeek": true}, "sizing": {"zeek": {"cpus": 1}}})),
        [5, 1]
    );
    assert_eq!(of(json!({"sizing": {"peakMbps": 200}})), [2]);
    assert_eq!(of(json!({"sizing": {"suricata": {"memory": "1Gi"}}})), [1]);
    assert_eq!(of(json!({"captured": {"reservedMillicores": 3000}})), [4]);
    assert_eq!(of(json!({"captured": {"busyPollMicroseconds": 50}})), [3]);
}

#[test]
fn shortage_names_its_cause_and_falls_back_to_fixed_sizes() {
    let zeek = json!({"tap": {"zeek": true}});
    for (machine, fields, words) in [
        (
            machine(1, 8),
            zeek.clone(),
            "Suricata and Zeek: it needs 2 CPUs and has 1; use a larger machine, or turn off tap.zeek",
        ),
        (
            machine(4, 4),
            zeek,
            "it needs 4160 MiB of memory and has 3892 MiB",
        ),
        (
            machine(4, 8),
            json!({"sizing": {"suricata": {"cpus": 5}}}),
            "it needs 5 CPUs and has 4",
        ),
        (
            machine(4, 8),
            json!({"sizing": {"suricata": {"memory": "6Gi"}}}),
            "lower the values in sizing",
        ),
        (
            machine(2, 8),
            json!({"captured": {"reservedMillicores": 1000}}),
            "lower captured.reservedMillicores",
        ),
    ] {
        let sizing = sized(machine, &with_tap(fields));
        assert!(sizing.shortage.as_ref().unwrap().contains(words), "{sizing:?}");
        assert!(
            sizing
                .analyzers
                .iter()
                .all(|one| (one.cpus, one.request_mib) == (1, 512))
        );
    }
}

#[test]
fn memory_of_captured_follows_the_machine_and_the_stated_history() {
    let limit = |memory_mib, size: Option<&str>| {
        let machine = Machine {
            memory_mib,
            ..machine(4, 0)
        };
        sized(machine, &embedded(&json!({"memoryHistory": {"size": size}}))).captured_mib
    };
    assert_eq!(limit(4096, None), 1536);
    assert_eq!(limit(32_768, None), 8192);
    assert_eq!(limit(32_768, Some("256Mi")), 8192);
    assert_eq!(limit(8192, Some("1Gi")), 2560);
    assert_eq!(limit(8192, Some("4Gi")), 4096);
}

#[test]
fn wrong_overrides_are_named_by_field() {
    for (fields, start) in [
        (json!({"sizing": []}), "sizing: expected an object"),
        (json!({"sizing": {"peakMbps": 0}}), "sizing.peakMbps:"),
        (
            json!({"sizing": {"suricata": {"cpus": 0}}}),
            "sizing.suricata.cpus:",
        ),
        (
            json!({"sizing": {"suricata": {"memory": "2GB"}}}),
            "sizing.suricata.memory:",
        ),
        (json!({"sizing": {"zeek": {"cpus": 65}}}), "sizing.zeek.cpus:"),
        (
            json!({"sizing": {"zeek": {"cpus": 5, "memory": "1Gi"}}}),
            "sizing.zeek.memory:",
        ),
        (json!({"captured": {"queues": 0}}), "captured.queues:"),
    ] {
        let problems = Configuration::parse(&file(&fields), Some(Mode::Join))
            .err()
            .unwrap();
        assert!(
            problems.iter().any(|problem| problem.starts_with(start)),
            "{problems:?}"
        );
    }
}
