//! Download tickets at a site, from the manifests of `deploy/base`.

use k8s_openapi::api::admissionregistration::v1::{
    ValidatingAdmissionPolicy, ValidatingAdmissionPolicyBinding,
};
use k8s_openapi::api::authentication::v1::{SelfSubjectReview, UserInfo};
use k8s_openapi::api::rbac::v1::{Role, RoleBinding};
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::api::{Patch, PatchParams, PostParams};
use kube::{Api, Client, Resource};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use trawl_fixtures::{unique, wait};
use trawl_gateway::tickets::Tickets;
use trawl_ticket::DownloadTicket;

use super::Site;
use super::jobs::sha256;
use crate::users;

const MANIFESTS: &str = concat!(
    include_str!("../../../../../deploy/base/download-tickets.yaml"),
    "---\n",
    include_str!("../../../../../deploy/base/gateway-rbac.yaml")
);

fn shipped(kind: &str, name: &str) -> Value {
    let objects = MANIFESTS.split("\n---\n");
    let mut objects = objects.map(|text| serde_saphyr::from_str::<Value>(text).expect("manifest"));
    let found = objects.find(|object| object["kind"] == kind && object["metadata"]["name"] == name);
    found.unwrap_or_else(|| panic!("deploy/base has no {kind} {name}"))
}

async fn apply<K: Resource + Clone + DeserializeOwned + std::fmt::Debug>(api: Api<K>, object: Value) {
    let name = object["metadata"]["name"].as_str().expect("name");
    let force = PatchParams::apply("trawl-testbed").force();
    api.patch(name, &force, &Patch::Apply(&object)).await.expect(name);
}

impl Site {
    /// Applies what tickets need, and waits until it is in effect. The policy is bound to this namespace alone, under its
    /// name, so that a test can remove the binding. All users get the Role of tickets, so that a test need not bind it.
    pub async fn install_tickets(&self) {
        let (admin, namespace, name) = (|| self.admin.clone(), &self.namespace, "trawl-download-tickets");
        let definition = shipped("CustomResourceDefinition", "downloadtickets.gateway.trawl.cloud");
        apply::<CustomResourceDefinition>(Api::all(admin()), definition).await;
        apply::<ValidatingAdmissionPolicy>(Api::all(admin()), shipped("ValidatingAdmissionPolicy", name))
            .await;
        let mut binding = shipped("ValidatingAdmissionPolicyBinding", name);
        binding["metadata"]["name"] = json!(namespace);
        binding["spec"]["matchResources"] =
            json!({"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": namespace}}});
        apply::<ValidatingAdmissionPolicyBinding>(Api::all(admin()), binding).await;
        let limit = |kind| shipped(kind, "trawl-unused-tickets");
        apply::<ValidatingAdmissionPolicy>(Api::all(admin()), limit("ValidatingAdmissionPolicy")).await;
        apply::<ValidatingAdmissionPolicyBinding>(
            Api::all(admin()),
            limit("ValidatingAdmissionPolicyBinding"),
        )
        .await;
        let mut of_gateway = shipped("RoleBinding", "trawl-gateway");
        of_gateway["subjects"][0]["name"] = json!("gateway");
        let of_users = json!({
            "apiVersion": "rbac.authorization.k8s.io/v1",
            "kind": "RoleBinding",
            "metadata": {"name": name},
            "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": name},
            "subjects": [{"apiGroup": "rbac.authorization.k8s.io", "kind": "Group", "name": "system:authenticated"}],
        });
        for (name, binding) in [(name, of_users), ("trawl-gateway", of_gateway)] {
            apply::<Role>(Api::namespaced(admin(), namespace), shipped("Role", name)).await;
            apply::<RoleBinding>(Api::namespaced(admin(), namespace), binding).await;
        }
        let tickets = Tickets::new(self.client_of("gateway").await, namespace);
        wait::until(
            "tickets are available",
            async || tickets.sweep().await,
            Result::is_ok,
        )
        .await
        .expect("sweep");
    }

    /// A client of the API server as the ServiceAccount `account`.
    pub async fn client_of(&self, account: &str) -> Client {
        users::client(&self.kubeconfig_of(account).await).await
    }
}

/// A ticket in the name of this client, not yet created, and its secret.
pub async fn new_ticket(client: &Client, job: &str) -> (DownloadTicket, String) {
    let random = sha256(unique::name("ticket").as_bytes());
    let random = random.as_bytes().first_chunk().expect("32 bytes");
    DownloadTicket::issue(random, job, whoami(client).await)
}

/// Creates a ticket as this client.
pub async fn create(
    client: &Client,
    namespace: &str,
    ticket: &DownloadTicket,
) -> kube::Result<DownloadTicket> {
    let tickets = Api::namespaced(client.clone(), namespace);
    tickets.create(&PostParams::default(), ticket).await
}

async fn whoami(client: &Client) -> UserInfo {
    let reviews = Api::<SelfSubjectReview>::all(client.clone());
    let review = reviews.create(&PostParams::default(), &Default::default()).await;
    let status = review.expect("SelfSubjectReview").status;
    status.and_then(|status| status.user_info).expect("user")
}
