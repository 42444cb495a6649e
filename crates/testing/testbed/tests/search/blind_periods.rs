//! The periods in which sensors missed traffic.

use trawl_fixtures::observations::alert;
use trawl_investigation::Follower;
use trawl_search::answer::BlindPeriod;
use trawl_testbed::gateway::TestEngine;
use trawl_testbed::gateway::search::client_of;

use crate::faults::Delivery;
use crate::*;

const DAY: i64 = 86_400;

fn period(kind: &str, from: Timestamp, to: Timestamp, ongoing: bool) -> BlindPeriod {
    BlindPeriod {
        kind: kind.into(),
        message: "found".into(),
        from,
        to,
        ongoing,
        ..BlindPeriod::default()
    }
}

async fn store(engine: &TestEngine, periods: &[BlindPeriod]) {
    let mut rows = Vec::new();
    for period in periods {
        row::write_blind_period(period.to, period, &mut rows);
    }
    engine.add_rows(&sensor("dmz", "sensor-02"), &rows).await;
}

fn names(periods: &[BlindPeriod]) -> String {
    let name = |period: &BlindPeriod| {
        format!(
            "{}{}",
            period.kind.as_str(),
            if period.ongoing { "+" } else { "" }
        )
    };
    Vec::from_iter(periods.iter().map(name)).join(" ")
}

#[tokio::test]
async fn search_finds_the_periods_that_concern_it() {
    // The silence began before the retention, and the sensor with the lost packets never ended their period.
    let (engine, silent, down) = (TestEngine::start(), ago(20 * DAY), ago(600));
    let zeek = |to| BlindPeriod {
        analyzer: Some("Zeek".into()),
        ..period("AnalyzerDown", down, to, true)
    };
    let periods = [
        period("Silent", silent, ago(DAY), false),
        period("Silent", silent, ago(DAY + 10), true),
        period("PacketLoss", ago(9000), ago(8000), true),
        zeek(ago(70)),
        zeek(ago(10)),
    ];
    store(&engine, &periods).await;
    store(&engine, &periods).await;
    let between = |since, until| format!("since={}&until={}", ago(since), ago(until));
    for (query, wanted) in [
        ("tap=dmz&node=sensor-02", "Silent PacketLoss AnalyzerDown+"),
        (&between(4 * DAY, 3 * DAY), "Silent"),
        (&between(30 * DAY, 21 * DAY), ""),
        (&between(DAY - 5, 9500), ""),
        (&between(7990, 7000), "PacketLoss"),
        (&between(7800, 7000), ""),
        (&between(2, 0), "AnalyzerDown+"),
        ("type=alert", "Silent PacketLoss"),
        ("rule=7", "Silent PacketLoss"),
        ("type=dns", "Silent PacketLoss AnalyzerDown+"),
        ("type=cluster_flow", ""),
        ("tap=other", ""),
        ("node=other", ""),
    ] {
        let Records {
            observations,
            coverage,
            ..
        } = all_records(&engine.client, &filter(query)).await.unwrap();
        assert_eq!(names(&coverage.blind_periods), wanted, "{query}");
        assert_eq!(
            (observations.len(), coverage.stored_since, coverage.unreadable),
            (0, None, 0)
        );
    }
    engine.add([alert(1, ago(5))]).await;
    let summary = search(&engine.client)
        .alerts(&filter(&between(9500, 0)))
        .await
        .unwrap();
    assert_eq!(
        (summary.total, names(&summary.coverage.blind_periods)),
        (1, "PacketLoss".into())
    );
    let mut follower = Follower::new(&filter(&between(60, -60)), None, ago(0));
    assert_eq!(
        names(&follower.poll(&engine.client, ago(0)).await.unwrap().blind_periods),
        "AnalyzerDown+"
    );

    let flaps = (1..600).map(|number| period("LinkDown", ago(number * 100 + 1), ago(number * 100), false));
    store(&engine, &Vec::from_iter(flaps)).await;
    let coverage = all_records(&engine.client, &Filter::default())
        .await
        .unwrap()
        .coverage;
    let listed = names(&coverage.blind_periods);
    assert!(
        coverage.blind_periods_truncated && listed.starts_with("Silent") && listed.contains("AnalyzerDown")
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn outbox_delivers_periods_without_counting_them() {
    let mut engine = TestEngine::start();
    engine.process.restart(&["-inmemoryDataFlushInterval=1s"]);
    let delivery = Delivery::to(client_of(&engine.process.url()), 16 << 20);
    let off = period("NoReport", ago(40 * DAY), ago(0), false);
    delivery.outbox.add_blind_periods(&[off], ago(0)).unwrap();
    let state = delivery.settle().await;
    assert_eq!((state.stored, state.lost, state.waiting), (0, 0, 0));
    let records = all_records(&engine.client, &filter("tap=dmz")).await.unwrap();
    assert_eq!(names(&records.coverage.blind_periods), "NoReport");
}
