//! Looking at objects, changing what may be changed, and the doctor, against a real API server.

use k8s_openapi::api::apps::v1::{DaemonSet, Deployment};
use k8s_openapi::api::core::v1::{ConfigMap, Node};
use kube::api::{Patch, PatchParams, PostParams};
use kube::{Api, Resource};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use trawl_api::{CapturePolicy, NetworkTap, PortMirror};
use trawl_fixtures::capture::PUBLIC_KEY;
use trawl_testbed::command::{self, Finished};
use trawl_testbed::gateway::{Run, Site, kubeconfig_path};
use trawl_testbed::stored_job::create_stored_job;

use crate::trawlctl;

/// Runs the command as the administrator.
pub async fn ask(site: &Site, args: &[&str]) -> Finished {
    let mut command = trawlctl();
    command
        .env("KUBECONFIG", kubeconfig_path())
        .args(["-n", &site.namespace])
        .args(args);
    command::run(command).await
}

pub async fn create<K>(site: &Site, object: Value)
where
    K: Resource<DynamicType = (), Scope = k8s_openapi::NamespaceResourceScope>
        + Clone
        + std::fmt::Debug
        + Serialize
        + DeserializeOwned,
{
    let api: Api<K> = Api::namespaced(site.admin.clone(), &site.namespace);
    let object = serde_json::from_value(object).expect("object");
    api.create(&PostParams::default(), &object).await.expect("create");
}

pub async fn status<K>(site: &Site, name: &str, status: Value)
where
    K: Resource<DynamicType = (), Scope = k8s_openapi::NamespaceResourceScope>
        + Clone
        + std::fmt::Debug
        + DeserializeOwned,
{
    let api: Api<K> = Api::namespaced(site.admin.clone(), &site.namespace);
    let patch = Patch::Merge(json!({"status": status}));
    api.patch_status(name, &PatchParams::default(), &patch)
        .await
        .expect("status");
}

pub fn tap() -> Value {
    json!({
        "apiVersion": "trawl.cloud/v1alpha1", "kind": "NetworkTap", "metadata": {"name": "north-south"},
        "spec": {"mode": "Passive", "type": "MirrorInterface",
            "mirrorInterface": {"interface": "enp5s0", "nodeSelector": {"matchLabels": {"a": "b"}}},
            "analyzers": {"suricata": {"enabled": true, "resources": {
                "requests": {"cpu": "100m", "memory": "64Mi"}, "limits": {"cpu": "1", "memory": "1Gi"}}}}},
    })
}

pub fn policy() -> Value {
    json!({
        "apiVersion": "trawl.cloud/v1alpha1", "kind": "CapturePolicy", "metadata": {"name": "on-alert"},
        "spec": {"tapRef": {"name": "north-south"}, "armed": false,
            "trigger": {"type": "SuricataAlert", "suricataAlert": {"severities": [1, 2]}},
            "capture": {"duration": "5m", "maxSize": "100Mi"}, "rateLimit": {"maxCapturesPerHour": 10, "cooldown": "1m"}},
    })
}

pub fn mirror() -> Value {
    json!({
        "apiVersion": "trawl.cloud/v1alpha1", "kind": "PortMirror", "metadata": {"name": "uplink"},
        "spec": {"provider": "MikroTikRouterOS7", "deviceRef": {"name": "switch"}, "sources": ["ether1"], "target": "ether9"},
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn every_kind_is_listed_and_described_in_every_format() {
    let site = Site::new(Run::Library).await;
    create::<NetworkTap>(&site, tap()).await;
    create::<CapturePolicy>(&site, policy()).await;
    create::<PortMirror>(&site, mirror()).await;
    site.job("x").await;
    for (word, name, prefix, spec) in [
        ("tap", "north-south", "networktap", "Interface:"),
        ("policy", "on-alert", "capturepolicy", "Severities:"),
        ("mirror", "uplink", "portmirror", "Secret switch"),
        ("capture", "x", "capturejob", "Duration:"),
    ] {
        let list = async |args: &[&str]| ask(&site, &[&[word, "list"], args].concat()).await;
        let describe = async |args: &[&str]| ask(&site, &[&[word, "describe", name], args].concat()).await;
        let plain = list(&[]).await;
        let wide = list(&["-o", "wide"]).await;
        let columns = |done: &Finished| done.out.lines().next().unwrap_or_default().split("   ").count();
        assert_eq!(plain.out.lines().count(), 2, "{plain:?}");
        assert!(
            plain.out.contains(name) && columns(&wide) > columns(&plain),
            "{wide:?}"
        );
        assert_eq!(
            list(&["-o", "name"]).await.out,
            format!("{prefix}.trawl.cloud/{name}\n")
        );
        let whole: Value = serde_json::from_str(&list(&["-o", "json"]).await.out).expect("JSON");
        assert_eq!(whole["items"][0]["metadata"]["name"], name);
        let yaml: Value = serde_saphyr::from_str(&list(&["-o", "yaml"]).await.out).expect("YAML");
        assert_eq!(yaml, whole);

        let described = describe(&[]).await;
        assert!(
            described.code == 0 && described.out.contains(spec),
            "{described:?}"
        );
        let one: Value = serde_json::from_str(&describe(&["-o", "json"]).await.out).expect("JSON");
        assert_eq!(one, whole["items"][0], "{word}");
        assert_eq!(describe(&["-o", "wide"]).await.out.lines().count(), 2);
        assert_eq!(
            describe(&["-o", "name"]).await.out,
            format!("{prefix}.trawl.cloud/{name}\n")
        );
        let absent = ask(&site, &[word, "describe", "absent"]).await;
        assert!(
            absent.code == 1 && absent.err.contains(&format!("{word} list")),
            "{absent:?}"
        );
    }
    site.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_list_of_many_pages_is_whole() {
    let site = Site::new(Run::Library).await;
    let jobs = (0..620).map(|n| {
        let site = &site;
        async move { site.job(&format!("job-{n}")).await }
    });
    let jobs = futures::stream::iter(jobs);
    let made: Vec<String> = futures::StreamExt::collect(futures::StreamExt::buffer_unordered(jobs, 16)).await;
    assert_eq!(made.len(), 620);
    let names = ask(&site, &["capture", "list", "-o", "name"]).await;
    assert_eq!(names.out.lines().count(), 620, "{}", names.err);
    let first = names
        .out
        .lines()
        .next()
        .and_then(|line| line.split('/').nth(1))
        .expect("a name");
    site.status(first, json!({"phase": "Failed", "sizeBytes": 2048}))
        .await;
    for (filters, lines) in [
        ("--tap t --node n1", 621),
        ("--phase Failed", 2),
        ("--tap other", 0),
        ("--node other", 0),
    ] {
        for format in ["", " -o wide"] {
            let command = format!("capture list {filters}{format}");
            let listed = ask(&site, &Vec::from_iter(command.split(' '))).await;
            assert_eq!(
                (listed.code, listed.out.lines().count()),
                (0, lines),
                "{command}: {}",
                listed.err
            );
            assert_eq!(listed.out.contains("2.0 KiB"), lines > 0, "{command}");
        }
    }
    site.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn arming_changes_nothing_else_of_a_policy() {
    let site = Site::new(Run::Library).await;
    create::<CapturePolicy>(&site, policy()).await;
    let policies: Api<CapturePolicy> = Api::namespaced(site.admin.clone(), &site.namespace);
    let before = policies.get("on-alert").await.expect("policy");
    for (word, armed) in [("arm", true), ("disarm", false)] {
        let done = ask(&site, &["policy", word, "on-alert"]).await;
        assert_eq!(done.code, 0, "{done:?}");
        assert_eq!(done.out, format!("capturepolicy.trawl.cloud/on-alert {word}ed\n"));
        let after = policies.get("on-alert").await.expect("policy");
        assert_eq!(after.spec.armed, armed);
        let mut same = after.spec.clone();
        same.armed = before.spec.armed;
        assert_eq!(same, before.spec);
        let version = after.metadata.resource_version;
        let again = ask(&site, &["policy", word, "on-alert"]).await;
        assert!(again.code == 0 && again.out.contains("already"), "{again:?}");
        let unchanged = policies.get("on-alert").await.expect("policy");
        assert_eq!(
            unchanged.metadata.resource_version, version,
            "nothing was written"
        );
    }
    let absent = ask(&site, &["policy", "arm", "absent"]).await;
    assert!(
        absent.code == 1 && absent.err.contains("policy list"),
        "{absent:?}"
    );
    site.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn delete_needs_a_confirmation_and_can_wait() {
    let site = Site::new(Run::Library).await;
    for name in ["a", "b", "stuck"] {
        site.job(name).await;
    }
    let asked = ask(&site, &["capture", "delete", "a"]).await;
    assert_eq!(asked.code, 2, "{asked:?}");
    assert!(asked.err.contains("--yes"), "{asked:?}");
    let partly = ask(&site, &["capture", "delete", "--yes", "a", "absent"]).await;
    assert_eq!(partly.code, 1, "{partly:?}");
    assert!(
        site.jobs().get_opt("a").await.expect("job").is_some(),
        "all or nothing"
    );

    let gone = ask(&site, &["capture", "delete", "--yes", "--wait", "a", "b"]).await;
    assert_eq!(gone.code, 0, "{gone:?}");
    assert!(gone.out.contains("capturejob.trawl.cloud/b removed"), "{gone:?}");
    assert!(site.jobs().get_opt("b").await.expect("job").is_none());

    // As the operator keeps a job until its objects are deleted.
    let finalizer = json!({"metadata": {"finalizers": ["trawl.cloud/capturejob-cleanup"]}});
    let merge = async |patch: Value| {
        site.jobs()
            .patch("stuck", &PatchParams::default(), &Patch::Merge(patch))
            .await
            .expect("patch")
    };
    merge(finalizer).await;
    let stuck = ask(
        &site,
        &["capture", "delete", "--yes", "--wait", "--timeout", "1s", "stuck"],
    )
    .await;
    assert_eq!(stuck.code, 1, "{stuck:?}");
    assert!(
        stuck.out.contains("deleted") && stuck.err.contains("still exists"),
        "{stuck:?}"
    );
    merge(json!({"metadata": {"finalizers": null}})).await;
    site.end().await;
}

fn check<'a>(report: &'a Value, name: &str) -> &'a Value {
    let checks = report["checks"].as_array().expect("checks");
    let found = checks.iter().find(|check| check["name"] == name);
    found.unwrap_or_else(|| panic!("{name}: {report}"))
}

#[tokio::test(flavor = "multi_thread")]
async fn doctor_needs_no_pod_of_captured_on_appliances() {
    let site = Site::new(Run::Library).await;
    let labels = json!({"a": "b"});
    let pod = json!({"metadata": {"labels": labels}, "spec": {"nodeSelector": labels, "containers": [{"name": "c", "image": "i"}]}});
    let spec = json!({"selector": {"matchLabels": labels}, "template": pod});
    create::<DaemonSet>(
        &site,
        json!({"metadata": {"name": "trawl-captured"}, "spec": spec}),
    )
    .await;
    let outcome = async || {
        let report = serde_json::from_str(&ask(&site, &["doctor", "-o", "json"]).await.out).expect("report");
        check(&report, "captured")["outcome"].clone()
    };
    assert_eq!(outcome().await, "fail");

    let nodes = Api::<Node>::all(site.admin.clone());
    let node = json!({"metadata": {"name": site.namespace, "labels": {"trawl.cloud/appliance": "true"}}});
    let node = serde_json::from_value(node).expect("node");
    nodes.create(&PostParams::default(), &node).await.expect("create");
    let found = outcome().await;
    nodes
        .delete(&site.namespace, &Default::default())
        .await
        .expect("delete");
    assert_eq!(found, "skip");
}

#[tokio::test(flavor = "multi_thread")]
async fn doctor_reports_missing_parts_of_an_installation() {
    let site = Site::new(Run::Library).await;
    let report = async || -> (i32, Value) {
        let done = ask(&site, &["doctor", "-o", "json"]).await;
        (
            done.code,
            serde_json::from_str(&done.out).unwrap_or_else(|_| panic!("{done:?}")),
        )
    };
    let (code, bare) = report().await;
    assert_eq!(code, 1);
    let route = check(&bare, "gateway URL").to_string();
    assert!(route.contains("check that Trawl is installed"), "{route}");
    for (name, outcome) in [
        ("API server", "ok"),
        ("clock", "ok"),
        ("definitions", "ok"),
        ("may download", "ok"),
        ("operator", "fail"),
        ("gateway", "fail"),
        ("captured", "warn"),
        ("configuration", "warn"),
        ("gateway URL", "fail"),
        ("taps", "warn"),
        ("captures", "ok"),
        ("retention", "ok"),
        ("held captures", "ok"),
    ] {
        let found = check(&bare, name);
        assert_eq!(found["outcome"], outcome, "{found}");
        assert_eq!(found["advice"].is_string(), outcome != "ok", "{found}");
    }

    let ca = std::fs::read_to_string(&site.certificates.ca).expect("ca");
    let config = format!("signing: {{publicKeys: ['{PUBLIC_KEY}']}}\n");
    create::<ConfigMap>(
        &site,
        json!({"metadata": {"name": "trawl-gateway"}, "data": {"url": site.gateway.url(), "ca.crt": ca}}),
    )
    .await;
    create::<ConfigMap>(
        &site,
        json!({"metadata": {"name": "trawl-config"}, "data": {"trawl.yaml": config}}),
    )
    .await;
    for name in ["trawl-operator", "trawl-gateway"] {
        let pod = json!({"metadata": {"labels": {"a": name}}, "spec": {"containers": [{"name": "c", "image": "i"}]}});
        let spec = json!({"replicas": 1, "selector": {"matchLabels": {"a": name}}, "template": pod});
        create::<Deployment>(&site, json!({"metadata": {"name": name}, "spec": spec})).await;
        status::<Deployment>(
            &site,
            name,
            json!({"replicas": 1, "readyReplicas": 1, "availableReplicas": 1}),
        )
        .await;
    }
    create::<NetworkTap>(&site, tap()).await;
    let target = json!({"nodeName": "n", "interface": "i", "reporterInstance": "r", "packetsObserved": 1,
        "heartbeatTime": format!("{:.0}", jiff::Timestamp::now()), "duplication": "Unknown", "rejectedRecords": 0});
    let active = json!({"phase": "Active", "observedGeneration": 1, "targets": [target]});
    status::<NetworkTap>(&site, "north-south", active).await;
    let late = site.job("late").await;
    let mut completed = site.completed(&late, b"x");
    completed["retentionDeadline"] = json!("2020-01-01T00:00:00Z");
    site.status("late", completed).await;
    let (_, furnished) = report().await;
    for (name, outcome) in [
        ("configuration", "ok"),
        ("gateway URL", "ok"),
        ("taps", "ok"),
        ("retention", "fail"),
    ] {
        let found = check(&furnished, name);
        assert_eq!(found["outcome"], outcome, "{found}");
    }
    assert!(
        check(&furnished, "retention")["found"]
            .as_str()
            .is_some_and(|text| text.contains("late"))
    );
    // The certificate of this test is valid for longer than anybody will look at it.
    assert_eq!(check(&furnished, "certificate")["outcome"], "ok", "{furnished}");

    let text = ask(&site, &["doctor"]).await;
    assert!(
        text.out.lines().any(|line| line.starts_with("fail  retention")),
        "{text:?}"
    );
    assert!(text.err.contains("failed"), "{text:?}");
    site.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn doctor_skips_checks_without_permission() {
    let site = Site::new(Run::Library).await;
    site.analyst("ana").await;
    site.may_ask_for_captures("ana").await;
    let kubeconfig = site.kubeconfig_of("ana").await;
    let mut command = trawlctl();
    command.arg("--kubeconfig").arg(&kubeconfig);
    command.args(["-n", &site.namespace, "doctor", "-o", "json"]);
    let done = command::run(command).await;
    let report: Value = serde_json::from_str(&done.out).unwrap_or_else(|_| panic!("{done:?}"));
    for (name, outcome) in [
        ("may look", "warn"),
        ("may capture", "ok"),
        ("may arm", "skip"),
        ("may delete", "skip"),
        ("operator", "skip"),
        ("captured", "skip"),
        ("webhooks", "skip"),
        ("gateway URL", "warn"),
        ("captures", "ok"),
    ] {
        assert_eq!(check(&report, name)["outcome"], outcome, "{report}");
    }
    let may_not = check(&report, "may delete");
    assert!(
        may_not["found"]
            .as_str()
            .is_some_and(|text| text.contains("delete capturejobs")),
        "{may_not}"
    );
    site.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn doctor_reports_an_unreachable_cluster_once() {
    let directory = tempfile::tempdir().expect("directory");
    let kubeconfig = directory.path().join("config");
    let text = "apiVersion: v1\nkind: Config\ncurrent-context: a\ncontexts: [{name: a, context: {cluster: a, user: a}}]\n\
                clusters: [{name: a, cluster: {server: 'https://127.0.0.1:9'}}]\nusers: [{name: a, user: {}}]\n";
    std::fs::write(&kubeconfig, text).expect("kubeconfig");
    let mut command = trawlctl();
    command.arg("--kubeconfig").arg(&kubeconfig).arg("doctor");
    let done = command::run(command).await;
    assert_eq!(done.code, 1, "{done:?}");
    assert!(done.out.starts_with("fail  API server"), "{done:?}");
    assert!(
        done.out.contains("0 ok, 0 warnings, 1 failed, 1 skipped"),
        "{done:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn mirror_diff_fails_unless_a_fresh_read_back_is_equal() {
    let site = Site::new(Run::Library).await;
    create::<PortMirror>(&site, mirror()).await;
    let api: Api<PortMirror> = Api::namespaced(site.admin.clone(), &site.namespace);
    let status = |phase: &str, port: &str, time: jiff::Timestamp| {
        json!({
            "observedGeneration": 1, "phase": phase, "lastVerifiedTime": time,
            "observedSources": [port], "observedDirections": {"ether1": null, port: "Both"}, "observedTarget": "ether9",
        })
    };
    let now = jiff::Timestamp::now();
    for (status, code, words) in [
        (json!({}), 1, "has not acted"),
        (
            status("Active", "ether1", now),
            0,
            "ether1 Both Both equal (target) ether9 ether9 equal",
        ),
        (
            status("Active", "ether1", jiff::Timestamp::UNIX_EPOCH),
            1,
            "stale",
        ),
        (
            status("Degraded", "ether5", now),
            1,
            "ether1 Both - differs ether5 - Both differs",
        ),
    ] {
        let patch = Patch::Merge(json!({"status": status}));
        api.patch_status("uplink", &Default::default(), &patch)
            .await
            .expect("status");
        let done = ask(&site, &["mirror", "diff", "uplink"]).await;
        let text = Vec::from_iter(done.out.split_whitespace()).join(" ") + &done.err;
        assert!(done.code == code && text.contains(words), "{words}: {done:?}");
    }
    site.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn wide_list_has_the_cells_of_the_whole_captures() {
    let site = Site::new(Run::Library).await;
    let jobs = Api::namespaced(site.admin.clone(), &site.namespace);
    create_stored_job(&jobs, 0).await.expect("a completed capture");
    site.job("new").await;
    site.job("failed").await;
    let failure =
        json!({"reason": "CaptureFailed", "message": "m", "failedPhase": "Capturing", "attempts": 1});
    site.status(
        "failed",
        json!({"phase": "Failed", "failure": failure, "packetCount": 0}),
    )
    .await;
    let listed = ask(&site, &["capture", "list", "-o", "wide"]).await;
    for name in ["stored-0", "new", "failed"] {
        let cells = |table: &Finished| {
            let row = table.out.lines().find(|row| row.starts_with(name));
            let mut cells = Vec::from_iter(row.expect("a row").split_whitespace().map(String::from));
            // Expiry and age change between the two commands.
            cells.retain(|cell| !cell.starts_with(char::is_numeric) || !cell.ends_with(['s', 'm', 'h', 'd']));
            cells
        };
        let whole = ask(&site, &["capture", "describe", name, "-o", "wide"]).await;
        assert_eq!(cells(&listed), cells(&whole));
    }
    for cell in ["52000", "Duration", "CaptureFailed", "alice@example.org", "abab"] {
        assert!(listed.out.contains(cell), "{cell}: {listed:?}");
    }
    site.end().await;
}
