use serde_json::json;
use trawl_events::{Format, Normalized, Normalizer, Origin};
use trawl_policy::ResolvedTap;

use super::*;
use crate::interface::InterfaceState;

const SETTINGS: Option<ArchiveSettings> = Some(ArchiveSettings {
    retention_ceiling: Duration::MAX,
    omitted_policies: 0,
});

fn alert() -> Event {
    let line = json!({"timestamp": Timestamp::now(), "event_type": "alert", "alert": {"signature_id": 7, "severity": 1},
        "proto": "TCP", "src_ip": "10.0.0.1", "src_port": 1000, "dest_ip": "10.0.0.2", "dest_port": 443});
    let mut normalizer = Normalizer::new(Origin::local("tap", "node"));
    match normalizer.normalize(&mut Format::Eve, line.to_string().as_bytes(), Timestamp::now()) {
        Ok(Normalized::Observation(alert)) => Event::from_observation(alert).unwrap(),
        _ => panic!("no alert"),
    }
}

#[test]
fn alerts_before_the_first_policies_are_archived_or_counted() {
    let policy = json!({"metadata": {"name": "p"}, "spec": {"tapRef": {"name": "tap"}, "armed": true, "archiveFlows": true,
        "trigger": {"type": "SuricataAlert", "suricataAlert": {"severities": [1]}},
        "capture": {"duration": "1s", "maxSize": "1Mi"}, "rateLimit": {"maxCapturesPerHour": 1, "cooldown": "1m"}}});
    let policy = Policy::new(
        &serde_json::from_value(policy).unwrap(),
        Ok(ResolvedTap::on_node("tap", "node")),
    )
    .unwrap();
    let tap = serde_json::from_value(json!({"namespace": "n", "name": "tap", "uid": "tap"})).unwrap();
    for (policies, settings, pending) in [(vec![policy], SETTINGS, MAX_BACKLOG as u64), (vec![], None, 0)] {
        // The task is never polled, so the requests stay pending.
        let ((archiver, _deliver), event) = (Archiver::new(Client::new("unused"), &tap, None), alert());
        (0..MAX_BACKLOG + 3).for_each(|_| archiver.add_alert(&event));
        archiver.set_policies(&policies, settings);
        assert_eq!(archiver.state().delivery.pending, pending);
        let status = archiver
            .state()
            .status(&InterfaceState::default(), false, Timestamp::now());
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
    for (not_stored, words) in [(None, "--history"), (Some(now - Duration::from_secs(1)), "disk")] {
        state.delivery.last_not_stored = not_stored;
        let after = |minutes| {
            state
                .status(
                    &InterfaceState::default(),
                    false,
                    now + Duration::from_mins(minutes),
                )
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
        state.status(&InterfaceState::default(), false, at).unwrap()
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
