//! A transfer that overwrites the history within seconds and that the only feed cuts, beside a dialogue.

use std::ops::Range;

use fastrand::Rng;
use trawl_artifact::omission::OmissionCause;

use crate::conversation::download;
use crate::export::ExportedFile;
use crate::generate;
use crate::run::{Report, run};
use crate::scenario::Disturbance::{CuttingFeed, UncutFeed};
use crate::scenario::{Alert, BOOT_NS, Capture, CaptureKind, MS, SECOND, Scenario};
use crate::wire::{TCP, UDP};

const START_NS: u64 = BOOT_NS + 100 * SECOND;
const ALL_THE_TIME: Range<u64> = START_NS..START_NS + 10 * SECOND;
/// The kernel has cut the transfer for more than a second by then.
const LATE_NS: u64 = START_NS + 4500 * MS;

fn scenario(protocol: u8) -> Scenario {
    Scenario {
        queues: 1,
        max_flow_bytes: 8 << 20,
        has_disk: false,
        has_context: false,
        has_history_on_disk: false,
        captures: vec![],
        conversations: vec![
            download(1, protocol, (2800, 1400), START_NS),
            download(2, TCP, (5, 1400), LATE_NS - 300 * MS),
        ],
        alerts: vec![],
        disturbances: vec![(CuttingFeed, ALL_THE_TIME)],
    }
}

fn alert(scenario: &Scenario, conversation: usize, arrival_ns: u64) -> Alert {
    let sent = &scenario.conversations[conversation].frames;
    Alert {
        conversation,
        frame: 3,
        time_ns: sent[3].stamp_ns,
        flow_start_ns: Some(sent[0].stamp_ns),
        rule: 1,
        arrival_ns,
        ..Alert::default()
    }
}

/// Reaches half a second back from [`LATE_NS`].
fn capture(conversation: usize) -> Capture {
    Capture {
        kind: CaptureKind::Manual,
        asked_ns: LATE_NS,
        is_reserved: false,
        start_ns: LATE_NS,
        pre_trigger_ns: 500 * MS,
        duration_ns: SECOND,
        conversations: Some(vec![conversation]),
        has_noise: false,
        max_size: 8 << 20,
        snaplen: 0,
        drops_duplicates: false,
    }
}

fn truthful(scenario: &Scenario) -> Report {
    let report = run(scenario);
    assert!(report.violations.is_empty(), "{}", report.violations.join("\n\n"));
    report
}

fn causes(file: &ExportedFile) -> Vec<OmissionCause> {
    file.manifest.omissions.iter().map(|gap| gap.cause).collect()
}

/// The frames of the transfer in a period that a file lacks.
fn missing(scenario: &Scenario, file: &ExportedFile, period: Range<u64>) -> usize {
    let sent = scenario.conversations[0]
        .frames
        .iter()
        .map(|frame| frame.stamp_ns);
    sent.filter(|ns| period.contains(ns) && file.frames.binary_search_by_key(ns, |(ns, _)| *ns).is_err())
        .count()
}

#[test]
fn every_file_of_a_cut_flow_says_so() {
    let mut cut = 0;
    for seed in 0..6 {
        let rng = &mut Rng::with_seed(seed);
        let mut scenario = scenario([TCP, UDP][seed as usize % 2]);
        scenario.has_disk = rng.bool();
        scenario.alerts = (0..3).filter_map(|_| generate::alert(&scenario, rng)).collect();
        let files = truthful(&scenario).files;
        cut += files
            .iter()
            .filter(|file| causes(file).contains(&OmissionCause::BulkCut))
            .count();
    }
    assert!(cut > 0);
}

#[test]
fn alert_ends_the_cut_at_once_and_nothing_counts_as_lost() {
    for (arrival_ns, is_whole) in [(START_NS + SECOND, true), (LATE_NS, false)] {
        let mut scenario = scenario(TCP);
        scenario.has_context = true;
        scenario.alerts = vec![alert(&scenario, 0, arrival_ns), alert(&scenario, 1, LATE_NS)];
        let report = truthful(&scenario);
        let [transfer, dialogue] = &report.files[..] else {
            panic!("{} files", report.files.len());
        };
        assert_eq!(missing(&scenario, transfer, ALL_THE_TIME) == 0, is_whole);
        assert_eq!(causes(transfer).contains(&OmissionCause::BulkCut), !is_whole);
        assert_eq!(missing(&scenario, transfer, arrival_ns + 10 * MS..u64::MAX), 0);
        assert_eq!(causes(dialogue), []);
        for file in &report.files {
            assert_eq!(file.manifest.loss_balance.unwrap().lost_ring, Some(0));
        }
    }
}

#[test]
fn capture_ends_the_cut_at_once_and_states_it_only_for_its_own_flows() {
    let mut scenario = scenario(TCP);
    scenario.captures = vec![capture(1), capture(0)];
    let report = truthful(&scenario);
    let [dialogue, transfer] = &report.captures[..] else {
        panic!("{} files", report.captures.len());
    };
    assert_eq!(
        [dialogue, transfer].map(causes),
        [vec![], vec![OmissionCause::BulkCut]]
    );
    assert!(missing(&scenario, transfer, LATE_NS - 500 * MS..LATE_NS) > 100);
    assert_eq!(missing(&scenario, transfer, LATE_NS + MS..LATE_NS + SECOND), 0);
}

#[test]
fn cut_of_another_flow_is_no_fault_of_an_event_and_is_stated_only_where_that_was_wanted() {
    for (others_pre_trigger_ns, is_stated) in [(0, false), (2 * SECOND, true)] {
        let mut scenario = scenario(TCP);
        scenario
            .disturbances
            .push((UncutFeed, LATE_NS - 600 * MS..ALL_THE_TIME.end));
        scenario.conversations[1] = download(2, TCP, (5, 1400), LATE_NS + 700 * MS);
        let start_ns = LATE_NS + 800 * MS;
        scenario.alerts = vec![alert(&scenario, 1, start_ns)];
        scenario.captures = vec![Capture {
            kind: CaptureKind::Event {
                alert: 0,
                others_pre_trigger_ns,
            },
            asked_ns: start_ns,
            start_ns,
            pre_trigger_ns: 2 * SECOND,
            conversations: Some(vec![0, 1]),
            ..capture(1)
        }];
        let causes = causes(&truthful(&scenario).captures[0]);
        assert_eq!(
            causes,
            Vec::from_iter(is_stated.then_some(OmissionCause::OnlyOtherFlowStarts))
        );
    }
}

#[test]
fn nothing_is_cut_that_a_feed_or_a_history_wants() {
    let uncut_since = |ns: u64| vec![(CuttingFeed, ALL_THE_TIME), (UncutFeed, ns..ALL_THE_TIME.end)];
    for (disturbances, has_history_on_disk) in [
        (vec![], false),
        (uncut_since(START_NS), false),
        (vec![(CuttingFeed, ALL_THE_TIME)], true),
    ] {
        let scenario = Scenario {
            disturbances,
            has_history_on_disk,
            captures: vec![capture(0)],
            ..scenario(TCP)
        };
        let file = &truthful(&scenario).captures[0];
        assert_eq!(causes(file), []);
        assert_eq!(missing(&scenario, file, LATE_NS - 500 * MS..LATE_NS + SECOND), 0);
    }
    let feed_ns = LATE_NS - 250 * MS;
    let scenario = Scenario {
        disturbances: uncut_since(feed_ns),
        captures: vec![capture(0)],
        ..scenario(TCP)
    };
    let file = &truthful(&scenario).captures[0];
    assert!(missing(&scenario, file, LATE_NS - 500 * MS..feed_ns) > 100);
    assert_eq!(missing(&scenario, file, feed_ns..LATE_NS + SECOND), 0);
}
