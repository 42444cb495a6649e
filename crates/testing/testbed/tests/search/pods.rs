//! Searches by pod.

use serde_json::json;
use trawl_fixtures::observations::alert;
use trawl_testbed::gateway::TestEngine;

use crate::*;

#[tokio::test]
async fn finds_a_pod_at_either_end_and_counts_unnamed_records() {
    let pod =
        |namespace: &str, name: &str| json!({"namespace": namespace, "name": name, "workload": "Job/a"});
    let pods = [
        json!({"lookup": "Complete", "source": pod("shop", "a")}),
        json!({"lookup": "Incomplete", "destination": pod("shop", "a")}),
        json!({"lookup": "Complete", "source": pod("shop", "a-2"), "destination": pod("bank", "a")}),
        json!({"lookup": "Complete"}),
        json!({"lookup": "Incomplete"}),
        Value::Null,
    ];
    let records = (1..).zip(&pods).map(|(id, pods)| {
        let mut record = alert(id, ago(id as i64));
        record["flow"]["pods"] = pods.clone();
        record["tap"]["name"] = "nodes".into();
        record
    });
    let engine = TestEngine::start();
    engine.add(records).await;
    let answer = all_records(&engine.client, &filter("pod=shop/a")).await.unwrap();
    let named = answer
        .observations
        .iter()
        .map(|record| json!(record.flow)["pods"].take());
    assert_eq!(Vec::from_iter(named), pods[..2]);
    let unnamed = answer.coverage.without_pod_names.iter();
    assert_eq!(
        Vec::from_iter(unnamed.map(|own| (own.tap.as_str(), own.count))),
        [("nodes", 2)]
    );
    for query in ["", "pod=shop/a&port=1"] {
        assert_eq!(
            all_records(&engine.client, &filter(query))
                .await
                .unwrap()
                .coverage
                .without_pod_names,
            []
        );
    }
}
