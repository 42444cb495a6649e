//! Pages, prefixes of IDs, and alerts without addresses, in both stores.

use fastrand::Rng;
use serde_json::json;
use trawl_fixtures::observations::{alert, observation};
use trawl_search::plan::RowStore;
use trawl_testbed::gateway::TestEngine;

use crate::two_stores::{TwoStores, page};
use crate::*;

async fn all_pages<S: RowStore<Error: std::fmt::Debug>>(
    store: &S,
    mut filter: Filter,
    rng: &mut Rng,
) -> Vec<u128> {
    let mut ids = Vec::new();
    loop {
        let found = page(store, &filter, [1, 7, 100, 400][rng.usize(..4)]).await;
        assert!(!found.observations.is_empty(), "a page has promised more");
        ids.extend(found.observations.iter().map(id));
        filter.before = found.cut_at();
        if filter.before.is_none() {
            return ids;
        }
    }
}

#[tokio::test]
async fn all_pages_together_equal_one_large_page() {
    let (mut rng, start) = (Rng::with_seed(1), ago(600));
    let mut records = Vec::from_iter((0..2500).map(|number| {
        // Half of the records have one time, and others differ in a nanosecond. Some IDs are all decimal digits.
        let nanoseconds = if rng.bool() {
            5_000
        } else {
            rng.i64(0..40) * [1, 1_000, 1_000_000_000][rng.usize(..3)]
        };
        let id = if number % 10 == 0 { number } else { rng.u128(..) };
        alert(id, start + SignedDuration::from_nanos(nanoseconds))
    }));
    records.extend_from_within(..200);
    let stores = TwoStores::with(records).await;
    for since in [start, start + SignedDuration::from_nanos(5_000)] {
        let filter = filter(&format!("since={since}"));
        let whole = Vec::from_iter(
            page(&stores.sqlite, &filter, 5000)
                .await
                .observations
                .iter()
                .map(id),
        );
        assert!(whole.len() > 1500 && (since > start || whole.len() == 2500));
        assert_eq!(all_pages(&stores.sqlite, filter.clone(), &mut rng).await, whole);
        assert_eq!(all_pages(&stores.engine.client, filter, &mut rng).await, whole);
    }
}

#[tokio::test]
async fn page_that_is_cut_by_its_size_skips_no_record_of_its_last_time() {
    let (engine, time, mut rng) = (TestEngine::start(), ago(5), Rng::with_seed(1));
    let details = json!({"log": {"name": "big", "fields": {"text": "x".repeat(4000)}}});
    let mut all = Vec::from_iter((0..3000).map(|_| rng.u128(..)));
    engine
        .add(all.iter().map(|id| observation(*id, time, details.clone())))
        .await;
    let (mut filter, mut ids) = (Filter::default(), Vec::new());
    while ids.is_empty() || filter.before.is_some() {
        let found = page(&engine.client, &filter, 5000).await;
        ids.extend(found.observations.iter().map(id));
        filter.before = found.cut_at();
    }
    all.sort_unstable_by(|a, b| b.cmp(a));
    assert!(ids == all, "{} of {}", ids.len(), all.len());
}

#[tokio::test]
async fn prefix_finds_the_ids_that_begin_with_it() {
    let ids = [
        0x5f0c_9a7e_1b00 << 80,
        0x5f0c_9a7f << 96,
        0x5f0d << 112,
        u128::MAX,
    ];
    let stores = TwoStores::with(ids.map(|id| alert(id, ago(60))).into()).await;
    for (prefix, count) in [
        ("5f0c", 2),
        ("5f0c9a7", 2),
        ("5f0c9a7e", 1),
        ("5f0c9a7e1b0", 1),
        ("5f0c9a7e1c", 0),
        ("ffff", 1),
        (&"f".repeat(32), 1),
    ] {
        let filter = filter(&format!("id={prefix}"));
        let (of_engine, of_sqlite) = tokio::join!(
            page(&stores.engine.client, &filter, 9),
            page(&stores.sqlite, &filter, 9)
        );
        assert_eq!(
            [of_engine, of_sqlite].map(|found| found.observations.len()),
            [count; 2],
            "{prefix}"
        );
    }
}

#[tokio::test]
async fn alert_without_addresses_is_an_alert_also_in_the_rows_of_0_4_0() {
    let records = [(1, 2_200_003, 3), (2, 2_200_003, 3), (3, 220_000, 7)].map(|(id, rule, severity)| {
        let body = json!({"signature_id": rule, "signature": "truncated packet", "category": "", "severity": severity});
        let mut record = observation(id, ago(60), json!({"log": {"name": "alert", "fields": {"alert": body}}}));
        (record["flow"], record["source"]["kind"]) = (Value::Null, "Suricata".into());
        record
    });
    let (stores, earlier) = (TwoStores::with(records.to_vec()).await, TestEngine::start());
    let lines = String::from_utf8(rows(records)).unwrap();
    let without_fields = lines.lines().map(|line| {
        let mut row: Value = serde_json::from_str(line).unwrap();
        row.as_object_mut()
            .unwrap()
            .retain(|name, _| !["rule_id", "severity"].contains(&name.as_str()));
        format!("{row}\n")
    });
    earlier
        .add_rows(&sensor("t", "n"), String::from_iter(without_fields).as_bytes())
        .await;

    async fn check<S: RowStore<Error: std::fmt::Debug>>(store: &S) {
        for (query, count) in [
            ("", 3),
            ("rule=2200003", 2),
            ("severity=3", 2),
            ("severity=4", 1),
            ("message=TRUNC", 3),
            ("exclude_rule=220000", 2),
            ("port=1", 0),
        ] {
            let filter = filter(&format!("type=alert&{query}"));
            let summary = Search::new(store, Timestamp::now())
                .alerts(&filter)
                .await
                .unwrap();
            let of_rules = summary
                .rules
                .iter()
                .map(|rule| rule.alert().map(|_| rule.count).unwrap())
                .sum();
            let listed = page(store, &filter, 9).await.observations.len() as u64;
            assert_eq!(
                [listed, summary.total, of_rules, summary.coverage.unreadable],
                [count, count, count, 0],
                "{query}"
            );
            assert!(!query.is_empty() || summary.rules.len() == 2);
        }
    }
    tokio::join!(
        check(&stores.sqlite),
        check(&stores.engine.client),
        check(&earlier.client)
    );
}
