//! What `trawlctl doctor` says of blocked paths and refused pods, against a real API server.

use k8s_openapi::api::admissionregistration::v1::MutatingWebhookConfiguration;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{Namespace, Pod, ServiceAccount};
use k8s_openapi::api::networking::v1::NetworkPolicy;
use k8s_openapi::jiff::Timestamp;
use kube::Api;
use kube::api::{Patch, PatchParams};
use serde_json::{Value, json};
use trawl_api::webhooks::Purpose;
use trawl_fixtures::{unique, wait};
use trawl_testbed::command;
use trawl_testbed::gateway::{Run, Site, kubeconfig_path};

use crate::objects::{create, status};
use crate::trawlctl;

/// Runs doctor until the check `name` has this outcome and these words.
async fn wait_for(site: &Site, name: &str, outcome: &str, words: &str) {
    let check = async || {
        let mut command = trawlctl();
        command.env("KUBECONFIG", kubeconfig_path());
        command.args(["-n", &site.namespace, "doctor", "-o", "json"]);
        let report: Value = serde_json::from_str(&command::run(command).await.out).expect("a report");
        let mut checks = report["checks"].as_array().expect("checks").iter();
        checks.find(|check| check["name"] == name).expect(name).clone()
    };
    let matches = |check: &Value| check["outcome"] == outcome && check.to_string().contains(words);
    wait::until(words, check, matches).await;
}

/// Creates the pod of an operator that has been running for long.
async fn create_operator(site: &Site) {
    let name = "trawl-operator";
    create::<ServiceAccount>(site, json!({"metadata": {"name": name}})).await;
    let spec = json!({"serviceAccountName": name, "schedulerName": "none", "containers": [{"name": "c", "image": "i"}]});
    let metadata = json!({"name": name, "labels": {"app.kubernetes.io/name": name}});
    create::<Pod>(site, json!({"metadata": metadata, "spec": spec})).await;
    let container = json!({"name": "c", "image": "i", "imageID": "", "ready": false, "restartCount": 0,
        "state": {"running": {"startedAt": "2020-01-01T00:00:00Z"}}});
    status::<Pod>(
        site,
        name,
        json!({"phase": "Running", "containerStatuses": [container]}),
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn lease_shows_whether_the_operator_reaches_the_api_server() {
    let site = Site::new(Run::Library).await;
    wait_for(&site, "API access", "skip", "no operator runs").await;
    create_operator(&site).await;
    wait_for(&site, "API access", "fail", "does not reach the API server").await;
    let now = format!("{:.6}", Timestamp::now());
    create::<Lease>(
        &site,
        json!({"metadata": {"name": "trawl-operator"}, "spec": {"renewTime": now}}),
    )
    .await;
    wait_for(&site, "API access", "ok", "reaches").await;
    wait_for(&site, "API access", "fail", "its Lease is not renewed").await;
    site.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn dry_run_shows_webhooks_that_are_missing_down_or_unreachable() {
    let site = Site::new(Run::Library).await;
    wait_for(&site, "admission", "fail", "without calling the webhooks").await;

    let mut configuration = Purpose::Mutate.configuration();
    configuration["metadata"]["name"] = site.namespace.as_str().into();
    let closed = unique::address();
    for webhook in configuration["webhooks"].as_array_mut().expect("webhooks") {
        webhook["clientConfig"] = json!({"url": format!("https://{closed}/")});
        webhook["namespaceSelector"] =
            json!({"matchLabels": {"kubernetes.io/metadata.name": site.namespace}});
    }
    let api: Api<MutatingWebhookConfiguration> = Api::all(site.admin.clone());
    let configuration = serde_json::from_value(configuration).expect("a configuration");
    api.create(&Default::default(), &configuration)
        .await
        .expect("create");
    create_operator(&site).await;
    wait_for(&site, "admission", "fail", "the operator is down").await;

    let rule = json!({"from": [{"ipBlock": {"cidr": "192.0.2.10/32"}}], "ports": [{"port": 9443}]});
    let spec = json!({"podSelector": {}, "ingress": [rule]});
    create::<NetworkPolicy>(
        &site,
        json!({"metadata": {"name": "trawl-webhooks"}, "spec": spec}),
    )
    .await;
    let ready = json!({"conditions": [{"type": "Ready", "status": "True"}]});
    status::<Pod>(&site, "trawl-operator", ready).await;
    let words = "cannot reach its webhooks: the NetworkPolicies allow port 9443 only from 192.0.2.10/32";
    wait_for(&site, "admission", "fail", words).await;
    api.delete(&site.namespace, &Default::default())
        .await
        .expect("delete");
    site.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn names_pod_security_when_it_refuses_pods() {
    let site = Site::new(Run::Library).await;
    let label = json!({"metadata": {"labels": {"pod-security.kubernetes.io/enforce": "restricted"}}});
    let namespaces: Api<Namespace> = Api::all(site.admin.clone());
    namespaces
        .patch(&site.namespace, &PatchParams::default(), &Patch::Merge(label))
        .await
        .expect("label");
    let pod =
        json!({"metadata": {"labels": {"a": "b"}}, "spec": {"containers": [{"name": "c", "image": "i"}]}});
    let spec = json!({"selector": {"matchLabels": {"a": "b"}}, "template": pod});
    create::<Deployment>(
        &site,
        json!({"metadata": {"name": "trawl-operator"}, "spec": spec}),
    )
    .await;
    wait_for(&site, "operator", "fail", "Pod Security refuses its pods").await;
    site.end().await;
}
