//! Rotates a server's certificate whose clients read its CA from a ConfigMap.

use jiff::Timestamp;
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::{Api, Client};
use trawl_kube::watch::ObjectWatch;

use super::audit_sink::{CHECK_INTERVAL, PROPAGATION};
use super::issued::{IssuedCertificate, Subject};
use super::rotation::{self, RotationTiming, Step};
use super::secrets::Secrets;
use super::state::CertificateState;
use super::webhook::RETRY_INTERVAL;
use crate::config_map;

/// A server, and the objects that hold its certificate and its CA.
pub(super) struct Server {
    pub name: &'static str,
    pub secret: &'static str,
    pub config_map: &'static str,
    /// The entry of the ConfigMap that has the CA bundle.
    pub bundle_entry: &'static str,
    /// Whether an installation may lack the server, and so its ConfigMap.
    pub is_optional: bool,
}

/// What a certificate and its ConfigMap must contain.
pub(super) struct Wanted {
    /// DNS names or addresses.
    pub names: Vec<String>,
    /// Entries that are published together with the CA bundle.
    pub entries: Vec<(&'static str, String)>,
}

impl Server {
    /// Runs until it is dropped. Every replica may run it: each write is conditional on what was read.
    pub async fn rotate<F>(&self, client: &Client, namespace: &str, wanted: impl Fn(ConfigMap) -> F)
    where
        F: Future<Output = anyhow::Result<Wanted>>,
    {
        let config_maps = Api::<ConfigMap>::namespaced(client.clone(), namespace);
        let secrets = Secrets::new(client, namespace);
        let mut watch = ObjectWatch::default();
        watch.add::<ConfigMap>(Api::namespaced(client.clone(), namespace), self.config_map);
        watch.add::<Secret>(Api::namespaced(client.clone(), namespace), self.secret);
        loop {
            let step = async {
                let Some(published) = config_maps.get_opt(self.config_map).await? else {
                    anyhow::ensure!(self.is_optional, "the ConfigMap {} is missing", self.config_map);
                    return Ok(false);
                };
                let wanted = wanted(published.clone()).await?;
                self.step(&secrets, &config_maps, published, wanted).await
            };
            match step.await {
                Ok(true) => {}
                Ok(false) => watch.changed(CHECK_INTERVAL).await,
                Err(error) => {
                    tracing::warn!(%error, "cannot check the certificate of {}; retrying", self.name);
                    watch.changed(RETRY_INTERVAL).await;
                }
            }
        }
    }

    /// Takes the next step; returns whether there was one.
    async fn step(
        &self,
        secrets: &Secrets,
        config_maps: &Api<ConfigMap>,
        published: ConfigMap,
        Wanted { names, mut entries }: Wanted,
    ) -> anyhow::Result<bool> {
        let now = Timestamp::now();
        let secret = secrets.read(self.secret).await?;
        let state =
            CertificateState::from_data(&secret.data.clone().unwrap_or_default(), "").only_valid_for(&names);
        let bundle = config_map::entry(&published, self.bundle_entry).to_owned();
        let timing = RotationTiming {
            propagation: PROPAGATION,
            ..RotationTiming::default()
        };
        let step = rotation::next_step(&state, &[bundle], now, timing);
        if matches!(step, Step::UpdateBundles | Step::Wait) {
            entries.push((self.bundle_entry, state.ca_bundle(now)));
            return Ok(config_map::set_entries(config_maps, published, entries).await?);
        }
        let issue = || IssuedCertificate::issue(Subject::Server(self.name, &names), now, timing.lifetime);
        let state = rotation::apply_step(&state, step, now, issue)?;
        // It would be replaced again at once, without end.
        anyhow::ensure!(
            state.clone().only_valid_for(&names) == state,
            "no certificate can be valid for {names:?}"
        );
        secrets.replace(secret, state.to_data("")).await?;
        Ok(true)
    }
}
