//! Where the packets of listed alerts were stored.

use serde_json::json;
use trawl_artifact::archive::ArchiveOutcome::{self, Missing, Partial, Whole};
use trawl_fixtures::observations::{CLIENT, alert};
use trawl_investigation::Follower;
use trawl_search::filter::Id;
use trawl_testbed::gateway::TestEngine;

use crate::*;

const DAY: u64 = 86_400;

fn own() -> Sender {
    sensor("dmz", "sensor-01")
}

fn decision(id: u128, time: Timestamp, outcome: &str, capture: Option<&str>) -> Vec<u8> {
    let outcome = json!({"policy": "p", "outcome": outcome, "message": "", "capture": capture});
    let (decision, mut rows) = (
        json!({"decided_at": time, "outcomes": [outcome], "not_matched": 0}),
        Vec::new(),
    );
    row::write_decision(
        Id(id),
        time,
        &serde_json::from_value(decision).unwrap(),
        &mut rows,
    );
    rows
}

#[tokio::test]
async fn every_answer_has_the_best_outcome_and_the_captures() {
    let (engine, time) = (TestEngine::start(), ago(5 * 86_400));
    let archived =
        |id, outcome: ArchiveOutcome, days| TestEngine::archived_row(id, time, outcome, days * DAY);
    assert!(row::Head::of(&archived(1, Whole, 30)).unwrap().is_essential);
    let of_sensor = [
        rows((1..=4).map(|id| alert(id, time))),
        archived(1, Whole, 30),
        archived(1, Whole, 7),
        archived(1, Missing, 30),
        archived(2, Whole, 1),
        archived(2, Partial, 30),
    ];
    engine.add_rows(&own(), &of_sensor.concat()).await;
    let decisions = [
        decision(1, time, "Created", Some("auto-1")),
        decision(2, time, "Duplicate", Some("auto-1")),
        decision(3, time, "Disarmed", None),
    ];
    engine
        .add_rows(&Sender::Worker, &decisions.concat().repeat(2))
        .await;

    let archive = |outcome| json!({"tap": "dmz", "outcome": outcome, "expires_at": time + SignedDuration::from_hours(720)});
    let expected = json!({
        Id(1).to_string(): {"archive": archive("Whole"), "matched": true, "captures": ["auto-1"]},
        Id(2).to_string(): {"archive": archive("Partial"), "matched": true, "joined": ["auto-1"]},
        Id(3).to_string(): {"matched": false},
    });
    let (client, week) = (&engine.client, filter(&format!("since={time}&tap=dmz")));
    assert_eq!(found(client, &week).await, [1, 2, 3, 4]);
    for packets in [
        all_records(client, &week).await.unwrap().packets,
        search(client).alerts(&week).await.unwrap().packets,
        search(client)
            .host(CLIENT.parse().unwrap(), week.since, None)
            .await
            .unwrap()
            .packets,
    ] {
        assert_eq!(json!(packets), expected);
    }
    let context = search(client).context(Id(1)).await.unwrap().unwrap();
    assert_eq!(
        json!(Vec::from_iter(context.packets.values())),
        json!([expected[Id(1).to_string()]])
    );
    let update = Follower::new(&week, Some(0), ago(0))
        .poll(client, ago(0))
        .await
        .unwrap();
    assert_eq!((update.observations.len(), update.skipped), (4, 0));
}

#[tokio::test]
async fn sensor_speaks_only_for_its_own_alerts() {
    let (engine, time) = (TestEngine::start(), ago(60));
    engine
        .add_rows(
            &own(),
            &[
                rows([alert(1, time)]),
                decision(1, time, "Created", Some("auto-1")),
            ]
            .concat(),
        )
        .await;
    let mut row: Value = serde_json::from_slice(&TestEngine::archived_row(1, time, Whole, DAY)).unwrap();
    (row["tap.uid"], row["target.node"]) = ("uid-dmz".into(), "sensor-01".into());
    for (sender, entries) in [
        (sensor("other", "sensor-01"), 0),
        (sensor("dmz", "sensor-02"), 0),
        (own(), 1),
    ] {
        engine.add_rows(&sender, format!("{row}\n").as_bytes()).await;
        assert_eq!(
            all_records(&engine.client, &filter(""))
                .await
                .unwrap()
                .packets
                .len(),
            entries
        );
    }
}

#[tokio::test]
async fn longest_list_has_the_outcome_of_each_alert() {
    let (engine, mut all) = (TestEngine::start(), Vec::new());
    for id in 1..=5100 {
        let time = ago(id as i64);
        all.extend(rows([alert(id, time)]));
        all.extend(TestEngine::archived_row(id, time, Whole, DAY));
    }
    engine.add_rows(&own(), &all).await;
    assert_eq!(
        all_records(&engine.client, &filter(""))
            .await
            .unwrap()
            .packets
            .len(),
        5000
    );
}
