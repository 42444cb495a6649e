use serde_json::{Value, json};
use trawl_api::names::{FLOW_ANNOTATION, OBSERVATION_ANNOTATION, TEMPORARY_ANNOTATION};
use trawl_fixtures::observations::{alert, observation};
use trawl_testbed::reports::{ago, context, tap};

use super::super::plan;
use super::*;

/// The alert 1, on a connection that ran from 101 to 96 seconds ago.
fn incident() -> Context {
    let connection = observation(2, ago(101), json!({"connection": {"duration_seconds": 5.0}}));
    context(alert(1, ago(100)), &[connection])
}

/// A completed cut for the alert, with 357 packets.
fn cut(name: &str) -> Value {
    let mut job = json!(new(Reach::Whole).job);
    (job["metadata"]["name"], job["metadata"]["creationTimestamp"]) = (name.into(), json!(ago(50)));
    job["status"] = json!({"phase": "Completed", "packetCount": 357, "captureEndedAt": ago(49)});
    job
}

fn of_policy(name: &str) -> Value {
    let mut job = cut(name);
    (
        job["metadata"]["annotations"],
        job["metadata"]["creationTimestamp"],
    ) = (Value::Null, json!(ago(99)));
    job["spec"]["trigger"] = job["spec"]["forEvent"].take();
    job["spec"]["duration"] = "10s".into();
    job
}

fn with(mut job: Value, path: &[&str], value: impl Into<Value>) -> Value {
    *path.iter().fold(&mut job, |field, name| &mut field[name]) = value.into();
    job
}

/// With the worst shortfall of its flow.
fn judged(job: Value, class: Option<Class>) -> Value {
    with(job, &["status", "shortfalls"], json!({"ofFlow": class}))
}

/// With a condition, which is all that 0.4.0 says of a shortfall.
fn failing(job: Value, type_: &str, reason: &str) -> Value {
    let condition = json!({"type": type_, "status": "False", "reason": reason, "message": "", "lastTransitionTime": ago(0)});
    with(job, &["status", "conditions"], vec![condition])
}

fn short(name: &str) -> Value {
    with(
        failing(cut(name), "WindowCovered", "HistoryTooShort"),
        &["status", "packetCount"],
        46,
    )
}

fn temporary(job: Value) -> Value {
    let job = with(job, &["metadata", "annotations", TEMPORARY_ANNOTATION], "true");
    let job = with(job, &["metadata", "creationTimestamp"], ago(9).to_string());
    with(job, &["spec", "retention"], "1h")
}

/// A cut for the record of the connection, which marks no trigger packet.
fn of_connection(name: &str) -> Value {
    let job = with(cut(name), &["spec", "forEvent"], Value::Null);
    with(
        job,
        &["metadata", "annotations", OBSERVATION_ANNOTATION],
        format!("{:032x}", 2),
    )
}

/// The export of the alert with its context, filed under the record 3.
fn kept_from_context(name: &str) -> Value {
    let job = with(
        with(cut(name), &["spec", "fromArchive"], true),
        &["spec", "withContext"],
        true,
    );
    let job = with(
        job,
        &["metadata", "annotations", FLOW_ANNOTATION],
        "tcp 192.0.2.1:5 -> 192.0.2.2:6",
    );
    with(
        job,
        &["metadata", "annotations", OBSERVATION_ANNOTATION],
        format!("{:032x}", 3),
    )
}

fn new(reach: Reach) -> Plan {
    Plan {
        reach,
        ..plan(&incident(), &tap(json!({})), ago(0)).unwrap()
    }
}

fn summary(job: &Value) -> CaptureSummary {
    CaptureSummary::of(&serde_json::from_value(job.clone()).unwrap(), ago(0))
}

fn best(context: &Context, jobs: &[&Value], reach: Reach) -> String {
    let captures = Vec::from_iter(jobs.iter().copied().map(summary));
    match RecordFlow::new(context, ago(0)).best_source(&Vec::from_iter(&captures), Some(&new(reach))) {
        Some(Source::Existing(capture)) => capture.name.clone(),
        Some(Source::New) => "new".into(),
        None => "none".into(),
    }
}

#[test]
fn each_capture_wins_over_all_that_have_less() {
    let mut context = incident();
    let outcome = json!({"policy": "p", "outcome": "Duplicate", "message": "", "capture": "of another flow"});
    context.decision =
        serde_json::from_value(json!({"decided_at": ago(99), "outcomes": [outcome], "not_matched": 0}))
            .unwrap();
    let other_flow = with(
        of_policy("of another flow"),
        &["spec", "trigger", "fingerprint"],
        "other",
    );
    let failed = with(cut("failed"), &["status", "phase"], "Failed");
    let ranked = [
        of_policy("whole"),
        temporary(cut("temporary")),
        with(cut("fewer packets"), &["status", "packetCount"], 300),
        with(of_policy("ends early"), &["spec", "duration"], "1s"),
        of_connection("without the trigger packet"),
        short("short"),
        with(other_flow, &["spec", "trigger", "flow", "communityID"], "1:other"),
        with(of_policy("running"), &["status", "phase"], "Capturing"),
        with(
            failed,
            &["status", "artifact"],
            json!({"profile": "p", "key": "k", "verifiedAt": ago(0)}),
        ),
        failing(
            of_policy("misses the event"),
            "EventCaptured",
            "FilterExcludesFlow",
        ),
    ];
    for (index, better) in ranked.iter().enumerate() {
        for worse in &ranked[index + 1..] {
            for pair in [[better, worse], [worse, better]] {
                assert_eq!(best(&context, &pair, Reach::Gone), better["metadata"]["name"]);
            }
        }
    }
}

#[test]
fn class_of_the_flow_decides_before_conditions_and_counts() {
    let more = |job| with(job, &["status", "packetCount"], 9000);
    let ranked = [
        // Only the seconds before the flow are missing.
        judged(failing(cut("whole"), "WindowCovered", "HistoryTooShort"), None),
        judged(more(cut("not followed to its end")), Some(Class::FlowNotEnded)),
        judged(more(of_policy("full")), Some(Class::EndedAtMaxSize)),
        failing(cut("lossy, of 0.4.0"), "WindowCovered", "PacketsLost"),
        judged(more(of_policy("late")), Some(Class::HistoryTooShort)),
        failing(more(of_policy("outage, of 0.4.0")), "WindowCovered", "LinkDown"),
    ];
    for pair in ranked.windows(2) {
        assert_eq!(
            best(&incident(), &[&pair[1], &pair[0]], Reach::Gone),
            pair[0]["metadata"]["name"]
        );
    }
}

#[test]
fn new_capture_is_made_only_where_it_may_have_more() {
    let running = |job| with(job, &["status", "phase"], "Capturing");
    let misses = failing(of_policy("old"), "EventCaptured", "FilterExcludesFlow");
    for (job, reach, expected) in [
        (of_policy("old"), Reach::Whole, "old"),
        (short("old"), Reach::Whole, "new"),
        (short("old"), Reach::Part, "old"),
        (temporary(short("old")), Reach::Whole, "old"),
        (with(cut("old"), &["spec", "snaplen"], 64), Reach::Whole, "new"),
        (running(cut("old")), Reach::Whole, "old"),
        (running(of_policy("old")), Reach::Unknown, "new"),
        (misses, Reach::Unknown, "new"),
        (
            with(cut("old"), &["status", "packetCount"], 0),
            Reach::Gone,
            "none",
        ),
        (
            with(cut("old"), &["status", "retentionDeadline"], ago(1).to_string()),
            Reach::Gone,
            "none",
        ),
    ] {
        assert_eq!(best(&incident(), &[&job], reach), expected, "{job}");
    }
}

#[test]
fn capture_kept_from_a_context_belongs_only_to_the_kept_flow() {
    let kept = kept_from_context("kept");
    assert!(!RecordFlow::new(&incident(), ago(0)).has(&summary(&kept)));
    let mut row = observation(3, ago(200), json!({"connection": {}}));
    row["flow"]["community_id"] = "1:other".into();
    let row = context(row, &[]);
    assert_eq!(best(&row, &[&kept], Reach::Part), "kept");
    assert_eq!(best(&row, &[&kept], Reach::Whole), "new");
}

#[test]
fn export_with_a_context_gives_way_only_to_a_complete_capture() {
    let context = incident();
    let flow = RecordFlow::new(&context, ago(0));
    let export = |job| {
        summary(&with(
            with(job, &["spec", "fromArchive"], true),
            &["spec", "withContext"],
            true,
        ))
    };
    let (whole, brief) = (
        of_policy("whole"),
        with(of_policy("brief"), &["spec", "duration"], "1s"),
    );
    assert!(flow.displaces(&summary(&whole), &export(short("new"))));
    assert!(!flow.displaces(&summary(&whole), &export(cut("new"))));
    assert!(flow.displaces(
        &summary(&whole),
        &export(judged(cut("snaplen"), Some(Class::Expected)))
    ));
    assert!(!flow.displaces(&summary(&brief), &export(short("new"))));
    assert!(flow.displaces(&summary(&brief), &summary(&short("new"))));
}

#[test]
fn running_capture_is_named_only_beside_one_that_lacks_something() {
    let (context, running) = (
        incident(),
        with(of_policy("running"), &["status", "phase"], "Capturing"),
    );
    let (flow, captures) = (RecordFlow::new(&context, ago(0)), [summary(&running)]);
    assert!(flow.running_rival(&captures, &summary(&short("used"))).is_some());
    assert!(flow.running_rival(&captures, &summary(&cut("used"))).is_none());
}

#[test]
fn second_cut_has_less_with_fewer_packets_or_without_a_file() {
    for (second, has_less) in [
        (cut("same"), false),
        (
            failing(cut("same packets"), "WindowCovered", "HistoryTooShort"),
            false,
        ),
        (with(cut("running"), &["status"], Value::Null), false),
        (with(cut("fewer"), &["status", "packetCount"], 356), true),
        (
            with(short("more, without the start"), &["status", "packetCount"], 400),
            true,
        ),
        (with(cut("failed"), &["status", "phase"], "Failed"), true),
    ] {
        assert_eq!(
            summary(&second).has_less_than(&summary(&cut("first"))),
            has_less,
            "{second}"
        );
    }
}
