//! Reads objects from the API server. The console of an embedded sensor does so every ten seconds, and a start of kubectl
//! costs far more than these requests.

use std::collections::BTreeSet;
use std::fs;

use anyhow::{Result, anyhow};
use reqwest::{Certificate, Client, Identity};
use serde::Deserialize;
use serde_json::Value;
use trawl_notify::{CONFIG_MAP, STATE_FILE};

use crate::{applied, cluster};

const KUBECONFIG: &str = "/etc/rancher/k3s/k3s.yaml";
const DEFAULT_API_SERVER: &str = "https://127.0.0.1:6443";
const SERVER_DIRECTORY: &str = "/var/lib/rancher/k3s/server";
const AGENT_DIRECTORY: &str = "/var/lib/rancher/k3s/agent";
/// Has a directory for each container that runs, and is in memory.
const TASKS: &str = "/run/k3s/containerd/io.containerd.runtime.v2.task/k8s.io";

/// What the API server says about the installation, and what the machine itself knows about it.
#[derive(Debug)]
pub struct ObservedInstallation {
    pub deployments: Vec<Value>,
    /// Without the pods of captures.
    pub pods: Vec<Value>,
    pub taps: Vec<Value>,
    pub policies: Vec<Value>,
    /// What the sender of notifications has stored.
    pub notification_state: Option<String>,
    /// The clock by which the operator deletes captures.
    pub expiry_clock: Option<trawl_clock::ExpiryClock>,
    /// What `nixos-modules/install.sh` has rendered in this boot.
    pub manifest: String,
    pub node_name: String,
    /// The IDs of the containers that run on this machine.
    pub running_containers: BTreeSet<String>,
}

#[derive(Deserialize)]
struct List {
    items: Vec<Value>,
}

pub async fn read() -> Result<ObservedInstallation> {
    let file = |name: &str| read_file(&format!("{SERVER_DIRECTORY}/{name}"));
    let client = client(&format!("{SERVER_DIRECTORY}/tls"), "client-admin")?;
    let kubeconfig = fs::read_to_string(KUBECONFIG).unwrap_or_default();
    let server = api_server(&kubeconfig);
    let list = async |api: &str, resource: &str| -> Result<Vec<Value>> {
        items(
            &client,
            &format!("{server}/{api}/namespaces/trawl-system/{resource}"),
        )
        .await
    };
    let stored = async |name: &str, key: &str| -> Result<Option<String>> {
        let maps = list(
            "api/v1",
            &format!("configmaps?fieldSelector=metadata.name={name}"),
        )
        .await?;
        Ok(maps
            .first()
            .and_then(|map| map["data"][key].as_str())
            .map(String::from))
    };
    let clock = stored(trawl_clock::CONFIG_MAP, trawl_clock::FILE).await?;
    Ok(ObservedInstallation {
        notification_state: stored(CONFIG_MAP, STATE_FILE).await?,
        expiry_clock: clock.and_then(|text| serde_json::from_str(&text).ok()),
        deployments: list("apis/apps/v1", "deployments").await?,
        pods: list("api/v1", "pods?labelSelector=!job-name").await?,
        taps: list("apis/trawl.cloud/v1alpha1", "networktaps").await?,
        policies: list("apis/trawl.cloud/v1alpha1", "capturepolicies").await?,
        manifest: file("manifests/trawl.yaml")?,
        node_name: applied::node_name()?,
        running_containers: running_containers(),
    })
}

/// The URL in the kubeconfig that k3s writes, because a NixOS configuration can change the address and the port.
fn api_server(kubeconfig: &str) -> &str {
    kubeconfig
        .lines()
        .find_map(|line| line.trim().strip_prefix("server: "))
        .unwrap_or(DEFAULT_API_SERVER)
}

/// The names of the appliances in the cluster that this sensor has joined.
pub async fn appliance_nodes(server: &str) -> Result<Vec<String>> {
    // The kubelet may read only its own node.
    let client = client(AGENT_DIRECTORY, "client-k3s-controller")?;
    let server = server.trim_end_matches('/');
    let url = format!("{server}/api/v1/nodes?labelSelector=trawl.cloud/appliance=true");
    let name = |node: &Value| node["metadata"]["name"].as_str().map(String::from);
    Ok(items(&client, &url).await?.iter().filter_map(name).collect())
}

/// Authenticates with a certificate that k3s keeps in this directory.
fn client(directory: &str, certificate: &str) -> Result<Client> {
    let file = |name, extension| read_file(&format!("{directory}/{name}.{extension}"));
    let identity = file(certificate, "crt")? + &file(certificate, "key")?;
    Ok(cluster::client()
        .tls_certs_only(Certificate::from_pem_bundle(
            file("server-ca", "crt")?.as_bytes(),
        )?)
        .identity(Identity::from_pem(identity.as_bytes())?)
        .build()?)
}

async fn items(client: &Client, url: &str) -> Result<Vec<Value>> {
    let body = client.get(url).send().await?.error_for_status()?.bytes().await?;
    Ok(serde_json::from_slice::<List>(&body)?.items)
}

fn read_file(path: &str) -> Result<String> {
    fs::read_to_string(path).map_err(|error| anyhow!("{path}: {error}"))
}

/// The directory appears with the first container.
fn running_containers() -> BTreeSet<String> {
    let tasks = fs::read_dir(TASKS).into_iter().flatten().flatten();
    tasks
        .filter_map(|task| task.file_name().into_string().ok())
        .collect()
}

#[test]
fn api_server_follows_the_kubeconfig_of_k3s() {
    let kubeconfig = "clusters:\n- cluster:\n    server: https://127.0.0.1:7443\n  name: default\n";
    assert_eq!(api_server(kubeconfig), "https://127.0.0.1:7443");
    assert_eq!(api_server(""), DEFAULT_API_SERVER);
}
