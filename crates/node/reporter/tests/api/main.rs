//! The reporter with a real token against a real API server, whose kubeconfig is in `TRAWL_TEST_KUBECONFIG`.

mod support;

use std::time::Duration;

use kube::api::{Api, DeleteParams, Patch, PatchParams};
use serde_json::json;
use support::{TestCluster, records};
use trawl_api::CaptureJob;
use trawl_reporter::{Arguments, ReportError, Timing, run_with};

/// Shorter than in a pod, for requests that must fail.
fn short_timing() -> Timing {
    Timing {
        poll_interval: Duration::from_millis(20),
        retry_delay: Duration::from_millis(100),
        max_retry_delay: Duration::from_millis(200),
        request_timeout: Duration::from_secs(5),
        shutdown_timeout: Duration::from_secs(2),
    }
}

/// Reads, reports and ends, as after SIGTERM.
async fn report_once(client: kube::Client, arguments: &Arguments) -> Result<(), ReportError> {
    run_with(short_timing(), client, arguments.clone(), std::future::ready(())).await
}

fn denied(outcome: &Result<(), ReportError>) -> bool {
    matches!(outcome, Err(ReportError::Api(error))
        if matches!(&**error, kube::Error::Api(answer) if answer.code == 403))
}

#[tokio::test]
async fn a_reporter_can_change_only_its_own_job() {
    let cluster = TestCluster::new("own").await;
    let (mine, other) = (cluster.job("mine").await, cluster.job("other").await);
    let client = cluster.reporter_client("mine").await;
    let directory = records(&mine, true);
    let arguments = cluster.arguments(&mine, directory.path());
    report_once(client.clone(), &arguments).await.unwrap();
    let status = cluster.status("mine").await;
    assert_eq!(status.resolved_interface.as_deref(), Some("mirror0"));
    assert!(status.started_at.is_some() && status.capture_ended_at.is_some());
    assert_eq!(status.runner_result.as_ref().unwrap().packet_count, Some(42));
    let conditions: Vec<_> = status
        .conditions
        .iter()
        .map(|c| (c.type_.as_str(), c.status.as_str()))
        .collect();
    assert_eq!(conditions, [("FilterValid", "True"), ("CaptureStarted", "True")]);
    assert!(
        status.conditions.iter().all(|c| c.observed_generation == Some(1)),
        "{:?}",
        status.conditions
    );

    let directory = records(&other, true);
    let outcome = report_once(client.clone(), &cluster.arguments(&other, directory.path())).await;
    assert!(denied(&outcome), "{outcome:?}");
    let patch = Patch::Merge(json!({"status": {"resolvedInterface": "eth0"}}));
    let api: Api<CaptureJob> = Api::namespaced(client, &cluster.namespace);
    assert!(
        api.patch_status("other", &PatchParams::default(), &patch)
            .await
            .is_err()
    );
    assert!(
        api.patch(
            "mine",
            &PatchParams::default(),
            &Patch::Merge(json!({"spec": {}}))
        )
        .await
        .is_err()
    );
    assert!(api.list(&Default::default()).await.is_err());
    assert_eq!(cluster.status("other").await.resolved_interface, None);
}

#[tokio::test]
async fn a_re_created_job_is_not_changed() {
    let cluster = TestCluster::new("uid").await;
    let first = cluster.job("mine").await;
    let client = cluster.reporter_client("mine").await;
    let directory = records(&first, false);
    let arguments = cluster.arguments(&first, directory.path());
    let (stop, stopped) = tokio::sync::oneshot::channel::<()>();
    let running = tokio::spawn(run_with(
        short_timing(),
        client.clone(),
        arguments.clone(),
        stopped,
    ));
    cluster.until(|status| status.started_at.is_some()).await;
    cluster
        .jobs
        .delete("mine", &DeleteParams::default())
        .await
        .unwrap();
    let second = cluster.job("mine").await;
    assert_ne!(first.metadata.uid, second.metadata.uid);
    // There is a new record for the reporter of the first job.
    support::finish(directory.path(), &first);
    stop.send(()).unwrap();
    let outcome = running.await.unwrap();
    assert!(
        matches!(outcome, Err(ReportError::OtherJob { .. })),
        "{outcome:?}"
    );
    // A restarted reporter notices before it writes.
    let outcome = report_once(client, &arguments).await;
    assert!(
        matches!(outcome, Err(ReportError::OtherJob { .. })),
        "{outcome:?}"
    );
    assert_eq!(cluster.status("mine").await, Default::default());
}

#[tokio::test]
async fn fields_of_the_operator_are_kept() {
    let cluster = TestCluster::new("owners").await;
    let job = cluster.job("mine").await;
    let condition = json!({
        "type": "TargetReady", "status": "True", "reason": "TargetReady", "message": "", "observedGeneration": 1,
        "lastTransitionTime": "2026-08-29T19:30:20Z",
    });
    cluster
        .apply_as_operator("mine", json!({"phase": "Capturing", "conditions": [condition]}))
        .await
        .unwrap();
    let directory = records(&job, true);
    let client = cluster.reporter_client("mine").await;
    report_once(client, &cluster.arguments(&job, directory.path()))
        .await
        .unwrap();
    let stored = cluster.jobs.get("mine").await.unwrap();
    let status = stored.status.unwrap();
    assert_eq!((status.phase.is_some(), status.conditions.len()), (true, 3));
    let managed = stored.metadata.managed_fields.unwrap();
    let own = managed
        .iter()
        .find(|m| m.manager.as_deref() == Some("trawl-capture-reporter"))
        .unwrap();
    assert_eq!(
        (own.operation.as_deref(), own.subresource.as_deref()),
        (Some("Apply"), Some("status"))
    );
    let fields = own.fields_v1.as_ref().unwrap().0["f:status"].as_object().unwrap();
    let mut fields: Vec<_> = fields.keys().map(String::as_str).collect();
    fields.sort_unstable();
    let expected = [
        "f:captureEndedAt",
        "f:conditions",
        "f:resolvedInterface",
        "f:runnerResult",
        "f:startedAt",
    ];
    assert_eq!(fields, expected);
    // The operator can apply its own fields without a conflict.
    let again = json!({"phase": "Storing", "conditions": [condition]});
    cluster.apply_as_operator("mine", again).await.unwrap();
    assert!(cluster.status("mine").await.runner_result.is_some());
}

#[tokio::test]
async fn a_field_of_another_owner_is_a_conflict() {
    let cluster = TestCluster::new("conflict").await;
    let job = cluster.job("mine").await;
    cluster
        .apply_as_operator("mine", json!({"resolvedInterface": "eth9"}))
        .await
        .unwrap();
    let directory = records(&job, true);
    let client = cluster.reporter_client("mine").await;
    let outcome = report_once(client, &cluster.arguments(&job, directory.path())).await;
    let Err(ReportError::Api(error)) = &outcome else {
        panic!("{outcome:?}")
    };
    assert!(
        matches!(&**error, kube::Error::Api(answer) if answer.code == 409),
        "{error}"
    );
    assert_eq!(
        cluster.status("mine").await.resolved_interface.as_deref(),
        Some("eth9")
    );
}

#[tokio::test]
async fn a_restarted_reporter_applies_nothing_new() {
    let cluster = TestCluster::new("same").await;
    let job = cluster.job("mine").await;
    let directory = records(&job, true);
    let client = cluster.reporter_client("mine").await;
    let arguments = cluster.arguments(&job, directory.path());
    report_once(client.clone(), &arguments).await.unwrap();
    let before = cluster.jobs.get("mine").await.unwrap().metadata.resource_version;
    tokio::time::sleep(Duration::from_millis(1_100)).await;
    report_once(client, &arguments).await.unwrap();
    assert_eq!(
        cluster.jobs.get("mine").await.unwrap().metadata.resource_version,
        before
    );
}

#[tokio::test]
async fn a_second_pod_does_not_replace_the_report_of_the_first() {
    let cluster = TestCluster::new("twice").await;
    for (name, is_finished) in [("finished", true), ("started", false)] {
        let job = cluster.job(name).await;
        let client = cluster.reporter_client(name).await;
        let first = records(&job, is_finished);
        report_once(client.clone(), &cluster.arguments(&job, first.path()))
            .await
            .unwrap();
        let before = cluster.status(name).await;
        // The status has whole seconds.
        tokio::time::sleep(Duration::from_millis(1_100)).await;
        let second = records(&job, !is_finished);
        let outcome = report_once(client, &cluster.arguments(&job, second.path())).await;
        assert_eq!(cluster.status(name).await, before);
        assert!(outcome.unwrap_err().to_string().contains("another pod"));
    }
}

#[tokio::test]
async fn retries_while_the_api_server_is_unavailable() {
    let cluster = TestCluster::new("away").await;
    let job = cluster.job("mine").await;
    let directory = records(&job, false);
    let (client, port) = cluster.reporter_client_through_a_closed_port("mine").await;
    let (stop, stopped) = tokio::sync::oneshot::channel::<()>();
    let running = tokio::spawn(run_with(
        short_timing(),
        client,
        cluster.arguments(&job, directory.path()),
        stopped,
    ));
    tokio::time::sleep(Duration::from_millis(600)).await;
    assert_eq!(
        cluster.status("mine").await.started_at,
        None,
        "the port was closed"
    );
    port.open();
    cluster.until(|status| status.started_at.is_some()).await;
    support::finish(directory.path(), &job);
    cluster.until(|status| status.runner_result.is_some()).await;
    stop.send(()).unwrap();
    running.await.unwrap().unwrap();
}

#[tokio::test]
async fn a_deleted_job_is_no_error() {
    let cluster = TestCluster::new("gone").await;
    let job = cluster.job("mine").await;
    let client = cluster.reporter_client("mine").await;
    cluster
        .jobs
        .delete("mine", &DeleteParams::default())
        .await
        .unwrap();
    let directory = records(&job, true);
    report_once(client, &cluster.arguments(&job, directory.path()))
        .await
        .unwrap();
}

#[tokio::test]
async fn records_of_another_job_are_not_reported() {
    let cluster = TestCluster::new("foreign").await;
    let (mine, other) = (cluster.job("mine").await, cluster.job("other").await);
    let directory = records(&other, true);
    let client = cluster.reporter_client("mine").await;
    report_once(client, &cluster.arguments(&mine, directory.path()))
        .await
        .unwrap();
    assert_eq!(cluster.status("mine").await, Default::default());
}

#[tokio::test]
async fn a_new_record_is_reported_without_polling() {
    let cluster = TestCluster::new("news").await;
    let job = cluster.job("mine").await;
    let directory = records(&job, false);
    let arguments = cluster.arguments(&job, directory.path());
    let without_polling = Timing {
        poll_interval: Duration::from_secs(600),
        ..short_timing()
    };
    let client = cluster.reporter_client("mine").await;
    let reporter = tokio::spawn(run_with(
        without_polling,
        client,
        arguments,
        std::future::pending::<()>(),
    ));
    cluster.until(|status| status.started_at.is_some()).await;
    support::finish(directory.path(), &job);
    cluster.until(|status| status.runner_result.is_some()).await;
    reporter.abort();
}
