//! The samples of the API as policies, and events for them.

mod alerts;
mod archive;
mod backlog;
mod cases;
mod laws;
mod noise;
mod status;

use std::time::Duration;

use k8s_openapi::jiff::Timestamp;
use serde_json::{Value, json};
use trawl_api::{CaptureJob, CapturePolicy};
use trawl_events::event::Event;
use trawl_events::hubble::{self, Message};
use trawl_events::{Format, Normalized, Normalizer, Origin};

use super::*;

const ON_ALERTS: &str = include_str!("../../../../deploy/samples/capturepolicy-categories.yaml");
const ON_DROPS: &str = include_str!("../../../../deploy/samples/capturepolicy-hubble.yaml");
/// Name and UID.
const TAP: &str = "north-south-mirror";
const NODE: &str = "sensor-1";

/// The time of tests begins at the edge of every cooldown bucket.
fn at(millis: u64) -> Timestamp {
    Timestamp::from_second(1_800_000_000).unwrap() + Duration::from_millis(millis)
}

fn merged(mut target: Value, changes: Value) -> Value {
    let (Value::Object(_), Value::Object(fields)) = (&target, changes.clone()) else {
        return changes;
    };
    for (name, change) in fields {
        target[&name] = merged(target[&name].take(), change);
    }
    target
}

fn object(sample: &str, name: &str, spec: Value) -> CapturePolicy {
    let changes = json!({"metadata": {"name": name, "uid": name, "generation": 1}, "spec": spec});
    serde_json::from_value(merged(serde_saphyr::from_str(sample).unwrap(), changes)).unwrap()
}

fn engine_of(objects: &[CapturePolicy]) -> Engine {
    let mut engine = Engine::default();
    engine.set_policies(
        objects
            .iter()
            .map(|object| Policy::new(object, Ok(ResolvedTap::on_node(TAP, NODE))).unwrap()),
    );
    engine
}

/// With one policy, `p`.
fn engine(sample: &str, spec: Value) -> Engine {
    engine_of(&[object(sample, "p", spec)])
}

fn parse(line: &str) -> Option<Event> {
    if let Some(Ok(Message::Drop(event))) = hubble::parse_line(line.as_bytes()) {
        return Some(*event);
    }
    match Normalizer::new(Origin::local(TAP, NODE))
        .normalize(&mut Format::Eve, line.as_bytes(), at(0))
        .ok()?
    {
        Normalized::Observation(alert) => Event::from_observation(alert).map(|event| Event {
            observed_at: event.time,
            ..event
        }),
        _ => None,
    }
}

fn alert_line(millis: u64, changes: Value) -> String {
    let alert = json!({"signature_id": 7, "severity": 1, "category": "A Network Trojan was detected"});
    let line = json!({
        "timestamp": at(millis), "event_type": "alert", "alert": alert, "proto": "TCP",
        "src_ip": "10.0.0.1", "src_port": 1000, "dest_ip": "10.0.0.2", "dest_port": 443,
    });
    merged(line, changes).to_string()
}

fn alert(millis: u64, changes: Value) -> Event {
    parse(&alert_line(millis, changes)).unwrap()
}

fn drop_between(millis: u64, source: &str, destination: &str) -> Event {
    let flow = json!({
        "time": at(millis), "verdict": "DROPPED", "event_type": {"type": 1}, "drop_reason_desc": "POLICY_DENIED",
        "IP": {"source": source, "destination": destination}, "source": {"namespace": "default"}, "node_name": NODE,
    });
    parse(&json!({"flow": flow}).to_string()).unwrap()
}

/// What the first policy makes of an event at its time: the filter of its job, or the reason for none.
fn result(engine: &mut Engine, event: &Event) -> String {
    let Some(selected) = engine.evaluate_all(event, event.time) else {
        return "repeated".into();
    };
    match selected.into_iter().next().map(|(_, outcome)| outcome) {
        Some(Outcome::Created(job)) => job.spec.filter.unwrap(),
        Some(Outcome::Duplicate { .. }) => "duplicate".into(),
        Some(other) => other.to_string(),
        None => "ignored".into(),
    }
}

/// The jobs for an event, as the API server would return them.
fn jobs(engine: &mut Engine, event: &Event, now: Timestamp) -> Vec<CaptureJob> {
    let stored = |(_, outcome)| match outcome {
        Outcome::Created(job) => Some(
            serde_json::from_value(merged(
                json!(job),
                json!({"metadata": {"creationTimestamp": now}}),
            ))
            .unwrap(),
        ),
        _ => None,
    };
    engine
        .evaluate(event, now)
        .into_iter()
        .flatten()
        .filter_map(stored)
        .collect()
}
