//! The status of a tap.

use k8s_openapi::jiff::Timestamp;
use trawl_api::TapPhase;

use crate::support::prelude::*;

#[tokio::test(flavor = "multi_thread")]
async fn tap_without_analyzers_is_degraded_and_shows_its_capture_mode() {
    let cluster = TestCluster::new().await;
    let tap = cluster.make_tap("mirror").await;
    let status = cluster
        .tap_until("mirror", "Pending", |s| s.phase == Some(TapPhase::Pending))
        .await;
    assert_eq!((status.matched_targets, status.ready_targets), (Some(1), Some(0)));
    cluster.sensor_reports(&tap, 0, Timestamp::now()).await;
    cluster
        .sensor_notes(
            &tap,
            json!({"mode": "copy", "refusals": ["zero-copy: the driver refuses"]}),
        )
        .await;
    let status = cluster
        .tap_until("mirror", "CaptureModeDegraded", |s| {
            s.conditions
                .iter()
                .any(|c| c.type_ == "WorkloadReady" && c.reason == "CaptureModeDegraded")
        })
        .await;
    assert_eq!(status.phase, Some(TapPhase::Degraded));
    let condition = |type_: &str| status.conditions.iter().find(|c| c.type_ == type_).unwrap();
    assert!(
        condition("WorkloadReady")
            .message
            .contains("copy (zero-copy: the driver refuses)")
    );
    assert_eq!(condition("AnalyzersHealthy").status, "False");
    assert!(
        condition("AnalyzersHealthy")
            .message
            .contains(&format!("{}/Suricata", cluster.node))
    );
    assert_eq!(condition("PacketsObserved").reason, "NoPacketsObserved");
    assert_eq!(
        status.targets[0].kernel_drops,
        Some(0),
        "the sensor's entry is untouched"
    );

    let missing = json!({"problem": {"kind": "InterfaceMissing", "message": "mirror0 does not exist"}});
    cluster.sensor_notes(&tap, missing).await;
    let status = cluster
        .tap_until("mirror", "InterfaceMissing", |s| {
            s.conditions.iter().any(|c| c.reason == "InterfaceMissing")
        })
        .await;
    assert_eq!(status.phase, Some(TapPhase::Degraded));
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn younger_tap_takes_over_when_the_older_is_deleted() {
    let cluster = TestCluster::new().await;
    cluster.live_tap("older").await;
    tokio::time::sleep(Duration::from_millis(1100)).await;
    let younger = cluster.make_tap("younger").await;
    let status = cluster
        .tap_until("younger", "Error", |s| s.phase == Some(TapPhase::Error))
        .await;
    let accepted = status.conditions.iter().find(|c| c.type_ == "Accepted").unwrap();
    assert_eq!(
        (accepted.status.as_str(), accepted.reason.as_str()),
        ("False", "InterfaceConflict")
    );
    let selected = ListParams::default().labels(&format!("trawl.cloud/tap-uid={}", younger.uid().unwrap()));
    assert!(
        cluster
            .kubelet
            .pods()
            .list(&selected)
            .await
            .unwrap()
            .items
            .is_empty(),
        "the loser touches nothing"
    );
    cluster
        .taps()
        .delete("older", &DeleteParams::default())
        .await
        .unwrap();
    cluster
        .tap_until("younger", "Pending", |s| s.phase == Some(TapPhase::Pending))
        .await;
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn stale_report_is_removed_when_its_node_is_no_longer_selected() {
    let cluster = TestCluster::new().await;
    let tap = cluster.make_tap("mirror").await;
    cluster
        .sensor_reports(&tap, 1, Timestamp::now() - Duration::from_secs(100))
        .await;
    cluster
        .tap_until("mirror", "Degraded", |s| {
            s.phase == Some(TapPhase::Degraded) && s.targets.len() == 1
        })
        .await;
    let elsewhere =
        json!({"spec": {"mirrorInterface": {"nodeSelector": {"matchLabels": {"rack": "other"}}}}});
    cluster
        .taps()
        .patch("mirror", &Default::default(), &kube::api::Patch::Merge(elsewhere))
        .await
        .unwrap();
    cluster
        .tap_until("mirror", "no targets", |s| s.targets.is_empty())
        .await;
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn reports_count_when_they_change_and_their_clock_skew_is_named() {
    let cluster = TestCluster::new().await;
    let tap = cluster.live_tap("mirror").await;
    cluster.sensor_notes(&tap, json!({"mode": "zero-copy"})).await;
    cluster
        .sensor_reports(&tap, 2, Timestamp::now() - Duration::from_secs(600))
        .await;
    let words = "its clock is 10 min behind the operator's";
    cluster
        .tap_until("mirror", words, |s| {
            s.conditions.iter().any(|c| c.message.contains(words))
        })
        .await;
    cluster.make_capture("skewed", "mirror").await;
    cluster
        .until("skewed", "a Job", |s| s.runner_job_ref.is_some())
        .await;
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn armed_policy_is_told_that_no_worker_ever_ran() {
    let cluster = TestCluster::new().await;
    let mut policy = crate::support::hooks::named("capturepolicy-suricata", "alone");
    (policy["metadata"]["namespace"], policy["spec"]["armed"]) =
        (cluster.namespace.as_str().into(), true.into());
    let policies: Api<trawl_api::CapturePolicy> = Api::namespaced(cluster.client.clone(), &cluster.namespace);
    policies
        .create(&PostParams::default(), &serde_json::from_value(policy).unwrap())
        .await
        .unwrap();
    let status = wait::until_some("the witness", async || policies.get("alone").await.ok()?.status).await;
    assert_eq!(status.phase, Some(trawl_api::PolicyPhase::Degraded));
    assert!(
        status.conditions[0].message.contains("has not reported yet"),
        "{status:?}"
    );
    cluster.end().await;
}
