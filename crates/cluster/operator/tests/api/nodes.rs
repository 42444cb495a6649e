//! Nodes that fail during a capture, and nodes without the directory store.

use std::sync::atomic::Ordering;

use k8s_openapi::api::apps::v1::DaemonSet;
use k8s_openapi::api::core::v1::{ConfigMap, Node};
use trawl_config::pods::tap_objects_name;
use trawl_operator::store_node::pin;

use crate::support::prelude::*;

#[tokio::test(flavor = "multi_thread")]
async fn capture_on_a_dead_node_times_out() {
    let mut cluster = TestCluster::new().await;
    cluster.timing.job_requeue = Duration::from_millis(500);
    cluster.restart_operator().await;
    cluster.live_tap("mirror").await;
    let job = cluster.make_capture("dead", "mirror").await;
    let uid = job.uid().unwrap();
    cluster.kubelet.capture_pod(&uid).await;
    cluster.report("dead", started()).await;
    cluster.until_phase("dead", JobPhase::Capturing).await;
    cluster.kubelet.die();
    let slack = i64::try_from(cluster.timing.capture_overhead.as_secs()).unwrap();
    cluster.clock.store(slack - 60, Ordering::SeqCst);
    cluster.wait_for_new_round(Rounds::Capture).await;
    let status = cluster.captures().get("dead").await.unwrap().status.unwrap();
    assert_eq!(status.phase, Some(JobPhase::Capturing), "there is time left");
    cluster.clock.store(slack + 10, Ordering::SeqCst);
    let status = cluster.until_phase("dead", JobPhase::Failed).await;
    let failure = status.failure.unwrap();
    assert_eq!(failure.reason, FailureReason::CaptureFailed);
    assert!(
        failure.message.contains("did not report how the capture ended"),
        "{}",
        failure.message
    );
    assert!(cluster.jobs_of(&uid).await.is_empty(), "its Job went first");
    cluster.kubelet.revive();
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn failing_job_on_a_dead_node_does_not_wait_for_its_pod() {
    let mut cluster = TestCluster::new().await;
    cluster.timing.job_requeue = Duration::from_millis(500);
    cluster.restart_operator().await;
    cluster.live_tap("mirror").await;
    let job = cluster.make_capture("evicted", "mirror").await;
    let uid = job.uid().unwrap();
    let pod = cluster.kubelet.capture_pod(&uid).await;
    cluster.report("evicted", started()).await;
    cluster.until_phase("evicted", JobPhase::Capturing).await;
    cluster.kubelet.die();
    // As an eviction does: the pod is terminating, but the dead node never confirms it.
    cluster
        .kubelet
        .pods()
        .delete(&pod.name_any(), &DeleteParams::default())
        .await
        .unwrap();
    wait::until_some("the Job to be failing", async || {
        let jobs = cluster.jobs_of(&uid).await;
        let conditions = jobs.first()?.status.as_ref()?.conditions.clone()?;
        let is = |type_: &str| conditions.iter().any(|c| c.type_ == type_ && c.status == "True");
        (is("FailureTarget") && !is("Failed")).then_some(())
    })
    .await;
    let status = cluster.captures().get("evicted").await.unwrap().status.unwrap();
    assert_eq!(
        status.phase,
        Some(JobPhase::Capturing),
        "the runner may still store something"
    );
    // The grace period of the runner, and `terminating_pod_grace` on top of it.
    cluster.clock.store(120 + 70, Ordering::SeqCst);
    let status = cluster.until_phase("evicted", JobPhase::Failed).await;
    assert_eq!(status.failure.unwrap().reason, FailureReason::CaptureFailed);
    // Deleting it does not wait for the dead node either.
    cluster
        .captures()
        .delete("evicted", &DeleteParams::default())
        .await
        .unwrap();
    wait::until_some("the capture to be gone", async || {
        cluster
            .captures()
            .get_opt("evicted")
            .await
            .ok()?
            .is_none()
            .then_some(())
    })
    .await;
    cluster.kubelet.revive();
    cluster.end().await;
}

/// Registers another sensor node, and returns its name.
async fn second_node(cluster: &TestCluster) -> String {
    let name = format!("{}-2", cluster.node);
    let labels = json!({"kubernetes.io/hostname": name, "trawl.cloud/sensor": "true"});
    let node = serde_json::from_value(json!({"metadata": {"name": name, "labels": labels}})).unwrap();
    let nodes = Api::<Node>::all(cluster.client.clone());
    nodes.create(&PostParams::default(), &node).await.unwrap();
    name
}

#[tokio::test(flavor = "multi_thread")]
async fn second_node_gets_no_tap_and_no_capture() {
    let cluster = TestCluster::new().await;
    let second = second_node(&cluster).await;
    let both = json!({"key": "kubernetes.io/hostname", "operator": "In", "values": [cluster.node, second]});
    let tap = json!({"apiVersion": "trawl.cloud/v1alpha1", "kind": "NetworkTap", "metadata": {"name": "nodes"},
        "spec": {"mode": "Passive", "type": "NodeInterface",
            "nodeInterface": {"interface": "eth0", "nodeSelector": {"matchExpressions": [both]}},
            "analyzers": {"suricata": {"enabled": true, "resources": {
                "requests": {"cpu": "500m", "memory": "512Mi"}, "limits": {"cpu": "1", "memory": "1Gi"}}}}}});
    let tap = cluster
        .taps()
        .create(&PostParams::default(), &serde_json::from_value(tap).unwrap())
        .await
        .unwrap();
    let is_refused = |c: &k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition| {
        c.reason == "StoreOnOtherNode" && c.message.contains(&second)
    };
    cluster
        .tap_until("nodes", "a refusal", |s| s.conditions.iter().any(is_refused))
        .await;
    let sets = Api::<DaemonSet>::namespaced(cluster.client.clone(), &cluster.namespace);
    let name = tap_objects_name(&tap.uid().unwrap());
    let scheduled = async || {
        Some(
            sets.get_opt(&name)
                .await
                .unwrap()?
                .status?
                .desired_number_scheduled,
        )
    };
    wait::until("one sensor", scheduled, |count| *count == Some(1)).await;

    let job = cluster
        .make_capture_with("away", "nodes", json!({"targetNode": second}))
        .await;
    let status = cluster.until_phase("away", JobPhase::Failed).await;
    assert!(status.conditions.iter().any(is_refused), "{status:?}");
    assert!(cluster.jobs_of(&job.uid().unwrap()).await.is_empty());
    Api::<Node>::all(cluster.client.clone())
        .delete(&second, &DeleteParams::default())
        .await
        .unwrap();
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn store_moves_only_after_its_node_has_left() {
    let cluster = TestCluster::new().await;
    let second = second_node(&cluster).await;
    let store = cluster.store();
    let start_on = async |node| pin(&cluster.operator_client, &cluster.config, &store, node).await;
    start_on(&second).await.unwrap();
    start_on(&second).await.unwrap();
    let refusal = start_on(&cluster.node).await.unwrap_err().to_string();
    assert!(refusal.contains(&format!("is on node {second}")), "{refusal}");
    Api::<Node>::all(cluster.client.clone())
        .delete(&second, &DeleteParams::default())
        .await
        .unwrap();
    start_on(&cluster.node).await.unwrap();
    assert!(start_on(&second).await.is_err());
    let maps = Api::<ConfigMap>::namespaced(cluster.client.clone(), &cluster.namespace);
    let saved = maps.get("trawl-store-node").await.unwrap().data.unwrap();
    assert_eq!((&saved["node"], &saved["search"]), (&cluster.node, &second));
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn upgrade_pins_only_the_node_that_has_the_data() {
    let cluster = TestCluster::new().await;
    let second = second_node(&cluster).await;
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().to_str().unwrap();
    let mut config = crate::support::operator::installation(&cluster.namespace, path);
    config.audit.directory = path.into();
    let empty = trawl_store::Store::open(&config.store, directory.path()).unwrap();
    let is_refused_for = async |missing: &str| {
        let refusal = pin(&cluster.operator_client, &config, &empty, &second).await;
        let refusal = refusal.unwrap_err().to_string();
        assert!(
            refusal.contains(missing) && refusal.contains(&cluster.node),
            "{refusal}"
        );
    };
    cluster.live_tap("mirror").await;
    is_refused_for("audit records").await;

    cluster.complete_capture("kept").await;
    let unread = trawl_artifact::keys::capture_key(&cluster.namespace, "unread");
    empty.put_if_absent(&unread, pcapng(1).into()).await.unwrap();
    is_refused_for("completed captures").await;

    pin(
        &cluster.operator_client,
        &cluster.config,
        &cluster.store(),
        &cluster.node,
    )
    .await
    .unwrap();
    Api::<Node>::all(cluster.client.clone())
        .delete(&second, &DeleteParams::default())
        .await
        .unwrap();
    cluster.end().await;
}
