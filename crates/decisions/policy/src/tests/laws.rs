//! What holds for every sequence of events.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use etherparse::PacketBuilder;
use proptest::collection::{btree_set, vec};
use proptest::prelude::*;
use trawl_api::Decisions;

use super::*;

const COOLDOWN_MS: u64 = 60_000;

/// An alert on one of a few flows, in either direction.
fn on_flow(millis: u64, port: u16, is_reply: bool) -> Event {
    match is_reply {
        true => alert(
            millis,
            json!({"src_ip": "10.0.0.2", "src_port": 443, "dest_ip": "10.0.0.1", "dest_port": port}),
        ),
        false => alert(millis, json!({"src_port": port})),
    }
}

/// In any order, and many of them at the edges of buckets.
fn alerts() -> impl Strategy<Value = Vec<Event>> {
    let time = (1..6_u64, prop_oneof![0..3_u64, 0..COOLDOWN_MS])
        .prop_map(|(bucket, offset)| bucket * COOLDOWN_MS + offset - 1);
    vec(
        (time, 1000..1003_u16, any::<bool>())
            .prop_map(|(millis, port, is_reply)| on_flow(millis, port, is_reply)),
        1..40,
    )
}

/// A worker that starts knows nothing but the jobs.
fn started(limit: usize, stored: &[CaptureJob]) -> Engine {
    // A capture of SYN packets covers no further alert, so only cooldown and limit decide.
    let capture = json!({"filterTemplate": "tcp[13] = 2"});
    let mut engine = engine(
        ON_ALERTS,
        json!({"capture": capture, "rateLimit": {"maxCapturesPerHour": limit}}),
    );
    stored.iter().for_each(|job| engine.add_job(job, at(0)));
    engine
}

fn run(engine: &mut Engine, events: &[Event], millis: u64) -> Vec<CaptureJob> {
    events
        .iter()
        .flat_map(|event| jobs(engine, event, at(millis)))
        .collect()
}

fn names(jobs: &[CaptureJob]) -> Vec<Option<String>> {
    jobs.iter().map(|job| job.metadata.name.clone()).collect()
}

#[test]
fn job_from_a_clock_that_was_ahead_does_not_use_up_the_limit() {
    for (minutes_ahead, is_limited) in [(1, true), (120, false), (3 * 365 * 24 * 60, false)] {
        let ahead = minutes_ahead * 60_000;
        let stored = run(&mut started(1, &[]), &[on_flow(ahead, 1000, false)], ahead);
        assert_eq!(stored.len(), 1);
        let mut engine = started(1, &stored);
        assert_eq!(
            run(&mut engine, &[on_flow(0, 1001, false)], 0).is_empty(),
            is_limited
        );
        assert!(run(&mut engine, &[on_flow(1, 1002, false)], 1).is_empty());
        let uid = &stored[0].spec.policy_ref.as_ref().unwrap().uid;
        assert!(engine.counts(uid).last_trigger <= Some(at(60_000)));
    }
}

fn is_near(job: &CaptureJob, event: &Event) -> bool {
    let trigger = job.spec.trigger.as_ref().unwrap();
    let (captured, flow) = (trigger.flow.as_ref().unwrap(), event.flow.as_ref().unwrap());
    captured.source_port.max(captured.destination_port)
        == flow
            .source
            .port
            .max(flow.destination.port)
            .map(|port| port.get().into())
        && trigger.event_time.0.duration_since(event.time).unsigned_abs() < Duration::from_millis(COOLDOWN_MS)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(96))]

    #[test]
    fn flow_is_captured_exactly_when_no_capture_is_within_the_cooldown(events in alerts()) {
        let (mut engine, mut stored) = (started(100, &[]), Vec::new());
        for event in &events {
            let new = jobs(&mut engine, event, at(0));
            prop_assert_eq!(new.is_empty(), stored.iter().any(|job| is_near(job, event)));
            stored.extend(new);
        }
        prop_assert_eq!(BTreeSet::from_iter(names(&stored)).len(), stored.len());
    }

    #[test]
    fn replay_never_makes_a_second_job(mut events in alerts(), later in 0..3_600_000_u64) {
        let stored = run(&mut started(100, &[]), &events, 0);
        events.reverse();
        prop_assert_eq!(run(&mut started(100, &stored), &events, later), []);
    }

    #[test]
    fn three_restarts_change_neither_jobs_nor_their_count(events in alerts(), crashes in vec(0..40_usize, 3)) {
        let mut stored = Vec::new();
        for (restart, end) in (0..).zip(crashes.into_iter().chain([40])) {
            let delivered = &events[..end.min(events.len())];
            stored.extend(run(&mut started(100, &stored), delivered, restart * 100_000));
        }
        prop_assert_eq!(names(&stored), names(&run(&mut started(100, &[]), &events, 0)));
        prop_assert_eq!(started(100, &stored).counts("p").decisions.matched, stored.len() as i64);
    }

    #[test]
    fn job_names_do_not_depend_on_the_clock(events in alerts(), skew in 0..600_000_u64) {
        let [first, second] = [0, skew].map(|clock| names(&run(&mut started(100, &[]), &events, clock)));
        prop_assert_eq!(first, second);
    }

    #[test]
    fn no_hour_has_more_jobs_than_the_limit(minutes in btree_set(0..240_u64, 1..60), limit in 1..6_usize) {
        let (mut stored, mut times) = (Vec::new(), Vec::new());
        for (port, minute) in (1000..).zip(minutes) {
            let new = run(&mut started(limit, &stored), &[on_flow(minute * 60_000, port, false)], minute * 60_000);
            prop_assert_eq!(new.is_empty(), times.iter().filter(|time| minute - **time < 60).count() >= limit);
            times.extend(new.iter().map(|_| minute));
            stored.extend(new);
        }
    }

    #[test]
    fn index_counts_as_if_every_policy_decided(
        triggers in vec((btree_set(1..4, 1..3), btree_set(1..4, 0..3), btree_set("[abc]", 0..3)), 1..8),
        events in vec((1..4, 1..4, "[abc]"), 1..30),
    ) {
        let policies = triggers.iter().enumerate().map(|(number, (severities, rules, categories))| {
            let lists = json!({"severities": severities, "ruleIDs": rules, "categories": categories});
            object(ON_ALERTS, &format!("p{number}"), json!({"trigger": {"suricataAlert": lists}}))
        });
        let mut engine = engine_of(&policies.collect::<Vec<_>>());
        let events: Vec<_> = (0..).zip(events).map(|(millis, (severity, rule, category))| {
            alert(millis, json!({"alert": {"severity": severity, "signature_id": rule, "category": category}}))
        }).collect();
        run(&mut engine, &events, 0);
        engine.update_counts();
        for policy in engine.policies() {
            let outcomes = events.iter().filter_map(|event| decide(event, policy, &engine.history, at(0)));
            let expected = outcomes.filter(|outcome| matches!(outcome, Outcome::NotMatched(_))).count() as i64;
            let Decisions { matched, not_matched, duplicate, .. } = engine.counts(&policy.reference.uid).decisions;
            prop_assert_eq!((not_matched, matched + duplicate), (expected, events.len() as i64 - expected));
        }
    }

    #[test]
    fn rendered_filter_matches_only_what_the_template_meant(
        host in 0..3_u8,
        prefix in "(::ffff:)?",
        suffix in prop_oneof![3 => Just(String::new()), 1 => "( or ip|/8|%1| mask 0|[ -/:-~]{1,4})"],
        port in prop_oneof![3 => 1..3_u32, 1 => Just(0), 1 => 65_536..65_539_u32],
        protocol in "UDP|udp|TCP|ICMP|udp or tcp|17",
    ) {
        let template = "{{protocol}} and src host {{source.ip}} and dst port {{destination.port}}";
        let values = json!({"src_ip": format!("{prefix}10.0.0.{host}{suffix}"), "dest_port": port, "proto": protocol});
        let mut engine = engine(ON_ALERTS, json!({"capture": {"filterTemplate": template}}));
        let created = run(&mut engine, parse(&alert_line(0, values)).as_slice(), 0);
        let is_udp = protocol.eq_ignore_ascii_case("udp") || protocol == "17";
        prop_assert_eq!(created.len() == 1, suffix.is_empty() && port < 3 && (is_udp || protocol == "TCP"));
        for filter in created.iter().map(|job| trawl_filter::compile(job.spec.filter.as_ref().unwrap()).unwrap()) {
            for (sender, target) in (0..9).map(|n| (n / 3, n % 3)) {
                let (mut frame, source) = (Vec::new(), Ipv4Addr::new(10, 0, 0, sender).octets());
                let packet = PacketBuilder::ethernet2([2; 6], [4; 6]).ipv4(source, [10, 0, 0, 1], 9);
                packet.udp(1, target.into()).write(&mut frame, &[]).unwrap();
                prop_assert_eq!(filter.matches(&frame, 42), is_udp && (sender, target.into()) == (host, port));
            }
        }
    }
}
