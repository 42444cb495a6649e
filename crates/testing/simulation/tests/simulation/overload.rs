//! A fast flow and a dialogue on an overloaded sensor, with alerts before, during and after the shunt.

use fastrand::Rng;
use trawl_artifact::omission::OmissionCause;

use crate::conversation::download;
use crate::generate;
use crate::run::run;
use crate::scenario::Disturbance::{Bulk, Overload};
use crate::scenario::{Alert, BOOT_NS, MS, SECOND, Scenario};
use crate::wire::{TCP, UDP};

const START_NS: u64 = BOOT_NS + 100 * SECOND;

fn scenario(protocol: u8, start_ns: u64) -> Scenario {
    Scenario {
        queues: 1,
        max_flow_bytes: 4 << 20,
        has_disk: false,
        has_context: false,
        has_history_on_disk: false,
        captures: vec![],
        conversations: vec![
            download(1, protocol, (1000, 300), start_ns),
            download(2, TCP, (5, 300), start_ns + SECOND),
        ],
        alerts: vec![],
        disturbances: vec![(Overload, START_NS..START_NS + 10 * SECOND)],
    }
}

#[test]
fn every_file_of_a_shunted_flow_says_so_and_the_others_are_whole() {
    let (mut shunted, mut with_room) = (0, 0);
    for seed in 0..16 {
        let rng = &mut Rng::with_seed(seed);
        let mut scenario = scenario([TCP, UDP][seed as usize % 2], START_NS + rng.u64(..SECOND));
        scenario.has_disk = rng.bool();
        scenario.alerts = (0..4).filter_map(|_| generate::alert(&scenario, rng)).collect();
        let after_ns = START_NS + 4 * SECOND;
        scenario
            .disturbances
            .extend(rng.bool().then_some((Bulk, after_ns..after_ns + MS)));
        let report = run(&scenario);
        assert!(
            report.violations.is_empty(),
            "seed {seed}\n{}",
            report.violations.join("\n\n")
        );
        let omissions = report.files.iter().flat_map(|file| &file.manifest.omissions);
        shunted += omissions
            .filter(|gap| gap.cause == OmissionCause::Shunted)
            .count();
        with_room += report.with_room;
    }
    assert!(shunted > 5 && with_room > 5, "{shunted} {with_room}");
}

#[test]
fn alert_spares_its_flow_from_then_on() {
    for (delay_ns, is_whole) in [(100 * MS, true), (1200 * MS, false)] {
        let mut scenario = scenario(TCP, START_NS);
        let sent = scenario.conversations[0].frames.clone();
        let arrival_ns = START_NS + delay_ns;
        scenario.alerts.push(Alert {
            frame: 3,
            time_ns: sent[3].stamp_ns,
            flow_start_ns: Some(sent[0].stamp_ns),
            rule: 1,
            arrival_ns,
            ..Alert::default()
        });
        let report = run(&scenario);
        assert_eq!(report.violations, [""; 0]);
        let stamps = Vec::from_iter(report.files[0].frames.iter().map(|(ns, _)| *ns));
        assert_eq!(stamps.len() == sent.len(), is_whole);
        assert_eq!(report.files[0].manifest.omissions.is_empty(), is_whole);
        assert_eq!(
            report.files[0].manifest.loss_balance.unwrap().lost_ring == Some(0),
            is_whole
        );
        let mut later = sent.iter().filter(|frame| frame.stamp_ns > arrival_ns + 10 * MS);
        assert!(later.all(|frame| stamps.contains(&frame.stamp_ns)));
    }
}

#[test]
fn context_states_the_shunt() {
    for has_disk in [false, true] {
        let mut scenario = scenario(TCP, START_NS);
        (scenario.has_context, scenario.has_disk) = (true, has_disk);
        let sent = &scenario.conversations[1].frames;
        scenario.alerts.push(Alert {
            conversation: 1,
            frame: 3,
            time_ns: sent[3].stamp_ns,
            flow_start_ns: Some(sent[0].stamp_ns),
            rule: 1,
            arrival_ns: sent[3].stamp_ns + MS,
            ..Alert::default()
        });
        let report = run(&scenario);
        assert_eq!(report.violations, [""; 0]);
        let manifest = &report.files_with_context.last().unwrap().manifest;
        let shortfalls = manifest.context.as_ref().unwrap().shortfalls();
        assert!(
            shortfalls.iter().any(|text| text.contains("overloaded")),
            "{shortfalls:?}"
        );
        assert_eq!(manifest.omissions, []);
    }
}
