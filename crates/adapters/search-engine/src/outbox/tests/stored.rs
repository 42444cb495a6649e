//! The rows and the outbox that an earlier version has written are read whole. The files are in `testing/fixtures/stored`.

use trawl_fixtures::stored::{self, assert_whole};
use trawl_search::answer::Decision;
use trawl_search::row::Fields;

use super::*;

const VERSIONS: [&str; 1] = ["801334b0"];

fn documents(version: &str, name: &str) -> Vec<Value> {
    stored::documents(&stored::text(&format!("{version}/{name}")))
}

#[tokio::test]
async fn outbox_delivers_its_batches_and_its_journal_before_new_rows() {
    for version in VERSIONS {
        let directory = tempfile::tempdir().unwrap();
        stored::copy(&format!("{version}/outbox"), directory.path());
        let observations = documents(version, "observations.jsonl");
        let outbox = Outbox::open(directory.path(), 16 << 20);
        assert_eq!(outbox.state().waiting, observations.len() as u64);
        outbox.add(&connection(1));

        let mut rows = drain(&outbox).await;
        assert_eq!(ids(&rows), [ids(&observations), vec![1]].concat());
        assert_eq!((gaps(&rows), outbox.state().lost), (7, 0));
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
