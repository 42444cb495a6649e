//! Issues and rotates the worker's certificate, and tells the sensors its CA and its address. They use no DNS, which an
//! analyzer in their pod could use too.

use std::net::SocketAddr;

use anyhow::Context as _;
use k8s_openapi::api::core::v1::Service;
use kube::{Api, Client};
use trawl_api::names::WORKER_AUDIENCE;
use trawl_config::volumes::{WORKER_ADDRESS, WORKER_CA, WORKER_CONFIG_MAP};

use super::published::{Server, Wanted};

const WORKER: Server = Server {
    name: "trawl-worker",
    secret: "trawl-worker-tls",
    config_map: WORKER_CONFIG_MAP,
    bundle_entry: WORKER_CA,
    is_optional: false,
};

/// Runs until it is dropped.
pub async fn rotate(client: Client, namespace: String) {
    let services = &Api::<Service>::namespaced(client.clone(), &namespace);
    let wanted = |_| async move {
        let service = services.get(WORKER.name).await?;
        let address = address(service).context("the Service trawl-worker has no cluster IP")?;
        Ok(Wanted {
            names: vec![WORKER_AUDIENCE.into()],
            entries: vec![(WORKER_ADDRESS, address.to_string())],
        })
    };
    WORKER.rotate(&client, &namespace, wanted).await;
}

fn address(service: Service) -> Option<SocketAddr> {
    let spec = service.spec?;
    Some(SocketAddr::new(
        spec.cluster_ip?.parse().ok()?,
        spec.ports?.first()?.port.try_into().ok()?,
    ))
}
