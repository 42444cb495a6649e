//! What trawlctl says when a limit or a missing role keeps it from the gateway.

use k8s_openapi::api::rbac::v1::RoleBinding;
use kube::{Api, ResourceExt};
use serde_json::json;
use trawl_fixtures::wait;
use trawl_testbed::gateway::kubeconfig_path;
use trawl_testbed::gateway::tickets::{self, new_ticket};
use trawl_testbed::{command, users};

use super::{StandInPod, as_user, download, publish, site};
use crate::objects::create;

#[tokio::test(flavor = "multi_thread")]
async fn own_role_needs_the_role_of_tickets_without_the_broad_binding() {
    let (site, role) = (site().await, "trawl-download-tickets");
    let _pod = StandInPod::as_gateway(&site, &site.gateway.url()).await;
    publish(&site, json!({})).await;
    let doctor = async || {
        command::run(as_user(&site, &kubeconfig_path(), &["doctor"]))
            .await
            .out
    };
    let report = doctor().await;
    assert!(
        report.contains("warn  gateway access the RoleBinding trawl-download-tickets"),
        "{report}"
    );

    let bindings = Api::<RoleBinding>::namespaced(site.admin.clone(), &site.namespace);
    bindings.delete(role, &Default::default()).await.expect("delete");
    let carol = users::with_certificate(site.dir.path(), "carol", "analysts").await;
    let client = users::client(&carol).await;
    wait::until_true("the binding has no effect", async || {
        tickets::create(&client, &site.namespace, &new_ticket(&client, "good").await.0)
            .await
            .is_err()
    })
    .await;
    let done = download(&site, &carol, &[]).await;
    assert!(
        done.code == 1 && done.err.contains("for the role trawl-download-tickets"),
        "{done:?}"
    );

    let binding = json!({"metadata": {"name": "own"}, "subjects": [{"kind": "Group", "name": "analysts"}],
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": role}});
    create::<RoleBinding>(&site, binding).await;
    wait::until(
        "a download",
        async || download(&site, &carol, &[]).await,
        |done| done.code == 0,
    )
    .await;
    let report = doctor().await;
    assert!(report.contains("ok    gateway access"), "{report}");
    site.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn too_many_unused_tickets_are_named_as_the_cause() {
    let site = site().await;
    let carol = users::with_certificate(site.dir.path(), "carol", "analysts").await;
    let client = users::client(&carol).await;
    wait::until_true("carol is over the limit", async || {
        let (mut ticket, _) = new_ticket(&client, "good").await;
        ticket
            .labels_mut()
            .insert("gateway.trawl.cloud/over-limit".into(), "true".into());
        tickets::create(&client, &site.namespace, &ticket).await.is_err()
    })
    .await;
    let done = download(&site, &carol, &[]).await;
    for words in ["too many unused tickets", "within two minutes"] {
        assert!(done.code == 1 && done.err.contains(words), "{done:?}");
    }
    site.end().await;
}
