//! Calls that go around the API server, and the proofs that tell them from its own.

use futures::future::join_all;
use k8s_openapi::api::admissionregistration::v1::ValidatingWebhookConfiguration;
use k8s_openapi::api::core::v1::{ConfigMap, Pod};
use k8s_openapi::api::rbac::v1::ClusterRoleBinding;
use kube::Api;
use kube::api::{DeleteParams, Patch, PatchParams, PostParams};
use serde_json::{Value, json};
use trawl_api::webhooks::{HOOKED, Purpose};
use trawl_fixtures::{cases, wait};

use crate::support::hooks::{Hooks, tap};
use crate::support::operator::configuration;

const VALIDATE_TAP: &str = "/validate-trawl-cloud-v1alpha1-networktap";

/// Claims at the port of the webhooks that ada deletes the tap `forged`. Returns the HTTP status.
async fn call_directly(hooks: &Hooks, path: &str) -> u16 {
    // As in the calls of the API server, the first UID is that of the request.
    let rest = json!({
        "operation": "DELETE", "namespace": hooks.namespace, "name": "forged", "userInfo": {"username": "ada"},
        "kind": {"group": "trawl.cloud", "version": "v1alpha1", "kind": "NetworkTap"},
        "resource": {"group": "trawl.cloud", "version": "v1alpha1", "resource": "networktaps"},
        "oldObject": tap("forged")});
    let review: Value =
        json!({"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "request": rest});
    let body = review
        .to_string()
        .replace(r#""request":{"#, r#""request":{"uid":"1","#);
    let client = reqwest::Client::builder()
        .no_proxy()
        .tls_danger_accept_invalid_certs(true);
    let request = client
        .build()
        .unwrap()
        .post(format!("https://{}{path}", hooks.listen));
    request.body(body).send().await.unwrap().status().as_u16()
}

#[track_caller]
fn assert_refused(hooks: &Hooks, count: u32) {
    let line = format!("trawl_webhook_unproven_calls_total{{result=\"refused\"}} {count}\n");
    assert!(hooks.metrics.text().contains(&line), "{}", hooks.metrics.text());
}

#[tokio::test(flavor = "multi_thread")]
async fn direct_call_is_refused_and_leaves_no_record() {
    let hooks = Hooks::new().await;
    hooks.analyst().create(&tap("genuine")).await.unwrap();
    let guessed = format!("/proof/{}", "0".repeat(48));
    let statuses = tokio::join!(
        call_directly(&hooks, VALIDATE_TAP),
        call_directly(&hooks, &guessed)
    );
    let actors = Vec::from_iter(
        hooks
            .records()
            .into_iter()
            .map(|record| record.entry.actor.username),
    );
    assert_eq!(actors, ["alice"]);
    assert_eq!(statuses, (403, 403));
    assert_refused(&hooks, 2);
    hooks.end().await;
}

fn configurations(hooks: &Hooks) -> Api<ValidatingWebhookConfiguration> {
    Api::all(hooks.admin.clone())
}

/// The token in the path of the webhook for proofs.
async fn token(hooks: &Hooks) -> Option<String> {
    let object = configurations(hooks)
        .get(&configuration(&hooks.namespace))
        .await
        .ok()?;
    let mut urls = object
        .webhooks?
        .into_iter()
        .filter_map(|webhook| webhook.client_config.url);
    urls.find_map(|url| Some(url.split_once("/proof/")?.1.to_owned()))
}

#[tokio::test(flavor = "multi_thread")]
async fn failed_calls_do_not_show_the_token_and_a_start_replaces_it() {
    let mut hooks = Hooks::new().await;
    let stored = hooks.analyst().create(&tap("kept")).await.unwrap();
    let first = token(&hooks).await.unwrap();
    hooks.stop().await;
    // A deletion passes no mutating webhook, whose error would come first.
    let refusal = hooks.analyst().delete(&stored).await.unwrap_err();
    assert!(refusal.message.contains(VALIDATE_TAP), "{refusal:?}");
    assert!(!format!("{refusal:?}").contains(&first), "{refusal:?}");
    hooks.start().await;
    assert_ne!(token(&hooks).await.unwrap(), first);
    hooks.analyst().delete(&stored).await.unwrap();
    hooks.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn applying_the_manifests_again_neither_conflicts_nor_removes_the_proofs() {
    let hooks = Hooks::new().await;
    let before = token(&hooks).await.unwrap();
    let manifest = Patch::Apply(hooks.configuration(Purpose::Validate));
    let (name, params) = (configuration(&hooks.namespace), PatchParams::apply("kubectl"));
    for _ in 0..2 {
        configurations(&hooks)
            .patch(&name, &params, &manifest)
            .await
            .unwrap();
    }
    assert_eq!(token(&hooks).await.unwrap(), before);
    hooks.analyst().create(&tap("applied")).await.unwrap();
    hooks.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn proof_counts_at_another_replica_also_while_the_token_changes() {
    let mut first = Hooks::new().await;
    let mut second = first.replica();
    second.start().await;
    // Proofs go where the first webhook goes, that of taps. Only the second replica validates jobs.
    let url = format!("https://{}{}", second.listen, HOOKED[2].path(Purpose::Validate));
    let webhook = json!({"name": "capturejobs.validate.trawl.cloud", "clientConfig": {"url": url}});
    let patch = Patch::Strategic(json!({"webhooks": [webhook]}));
    let name = configuration(&first.namespace);
    configurations(&first)
        .patch(&name, &PatchParams::default(), &patch)
        .await
        .unwrap();
    let user = first.analyst();
    let create = async || {
        let mut job = cases::sample("capturejob-manual");
        job["metadata"] = json!({"generateName": "shared-"});
        user.create(&job).await.unwrap();
    };
    wait::until_true("the second replica validates", async || {
        create().await;
        !second.records().is_empty()
    })
    .await;

    let (before, mut third) = (token(&first).await, first.replica());
    let recorded = second.records().len();
    third.serve();
    for _ in 0..10 {
        join_all((0..10).map(|_| create())).await;
    }
    wait::until_true("another token", async || token(&first).await != before).await;
    create().await;
    assert_eq!(second.records().len(), recorded + 101);
    assert_eq!(call_directly(&second, VALIDATE_TAP).await, 403);

    let maps: Api<ConfigMap> = Api::namespaced(first.admin.clone(), &first.namespace);
    wait::until_true("expired proofs are removed", async || {
        maps.get("trawl-webhook-proofs").await.unwrap().data.is_none()
    })
    .await;
    for replica in [&mut first, &mut second, &mut third] {
        replica.stop().await;
    }
    first.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn direct_call_is_refused_while_an_operator_pod_lacks_the_label() {
    let hooks = Hooks::new().await;
    let pods: Api<Pod> = Api::namespaced(hooks.admin.clone(), &hooks.namespace);
    let pod = json!({"metadata": {"name": "unlabelled", "labels": {"app.kubernetes.io/name": "trawl-operator"}},
        "spec": {"serviceAccountName": "trawl-operator", "containers": [{"name": "c", "image": "i"}], "schedulerName": "none"}});
    pods.create(&PostParams::default(), &serde_json::from_value(pod).unwrap())
        .await
        .unwrap();
    assert_eq!(call_directly(&hooks, VALIDATE_TAP).await, 403);
    assert!(hooks.records_of("forged").is_empty());
    assert_refused(&hooks, 1);
    hooks.end().await;
}

/// During a rolling upgrade, an operator of 0.4.0 accepts any caller while an operator pod lacks this label.
#[test]
fn manifests_label_the_operator_pods() {
    let manifest = include_str!("../../../../../../deploy/base/operator.yaml");
    let deployment: Value = serde_saphyr::from_str(manifest).unwrap();
    let labels = &deployment["spec"]["template"]["metadata"]["labels"];
    assert_eq!(labels["trawl.cloud/webhook-proofs"], "true");
}

#[tokio::test(flavor = "multi_thread")]
async fn changes_are_refused_with_the_cause_while_proofs_cannot_be_set_up() {
    let hooks = Hooks::new().await;
    let bindings: Api<ClusterRoleBinding> = Api::all(hooks.admin.clone());
    let binding = format!("trawl-operator-webhooks-{}", hooks.namespace);
    bindings.delete(&binding, &DeleteParams::default()).await.unwrap();
    let patch =
        Patch::Strategic(json!({"webhooks": [{"name": "proof.validate.trawl.cloud", "$patch": "delete"}]}));
    let (name, params) = (configuration(&hooks.namespace), PatchParams::default());
    let refusal = wait::until_some("a refusal", async || {
        configurations(&hooks)
            .patch(&name, &params, &patch)
            .await
            .unwrap();
        hooks
            .analyst()
            .create_with(&tap("unproven"), "dryRun=All")
            .await
            .err()
    })
    .await;
    // The worker and trawlctl retry on the first words, and trawlctl doctor looks for the second.
    for words in ["failed calling webhook", "no proof"] {
        assert!(
            refusal.code == 500 && refusal.message.contains(words),
            "{refusal:?}"
        );
    }
    let problems = hooks.readiness.problems().join("\n");
    assert!(problems.contains("webhook proofs: cannot"), "{problems}");
    hooks.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn replica_says_when_it_cannot_remove_the_proof_that_another_has_left() {
    let mut hooks = Hooks::new().await;
    let maps: Api<ConfigMap> = Api::namespaced(hooks.admin.clone(), &hooks.namespace);
    let name = "trawl-webhook-proofs";
    wait::until_some("the first exchange", async || maps.get(name).await.ok()).await;
    hooks.stop().await;
    let left = Patch::Merge(json!({"data": {"left.1": ""}, "immutable": true}));
    maps.patch(name, &PatchParams::default(), &left).await.unwrap();
    hooks.serve();
    let problems = async || hooks.readiness.problems().concat();
    wait::until("the failure", problems, |found| {
        found.contains("webhook proof exchange: cannot")
    })
    .await;
    hooks.end().await;
}
