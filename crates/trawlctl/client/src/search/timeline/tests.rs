use serde_json::{Value, from_value, json};
use trawl_fixtures::observations::{CLIENT, alert, observation};
use trawl_testbed::reports::{self, ago, archived, stored_alert};

use super::*;

/// The packets of an alert 1,000 s ago and of connections 20 s and 300 s before it. A star marks the alert's export.
fn rows(has_context: bool, periods: &Value, history_seconds: i64) -> String {
    let mut stored = archived("Whole");
    stored["archive"]["has_context"] = has_context.into();
    let context = stored_alert(1000, stored.clone());
    stored["archive"]["context_periods"] = periods.clone();
    let connection = |id, seconds| observation(id, ago(seconds), json!({"connection": {}}));
    let entries = [alert(1, ago(1000)), connection(2, 1020), connection(3, 1300)]
        .map(|record| json!({"observation": record, "count": 1, "last": ago(0), "new_name": false, "new_peer": false}));
    let timeline = json!({"address": CLIENT, "since": ago(1600), "until": ago(400), "shortened": false, "entries": entries,
        "omitted": 0, "packets": {&context.observation.id: stored}, "coverage": context.coverage});
    let timeline = RecordTimeline::new(&context, from_value(timeline).unwrap());
    let mut report = reports::archive(json!({}));
    report["historyFrom"] = json!(ago(history_seconds));
    let rows = timeline.rows(&PacketJudge {
        files: None,
        index: timeline.packets(),
        taps: Some(&[reports::tap(report)]),
        captures: None,
        now: ago(0),
    });
    let word = |row: &Row<'_>| format!("{}{}", row.packets.presence, row.alert.map_or("", |_| "*"));
    Vec::from_iter(rows.iter().map(word)).join(" ")
}

#[test]
fn repeat_that_was_asked_for_follows_the_first_alert_of_its_row() {
    let context = reports::context(alert(1, ago(100)), &[]);
    let entries = [(alert(2, ago(300)), 5), (alert(3, ago(50)), 1)]
        .map(|(record, count)| json!({"observation": record, "count": count, "last": ago(0), "new_name": false, "new_peer": false}));
    let timeline = json!({"address": CLIENT, "since": ago(700), "until": ago(0), "shortened": false, "entries": entries,
        "omitted": 0, "packets": {}, "coverage": context.coverage});
    let timeline = RecordTimeline::new(&context, from_value(timeline).unwrap());
    let judge = PacketJudge {
        files: None,
        index: timeline.packets(),
        taps: None,
        captures: None,
        now: ago(0),
    };
    let rows = timeline
        .rows(&judge)
        .into_iter()
        .map(|row| (row.record.event_time, row.is_own));
    assert_eq!(
        Vec::from_iter(rows),
        [(ago(300), false), (ago(100), true), (ago(50), false)]
    );
}

#[test]
fn row_is_in_a_context_only_where_the_sensor_says_so() {
    let near = json!([{"host": CLIENT, "since": ago(1100), "until": ago(400)}]);
    let of_stranger = json!([{"host": "10.9.9.9", "since": ago(1600), "until": ago(400)}]);
    for (has_context, periods, history_seconds, expected) in [
        (true, &near, 60, "archived* context* maybe-gone*"),
        (true, &near, 3600, "archived* context* history"),
        (true, &of_stranger, 60, "archived* maybe-gone* maybe-gone*"),
        (true, &Value::Null, 60, "archived* unknown* unknown*"),
        (false, &near, 60, "archived* history* not-kept"),
        (false, &near, 3600, "archived* history* history"),
        (false, &Value::Null, 60, "archived not-kept not-kept"),
    ] {
        assert_eq!(rows(has_context, periods, history_seconds), expected, "{periods}");
    }
}
