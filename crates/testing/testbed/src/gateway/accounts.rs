//! ServiceAccounts, their rights, and tokens by TokenRequest.

use k8s_openapi::api::authentication::v1::{TokenRequest, TokenRequestSpec};
use k8s_openapi::api::core::v1::ServiceAccount;
use k8s_openapi::api::rbac::v1::{ClusterRole, ClusterRoleBinding, Role, RoleBinding};
use kube::api::{DeleteParams, PostParams};
use kube::config::Kubeconfig;
use kube::{Api, Client, Resource};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::{AUDIENCE, Site};
use crate::users::wait_for_access;

/// The gateway's own credential.
pub struct GatewayIdentity {
    pub kubeconfig: String,
    pub token: String,
}

impl Site {
    /// A ServiceAccount that may download every capture of the namespace.
    pub async fn analyst(&self, name: &str) {
        self.stranger(name).await;
        self.may_download(name).await;
    }

    /// Lets `name` download captures.
    pub async fn may_download(&self, name: &str) {
        let rules =
            json!([{"apiGroups": ["trawl.cloud"], "resources": ["capturejobs/download"], "verbs": ["get"]}]);
        bind(&self.admin, &self.namespace, name, rules).await;
    }

    /// Lets `name` restore captures, as an administrator may.
    pub async fn may_adopt(&self, name: &str) {
        let rules =
            json!([{"apiGroups": ["trawl.cloud"], "resources": ["capturejobs/adopt"], "verbs": ["create"]}]);
        bind_as(
            &self.admin,
            &self.namespace,
            &format!("{name}-adopts"),
            name,
            rules,
        )
        .await;
    }

    /// Lets `name` search observations.
    pub async fn may_search(&self, name: &str) {
        let rules = json!([{"apiGroups": ["trawl.cloud"], "resources": ["observations"], "verbs": ["list"]}]);
        bind_as(
            &self.admin,
            &self.namespace,
            &format!("{name}-searches"),
            name,
            rules,
        )
        .await;
    }

    /// A ServiceAccount without any right.
    pub async fn stranger(&self, name: &str) {
        let accounts: Api<ServiceAccount> = Api::namespaced(self.admin.clone(), &self.namespace);
        create(&accounts, json!({"metadata": {"name": name}})).await;
    }

    /// Lets `name` see jobs and taps, and make jobs.
    pub async fn may_ask_for_captures(&self, name: &str) {
        let rules = json!([
            {"apiGroups": ["trawl.cloud"], "resources": ["capturejobs"], "verbs": ["create", "get", "list", "watch"]},
            {"apiGroups": ["trawl.cloud"], "resources": ["networktaps"], "verbs": ["get", "list", "watch"]},
            {"apiGroups": [""], "resources": ["configmaps"], "verbs": ["get"]},
        ]);
        let (role, binding) = (format!("{name}-asks"), name);
        bind_as(&self.admin, &self.namespace, &role, binding, rules).await;
    }

    /// Lets an account patch CaptureJobs, as a retention administrator may.
    pub async fn may_change_captures(&self, name: &str) {
        let rules = json!([{"apiGroups": ["trawl.cloud"], "resources": ["capturejobs"], "verbs": ["patch"]}]);
        bind_as(
            &self.admin,
            &self.namespace,
            &format!("{name}-changes"),
            name,
            rules,
        )
        .await;
    }

    /// A kubeconfig with which `account` reaches the API server.
    pub async fn kubeconfig_of(&self, account: &str) -> std::path::PathBuf {
        let token = self.token_for(account, None).await;
        let kubeconfig = Kubeconfig::read_from(super::kubeconfig_path()).expect("TRAWL_TEST_KUBECONFIG");
        let path = self.dir.path().join(format!("{account}.kubeconfig"));
        std::fs::write(&path, with_token(&kubeconfig, &token)).expect("kubeconfig");
        path
    }

    /// A token of `account` for the gateway's audience.
    pub async fn token(&self, account: &str) -> String {
        self.token_for(account, Some(AUDIENCE)).await
    }

    /// A token of `account` for `audience`, otherwise for the API server.
    pub async fn token_for(&self, account: &str, audience: Option<&str>) -> String {
        let token = request_token(&self.admin, &self.namespace, account, audience).await;
        self.tokens.lock().expect("tokens").push(token.clone());
        token
    }
}

async fn request_token(admin: &Client, namespace: &str, account: &str, audience: Option<&str>) -> String {
    let accounts: Api<ServiceAccount> = Api::namespaced(admin.clone(), namespace);
    let audiences = audience.map(str::to_owned).into_iter().collect();
    let spec = TokenRequestSpec {
        audiences,
        expiration_seconds: Some(3600),
        ..TokenRequestSpec::default()
    };
    let request = TokenRequest {
        spec,
        ..TokenRequest::default()
    };
    let answer = accounts
        .create_token_request(account, &PostParams::default(), &request)
        .await;
    answer.expect("TokenRequest").status.expect("token").token
}

/// What the gateway may do, and no more: two reviews in the cluster, reading jobs in the namespace.
pub async fn gateway_kubeconfig(
    admin: &Client,
    namespace: &str,
    mut kubeconfig: Kubeconfig,
    server: Option<&str>,
) -> GatewayIdentity {
    let accounts: Api<ServiceAccount> = Api::namespaced(admin.clone(), namespace);
    create(&accounts, json!({"metadata": {"name": "gateway"}})).await;
    let rules = json!([{"apiGroups": ["trawl.cloud"], "resources": ["capturejobs"], "verbs": ["get"]}]);
    bind(admin, namespace, "gateway", rules).await;
    let rules = json!([
        {"apiGroups": ["authentication.k8s.io"], "resources": ["tokenreviews"], "verbs": ["create"]},
        {"apiGroups": ["authorization.k8s.io"], "resources": ["subjectaccessreviews"], "verbs": ["create"]},
    ]);
    create(
        &Api::<ClusterRole>::all(admin.clone()),
        json!({"metadata": {"name": namespace}, "rules": rules}),
    )
    .await;
    let binding = json!({
        "metadata": {"name": namespace},
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": namespace},
        "subjects": [{"kind": "ServiceAccount", "name": "gateway", "namespace": namespace}],
    });
    create(&Api::<ClusterRoleBinding>::all(admin.clone()), binding).await;
    wait_until_allowed(admin, namespace, "gateway", &rules[0]).await;
    let token = request_token(admin, namespace, "gateway", None).await;
    if let (Some(server), Some(cluster)) = (server, kubeconfig.clusters[0].cluster.as_mut()) {
        cluster.server = Some(server.to_owned());
    }
    GatewayIdentity {
        kubeconfig: with_token(&kubeconfig, &token),
        token,
    }
}

fn with_token(kubeconfig: &Kubeconfig, token: &str) -> String {
    let mut text = serde_json::to_value(kubeconfig).expect("kubeconfig");
    for user in text["users"].as_array_mut().expect("users") {
        user["user"] = json!({"token": token});
    }
    text.to_string()
}

pub async fn remove_cluster_binding(admin: &Client, name: &str) {
    let now = DeleteParams::default();
    Api::<ClusterRoleBinding>::all(admin.clone())
        .delete(name, &now)
        .await
        .expect("delete binding");
    Api::<ClusterRole>::all(admin.clone())
        .delete(name, &now)
        .await
        .expect("delete role");
}

async fn bind(admin: &Client, namespace: &str, account: &str, rules: Value) {
    bind_as(admin, namespace, account, account, rules).await;
}

async fn bind_as(admin: &Client, namespace: &str, role: &str, account: &str, rules: Value) {
    let roles: Api<Role> = Api::namespaced(admin.clone(), namespace);
    create(&roles, json!({"metadata": {"name": role}, "rules": rules})).await;
    let bindings: Api<RoleBinding> = Api::namespaced(admin.clone(), namespace);
    let binding = json!({
        "metadata": {"name": role},
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": role},
        "subjects": [{"kind": "ServiceAccount", "name": account, "namespace": namespace}],
    });
    create(&bindings, binding).await;
    wait_until_allowed(admin, namespace, account, &rules[0]).await;
}

/// Waits until the authorizer, which learns of roles and bindings by a watch, grants the first verb of `rule`.
async fn wait_until_allowed(admin: &Client, namespace: &str, account: &str, rule: &Value) {
    let resource = rule["resources"][0].as_str().expect("resource");
    let (resource, subresource) = resource.split_once('/').unwrap_or((resource, ""));
    let review = json!({"metadata": {}, "spec": {
        "user": format!("system:serviceaccount:{namespace}:{account}"),
        "resourceAttributes": {"namespace": namespace, "verb": rule["verbs"][0], "group": rule["apiGroups"][0],
            "resource": resource, "subresource": subresource},
    }});
    wait_for_access(admin, account, review).await;
}

async fn create<K>(api: &Api<K>, object: Value)
where
    K: Resource<DynamicType = ()> + Clone + std::fmt::Debug + Serialize + DeserializeOwned,
{
    let object = serde_json::from_value(object).expect("object");
    api.create(&PostParams::default(), &object).await.expect("create");
}
