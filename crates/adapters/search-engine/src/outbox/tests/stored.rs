//! The rows and the outbox that an earlier version has written are read whole. The files are in `testing/fixtures/stored`.

use trawl_fixtures::stored::{self, assert_whole};
use trawl_search::answer::Decision;
use trawl_search::filter::Name;
use trawl_search::plan::mention_word;
use trawl_search::row::Fields;

use super::*;

const VERSIONS: [&str; 1] = ["801334b0"];

fn documents(version: &str, name: &str) -> Vec<Value> {
    stored::documents(&stored::text(&format!("{version}/{name}")))
}

#[tokio::test]
async fn outbox_delivers_its_batches_and_its_journal_before_new_rows() {
    for (version, lost) in [("801334b0", 7), ("0.5.0", 0)] {
        let directory = tempfile::tempdir().unwrap();
        stored::copy(&format!("{version}/outbox"), directory.path());
        let observations = documents(version, "observations.jsonl");
        let outbox = Outbox::open(directory.path(), 16 << 20);
        assert_eq!(outbox.state().waiting, observations.len() as u64);
        outbox.add(&connection(1));

        let mut rows = drain(&outbox).await;
        assert_eq!(ids(&rows), [ids(&observations), vec![1]].concat());
        assert_eq!((gaps(&rows), outbox.state().lost), (lost, 0));
        rows.retain(|row| row["observation_type"] != row::GAP);
        for (row, observation) in rows.iter().zip(&observations) {
            let details: Value = serde_json::from_str(row["_msg"].as_str().unwrap()).unwrap();
            assert_eq!(details, observation["details"]);
            assert_eq!(row["flow"], observation["flow"]);
        }
    }
}

#[test]
fn rows_of_the_engine_keep_every_field_of_observations_and_decisions() {
    for version in VERSIONS {
        let rows = documents(version, "search-rows.jsonl").into_iter();
        let (mut read, mut decisions) = (Vec::new(), 0);
        for row in rows.map(|row| serde_json::from_value::<Fields>(row).unwrap()) {
            assert_eq!(row["format"], row::FORMAT);
            match row["observation_type"].as_str() {
                row::GAP => {}
                row::DECISION => {
                    let decision: Decision = serde_json::from_str(&row["_msg"]).unwrap();
                    assert_whole(&json!(decision), &serde_json::from_str(&row["_msg"]).unwrap());
                    decisions += 1;
                }
                _ => read.push(json!(row::read_observation(&row).unwrap())),
            }
        }
        let observations = documents(version, "observations.jsonl");
        // The other row is a packet that Hubble has reported as dropped.
        assert_eq!((read.len(), decisions), (observations.len() + 1, 1));
        for observation in observations {
            let found = read.iter().find(|found| found["id"] == observation["id"]);
            assert_whole(found.unwrap(), &observation);
        }
    }
}

#[test]
fn rows_of_the_engine_keep_fingerprints_cut_files_and_contexts() {
    let (mut read, mut archived) = (Vec::new(), Vec::new());
    for row in documents("0.4.0", "search-rows.jsonl") {
        let row: Fields = serde_json::from_value(row).unwrap();
        match row["observation_type"].as_str() {
            row::ARCHIVED => archived.push(row::read_archived(&row).unwrap()),
            _ => read.push(json!(row::read_observation(&row).unwrap())),
        }
    }
    for observation in documents("0.4.0", "observations.jsonl") {
        let found = read.iter().find(|found| found["id"] == observation["id"]);
        assert_whole(found.unwrap(), &observation);
    }
    archived.sort_by_key(|archived| archived.outcome);
    let outcomes = archived
        .iter()
        .map(|archived| (archived.outcome.as_str(), archived.has_context));
    assert_eq!(
        Vec::from_iter(outcomes),
        [("Whole", true), ("NeverRecorded", false)]
    );
}

#[test]
fn rows_of_the_engine_keep_mentions_and_alerts_without_addresses() {
    let rows = documents("0.5.0", "search-rows.jsonl");
    let observations = documents("0.5.0", "observations.jsonl");
    assert_eq!(rows.len(), observations.len());
    let rows = Vec::from_iter(observations.iter().map(|observation| {
        let found = rows.iter().find(|row| row["id"] == observation["id"]);
        let row: Fields = serde_json::from_value(found.unwrap().clone()).unwrap();
        assert_whole(&json!(row::read_observation(&row).unwrap()), observation);
        row
    }));
    let (addressless, dns, dhcp) = (&rows[4], &rows[5], &rows[6]);
    let observation = row::read_observation(addressless).unwrap();
    let alert = observation.alert().unwrap();
    assert_eq!(alert.rule_id.to_string(), addressless["rule_id"]);
    assert_eq!(alert.found_later, Some(true));

    // A search asks for these words, and does not read the details of a row with `has_mentions`.
    for (row, word) in [
        (dns, mention_word([10, 77, 0, 20].into())),
        (dns, Name::canonical("cdn.example")),
        (dhcp, mention_word([192, 0, 2, 11].into())),
        (dhcp, Name::canonical("desk-11")),
    ] {
        assert_eq!(row["has_mentions"], "1");
        assert!(row["mentions"].split(' ').any(|found| found == word), "{word}");
    }
}

/// Flattens a value as the engine does.
fn add_fields(fields: &mut Fields, name: &str, value: &Value) {
    if let Value::Object(object) = value {
        for (key, value) in object {
            add_fields(fields, format!("{name}.{key}").trim_start_matches('.'), value);
        }
    } else {
        fields.insert(
            name.into(),
            value.as_str().map_or_else(|| value.to_string(), String::from),
        );
    }
}

#[tokio::test]
async fn outbox_keeps_pod_names_archive_outcomes_and_blind_periods() {
    let directory = tempfile::tempdir().unwrap();
    stored::copy("d7bf8c57/outbox", directory.path());
    let observations = documents("d7bf8c57", "observations.jsonl");
    let checkpoint = stored::document("d7bf8c57/sensor/blind-periods.json");
    let now = checkpoint["running_at"].as_str().unwrap().parse().unwrap();
    let (mut read, mut outcomes, mut periods) = (Vec::new(), Vec::new(), Vec::new());
    for row in drain(&Outbox::open(directory.path(), 16 << 20)).await {
        // The worker adds the node and the tap.
        let mut fields = Fields::from([("target.node".into(), "sensor-1".into())]);
        add_fields(&mut fields, "tap", &observations[0]["tap"]);
        add_fields(&mut fields, "", &row);
        match fields["observation_type"].as_str() {
            row::ARCHIVED => outcomes.push(row::read_archived(&fields).unwrap().outcome),
            row::BLIND => periods.push(trawl_search::answer::BlindPeriod {
                tap: "".into(),
                node: "".into(),
                ..row::read_blind_period(&fields, now).unwrap()
            }),
            _ => read.push(row::read_observation(&fields).unwrap()),
        }
    }
    assert_whole(&json!(read), &json!(observations));
    assert_eq!(
        json!(outcomes),
        json!(["Whole", "Partial", "Missing", "NotStored"])
    );
    assert_whole(&json!(periods), &checkpoint["periods"]);
}
