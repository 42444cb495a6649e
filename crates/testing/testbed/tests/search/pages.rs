//! The summaries and joins behind the pages. Everything is stored twice, as after a crash.

use serde_json::json;
use trawl_fixtures::observations::{CLIENT, COMMUNITY_ID, SERVER, alert, observation};
use trawl_investigation::Follower;
use trawl_search::answer::{Decision, Join};
use trawl_search::delivery::Span;
use trawl_search::filter::Id;
use trawl_testbed::gateway::TestEngine;

use crate::*;

async fn engine_with(observations: Vec<Value>) -> TestEngine {
    let engine = TestEngine::start();
    engine.add(observations.clone()).await;
    engine.add(observations).await;
    engine
}

fn with(mut observation: Value, changes: &[(&str, Value)]) -> Value {
    for (path, value) in changes {
        let field = path
            .split('.')
            .fold(&mut observation, |object, name| &mut object[name]);
        *field = value.clone();
    }
    observation
}

#[tokio::test]
async fn alerts_are_counted_once_by_time_rule_and_host() {
    let other_rule = [
        ("details.signature.rule_id", json!(7)),
        ("details.signature.severity", json!(1)),
        ("flow.source.ip", json!(SERVER)),
    ];
    let engine = engine_with(vec![
        alert(1, ago(7200)),
        alert(2, ago(7200)),
        with(
            alert(3, ago(20)),
            &[("details.signature.message", json!("renamed"))],
        ),
        with(alert(4, ago(3600)), &other_rule),
        with(
            alert(5, ago(-3000)),
            &[
                ("details.signature.severity", json!(200)),
                ("details.signature.rule_id", json!(8)),
            ],
        ),
        alert(6, ago(2 * 86_400)),
        observation(7, ago(5), json!({"connection": {}})),
    ])
    .await;
    let summary = search(&engine.client).alerts(&Filter::default()).await.unwrap();

    assert_eq!(
        (summary.total, summary.step_seconds, summary.timeline.len()),
        (5, 900, 97)
    );
    let in_bucket_of = |time: Timestamp| {
        summary
            .timeline
            .iter()
            .rfind(|bucket| bucket.start <= time)
            .unwrap()
            .by_severity
    };
    let time_of = |wanted| {
        summary
            .newest
            .iter()
            .find(|one| id(one) == wanted)
            .unwrap()
            .event_time
    };
    assert_eq!(in_bucket_of(time_of(1)), [0, 2, 0, 0, 0]);
    assert_eq!(in_bucket_of(time_of(4)), [1, 0, 0, 0, 0]);
    assert_eq!(in_bucket_of(time_of(5))[4], 1);
    let rules = Vec::from_iter(summary.rules.iter().map(|rule| (id(&rule.newest), rule.count)));
    assert_eq!(rules, [(4, 1), (3, 3), (5, 1)]);
    assert_eq!(
        json!(summary.hosts),
        json!([{"address": SERVER, "count": 5}, {"address": CLIENT, "count": 4}])
    );
    assert_eq!(Vec::from_iter(summary.newest.iter().map(id)), [5, 3, 4, 2, 1]);
    assert_eq!(
        search(&engine.client)
            .alerts(&filter("rule=7"))
            .await
            .unwrap()
            .total,
        1
    );
}

#[tokio::test]
async fn empty_engine_says_that_it_has_nothing() {
    let engine = TestEngine::start();
    let summary = search(&engine.client).alerts(&Filter::default()).await.unwrap();
    let nothing = trawl_search::answer::Coverage {
        connections_since: Some(Default::default()),
        ..Default::default()
    };
    assert_eq!((summary.total, summary.coverage), (0, nothing));
    assert_eq!(search(&engine.client).context(Id(1)).await.unwrap(), None);
}

#[tokio::test]
async fn host_has_its_peers_names_and_alerts() {
    let (time, bytes) = (
        ago(60),
        json!({"connection": {"source_bytes": 100, "destination_bytes": 1000}}),
    );
    let inbound = [
        ("flow.source.ip", json!("10.0.0.9")),
        ("flow.destination", json!({"ip": CLIENT, "port": 22})),
    ];
    let engine = engine_with(vec![
        observation(1, time, bytes.clone()),
        observation(2, ago(90), bytes),
        with(observation(3, time, json!({"connection": {}})), &inbound),
        observation(4, time, json!({"dns": {"query": "a.example"}})),
        observation(5, ago(90), json!({"dns": {"query": "A.example"}})),
        observation(6, time, json!({"tls": {"server_name": "b.example"}})),
        with(
            observation(7, time, json!({"tls": {"server_name": "own.example"}})),
            &inbound,
        ),
        alert(8, time),
    ])
    .await;
    let host = search(&engine.client)
        .host(CLIENT.parse().unwrap(), None, None)
        .await
        .unwrap();
    let peer = |address, port, connections, bytes: Value| json!([{"address": address, "protocol": "tcp", "port": port, "connections": connections, "bytes": bytes, "last": time}]);
    assert_eq!(json!(host.outbound.items), peer(SERVER, 443, 2, json!(2200)));
    assert_eq!(json!(host.inbound.items), peer("10.0.0.9", 22, 1, Value::Null));
    let names = Vec::from_iter(
        host.names
            .items
            .iter()
            .map(|name| (name.name.as_str(), name.count, name.last)),
    );
    assert_eq!(names, [("a.example", 2, time), ("b.example", 1, time)]);
    assert_eq!(
        (
            host.alerts.items.len(),
            host.connections.items.len(),
            host.coverage.unreadable
        ),
        (1, 3, 0)
    );
}

#[tokio::test]
async fn alert_leads_to_its_long_connection_lookup_and_decision() {
    let (time, uid) = (ago(100), ("flow.zeek_uid", json!("C1")));
    let connection = |id, start, seconds: f64, uid: &str| {
        let record = observation(
            id,
            ago(start),
            json!({"connection": {"duration_seconds": seconds}}),
        );
        with(
            record,
            &[
                ("flow.community_id", json!(COMMUNITY_ID)),
                ("flow.zeek_uid", json!(uid)),
            ],
        )
    };
    let lookup = observation(
        4,
        ago(7205),
        json!({"dns": {"query": "a.example", "answers": [SERVER]}}),
    );
    let engine = engine_with(vec![
        alert(1, time),
        connection(2, 7200, 7150.0, "C1"),
        with(observation(3, ago(7199), json!({"tls": {}})), &[uid]),
        with(
            lookup,
            &[("flow.destination", json!({"ip": "192.168.1.1", "port": 53}))],
        ),
        connection(5, 9000, 10.0, "C0"),
        with(
            observation(6, time, json!({"http": {}})),
            &[("flow.source.port", json!(1))],
        ),
    ])
    .await;
    let decision = |decided_at, not_matched| Decision {
        decided_at,
        outcomes: Vec::new(),
        not_matched,
    };
    let (first, mut decisions) = (decision(ago(99), 1), Vec::new());
    row::write_decision(Id(1), time, &decision(ago(50), 2), &mut decisions);
    row::write_decision(Id(1), time, &first, &mut decisions);
    engine.add_rows(&Sender::Worker, &decisions).await;

    let context = search(&engine.client).context(Id(1)).await.unwrap().unwrap();
    let related = Vec::from_iter(
        context
            .related
            .iter()
            .map(|related| (id(&related.observation), related.join)),
    );
    assert_eq!(
        related,
        [(4, Join::Approximate), (2, Join::Exact), (3, Join::Exact)]
    );
    assert_eq!(
        (id(&context.observation), context.decision, context.truncated),
        (1, Some(first), false)
    );
}

#[tokio::test]
async fn answers_name_the_losses_of_their_period_and_taps() {
    let (engine, mut gaps) = (TestEngine::start(), Vec::new());
    let span = |first, last| Span {
        first: ago(first),
        last: ago(last),
    };
    row::write_gap(ago(2), span(900, 800), 5, "the spool was full", &mut gaps);
    row::write_gap(ago(1), span(700, 600), 5, "the spool was full", &mut gaps);
    for _ in 0..2 {
        engine.add_rows(&sensor("dmz", "sensor-02"), &gaps).await;
    }
    for (query, lost) in [
        (String::new(), 10),
        ("tap=dmz&type=dns".into(), 10),
        (format!("since={}", ago(750)), 5),
        (format!("until={}", ago(750)), 5),
        (format!("since={}", ago(500)), 0),
        ("tap=other".into(), 0),
        ("node=other".into(), 0),
    ] {
        let gaps = all_records(&engine.client, &filter(&query))
            .await
            .unwrap()
            .coverage
            .gaps;
        assert_eq!(gaps.iter().map(|gap| gap.count).sum::<u64>(), lost, "{query}");
        assert!(
            gaps.iter()
                .all(|gap| gap.tap.as_str() == "dmz" && gap.node.as_str() == "sensor-02")
        );
    }
}

#[tokio::test]
async fn follower_gets_late_alerts_once_and_counts_a_flood() {
    let engine = TestEngine::start();
    let (alerts, new) = (filter("type=alert"), |update: trawl_search::answer::Update| {
        Vec::from_iter(update.observations.iter().map(id))
    });
    let mut follower = Follower::new(&alerts, None, Timestamp::now());
    engine
        .add([alert(1, ago(1)), observation(9, ago(1), json!({"dns": {}}))])
        .await;
    assert_eq!(new(follower.poll(&engine.client, ago(0)).await.unwrap()), [1]);
    engine.add([alert(1, ago(1)), alert(2, ago(3600))]).await;
    assert_eq!(new(follower.poll(&engine.client, ago(0)).await.unwrap()), [2]);
    let quiet = follower.poll(&engine.client, ago(0)).await.unwrap();
    assert!(quiet.observations.is_empty());

    engine.add([alert(3, ago(1))]).await;
    let mut resumed = Follower::new(&alerts, Some(quiet.cursor), ago(-600));
    assert!(new(resumed.poll(&engine.client, ago(0)).await.unwrap()).contains(&3));

    for burst in [10_000, 20_000] {
        engine
            .add((burst..burst + 1500).map(|id| alert(id, ago(1))))
            .await;
    }
    for _ in 0..2 {
        let update = resumed.poll(&engine.client, ago(0)).await.unwrap();
        assert_eq!((update.observations.len(), update.skipped), (1500, 0));
    }

    engine.add((100..2600).map(|id| alert(id, ago(1)))).await;
    let flood = resumed.poll(&engine.client, ago(0)).await.unwrap();
    assert_eq!((flood.observations.len(), flood.skipped), (2000, 500));
}

#[tokio::test]
async fn timeline_folds_a_flood_and_marks_what_is_new() {
    let (time, new_peer) = (ago(100), [("flow.destination.ip", json!("203.0.113.9"))]);
    let lookup = |id, seconds, name| observation(id, ago(seconds), json!({"dns": {"query": name}}));
    let request = |id: u128| {
        observation(
            id,
            time,
            json!({"http": {"host": "known.example", "path": format!("/{id}")}}),
        )
    };
    let mut records = vec![
        lookup(1, 86_400, "known.example"),
        lookup(2, 300, "known.example"),
        lookup(3, 200, "new.example"),
        with(
            observation(
                4,
                ago(190),
                json!({"file": {"file_id": "F", "sha256": "ab".repeat(32)}}),
            ),
            &new_peer,
        ),
        with(alert(5, ago(150)), &[("details.signature.rule_id", json!(7))]),
        with(
            lookup(6, 100, "other.example"),
            &[("flow.source.ip", json!("10.9.9.9"))],
        ),
    ];
    records.extend((1000..4000).map(|id| with(alert(id, time), &[("flow.source.port", json!(id + 30_000))])));
    records.extend((5000..5500).map(request));
    let engine = engine_with(records).await;
    let found = search(&engine.client)
        .timeline(CLIENT.parse().unwrap(), time)
        .await
        .unwrap();
    let rows = Vec::from_iter(
        found
            .entries
            .iter()
            .map(|entry| (id(&entry.observation), entry.new_name, entry.new_peer)),
    );
    assert_eq!(
        rows[..4],
        [
            (2, false, false),
            (3, true, false),
            (4, false, true),
            (5, false, false)
        ]
    );
    assert_eq!(found.entries.iter().map(|entry| entry.count).max(), Some(3000));
    assert_eq!(
        (
            rows.len(),
            found.omitted,
            found.shortened,
            found.coverage.unreadable
        ),
        (15, 490, false, 0)
    );

    let first = search(&engine.client)
        .timeline(CLIENT.parse().unwrap(), ago(86_400))
        .await
        .unwrap();
    assert_eq!((first.compared_since, first.entries[0].new_name), (None, false));
}

#[tokio::test]
async fn records_are_found_by_hash_url_and_ja4() {
    let (time, hash, ja4) = (ago(5), "ab".repeat(32), "t13d1516h2_8daaf6152771_02713d6af862");
    let engine = engine_with(vec![
        observation(1, time, json!({"file": {"file_id": "F", "sha256": hash}})),
        observation(
            2,
            time,
            json!({"http": {"host": "A.example:8080", "path": "/x.y/\"z", "user_agent": hash}}),
        ),
        observation(3, time, json!({"http": {"host": "b.a.example", "path": "/x.y"}})),
        observation(4, time, json!({"dns": {"query": "a.example"}})),
        observation(5, time, json!({"tls": {"ja4": ja4}})),
    ])
    .await;
    for (query, expected) in [
        (format!("hash={}", hash.to_uppercase()), &[1][..]),
        ("url=https://a.example/x.y%3Fq".into(), &[2]),
        ("url=a.example".into(), &[2]),
        ("url=/x.y".into(), &[2, 3]),
        ("url=/x.y/%22z".into(), &[2]),
        ("url=/...".into(), &[]),
        (format!("ja4={ja4}"), &[5]),
        ("ja4=%22)|.*".into(), &[]),
    ] {
        let mut found = Vec::from_iter(
            all_records(&engine.client, &filter(&query))
                .await
                .unwrap()
                .observations
                .iter()
                .map(id),
        );
        found.sort_unstable();
        assert_eq!(found, expected, "{query}");
    }
}
