//! The signing key, the archive key, the gateway's certificate and the search engine's password that the operator makes for
//! an installation without its own.

use k8s_openapi::api::core::v1::{ConfigMap, Pod, Secret, Service};
use kube::api::{DeleteParams, Patch, PatchParams};
use trawl_artifact::signature::SigningKey;
use trawl_operator::certificates::{gateway, search_engine};
use trawl_operator::{archive_key, search_password, signing_key};
use trawl_serve::health::Readiness;

use crate::support::prelude::*;

struct Site {
    cluster: TestCluster,
    secrets: Api<Secret>,
    config_maps: Api<ConfigMap>,
    readiness: Readiness,
}

impl Site {
    async fn new(secret: &str, config_map: &str) -> Self {
        let mut cluster = TestCluster::new().await;
        cluster.kill_operator().await;
        cluster.config.signing.generate = true;
        cluster.config.signing.public_keys.clear();
        cluster.config.signing.secret = secret.into();
        let site = Self {
            secrets: Api::namespaced(cluster.client.clone(), &cluster.namespace),
            config_maps: Api::namespaced(cluster.client.clone(), &cluster.namespace),
            readiness: Readiness::default(),
            cluster,
        };
        let secret = serde_json::from_value(json!({"metadata": {"name": secret}})).unwrap();
        site.secrets
            .create(&PostParams::default(), &secret)
            .await
            .unwrap();
        let config_map = json!({"metadata": {"name": config_map}, "data": {"other": "stays"}});
        let config_map = serde_json::from_value(config_map).unwrap();
        site.config_maps
            .create(&PostParams::default(), &config_map)
            .await
            .unwrap();
        site
    }

    /// The keys that an operator trusts after its start.
    async fn start(&self) -> anyhow::Result<Vec<String>> {
        let mut config = self.cluster.config.clone();
        signing_key::prepare(&self.cluster.operator_client, &mut config, &self.readiness).await?;
        Ok(config.signing.public_keys)
    }

    async fn published(&self, config_map: &str, entry: &str) -> Option<String> {
        let mut data = self.config_maps.get(config_map).await.unwrap().data.unwrap();
        assert_eq!(data["other"], "stays");
        data.remove(entry)
    }

    async fn stored(&self, secret: &str, entry: &str) -> Option<String> {
        let mut data = self.secrets.get(secret).await.unwrap().data?;
        String::from_utf8(data.remove(entry)?.0).ok()
    }
}

async fn patch<K>(api: &Api<K>, name: &str, change: serde_json::Value)
where
    K: Clone + serde::de::DeserializeOwned + std::fmt::Debug,
{
    api.patch(name, &PatchParams::default(), &Patch::Merge(change))
        .await
        .unwrap();
}

const KEY: &str = "trawl-generated-key";

#[tokio::test(flavor = "multi_thread")]
async fn replicas_agree_on_one_key_and_earlier_keys_stay_trusted() {
    let site = Site::new(KEY, "trawl-config").await;
    site.secrets.delete(KEY, &DeleteParams::default()).await.unwrap();
    let (first, second) = tokio::join!(site.start(), site.start());
    let pem = site.stored(KEY, "private-key.pem").await.unwrap();
    let old = SigningKey::from_pem(&pem).unwrap().public_key();
    for trusted in [first, second, site.start().await] {
        assert_eq!(trusted.unwrap(), [old.as_str()]);
    }

    patch(
        &site.config_maps,
        "trawl-config",
        json!({"data": {"public-keys": null}}),
    )
    .await;
    let published = async || site.published("trawl-config", "public-keys").await;
    assert_eq!(wait::until_some("the keys", published).await, format!("{old}\n"));

    patch(&site.secrets, KEY, json!({"data": null})).await;
    let is_reported = async || site.readiness.problems().concat().contains("has lost its key");
    wait::until_true("the lost key to be reported", is_reported).await;
    let trusted = site.start().await.unwrap();
    assert!(trusted[0] != old && trusted[1..] == [old.as_str()], "{trusted:?}");
    assert_eq!(published().await.unwrap(), format!("{}\n{old}\n", trusted[0]));
    site.cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn start_waits_unready_for_as_long_as_requests_fail() {
    let site = Site::new(KEY, "unused").await;
    let mut start = Box::pin(site.start());
    let early = tokio::time::timeout(Duration::from_secs(12), &mut start).await;
    assert!(early.is_err(), "it gave up: {early:?}");
    let problems = site.readiness.problems().concat();
    assert!(problems.contains("cannot read the public keys"), "{problems}");

    let config_map = serde_json::from_value(json!({"metadata": {"name": "trawl-config"}})).unwrap();
    let created = site.config_maps.create(&PostParams::default(), &config_map).await;
    created.unwrap();
    assert_eq!(start.await.unwrap().len(), 1);
    assert!(site.readiness.problems().is_empty());
    site.cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn damaged_key_is_reported_and_not_replaced() {
    let site = Site::new(KEY, "trawl-config").await;
    patch(
        &site.secrets,
        KEY,
        json!({"stringData": {"private-key.pem": "half a key"}}),
    )
    .await;
    let error = site.start().await.unwrap_err().to_string();
    assert!(
        error.contains("in the Secret trawl-generated-key: restore it"),
        "{error}"
    );
    assert_eq!(site.stored(KEY, "private-key.pem").await.unwrap(), "half a key");
    site.cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn gateway_gets_a_certificate_that_follows_its_url() {
    const SECRET: &str = "trawl-gateway-issued-tls";
    let site = Site::new(SECRET, "trawl-gateway").await;
    let cluster = &site.cluster;
    let rotation = tokio::spawn(gateway::rotate(
        cluster.operator_client.clone(),
        cluster.namespace.clone(),
    ));
    let is_trusted_for = async |name: &str| {
        let (Some(certificate), Some(ca)) = (
            site.stored(SECRET, "tls.crt").await,
            site.stored(SECRET, "ca.crt").await,
        ) else {
            return false;
        };
        let pem = x509_parser::pem::parse_x509_pem(certificate.as_bytes())
            .unwrap()
            .1;
        let names = format!("{:?}", pem.parse_x509().unwrap().subject_alternative_name());
        names.contains(name) && site.published("trawl-gateway", "issued-ca.crt").await == Some(ca)
    };
    let service = format!("trawl-gateway.{}.svc", cluster.namespace);
    wait::until_true("a certificate", async || is_trusted_for(&service).await).await;
    patch(
        &site.config_maps,
        "trawl-gateway",
        json!({"data": {"url": "https://trawl.example"}}),
    )
    .await;
    wait::until_true("one for the URL", async || is_trusted_for("trawl.example").await).await;
    rotation.abort();
    site.cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn search_engine_gets_a_certificate_whose_ca_its_clients_can_read() {
    const SECRET: &str = "trawl-search-tls";
    let site = Site::new(SECRET, "trawl-search").await;
    let cluster = &site.cluster;
    let service: Service = serde_saphyr::from_str(include_str!(
        "../../../../../deploy/components/search/service.yaml"
    ))
    .unwrap();
    let services = Api::namespaced(cluster.client.clone(), &cluster.namespace);
    services.create(&PostParams::default(), &service).await.unwrap();
    let rotation = tokio::spawn(search_engine::rotate(
        cluster.operator_client.clone(),
        cluster.namespace.clone(),
    ));
    let published = wait::until_some("a CA", async || site.published("trawl-search", "ca.crt").await).await;
    assert_eq!(site.stored(SECRET, "ca.crt").await, Some(published));
    let certificate = site.stored(SECRET, "tls.crt").await.unwrap();
    let pem = x509_parser::pem::parse_x509_pem(certificate.as_bytes())
        .unwrap()
        .1;
    let names = format!("{:?}", pem.parse_x509().unwrap().subject_alternative_name());
    assert!(
        names.contains(&format!("trawl-search.{}.svc", cluster.namespace)),
        "{names}"
    );
    rotation.abort();
    site.cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn search_engine_gets_one_password_when_its_secret_asks() {
    const SECRET: &str = "trawl-search";
    let site = Site::new("unused", "unused").await;
    let (client, namespace) = (&site.cluster.operator_client, &site.cluster.namespace);
    let replicas =
        [(); 2].map(|()| tokio::spawn(search_password::maintain(client.clone(), namespace.clone())));

    // The component is added to an installation that runs.
    let manifest = include_str!("../../../../../deploy/components/search/engine.yaml");
    let mut secret: Secret = serde_saphyr::from_str(manifest.split("\n---\n").next().unwrap()).unwrap();
    secret.string_data = Some([("other".into(), "stays".into())].into());
    let created = site.secrets.create(&PostParams::default(), &secret).await;
    created.unwrap();
    let password = async || {
        site.stored(SECRET, "password")
            .await
            .filter(|text| !text.is_empty())
    };
    let first = wait::until_some("a password", password).await;
    assert_eq!(first.len(), 43);
    assert_eq!(site.stored(SECRET, "other").await.unwrap(), "stays");

    patch(&site.secrets, SECRET, json!({"data": {"password": ""}})).await;
    assert_ne!(wait::until_some("a new password", password).await, first);
    replicas.iter().for_each(tokio::task::JoinHandle::abort);
    site.cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn archive_key_is_generated_once_and_its_loss_is_reported() {
    const SECRET: &str = "trawl-archive-key";
    let site = Site::new("unused", "unused").await;
    let (client, namespace) = (&site.cluster.operator_client, &site.cluster.namespace);
    let start = || {
        tokio::spawn(archive_key::maintain(
            client.clone(),
            namespace.clone(),
            site.readiness.clone(),
        ))
    };
    let key = async || {
        Some(
            site.secrets
                .get_opt(SECRET)
                .await
                .unwrap()?
                .data?
                .remove("key")?
                .0,
        )
    };
    let reports = async |words: &str| site.readiness.problems().concat().contains(words);
    let pods = Api::<Pod>::namespaced(site.cluster.client.clone(), namespace);
    let daemon = json!({"metadata": {"name": "trawl-captured-1", "labels": {"app.kubernetes.io/name": "trawl-captured"}},
        "spec": {"containers": [{"name": "captured", "image": "localhost/captured"}]}});
    let daemon = serde_json::from_value(daemon).unwrap();
    let create = async || pods.create(&PostParams::default(), &daemon).await.is_ok();
    wait::until_true("the default ServiceAccount to admit a pod", create).await;

    let replicas = [start(), start()];
    let first = wait::until_some("a key", key).await;
    assert_eq!(first.len(), 32);
    let is_annotated = async || {
        !pods
            .get("trawl-captured-1")
            .await
            .unwrap()
            .annotations()
            .is_empty()
    };
    wait::until_true("the volume of the daemon to be refreshed", is_annotated).await;
    wait::until_true("both replicas", async || site.readiness.problems().is_empty()).await;
    replicas.iter().for_each(tokio::task::JoinHandle::abort);
    assert_eq!(key().await.unwrap(), first);

    patch(&site.secrets, SECRET, json!({"stringData": {"key": "half"}})).await;
    let restarted = start();
    wait::until_true("the damage to be reported", async || reports("has 4 bytes").await).await;
    assert_eq!(key().await.unwrap(), b"half");
    site.secrets
        .delete(SECRET, &DeleteParams::default())
        .await
        .unwrap();
    wait::until_true("the loss to be reported", async || {
        reports("has lost its key").await
    })
    .await;
    assert_eq!(key().await, None);
    restarted.abort();
    site.cluster.end().await;
}
