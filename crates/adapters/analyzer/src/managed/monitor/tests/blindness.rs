//! An analyzer that gets every packet, and still does not see all.

use trawl_events::Statistics;

use super::*;

#[test]
fn memory_caps_are_named_and_degrade_for_a_minute() {
    type Change = fn(&mut Statistics);
    let cases: [(Change, &str); 5] = [
        (|s| s.blindness.session_memcap = Some(1), "reached stream.memcap"),
        (
            |s| s.blindness.segment_memcap = Some(1),
            "reached stream.reassembly.memcap",
        ),
        (|s| s.blindness.flow_evicted = Some(1), "reached flow.memcap"),
        (|s| s.blindness.defrag_memcap = Some(1), "reached defrag.memcap"),
        (
            |s| (s.blindness.emergencies, s.blindness.emergencies_over) = (Some(1), Some(1)),
            "emergency mode",
        ),
    ];
    for (change, words) in cases {
        let (mut f, mut statistics) = (Fixture::new(), Statistics::default());
        change(&mut statistics);
        f.facts.logs.statistics.add(statistics);
        f.run(59, analyze).expect(false, Degraded, words);
        f.expect(false, Degraded, "raise the memory limit");
        f.run(3, analyze).expect(true, Running, "");
    }
}

#[test]
fn many_gaps_degrade_unless_a_cut_off_makes_them() {
    for (gaps, cut_off, is_healthy) in [(200, None, false), (90, None, true), (200, Some(0), true)] {
        let mut f = Fixture::new();
        f.facts.feed_status.as_mut().unwrap().cut_off = cut_off;
        f.facts.logs.statistics.add_capture_loss(gaps, 1000);
        let (state, words) = if is_healthy {
            (Running, "")
        } else {
            (Degraded, "200 gaps")
        };
        f.run(1, analyze).expect(is_healthy, state, words);
    }
}

#[test]
fn gaps_do_not_degrade_while_encrypted_bulk_is_cut() {
    let mut f = Fixture::new();
    f.facts.feed_status.as_mut().unwrap().encrypted = Some(0);
    f.facts.logs.statistics.add_capture_loss(200, 1000);
    f.run(1, analyze).expect(true, Running, "");
}

#[test]
fn large_share_of_rejected_records_degrades() {
    for (observed, is_healthy, state) in [(0, false, Degraded), (1000, true, Running)] {
        let mut f = Fixture::new();
        (f.facts.logs.records.malformed, f.facts.logs.records.by_type[1]) = (241, observed);
        f.facts.logs.last_malformed = Some(TimedMessage::new(f.facts.now, "field flow is missing"));
        f.run(1, analyze)
            .expect(is_healthy, state, "field flow is missing");
    }
}

#[test]
fn failed_script_degrades_and_a_missing_input_lasts_until_a_restart() {
    let mut f = Fixture::new();
    f.facts.logs.last_warning = Some(TimedMessage::new(f.facts.now, "deprecated"));
    f.expect(true, Running, "deprecated");
    f.facts.logs.last_error = Some(TimedMessage::new(f.facts.now, "field value missing"));
    f.expect(false, Degraded, "field value missing");
    f.facts.logs.last_unreadable_input = Some(TimedMessage::new(f.facts.now, "cannot open intel.dat"));
    f.run(1000, analyze)
        .expect(false, ContentStale, "cannot open intel.dat");
    f.facts.process = Process::Running { is_current: false };
    f.run(3, analyze).expect(true, Running, "");
}

#[test]
fn settings_that_are_not_in_effect_are_reported() {
    let mut f = Fixture::new();
    f.facts.no_home_traffic = Some(Miss {
        families: "IPv6",
        networks: "2001:db8::/48".into(),
    });
    f.expect(true, Running, "on IPv6");
    f.expect(true, Running, "such as 2001:db8::/48");
    f.expect(true, Running, "set spec.analyzers.homeNetworks");
    f.facts.content.problem = Some("download failed".into());
    f.expect(true, Running, "set spec.analyzers.homeNetworks");
    (f.facts.content.lacks_site, f.facts.content.problem) = (true, Some("invalid rule".into()));
    f.expect(
        false,
        ContentStale,
        "without the newest settings of the tap: invalid rule",
    );
}

#[test]
fn error_of_a_script_ends_with_its_process() {
    let mut f = Fixture::new();
    f.facts.logs.last_error = Some(TimedMessage::new(f.facts.now, "field value missing"));
    f.facts.process = Process::Running { is_current: false };
    f.run(3, analyze).expect(true, Running, "");
}

#[test]
fn missing_input_of_a_process_that_an_earlier_sensor_started_counts() {
    let mut f = Fixture::new();
    f.monitor = Monitor::new(
        Analyzer::Zeek,
        1,
        Platform::Cluster,
        Timing::default(),
        f.facts.now,
    );
    f.facts.logs.last_unreadable_input = Some(TimedMessage::new(f.facts.now, "cannot open intel.dat"));
    f.run(3, analyze)
        .expect(false, ContentStale, "cannot open intel.dat");
}

#[test]
fn alerts_beyond_the_limit_of_a_packet_are_mentioned() {
    let (mut f, mut statistics) = (Fixture::new(), Statistics::default());
    statistics.blindness.alert_queue_overflow = Some(7);
    f.facts.logs.statistics.add(statistics);
    f.run(1, analyze).expect(true, Running, "dropped 7 alerts");
    f.run(301, analyze).expect(true, Running, "");
}

#[test]
fn one_machine_is_told_its_own_flags() {
    let mut f = Fixture::new();
    f.monitor.platform = Platform::Machine;
    (f.facts.content.lacks_site, f.facts.content.problem) = (true, Some("invalid rule".into()));
    f.expect(false, ContentStale, "the newest files of --rules: invalid rule");
}

#[test]
fn layer_is_pending_only_until_its_fetch_fails() {
    let mut f = Fixture::new();
    f.facts.content.is_complete = false;
    assert!(f.monitor.health(&f.facts).is_layer_pending);
    f.facts.content.problem = Some("not found".into());
    assert!(!f.monitor.health(&f.facts).is_layer_pending);
}
