use serde_json::json;
use trawl_api::FlowArchiveCause;
use trawl_control::{ArchiveCause, ArchiveStatus};
use trawl_events::{Format, Normalized, Normalizer, Origin};
use trawl_policy::ResolvedTap;

use super::*;

const SETTINGS: Option<ArchiveSettings> = Some(ArchiveSettings {
    retention_ceiling: Duration::MAX,
    omitted_policies: 0,
});

fn alert(port: usize) -> Event {
    let line = json!({"timestamp": Timestamp::now(), "event_type": "alert", "alert": {"signature_id": 7, "severity": 1},
        "proto": "TCP", "src_ip": "10.0.0.1", "src_port": 1000 + port, "dest_ip": "10.0.0.2", "dest_port": 443});
    let mut normalizer = Normalizer::new(Origin::local("tap", "node"));
    match normalizer.normalize(&mut Format::Eve, line.to_string().as_bytes(), Timestamp::now()) {
        Ok(Normalized::Observation(alert)) => Event::from_observation(alert).unwrap(),
        _ => panic!("no alert"),
    }
}

fn policy() -> Policy {
    let policy = json!({"metadata": {"name": "p"}, "spec": {"tapRef": {"name": "tap"}, "armed": true,
        "trigger": {"type": "SuricataAlert", "suricataAlert": {"severities": [1]}},
        "capture": {"duration": "1s", "maxSize": "1Mi"}, "rateLimit": {"maxCapturesPerHour": 1, "cooldown": "1m"}}});
    Policy::new(
        &serde_json::from_value(policy).unwrap(),
        Ok(ResolvedTap::on_node("tap", "node")),
    )
    .unwrap()
}

/// The task is never polled, so the requests stay pending.
fn archiver() -> (Archiver, impl Future) {
    let tap = serde_json::from_value(json!({"namespace": "n", "name": "tap", "uid": "tap"})).unwrap();
    Archiver::new(Client::new("unused"), &tap, |_| {})
}

#[test]
fn repeated_alert_is_archived_once() {
    let ((archiver, _deliver), event) = (archiver(), alert(0));
    archiver.set_policies(&[policy()], SETTINGS);
    assert_eq!(
        [&event, &event, &alert(1)].map(|event| archiver.add_alert(event, AlertPayload::default())),
        [true, false, true]
    );
    assert_eq!(archiver.state().delivery.pending, 2);
}

#[test]
fn alerts_before_the_first_policies_are_archived_or_counted() {
    for (policies, settings, pending) in [(vec![policy()], SETTINGS, MAX_BACKLOG as u64), (vec![], None, 0)] {
        let (archiver, _deliver) = archiver();
        for port in 0..MAX_BACKLOG + 3 {
            archiver.add_alert(&alert(port), AlertPayload::default());
        }
        archiver.set_policies(&policies, settings);
        assert_eq!(archiver.state().delivery.pending, pending);
        let status = archiver.state().status(None, false, Timestamp::now());
        assert_eq!(
            status.map(|status| (status.missed_events, status.problem.is_some())),
            settings.map(|_| (3, true))
        );
    }
}

#[test]
fn miss_is_a_problem_for_fifteen_minutes() {
    let (mut state, now) = (ArchiveState::default(), Timestamp::now());
    state.policies.settings = SETTINGS;
    state.delivery.last_missing = Some(now);
    for (not_stored, words) in [
        (None, "the sensor was stopped"),
        (None, "--history"),
        (Some(now - Duration::from_secs(1)), "disk"),
    ] {
        state.delivery.last_not_stored = not_stored;
        let after = |minutes| {
            state
                .status(None, false, now + Duration::from_mins(minutes))
                .unwrap()
        };
        assert!(after(14).problem.unwrap().contains(words));
        assert_eq!((after(15).problem, after(15).events), (None, None));
    }
}

#[test]
fn restart_does_not_hide_a_reported_miss() {
    let now = Timestamp::now();
    let report = |state: &ArchiveState, minutes| {
        let at = now + Duration::from_mins(minutes);
        state.status(None, false, at).unwrap()
    };
    let mut fresh = ArchiveState::default();
    fresh.policies.settings = SETTINGS;
    let mut earlier = [(); 3].map(|()| fresh.clone());
    earlier[0].delivery.last_missing = Some(now);
    earlier[1].delivery.last_not_stored = Some(now);
    earlier[2].policies.last_skip = Some(now);
    for previous in earlier.map(|state| report(&state, 0)) {
        let mut state = fresh.clone();
        state.resume(&previous, now);
        assert_eq!(report(&state, 14).problem, previous.problem);
        assert_eq!(report(&state, 15).problem, None);
    }
}

#[test]
fn restart_resumes_a_miss_by_its_cause() {
    use FlowArchiveCause::{AlertsSkipped, HistoryMiss, NotStored};
    let now = Timestamp::now();
    for cause in [HistoryMiss, NotStored, AlertsSkipped] {
        let previous = json!({"missedEvents": 1, "problem": "reworded", "problemCause": cause.as_str()});
        let mut state = ArchiveState::default();
        state.resume(&serde_json::from_value(previous).unwrap(), now);
        assert_eq!(state.judge(None, now).cause(), Some(cause));
    }
}

#[test]
fn cause_of_the_daemon_survives_a_reworded_or_cut_message() {
    use FlowArchiveCause::{Other, Unreadable};
    let long = format!("2 files in {} cannot be read", "/a b".repeat(80));
    for (problem, problem_cause, expected) in [
        ("reworded", Some(ArchiveCause::Unreadable), Unreadable),
        ("/srv/changsha is nearly full", Some(ArchiveCause::Other), Other),
        (&long, Some(ArchiveCause::Unreadable), Unreadable),
        ("2 files cannot be read", None, Other),
    ] {
        let status = ArchiveStatus {
            problem: Some(problem.into()),
            problem_cause,
            ..ArchiveStatus::default()
        };
        let report = ArchiveState::default()
            .status(Some(&status), true, Timestamp::now())
            .unwrap();
        assert_eq!(report.cause(), Some(expected), "{problem}");
        assert!(report.problem.unwrap().len() <= 256);
    }
}

#[test]
fn archive_of_size_0_reports_that_limit_and_no_problem() {
    let status = ArchiveStatus {
        is_open: true,
        is_off: true,
        problem: Some("--archive-size is 0".into()),
        ..ArchiveStatus::default()
    };
    let report = ArchiveState::default().judge(Some(&status), Timestamp::now());
    assert_eq!((report.limit_bytes, report.problem), (Some(0), None));
}

#[test]
fn forwarded_and_absent_addresses_are_unknown() {
    let mut event = alert(0);
    let flow = event.flow.clone().unwrap();
    for (client, expected) in [
        (None, [false; 2]),
        (Some(flow.source.ip), [true, false]),
        (Some(flow.destination.ip), [false, true]),
    ] {
        if let EventKind::Alert { signature, .. } = &mut event.kind {
            signature.unverified_ip = client;
        }
        assert_eq!(unknown_addresses(&event), expected);
    }
    event.flow = None;
    assert_eq!(unknown_addresses(&event), [true; 2]);
}
