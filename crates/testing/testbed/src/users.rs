//! Users of a control plane that `dev/` started, and their kubeconfigs.

use std::path::{Path, PathBuf};

use k8s_openapi::api::authorization::v1::SubjectAccessReview;
use k8s_openapi::api::rbac::v1::{Role, RoleBinding};
use kube::api::{Patch, PatchParams, PostParams};
use kube::config::Kubeconfig;
use kube::{Api, Client, Config};
use serde_json::{Value, json};
use trawl_fixtures::wait;

use crate::command::shell;
use crate::gateway::kubeconfig_path;

/// Writes `DIR/NAME.kubeconfig`, whose user has these fields.
pub fn kubeconfig(dir: &Path, name: &str, user: Value) -> PathBuf {
    let mut kubeconfig = json!(Kubeconfig::read_from(kubeconfig_path()).expect("TRAWL_TEST_KUBECONFIG"));
    kubeconfig["users"][0]["user"] = user;
    let path = dir.join(format!("{name}.kubeconfig"));
    std::fs::write(&path, kubeconfig.to_string()).expect("kubeconfig");
    path
}

/// A kubeconfig whose exec plugin prints `token`.
pub fn with_exec_plugin(dir: &Path, name: &str, token: &str) -> PathBuf {
    let (version, file) = (
        "client.authentication.k8s.io/v1",
        dir.join(format!("{name}.credential")),
    );
    let credential = json!({"apiVersion": version, "kind": "ExecCredential", "status": {"token": token}});
    std::fs::write(&file, credential.to_string()).expect("credential");
    let exec = json!({"apiVersion": version, "command": "cat", "args": [file], "interactiveMode": "Never"});
    kubeconfig(dir, name, json!({"exec": exec}))
}

/// A kubeconfig with a client certificate for the user `name` in `group`.
pub async fn with_certificate(dir: &Path, name: &str, group: &str) -> PathBuf {
    let (certificate, key) = (dir.join(format!("{name}.crt")), dir.join(format!("{name}.key")));
    let script = format!(
        "openssl req -x509 -CA '{pki}/ca.crt' -CAkey '{pki}/ca.key' -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes \
         -subj '/O={group}/CN={name}' -addext basicConstraints=CA:FALSE -addext extendedKeyUsage=clientAuth \
         -out '{}' -keyout '{}'",
        certificate.display(),
        key.display(),
        pki = kubeconfig_path().with_file_name("pki").display(),
    );
    shell(&script).await.expect("certificate");
    kubeconfig(
        dir,
        name,
        json!({"client-certificate": certificate, "client-key": key}),
    )
}

/// A client with this kubeconfig.
pub async fn client(kubeconfig: &Path) -> Client {
    let kubeconfig = Kubeconfig::read_from(kubeconfig).expect("kubeconfig");
    let config = Config::from_custom_kubeconfig(kubeconfig, &Default::default()).await;
    Client::try_from(config.expect("kubeconfig")).expect("client")
}

/// Lets `group` get this resource of `trawl.cloud` and the ConfigMaps of the namespace, and waits until it can.
pub async fn may_get(admin: &Client, namespace: &str, group: &str, resource: &str) {
    let (force, rbac) = (
        PatchParams::apply("trawl-testbed").force(),
        "rbac.authorization.k8s.io/v1",
    );
    let role = json!({"apiVersion": rbac, "kind": "Role", "metadata": {"name": group}, "rules": [
        {"apiGroups": ["trawl.cloud"], "resources": [resource], "verbs": ["get"]},
        {"apiGroups": [""], "resources": ["configmaps"], "verbs": ["get"]},
    ]});
    let roles = Api::<Role>::namespaced(admin.clone(), namespace);
    roles
        .patch(group, &force, &Patch::Apply(role))
        .await
        .expect("role");
    let binding = json!({"apiVersion": rbac, "kind": "RoleBinding", "metadata": {"name": group},
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": group},
        "subjects": [{"kind": "Group", "name": group}]});
    let bindings = Api::<RoleBinding>::namespaced(admin.clone(), namespace);
    bindings
        .patch(group, &force, &Patch::Apply(binding))
        .await
        .expect("binding");
    let review = json!({"metadata": {}, "spec": {"groups": [group],
        "resourceAttributes": {"namespace": namespace, "verb": "get", "resource": "configmaps"}}});
    wait_for_access(admin, group, review).await;
}

/// Waits until the API server allows this SubjectAccessReview, because a new role takes effect a moment later.
pub(crate) async fn wait_for_access(admin: &Client, subject: &str, review: Value) {
    let review = serde_json::from_value(review).expect("review");
    let reviews = Api::<SubjectAccessReview>::all(admin.clone());
    wait::until_true(&format!("{subject} has its role"), async || {
        let answer = reviews.create(&PostParams::default(), &review).await;
        answer
            .expect("review")
            .status
            .is_some_and(|status| status.allowed)
    })
    .await;
}
