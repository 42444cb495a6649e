//! What the heartbeats and notes of a tap on several nodes cost.

use k8s_openapi::api::core::v1::{ConfigMap, Node};
use k8s_openapi::jiff::Timestamp;
use kube::api::Patch;
use trawl_api::names::WORKER_FIELD_MANAGER;
use trawl_api::{NetworkTap, TargetStatus};
use trawl_config::pods::{tap_notes_name, tap_objects_name};
use trawl_kube::targets;

use crate::support::prelude::*;

/// Reports for a node that the tap does not select, as the worker does.
async fn relay(cluster: &TestCluster, tap: &str, at: Timestamp) {
    let report = json!({"nodeName": "other", "interface": "eth0", "reporterInstance": "p/1", "heartbeatTime": at,
        "packetsObserved": 1, "duplication": "Unknown", "rejectedRecords": 0});
    let report: TargetStatus = serde_json::from_value(report).unwrap();
    let tap = cluster.taps().get(tap).await.unwrap();
    targets::replace(&cluster.taps(), WORKER_FIELD_MANAGER, &tap, &[&report])
        .await
        .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn routine_heartbeats_of_sensors_and_kubelets_trigger_no_reconciliation() {
    const HEARTBEATS: u32 = 30;
    let mut cluster = TestCluster::new().await;
    cluster.timing.tap_requeue = Duration::from_secs(3600);
    cluster.restart_operator().await;
    let tap = cluster.live_tap("mirror").await;
    relay(&cluster, "mirror", Timestamp::now()).await;
    cluster.make_capture("running", "mirror").await;
    cluster
        .until("running", "a Job", |s| s.runner_job_ref.is_some())
        .await;
    let before_captures = cluster.rounds(Rounds::Capture);
    let (before, nodes) = (
        cluster.rounds(Rounds::Tap),
        Api::<Node>::all(cluster.client.clone()),
    );
    for n in 2..2 + HEARTBEATS {
        cluster.sensor_reports(&tap, n.into(), Timestamp::now()).await;
        let patch = Patch::Merge(json!({"metadata": {"annotations": {"heartbeat": n.to_string()}}}));
        nodes
            .patch(&cluster.node, &Default::default(), &patch)
            .await
            .unwrap();
    }
    // The watch delivers this change after all others.
    cluster.sensor_reports(&tap, 0, Timestamp::now()).await;
    cluster
        .tap_until("mirror", "no packets", |s| {
            s.conditions.iter().any(|c| c.reason == "NoPacketsObserved")
        })
        .await;
    // A few are left over from the start of the tap.
    let rounds = cluster.rounds(Rounds::Tap) - before;
    assert!(rounds < u64::from(HEARTBEATS / 3), "{rounds} reconciliations");
    let rounds = cluster.rounds(Rounds::Capture) - before_captures;
    assert!(
        rounds < u64::from(HEARTBEATS / 2),
        "{rounds} reconciliations of the capture"
    );
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn report_that_the_worker_wrote_is_removed_after_its_node_left() {
    let cluster = TestCluster::new().await;
    cluster.live_tap("mirror").await;
    relay(&cluster, "mirror", Timestamp::now() - Duration::from_secs(100)).await;
    let status = cluster
        .tap_until("mirror", "one target", |s| s.targets.len() == 1)
        .await;
    assert_eq!(status.targets[0].node_name, cluster.node);
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn node_tap_takes_notes_of_old_and_new_sensors() {
    let cluster = TestCluster::new().await;
    let mut tap = crate::support::hooks::named("networktap-nodes", "nodes");
    tap["metadata"]["namespace"] = cluster.namespace.as_str().into();
    tap["spec"]["nodeInterface"]["nodeSelector"] =
        json!({"matchLabels": {"kubernetes.io/hostname": cluster.node}});
    let tap: NetworkTap = serde_json::from_value(tap).unwrap();
    let tap = cluster.taps().create(&PostParams::default(), &tap).await.unwrap();
    let shows = async |words: &str| {
        cluster
            .tap_until("nodes", words, |s| {
                s.conditions.iter().any(|c| c.message.contains(words))
            })
            .await;
    };
    cluster.sensor_notes(&tap, json!({"mode": "af-packet"})).await;
    shows("eth0: af-packet").await;

    let uid = tap.uid().unwrap();
    let (account, notes) = (tap_objects_name(&uid), tap_notes_name(&uid));
    assert!(cluster.may(&account, "patch", "", "configmaps", &notes).await);
    let pod = cluster
        .kubelet
        .pods()
        .list(&Default::default())
        .await
        .unwrap()
        .items[0]
        .name_any();
    let note = json!({"pod": pod, "problem": {"kind": "InterfaceMissing", "message": "eth0 is gone"}});
    let patch = Patch::Merge(json!({"data": {cluster.node.as_str(): note.to_string()}}));
    Api::<ConfigMap>::namespaced(cluster.client.clone(), &cluster.namespace)
        .patch(&notes, &Default::default(), &patch)
        .await
        .unwrap();
    shows("eth0 is gone").await;
    cluster.end().await;
}
