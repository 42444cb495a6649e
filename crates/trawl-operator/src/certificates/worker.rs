//! Issues and rotates the worker's certificate, and tells the sensors its CA and its address. They use no DNS, which an
//! analyzer in their pod could use too.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use anyhow::Context as _;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{ConfigMap, Secret, Service};
use kube::api::PostParams;
use kube::{Api, Client};
use trawl_api::names::{OPERATOR_FIELD_MANAGER, WORKER_AUDIENCE};
use trawl_config::volumes::{WORKER_ADDRESS, WORKER_CA, WORKER_CONFIG_MAP};
use trawl_kube::watch::ObjectWatch;

use super::audit_sink::{CHECK_INTERVAL, PROPAGATION};
use super::issued::{IssuedCertificate, Subject};
use super::rotation::{self, RotationTiming, Step};
use super::secrets::Secrets;
use super::state::CertificateState;
use super::webhook::RETRY_INTERVAL;

const SECRET: &str = "trawl-worker-tls";
const SERVICE: &str = "trawl-worker";

/// Runs until it is dropped. Every replica may run it: each write is conditional on what was read.
pub async fn rotate(client: Client, namespace: String) {
    let mut watch = ObjectWatch::default();
    watch.add::<Secret>(Api::namespaced(client.clone(), &namespace), SECRET);
    watch.add::<ConfigMap>(Api::namespaced(client.clone(), &namespace), WORKER_CONFIG_MAP);
    loop {
        match step(&client, &namespace, Timestamp::now()).await {
            Ok(true) => {}
            Ok(false) => watch.changed(CHECK_INTERVAL).await,
            Err(error) => {
                tracing::warn!(%error, "cannot check the certificate of the worker; retrying");
                watch.changed(RETRY_INTERVAL).await;
            }
        }
    }
}

/// Takes the next step; returns whether there was one.
async fn step(client: &Client, namespace: &str, now: Timestamp) -> anyhow::Result<bool> {
    let config_maps = Api::<ConfigMap>::namespaced(client.clone(), namespace);
    let mut published = config_maps.get(WORKER_CONFIG_MAP).await?;
    let secrets = Secrets::new(client, namespace);
    let secret = secrets.read(SECRET).await?;
    let names = [WORKER_AUDIENCE.to_owned()];
    let state =
        CertificateState::from_data(&secret.data.clone().unwrap_or_default(), "").only_valid_for(&names);
    let bundle = published
        .data
        .as_ref()
        .and_then(|data| data.get(WORKER_CA))
        .cloned();
    let timing = RotationTiming {
        propagation: PROPAGATION,
        ..RotationTiming::default()
    };

    let step = rotation::next_step(&state, &[bundle.unwrap_or_default()], now, timing);
    if !matches!(step, Step::UpdateBundles | Step::Wait) {
        let issue = || IssuedCertificate::issue(Subject::Server(SERVICE, &names), now, timing.lifetime);
        secrets
            .replace(
                secret,
                rotation::apply_step(&state, step, now, issue)?.to_data(""),
            )
            .await?;
        return Ok(true);
    }
    let service = Api::<Service>::namespaced(client.clone(), namespace)
        .get(SERVICE)
        .await?;
    let address = address(service).context("the Service trawl-worker has no cluster IP")?;
    let data = BTreeMap::from([
        (WORKER_CA.into(), state.ca_bundle(now)),
        (WORKER_ADDRESS.into(), address.to_string()),
    ]);
    let is_changed = published.data.replace(data) != published.data;
    if is_changed {
        let params = PostParams {
            field_manager: Some(OPERATOR_FIELD_MANAGER.into()),
            dry_run: false,
        };
        config_maps
            .replace(WORKER_CONFIG_MAP, &params, &published)
            .await?;
    }
    Ok(is_changed)
}

fn address(service: Service) -> Option<SocketAddr> {
    let spec = service.spec?;
    Some(SocketAddr::new(
        spec.cluster_ip?.parse().ok()?,
        spec.ports?.first()?.port.try_into().ok()?,
    ))
}
