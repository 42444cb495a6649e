//! A capture from its request to its end, and the objects that are created for it.

use futures::StreamExt;
use k8s_openapi::api::core::v1::Event;
use k8s_openapi::api::rbac::v1::{Role, RoleBinding};
use kube::api::{WatchEvent, WatchParams};
use trawl_config::pods::{RunnerSpec, tap_objects_name};

use crate::support::prelude::*;

#[tokio::test(flavor = "multi_thread")]
async fn capture_completes_with_the_operators_own_numbers() {
    let cluster = TestCluster::new().await;
    let tap = cluster.live_tap("mirror").await;
    let job = cluster.make_capture("happy", "mirror").await;
    let uid = job.uid().unwrap();
    cluster
        .until("happy", "a Job", |s| {
            s.runner_job_ref.is_some() && s.phase == Some(JobPhase::Pending)
        })
        .await;
    cluster.kubelet.capture_pod(&uid).await;
    cluster.report("happy", started()).await;
    cluster.until_phase("happy", JobPhase::Capturing).await;
    let file = pcapng(5);
    let claims = manifest(&job, &file, Outcome::Succeeded);
    cluster.upload(&job, &file, &claims).await;
    cluster.report("happy", result(&claims)).await;
    let status = cluster.until_phase("happy", JobPhase::Completed).await;
    assert_eq!(
        (status.packet_count, status.size_bytes),
        (Some(5), Some(file.len() as i64))
    );
    assert_eq!(status.sha256.as_deref(), Some(claims.sha256.as_str()));
    assert_eq!(status.resolved_tap_uid, tap.uid());
    assert_eq!(status.artifact.as_ref().unwrap().profile, "test");
    for type_ in [
        ConditionType::Accepted,
        ConditionType::ArtifactVerified,
        ConditionType::Downloadable,
    ] {
        assert!(
            is_true(&status.conditions, type_, 1),
            "{type_} at generation 1: {:?}",
            status.conditions
        );
    }
    let retention = status
        .conditions
        .iter()
        .find(|c| c.type_ == "RetentionEnforced")
        .unwrap();
    assert_eq!(
        (retention.status.as_str(), retention.reason.as_str()),
        ("True", "RetentionEnforced")
    );
    let kept = status
        .retention_deadline
        .unwrap()
        .0
        .duration_since(status.completed_at.unwrap().0);
    assert_eq!(kept.as_secs(), 3600);
    let events: Api<Event> = Api::namespaced(cluster.client.clone(), &cluster.namespace);
    wait::until_some("an Event of each phase", async || {
        let all = events.list(&ListParams::default()).await.ok()?.items;
        let told = |reason: &str| all.iter().any(|e| e.reason.as_deref() == Some(reason));
        (told("Pending") && told("Capturing") && told("Completed")).then_some(())
    })
    .await;
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn job_is_created_after_finalizer_and_identity() {
    let cluster = TestCluster::new().await;
    cluster.live_tap("mirror").await;
    let before = cluster.captures().list(&ListParams::default()).await.unwrap();
    let since = before.metadata.resource_version.unwrap();
    let uid = cluster.make_capture("order", "mirror").await.uid().unwrap();
    cluster
        .until("order", "a Job", |s| s.runner_job_ref.is_some())
        .await;
    // Resource versions are in the order of all writes, and a watch from the past returns them.
    let name = capture_objects_name(&uid);
    let (client, namespace) = (cluster.client.clone(), cluster.namespace.as_str());
    let finalizer = first_write(cluster.captures(), &since, |job| !job.finalizers().is_empty()).await;
    let job = first_write(cluster.jobs(), &since, |job| job.name_any() == name).await;
    let accounts: Api<ServiceAccount> = Api::namespaced(client.clone(), namespace);
    let account = first_write(accounts, &since, |account| account.name_any() == name).await;
    let roles: Api<Role> = Api::namespaced(client.clone(), namespace);
    let role = first_write(roles, &since, |role| role.name_any() == name).await;
    let bindings: Api<RoleBinding> = Api::namespaced(client, namespace);
    let binding = first_write(bindings, &since, |binding| binding.name_any() == name).await;
    for (what, write) in [
        ("finalizer", finalizer),
        ("account", account),
        ("role", role),
        ("binding", binding),
    ] {
        assert!(write < job, "{what} at {write}, the Job at {job}");
    }
    cluster.end().await;
}

/// Number of the first write since `since` after which an object of this kind was as `wanted`.
async fn first_write<K>(api: Api<K>, since: &str, wanted: impl Fn(&K) -> bool) -> u64
where
    K: kube::Resource + Clone + std::fmt::Debug + serde::de::DeserializeOwned,
{
    let events = api
        .watch(&WatchParams::default().timeout(5), since)
        .await
        .unwrap();
    let mut events = std::pin::pin!(events);
    while let Some(event) = events.next().await {
        if let WatchEvent::Added(object) | WatchEvent::Modified(object) = event.unwrap()
            && wanted(&object)
        {
            return object.resource_version().unwrap().parse().unwrap();
        }
    }
    panic!("no such write of a {} since {since}", std::any::type_name::<K>());
}

#[tokio::test(flavor = "multi_thread")]
async fn job_is_pinned_and_only_its_reporter_has_a_token() {
    let cluster = TestCluster::new().await;
    cluster.live_tap("mirror").await;
    let job = cluster.make_capture("shape", "mirror").await;
    let uid = job.uid().unwrap();
    cluster
        .until("shape", "a Job", |s| s.runner_job_ref.is_some())
        .await;
    let made = cluster
        .jobs()
        .get(&capture_objects_name(&uid))
        .await
        .unwrap()
        .spec
        .unwrap();
    assert_eq!(
        (made.backoff_limit, made.active_deadline_seconds),
        (Some(0), Some(300 + 2 + 900))
    );
    let pod = made.template.spec.unwrap();
    assert_eq!(
        pod.node_selector.unwrap().get("kubernetes.io/hostname"),
        Some(&cluster.node)
    );
    assert_eq!(pod.automount_service_account_token, Some(false));
    let (runner, reporter) = (&pod.containers[0], &pod.init_containers.as_ref().unwrap()[0]);
    assert_eq!(
        reporter.restart_policy.as_deref(),
        Some("Always"),
        "a native sidecar"
    );
    let mounts = |c: &k8s_openapi::api::core::v1::Container, volume: &str| {
        c.volume_mounts.as_ref().unwrap().iter().any(|m| m.name == volume)
    };
    assert!(mounts(reporter, "api-access") && !mounts(runner, "api-access"));
    assert!(mounts(runner, "store") && !mounts(reporter, "store"));
    let arguments = runner.args.as_ref().unwrap();
    let spec: RunnerSpec = serde_json::from_str(&arguments[1]).unwrap();
    assert_eq!(
        (
            spec.recording.filter.as_deref(),
            spec.recording.duration_ms,
            spec.recording.max_size_bytes
        ),
        (Some("tcp port 80"), 2000, 1 << 20)
    );
    assert_eq!(
        spec.recording.requester, None,
        "no webhook sets the requester here"
    );
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn runner_gets_event_time_and_pre_trigger() {
    let cluster = TestCluster::new().await;
    cluster.live_tap("mirror").await;
    let event = json!({"source": "SuricataAlert", "fingerprint": "sha256:".to_owned() + &"a".repeat(64),
        "eventTime": "2026-11-30T10:00:00Z", "observedAt": "2026-11-30T10:00:01Z",
        "suricata": {"ruleID": 2100498, "severity": 1}});
    let about = json!({"requestType": "Policy", "policyRef": {"name": "p", "uid": "u", "generation": 1},
        "trigger": event, "deduplicationKey": "sha256:".to_owned() + &"b".repeat(64), "preTrigger": "5s"});
    let uid = cluster
        .make_capture_with("about", "mirror", about)
        .await
        .uid()
        .unwrap();
    cluster
        .until("about", "a Job", |s| s.runner_job_ref.is_some())
        .await;
    let spec = cluster.runner_spec(&uid).await;
    assert_eq!(
        (spec.recording.trigger_ns, spec.recording.pre_trigger_ms),
        (Some(1_796_032_800_000_000_000), 5_000)
    );
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn sensor_and_reporter_may_write_only_their_own_status() {
    let cluster = TestCluster::new().await;
    let tap = cluster.live_tap("mirror").await.uid().unwrap();
    let job = cluster.make_capture("mine", "mirror").await.uid().unwrap();
    cluster
        .until("mine", "a Job", |s| s.runner_job_ref.is_some())
        .await;
    let (sensor, reporter) = (tap_objects_name(&tap), capture_objects_name(&job));
    let rights: [(&str, &str, &str, &str, &str, bool); 14] = [
        (
            &sensor,
            "patch",
            "trawl.cloud",
            "networktaps/status",
            "mirror",
            true,
        ),
        (&sensor, "get", "trawl.cloud", "networktaps", "mirror", true),
        (&sensor, "patch", "", "configmaps", &sensor, true),
        (&sensor, "patch", "trawl.cloud", "networktaps", "mirror", false),
        (
            &sensor,
            "patch",
            "trawl.cloud",
            "networktaps/status",
            "other",
            false,
        ),
        (&sensor, "patch", "", "configmaps", "trawl-config", false),
        (&sensor, "get", "", "secrets", "trawl-store-runner", false),
        (
            &sensor,
            "patch",
            "trawl.cloud",
            "capturejobs/status",
            "mine",
            false,
        ),
        (
            &reporter,
            "patch",
            "trawl.cloud",
            "capturejobs/status",
            "mine",
            true,
        ),
        (&reporter, "get", "trawl.cloud", "capturejobs", "mine", true),
        (&reporter, "patch", "trawl.cloud", "capturejobs", "mine", false),
        (
            &reporter,
            "patch",
            "trawl.cloud",
            "capturejobs/status",
            "other",
            false,
        ),
        (&reporter, "get", "", "secrets", "trawl-store-runner", false),
        (
            &reporter,
            "patch",
            "trawl.cloud",
            "networktaps/status",
            "mirror",
            false,
        ),
    ];
    for (account, verb, group, resource, name, allowed) in rights {
        let may = cluster.may(account, verb, group, resource, name).await;
        assert_eq!(may, allowed, "{account}: {verb} {resource} {name}");
    }
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn capture_without_tap_fails_after_the_timeout() {
    let mut cluster = TestCluster::new().await;
    cluster.timing.target_wait = Duration::from_secs(3);
    cluster.restart_operator().await;
    cluster.make_capture("early", "later").await;
    let waiting = cluster
        .until("early", "TapNotFound", |s| {
            s.conditions
                .iter()
                .any(|c| c.type_ == "TargetReady" && c.reason == "TapNotFound")
        })
        .await;
    assert_eq!(waiting.phase, Some(JobPhase::Pending));
    let status = cluster.until_phase("early", JobPhase::Failed).await;
    assert_eq!(status.failure.unwrap().reason, FailureReason::TapInactive);
    assert!(status.runner_job_ref.is_none());
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn capture_starts_when_its_tap_becomes_ready() {
    let cluster = TestCluster::new().await;
    cluster.make_capture("patient", "mirror").await;
    cluster
        .until("patient", "TapNotFound", |s| !s.conditions.is_empty())
        .await;
    cluster.live_tap("mirror").await;
    cluster
        .until("patient", "a Job", |s| s.runner_job_ref.is_some())
        .await;
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn identity_ends_with_its_capture_and_events_say_what_happened() {
    use k8s_openapi::api::events::v1::Event;
    let cluster = TestCluster::new().await;
    cluster.live_tap("mirror").await;
    let account = capture_objects_name(&cluster.complete_capture("done").await.uid().unwrap());
    let accounts: Api<ServiceAccount> = Api::namespaced(cluster.client.clone(), &cluster.namespace);
    assert_eq!(accounts.get_opt(&account).await.unwrap(), None);
    let may_report = async || {
        cluster
            .may(&account, "patch", "trawl.cloud", "capturejobs/status", "done")
            .await
    };
    wait::until_some("its rights to end", async || (!may_report().await).then_some(())).await;

    let events: Api<Event> = Api::namespaced(cluster.client.clone(), &cluster.namespace);
    let completed = ListParams::default().fields("regarding.name=done,reason=Completed");
    let note = wait::until_some("the Event", async || {
        events.list(&completed).await.ok()?.items.pop()?.note
    })
    .await;
    assert!(
        note.starts_with(&format!("3 packets of mirror0 of node {}", cluster.node)),
        "{note}"
    );
    cluster.end().await;
}
