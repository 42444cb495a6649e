//! Issues and rotates the certificate of the bundled search engine, and tells the worker and the gateway its CA.

use k8s_openapi::api::core::v1::Service;
use kube::{Api, Client};

use super::published::{Server, Wanted};

const ENGINE: Server = Server {
    name: "trawl-search",
    secret: "trawl-search-tls",
    config_map: "trawl-search",
    bundle_entry: "ca.crt",
    is_optional: true,
};

/// Runs until it is dropped, so that the engine can be added to a running installation.
pub async fn rotate(client: Client, namespace: String) {
    let (services, namespace) = (
        &Api::<Service>::namespaced(client.clone(), &namespace),
        &namespace,
    );
    let wanted = |_| async move {
        // For a cluster without DNS.
        let address = services
            .get(ENGINE.name)
            .await?
            .spec
            .and_then(|spec| spec.cluster_ip);
        let name = format!("{}.{namespace}.svc", ENGINE.name);
        Ok(Wanted {
            names: Vec::from_iter(address.into_iter().chain([name])),
            entries: Vec::new(),
        })
    };
    ENGINE.rotate(&client, namespace, wanted).await;
}
