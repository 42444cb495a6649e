//! Download tickets, with the definition, the admission policy and the roles of `deploy/base`.

use futures::future::join_all;
use k8s_openapi::api::admissionregistration::v1::ValidatingAdmissionPolicyBinding;
use kube::api::{Patch, PatchParams};
use kube::{Api, Client, ResourceExt};
use serde_json::json;
use trawl_audit::Decision;
use trawl_fixtures::wait;
use trawl_gateway::request::{Access, Part, Target};
use trawl_gateway::tickets::Tickets;
use trawl_testbed::gateway::Site;
use trawl_testbed::gateway::tickets::{create, new_ticket};
use trawl_testbed::users;
use trawl_ticket::{DownloadTicket, MAX_UNUSED, WRONG_USER_MESSAGE};

use crate::{GATEWAY, api_error};

/// A site whose gateway has accepted a ticket, with the capture `good`, and a client of the analyst `ana`.
async fn site() -> (Site, Client) {
    let site = Site::new(GATEWAY).await;
    site.install_tickets().await;
    site.analyst("ana").await;
    site.ready("good", b"bytes").await;
    let ana = site.client_of("ana").await;
    let status = async || {
        site.ask("absent", &ticket(&site, &ana, "absent").await)
            .await
            .status()
    };
    wait::until("the gateway accepts tickets", status, |status| *status == 404).await;
    (site, ana)
}

/// Creates a ticket and returns its secret.
async fn ticket(site: &Site, client: &Client, job: &str) -> String {
    let (ticket, secret) = new_ticket(client, job).await;
    create(client, &site.namespace, &ticket).await.expect("ticket");
    secret
}

fn stored(site: &Site) -> Api<DownloadTicket> {
    Api::namespaced(site.admin.clone(), &site.namespace)
}

async fn refusal(site: &Site, job: &str, secret: &str) -> (u16, String) {
    let response = site.ask(job, secret).await;
    (response.status().as_u16(), response.text().await.expect("body"))
}

#[tokio::test(flavor = "multi_thread")]
async fn ticket_allows_one_request_for_one_capture() {
    let (site, ana) = site().await;
    site.ready("other", b"other bytes").await;
    let secret = ticket(&site, &ana, "good").await;
    let name = trawl_ticket::name_of(&secret).expect("name");
    for readable in [name.clone(), format!("trawl-ticket.{name}")] {
        assert_eq!(
            site.ask("good", &readable).await.status(),
            401,
            "the stored ticket is no secret"
        );
    }
    assert_eq!(
        site.ask("good", &secret).await.bytes().await.expect("body"),
        b"bytes"[..]
    );
    let (status, body) = refusal(&site, "good", &secret).await;
    assert!(status == 401 && body.contains("used already"), "{body}");

    let misused = ticket(&site, &ana, "good").await;
    let (status, body) = refusal(&site, "other", &misused).await;
    assert!(status == 401 && body.contains("another capture"), "{body}");

    let records = site.gateway.sink.records();
    let users = Vec::from_iter(records.iter().map(|record| record.entry.actor.username.clone()));
    assert_eq!(users, [format!("system:serviceaccount:{}:ana", site.namespace)]);
    assert!(
        stored(&site)
            .list(&Default::default())
            .await
            .expect("list")
            .items
            .is_empty()
    );
    assert!(!site.end().await.contains(&secret), "a ticket is in the log");
}

#[tokio::test(flavor = "multi_thread")]
async fn one_of_many_replicas_redeems_a_ticket_while_it_is_labelled() {
    let (site, ana) = site().await;
    let client = site.client_of("gateway").await;
    let replicas = [(); 4].map(|()| Tickets::new(client.clone(), &site.namespace));
    for replica in &replicas {
        replica.sweep().await.expect("probe");
    }
    let second = k8s_openapi::jiff::Timestamp::now().as_second();
    let is_later = async || k8s_openapi::jiff::Timestamp::now().as_second() > second;
    wait::until_true("new tickets are younger than the probes", is_later).await;
    let target = Target::parse(&site.namespace, &site.namespace, "good", Part::Capture).expect("target");
    for _ in 0..10 {
        let name = trawl_ticket::name_of(&ticket(&site, &ana, "good").await).expect("name");
        let redeem = replicas
            .iter()
            .map(|replica| replica.redeem(&name, Access::Download(&target)));
        // The label usually lands after the replicas have read the ticket, and before they delete it.
        let label = Patch::Merge(json!({"metadata": {"labels": {"example.org/seen": "true"}}}));
        let (api, params) = (stored(&site), PatchParams::default());
        let (results, _) = tokio::join!(join_all(redeem), api.patch(&name, &params, &label));
        assert_eq!(results.iter().flatten().count(), 1, "{results:?}");
    }
    site.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn expired_tickets_are_refused_and_deleted() {
    let (site, ana) = site().await;
    let mut secrets = Vec::new();
    let mut last = 0;
    for seconds in [60, 1, 1] {
        let (mut ticket, secret) = new_ticket(&ana, "good").await;
        ticket.spec.expiration_seconds = seconds;
        let created = create(&ana, &site.namespace, &ticket).await.expect("ticket");
        last = created.creation_timestamp().expect("time").0.as_second();
        secrets.push(secret);
    }
    let is_over = async || k8s_openapi::jiff::Timestamp::now().as_second() > last + 1;
    wait::until_true("the short tickets have expired", is_over).await;
    let (status, body) = refusal(&site, "good", &secrets[1]).await;
    assert!(status == 401 && body.contains("has expired"), "{body}");

    let sweeper = Tickets::new(site.client_of("gateway").await, &site.namespace);
    sweeper.sweep().await.expect("sweep");
    let left = stored(&site).list(&Default::default()).await.expect("list");
    let left = Vec::from_iter(left.iter().map(|ticket| ticket.metadata.name.clone()));
    assert_eq!(left, [trawl_ticket::name_of(&secrets[0])]);
    site.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn api_server_admits_only_a_small_ticket_in_its_creators_name() {
    let (site, ana) = site().await;
    let (genuine, _) = new_ticket(&ana, "good").await;
    let with = |pointer: &str, value| {
        let mut ticket = json!(genuine);
        let (parent, key) = pointer.rsplit_once('/').expect("pointer");
        ticket.pointer_mut(parent).expect("parent")[key] = value;
        serde_json::from_value::<DownloadTicket>(ticket).expect("ticket")
    };
    let (groups, long) = (
        genuine.spec.user.groups.clone().expect("groups"),
        "x".repeat(5000),
    );
    let labels = (0..500).map(|n| (format!("label-{n}"), json!("x"))).collect();
    let owner = json!({"apiVersion": "v1", "kind": "Pod", "name": long, "uid": "u"});
    let managed = json!({"manager": "m", "operation": "Update", "apiVersion": "gateway.trawl.cloud/v1alpha1",
        "fieldsType": "FieldsV1", "fieldsV1": {"f:a": {format!("f:{long}"): {}}}});
    for (pointer, value, words) in [
        (
            "/spec/user/groups",
            json!([groups.clone(), groups].concat()),
            WRONG_USER_MESSAGE,
        ),
        ("/metadata/labels", serde_json::Value::Object(labels), "4 KiB"),
        ("/metadata/annotations", json!({"a": long}), "4 KiB"),
        ("/metadata/ownerReferences", json!([owner]), "4 KiB"),
        ("/metadata/managedFields", json!([managed]), "4 KiB"),
        ("/spec/user/username", json!("admin"), WRONG_USER_MESSAGE),
        ("/spec/user/uid", json!("other"), WRONG_USER_MESSAGE),
        ("/spec/user/groups", json!(["system:masters"]), WRONG_USER_MESSAGE),
        (
            "/spec/user/groups",
            json!(["system:authenticated"]),
            WRONG_USER_MESSAGE,
        ),
        ("/spec/user/extra", json!({"scopes": ["all"]}), WRONG_USER_MESSAGE),
        ("/spec/expirationSeconds", json!(61), "expirationSeconds"),
        ("/metadata/finalizers", json!(["example.org/keep"]), "finalizers"),
    ] {
        let error = create(&ana, &site.namespace, &with(pointer, value))
            .await
            .expect_err(pointer);
        assert!(error.to_string().contains(words), "{pointer}: {error}");
    }
    create(&ana, &site.namespace, &genuine).await.expect("ticket");
    let rename = Patch::Merge(json!({"spec": {"user": {"username": "admin"}}}));
    let changed = stored(&site)
        .patch(&genuine.name_any(), &PatchParams::default(), &rename)
        .await;
    assert!(
        changed
            .expect_err("immutable")
            .to_string()
            .contains("cannot be changed")
    );

    // A user whom extra fields restrict cannot leave them out.
    let mut user = json!(
        kube::config::Kubeconfig::read_from(trawl_testbed::gateway::kubeconfig_path()).expect("kubeconfig")
    )["users"][0]["user"]
        .take();
    user["as"] = json!("scoped");
    user["as-groups"] = json!(["system:masters"]);
    let config = kube::config::Kubeconfig::read_from(users::kubeconfig(site.dir.path(), "scoped", user))
        .expect("kubeconfig");
    let mut config = kube::Config::from_custom_kubeconfig(config, &Default::default())
        .await
        .expect("kubeconfig");
    config.headers.push((
        "impersonate-extra-scopes".parse().expect("name"),
        "read".parse().expect("value"),
    ));
    let scoped = Client::try_from(config).expect("client");
    let (mut ticket, _) = new_ticket(&scoped, "good").await;
    let extra = ticket.spec.user.extra.take();
    assert!(extra.as_ref().is_some_and(|extra| extra.contains_key("scopes")));
    let error = create(&scoped, &site.namespace, &ticket)
        .await
        .expect_err("without its scopes");
    assert!(error.to_string().contains(WRONG_USER_MESSAGE), "{error}");
    ticket.spec.user.extra = extra;
    create(&scoped, &site.namespace, &ticket)
        .await
        .expect("with its scopes");
    site.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn ticket_does_not_replace_the_permission() {
    let (site, _) = site().await;
    site.stranger("eve").await;
    site.may_ask_for_captures("eve").await;
    let eve = site.client_of("eve").await;
    let error = create(&eve, &site.namespace, &new_ticket(&eve, "good").await.0)
        .await
        .expect_err("no ticket");
    assert!(error.to_string().contains("capturejobs/download"), "{error}");

    users::may_get(&site.admin, &site.namespace, "readers", "capturejobs").await;
    let rita = users::client(&users::with_certificate(site.dir.path(), "rita", "readers").await).await;
    let denied = site.ask("good", &ticket(&site, &rita, "good").await).await;
    assert_eq!(api_error(denied).await.1, "Forbidden");
    let records = site.gateway.sink.records();
    let recorded = Vec::from_iter(
        records
            .iter()
            .map(|r| (r.entry.actor.username.as_str(), r.entry.decision)),
    );
    assert_eq!(recorded, [("rita", Decision::Denied)]);
    site.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_ticket_counts_that_the_policy_did_not_check() {
    let (site, ana) = site().await;
    let bindings = Api::<ValidatingAdmissionPolicyBinding>::all(site.admin.clone());
    bindings
        .delete(&site.namespace, &Default::default())
        .await
        .expect("delete");
    let unchecked = async || {
        let (mut ticket, secret) = new_ticket(&ana, "good").await;
        ticket.spec.user.groups = Some(vec!["system:masters".into()]);
        create(&ana, &site.namespace, &ticket).await.ok().map(|_| secret)
    };
    let first = wait::until_some("the policy is not enforced", unchecked).await;
    let second = unchecked().await.expect("ticket");
    let (status, body) = refusal(&site, "good", &first).await;
    assert!(status == 503 && body.contains("admission policy"), "{body}");
    assert_eq!(
        site.ask("good", &site.token("ana").await).await.status(),
        200,
        "tokens still work"
    );

    site.install_tickets().await;
    assert_ne!(site.ask("good", &second).await.status(), 200);
    assert_eq!(site.gateway.sink.records().len(), 1);
    assert!(
        site.end()
            .await
            .contains("trawl-download-tickets is not enforced")
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn user_with_too_many_tickets_is_refused_and_others_are_not() {
    let (site, ana) = site().await;
    site.analyst("bob").await;
    let bob = site.client_of("bob").await;
    let secrets = join_all((0..MAX_UNUSED).map(|_| ticket(&site, &ana, "good"))).await;
    assert_eq!(site.ask("good", &secrets[0]).await.status(), 200);
    let one_more = async || create(&ana, &site.namespace, &new_ticket(&ana, "good").await.0).await;
    let error = wait::until_some("a refusal", async || one_more().await.err()).await;
    assert!(error.to_string().contains("too many unused tickets"), "{error}");
    assert_eq!(
        site.ask("good", &ticket(&site, &bob, "good").await)
            .await
            .status(),
        200
    );

    stored(&site)
        .delete_collection(&Default::default(), &Default::default())
        .await
        .expect("delete");
    wait::until_true("ana gets tickets again", async || one_more().await.is_ok()).await;
    assert!(site.end().await.contains("a user has too many unused tickets"));
}
