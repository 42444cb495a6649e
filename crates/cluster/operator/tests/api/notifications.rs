//! Captures and blind sensors reach a receiver, across its failure and a restart of the operator.

use std::sync::Arc;

use axum::http::StatusCode;
use axum::{Json, Router};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::ConfigMap;
use parking_lot::Mutex;
use serde_json::Value;
use trawl_notify::{CONFIG_MAP, QUEUE_CONFIG_MAP, STATE_FILE, State};

use crate::support::prelude::*;

/// The accepted messages. While it is `None`, the receiver is unavailable.
type Inbox = Arc<Mutex<Option<Vec<Value>>>>;

async fn add_receiver(cluster: &mut TestCluster, topic: &str) -> Inbox {
    let inbox = Inbox::default();
    let shared = inbox.clone();
    let accept = move |Json(body): Json<Value>| async move {
        let accepted = shared.lock().as_mut().map(|messages| messages.push(body));
        accepted.ok_or(StatusCode::SERVICE_UNAVAILABLE)
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(axum::serve(listener, Router::new().fallback(accept)).into_future());
    let receiver = json!({"name": "hook", "format": "json", "url": url, "topics": [topic]});
    cluster.config.notifications =
        serde_json::from_value(json!({"blindSeconds": 0, "receivers": [receiver]})).unwrap();
    cluster.restart_operator().await;
    until_status(cluster, "hook").await;
    inbox
}

async fn until_status(cluster: &TestCluster, words: &str) {
    let maps: Api<ConfigMap> = Api::namespaced(cluster.client.clone(), &cluster.namespace);
    let read = async || {
        let data = maps.get_opt(CONFIG_MAP).await.unwrap().and_then(|map| map.data);
        State::check(
            data.as_ref().map(|data| data[STATE_FILE].as_bytes()),
            Timestamp::now(),
        )
    };
    let _ = wait::until(words, read, |(Ok(text) | Err(text))| text.contains(words)).await;
}

async fn two_messages(inbox: &Inbox) -> [Value; 2] {
    let read = async || inbox.lock().clone().unwrap();
    wait::until("two messages", read, |all| all.len() >= 2)
        .await
        .try_into()
        .unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn new_captures_are_sent_once_after_outage_and_restart() {
    let mut cluster = TestCluster::new().await;
    cluster.live_tap("mirror").await;
    cluster.complete_capture("old").await;
    let ended = Timestamp::now().as_second();
    wait::until_true("the next second", async || Timestamp::now().as_second() > ended).await;
    let inbox = add_receiver(&mut cluster, "manualCaptures").await;
    cluster.complete_capture("first").await;
    until_status(&cluster, "with 1 waiting: HTTP 503").await;
    let is_failing = async || cluster.registry.text().contains("trawl_notifications_failing 1");
    wait::until_true("the metric", is_failing).await;
    let maps: Api<ConfigMap> = Api::namespaced(cluster.client.clone(), &cluster.namespace);
    let text = async |name| {
        maps.get(name)
            .await
            .unwrap()
            .data
            .unwrap()
            .remove(STATE_FILE)
            .unwrap()
    };
    let (queue, for_viewers) = (text(QUEUE_CONFIG_MAP).await, text(CONFIG_MAP).await);
    assert!(
        queue.contains("first") && !for_viewers.contains("first"),
        "{for_viewers}"
    );

    // As 0.3.0 has left it.
    let patch = kube::api::Patch::Merge(json!({"data": {STATE_FILE: queue}}));
    maps.patch(CONFIG_MAP, &Default::default(), &patch).await.unwrap();
    maps.delete(QUEUE_CONFIG_MAP, &DeleteParams::default())
        .await
        .unwrap();
    cluster.restart_operator().await;
    *inbox.lock() = Some(Vec::new());
    cluster.complete_capture("second").await;
    assert_eq!(
        two_messages(&inbox)
            .await
            .map(|message| message["commands"][0].clone()),
        ["first", "second"].map(|name| format!("trawlctl -n {} capture describe {name}", cluster.namespace))
    );
    until_status(&cluster, "hook got its last message").await;
    assert!(text(CONFIG_MAP).await.contains("isSummary"));

    cluster.config.notifications.receivers.clear();
    cluster.restart_operator().await;
    until_status(&cluster, "has not started").await;
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn silent_sensor_stays_blind_across_a_restart() {
    let mut cluster = TestCluster::new().await;
    let tap = cluster.live_tap("mirror").await;
    cluster
        .sensor_reports(&tap, 1, Timestamp::now() - SignedDuration::from_mins(5))
        .await;
    let inbox = add_receiver(&mut cluster, "blindness").await;
    until_status(&cluster, "with 1 waiting").await;
    cluster.restart_operator().await;
    *inbox.lock() = Some(Vec::new());
    until_status(&cluster, "hook got its last message").await;
    assert_eq!(inbox.lock().as_ref().unwrap().len(), 1);

    cluster
        .taps()
        .delete("mirror", &DeleteParams::default())
        .await
        .unwrap();
    let [start, end] = two_messages(&inbox).await;
    assert_eq!(
        start["summary"],
        format!("Tap mirror is blind on {}: NoReport", cluster.node)
    );
    assert_eq!(end["kind"], "SensorRemoved");
    cluster.end().await;
}
