//! `deploy/base/accounts-policy.yaml`: what the accounts of Trawl may write, even where RBAC allows them everything.

use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use trawl_fixtures::cases::sample;
use trawl_testbed::objects::wait_until;

use crate::{kubectl, text};

const NAMESPACE: &str = "trawl-accounts";
const POLICIES: &str = include_str!("../../../../../deploy/base/accounts-policy.yaml");

fn apply(manifest: &str) -> Result<String> {
    let file = tempfile::NamedTempFile::new()?;
    std::fs::write(&file, manifest.replace("trawl-system", NAMESPACE))?;
    kubectl(&[
        "-n",
        NAMESPACE,
        "apply",
        "-f",
        text(file.path())?,
        "-o=jsonpath={.metadata.uid}",
    ])
}

/// Whether a policy lets this account, in a pod on the node `n1`, make the request. Nothing is changed.
fn may(account: &str, request: &[&str]) -> Result<bool> {
    // kubectl 1.33 has no flag for the extra fields of a user, so they go into a kubeconfig.
    let mut config: Value =
        serde_json::from_str(&kubectl(&["config", "view", "--raw", "--flatten", "-o=json"])?)?;
    let user = &mut config["users"][0]["user"];
    user["as"] = format!("system:serviceaccount:{NAMESPACE}:trawl-{account}").into();
    user["as-groups"] = json!(["system:masters"]);
    user["as-user-extra"] = json!({"authentication.kubernetes.io/node-name": ["n1"]});
    let file = tempfile::NamedTempFile::new()?;
    std::fs::write(&file, config.to_string())?;
    let caller = ["-n", NAMESPACE, "--kubeconfig", text(file.path())?];
    match kubectl(&[&caller, request, &["--dry-run=server"]].concat()) {
        Ok(_) => Ok(true),
        Err(error) if error.to_string().contains("resulted in error") => Err(error),
        Err(error) if error.to_string().contains("ValidatingAdmissionPolicy") => Ok(false),
        Err(error) => Err(error),
    }
}

fn status_patch(status: &Value) -> String {
    format!("--patch={}", json!({"status": status}))
}

fn conditions(types: &[&str]) -> Value {
    let condition = |type_| json!({"type": type_, "status": "True", "reason": "Accepted", "message": "", "lastTransitionTime": "2026-01-01T00:00:00Z"});
    json!({"conditions": Vec::from_iter(types.iter().map(condition))})
}

fn targets(nodes: &[&str]) -> Value {
    let target = |node| {
        json!({"nodeName": node, "interface": "eth0", "reporterInstance": "p/1", "heartbeatTime": "2026-01-01T00:00:00Z",
        "packetsObserved": 0, "duplication": "Unknown", "rejectedRecords": 0, "analyzers": []})
    };
    json!({"targets": Vec::from_iter(nodes.iter().map(target))})
}

/// Creates an object from a sample, and returns its UID.
fn create(sample_name: &str, name: &str, status: &Value) -> Result<String> {
    let mut object = sample(sample_name);
    object["metadata"] = json!({"name": name});
    let (uid, kind) = (
        apply(&object.to_string())?,
        object["kind"].as_str().unwrap_or_default(),
    );
    kubectl(&[
        "-n",
        NAMESPACE,
        "patch",
        kind,
        name,
        "--subresource=status",
        "--type=merge",
        &status_patch(status),
    ])?;
    Ok(uid)
}

/// A policy that exceeds its budget results in an error, which `may` returns.
fn largest_tap_is_within_the_cost_budget() -> Result<()> {
    let sensor = format!("tap-{}", create("networktap-nodes", "largest", &json!({}))?);
    let nodes = Vec::from_iter((0..1024).map(|n| format!("n{n}")));
    let file = tempfile::NamedTempFile::new()?;
    let status = targets(&Vec::from_iter(nodes.iter().map(String::as_str)));
    std::fs::write(&file, json!({"status": status}).to_string())?;
    let patch = ["patch", "networktap/largest", "--subresource=status"];
    let fill = [
        "-n",
        NAMESPACE,
        "--type=merge",
        "--patch-file",
        text(file.path())?,
    ];
    kubectl(&[&patch[..], &fill].concat())?;
    let report =
        |n| json!({"op": "replace", "path": format!("/status/targets/{n}/packetsObserved"), "value": 1});
    for (account, operation, allowed) in [
        (&*sensor, report(1), true),
        (&sensor, report(1023), false),
        ("worker", report(1023), true),
        (
            "operator",
            json!({"op": "add", "path": "/status/phase", "value": "Active"}),
            true,
        ),
        (
            "operator",
            json!({"op": "remove", "path": "/status/targets/0"}),
            true,
        ),
    ] {
        let operations = format!("--patch=[{operation}]");
        let request = [&patch[..], &["--type=json", &operations]].concat();
        ensure!(may(account, &request)? == allowed, "{account}: {operation}");
    }
    Ok(())
}

#[tokio::test]
async fn each_account_writes_only_what_it_owns() -> Result<()> {
    trawl_testbed::gateway::new_namespace().await;
    apply(&json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE}}).to_string())?;
    apply(POLICIES)?;
    let reporter = format!(
        "capture-{}",
        create("capturejob-manual", "running", &conditions(&["Accepted"]))?
    );
    let late = format!(
        "capture-{}",
        create("capturejob-manual", "failed", &json!({"phase": "Failed"}))?
    );
    let sensor = format!("tap-{}", create("networktap-nodes", "tap", &targets(&["n2"]))?);
    create("capturepolicy-suricata", "policy", &json!({"phase": "Armed"}))?;
    create("portmirror", "mirror", &json!({"phase": "Pending"}))?;
    let writes = |account: &str, object: &str, status: &Value| {
        may(
            account,
            &[
                "patch",
                object,
                "--subresource=status",
                "--type=merge",
                &status_patch(status),
            ],
        )
    };
    let forged = json!({"phase": "Completed", "sha256": "0".repeat(64)});
    let is_enforced = async || {
        Ok(!writes("gateway", "capturejob/running", &forged)?
            && !may("operator", &["create", "configmap", "x"])?)
    };
    wait_until(
        "the policies are enforced",
        Duration::from_secs(60),
        is_enforced,
        |is| *is,
    )
    .await?;

    let started = json!({"startedAt": "2026-01-01T00:00:00Z"});
    for (account, object, status, allowed) in [
        (&*reporter, "capturejob/running", started.clone(), true),
        (
            &reporter,
            "capturejob/running",
            conditions(&["Accepted", "CaptureStarted"]),
            true,
        ),
        (
            &reporter,
            "capturejob/running",
            conditions(&["CaptureStarted"]),
            false,
        ),
        (
            &reporter,
            "capturejob/running",
            conditions(&["Accepted", "Downloadable"]),
            false,
        ),
        (&reporter, "capturejob/running", forged.clone(), false),
        (&late, "capturejob/running", started.clone(), false),
        (&late, "capturejob/failed", started.clone(), false),
        (&late, "capturejob/failed", forged.clone(), false),
        ("operator", "capturejob/running", forged, true),
        ("operator", "capturejob/running", started, false),
        (&sensor, "networktap/tap", targets(&["n1", "n2"]), true),
        (&sensor, "networktap/tap", targets(&["n1"]), false),
        (&sensor, "networktap/tap", targets(&["n2", "n3"]), false),
        (&sensor, "networktap/tap", json!({"phase": "Active"}), false),
        (
            "operator",
            "networktap/tap",
            json!({"phase": "Active", "targets": null}),
            true,
        ),
        ("operator", "networktap/tap", targets(&["n1", "n2"]), false),
        ("worker", "networktap/tap", targets(&["n1", "n2", "n3"]), true),
        ("worker", "networktap/tap", json!({"phase": "Active"}), false),
        (
            "worker",
            "capturepolicy/policy",
            json!({"totalCaptures": 7}),
            true,
        ),
        (
            "operator",
            "capturepolicy/policy",
            json!({"totalCaptures": 7}),
            false,
        ),
        (
            "operator",
            "capturepolicy/policy",
            conditions(&["SourceConnected", "Ready"]),
            true,
        ),
        (
            "operator",
            "capturepolicy/policy",
            conditions(&["Accepted"]),
            false,
        ),
        ("mirror", "portmirror/mirror", json!({"phase": "Active"}), true),
        ("operator", "portmirror/mirror", json!({"phase": "Active"}), false),
    ] {
        ensure!(
            writes(account, object, &status)? == allowed,
            "{account} on {object}: {status}"
        );
    }
    ensure!(!may("operator", &["create", "configmap", "trawl-gateway"])?);
    apply("{apiVersion: v1, kind: ConfigMap, metadata: {name: trawl-gateway}, data: {url: own}}")?;
    largest_tap_is_within_the_cost_budget()?;
    for (request, allowed) in [
        ("create configmap trawl-tap-1", true),
        ("create configmap trawl-audit-replay", true),
        ("create configmap trawl-clock", true),
        ("create configmap trawl-store-node", true),
        ("create configmap trawl-defaults", true),
        ("create configmap trawl-notification-queue", true),
        ("create configmap trawl-notification-state", true),
        ("create configmap trawl-webhook-proofs", true),
        ("create configmap trawl-config", false),
        ("create secret generic trawl-generated-key", true),
        ("create secret generic trawl-generated-key --type=other", false),
        (
            r#"patch configmap trawl-gateway -p={"data":{"issued-ca.crt":"x"}}"#,
            true,
        ),
        (
            r#"patch configmap trawl-gateway -p={"data":{"url":"other"}}"#,
            false,
        ),
        (r#"patch configmap trawl-gateway -p={"data":{"url":null}}"#, false),
        (
            r#"patch configmap trawl-gateway -p={"data":{"ca.crt":"x"}}"#,
            false,
        ),
        (r#"patch configmap trawl-gateway -p={"immutable":true}"#, false),
        ("delete configmap trawl-gateway", false),
        ("delete configmap kube-root-ca.crt", false),
        (
            "create rolebinding trawl-tap-1 --role=r --serviceaccount=trawl-accounts:trawl-tap-1",
            true,
        ),
        ("create rolebinding trawl-tap-1 --role=r --user=mallory", false),
    ] {
        ensure!(
            may("operator", &Vec::from_iter(request.split(' ')))? == allowed,
            "{request}"
        );
    }
    ensure!(!may(&reporter, &["create", "configmap", "trawl-config"])?);
    operator_changes_one_annotation_of_a_capture_daemon()
}

fn operator_changes_one_annotation_of_a_capture_daemon() -> Result<()> {
    apply("{apiVersion: v1, kind: ServiceAccount, metadata: {name: pods}}")?;
    for name in ["trawl-captured-1", "trawl-gateway-1"] {
        let spec =
            json!({"serviceAccountName": "pods", "containers": [{"name": "c", "image": "localhost/own"}]});
        apply(
            &json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec}).to_string(),
        )?;
    }
    let refresh = json!({"metadata": {"annotations": {"trawl.cloud/archive-key-generated-at": "now"}}});
    for (pod, patch, allowed) in [
        ("trawl-captured-1", refresh.clone(), true),
        ("trawl-gateway-1", refresh, false),
        (
            "trawl-captured-1",
            json!({"metadata": {"annotations": {"other": "x"}}}),
            false,
        ),
        (
            "trawl-captured-1",
            json!({"metadata": {"labels": {"other": "x"}}}),
            false,
        ),
        (
            "trawl-captured-1",
            json!({"metadata": {"finalizers": ["trawl.cloud/x"]}}),
            false,
        ),
        (
            "trawl-captured-1",
            json!({"spec": {"containers": [{"name": "c", "image": "localhost/other"}]}}),
            false,
        ),
    ] {
        let request = ["patch", "pod", pod, &format!("--patch={patch}")];
        ensure!(may("operator", &request)? == allowed, "{pod}: {patch}");
    }
    Ok(())
}
