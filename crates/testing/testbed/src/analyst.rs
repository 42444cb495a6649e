//! A ServiceAccount with the permissions of an analyst, and downloads with its token.

use std::path::Path;
use std::process::{Output, Stdio};

use anyhow::{Context, Result};
use k8s_openapi::api::core::v1::ServiceAccount;
use kube::api::{Patch, PatchParams, PostParams};
use kube::{Api, ResourceExt};
use serde_json::json;
use tokio::io::AsyncWriteExt;
use tokio::process::Command;
use trawl_api::CaptureJob;

use crate::cluster::Cluster;
use crate::objects::NAMESPACE;

/// Creates the analyst and returns a token for the gateway.
pub async fn analyst_token(cluster: &Cluster) -> Result<String> {
    let params = PatchParams::apply("trawl-testbed").force();
    for (plural, object) in [
        (
            "serviceaccounts",
            json!({"apiVersion": "v1", "kind": "ServiceAccount"}),
        ),
        (
            "roles",
            json!({"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "Role", "rules": [
                {"apiGroups": ["trawl.cloud"], "resources": ["capturejobs"], "verbs": ["create", "get", "list", "watch"]},
                {"apiGroups": ["trawl.cloud"], "resources": ["capturejobs/download"], "verbs": ["get"]},
            ]}),
        ),
        (
            "rolebindings",
            json!({"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "RoleBinding",
                "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": "test-analyst"},
                "subjects": [{"kind": "ServiceAccount", "name": "test-analyst", "namespace": NAMESPACE}]}),
        ),
    ] {
        let mut object: kube::api::DynamicObject = serde_json::from_value(object)?;
        object.metadata.name = Some("test-analyst".into());
        object.metadata.namespace = Some(NAMESPACE.into());
        let types = object.types.clone().context("types")?;
        let gvk = kube::core::GroupVersionKind::try_from(&types)?;
        let resource = kube::api::ApiResource::from_gvk_with_plural(&gvk, plural);
        let api: Api<kube::api::DynamicObject> =
            Api::namespaced_with(cluster.client.clone(), NAMESPACE, &resource);
        api.patch("test-analyst", &params, &Patch::Apply(&object)).await?;
    }
    let accounts: Api<ServiceAccount> = Api::namespaced(cluster.client.clone(), NAMESPACE);
    let request = serde_json::from_value(json!({
        "apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest", "metadata": {},
        "spec": {"audiences": ["trawl-artifact-gateway"], "expirationSeconds": 600},
    }))?;
    let reply = accounts
        .create_token_request("test-analyst", &PostParams::default(), &request)
        .await?;
    Ok(reply.status.context("no token in the reply")?.token)
}

/// Runs `trawlctl capture download` with the analyst's token on standard input.
pub async fn download(cluster: &Cluster, job: &CaptureJob, out: &Path) -> Result<Output> {
    let token = analyst_token(cluster).await?;
    let mut child = Command::new(&cluster.trawlctl)
        .args(["--kubeconfig".as_ref(), cluster.kubeconfig.as_os_str()])
        .args([
            "-n",
            NAMESPACE,
            "capture",
            "download",
            &job.name_any(),
            "--token-stdin",
            "--gateway",
            &cluster.gateway_url,
        ])
        .arg("--gateway-ca")
        .arg(&cluster.gateway_ca)
        .arg("-o")
        .arg(out)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .kill_on_drop(true)
        .spawn()?;
    child
        .stdin
        .take()
        .context("stdin")?
        .write_all(token.as_bytes())
        .await?;
    Ok(child.wait_with_output().await?)
}
