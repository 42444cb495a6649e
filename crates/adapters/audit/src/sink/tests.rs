use std::path::Path;
use std::sync::Arc;

use rcgen::{BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair};
use trawl_serve::tls::RustlsConfig;

use super::*;
use crate::tests::entry;
use crate::{Entry, Ledger as _, LedgerError, LocalLedger};

/// An authority in memory.
struct Authority {
    issuer: Issuer<'static, KeyPair>,
    pem: String,
}

impl Authority {
    fn new() -> Self {
        let key = KeyPair::generate().unwrap();
        let mut params = CertificateParams::new(Vec::new()).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let pem = params.self_signed(&key).unwrap().pem();
        let issuer = Issuer::new(params, key);
        Self { issuer, pem }
    }

    /// Certificate and key for `names`.
    fn sign(&self, common: &[&str], names: &[&str], usage: ExtendedKeyUsagePurpose) -> (String, String) {
        let key = KeyPair::generate().unwrap();
        let names: Vec<_> = names.iter().map(ToString::to_string).collect();
        let mut params = CertificateParams::new(names).unwrap();
        params.distinguished_name = rcgen::DistinguishedName::new();
        for name in common {
            params.distinguished_name.push(DnType::CommonName, *name);
        }
        params.extended_key_usages = vec![usage];
        (
            params.signed_by(&key, &self.issuer).unwrap().pem(),
            key.serialize_pem(),
        )
    }
}

/// A running sink in front of a local ledger.
struct TestSink {
    url: String,
    servers: Authority,
    clients: Authority,
    directory: tempfile::TempDir,
    _stop: tokio::sync::oneshot::Sender<()>,
}

impl TestSink {
    async fn start() -> Self {
        let _ = rustls::crypto::ring::default_provider().install_default();
        let directory = tempfile::tempdir().unwrap();
        let (servers, clients) = (Authority::new(), Authority::new());
        let (certificate, key) = servers.sign(&["sink"], &["localhost"], ExtendedKeyUsagePurpose::ServerAuth);
        let tls = RustlsConfig::from_config(tls(&certificate, &key, &clients.pem).unwrap());
        let (ledger, _) = LocalLedger::open(directory.path()).unwrap();
        let (sender, receiver) = tokio::sync::oneshot::channel();
        let (_stop, stopped) = tokio::sync::oneshot::channel::<()>();
        let listening = |address| sender.send(address).unwrap();
        let stop = async { stopped.await.unwrap_or_default() };
        tokio::spawn(serve(
            Arc::new(ledger),
            tls,
            "127.0.0.1:0".parse().unwrap(),
            listening,
            stop,
        ));
        let address: std::net::SocketAddr = receiver.await.unwrap();
        let url = format!("https://localhost:{}", address.port());
        Self {
            url,
            servers,
            clients,
            directory,
            _stop,
        }
    }

    /// A directory with the certificate of `names` by `authority`.
    fn files(&self, authority: &Authority, names: &[&str]) -> tempfile::TempDir {
        let directory = tempfile::tempdir().unwrap();
        self.put(directory.path(), authority, names);
        directory
    }

    fn put(&self, directory: &Path, authority: &Authority, names: &[&str]) {
        let (certificate, key) = authority.sign(names, &[], ExtendedKeyUsagePurpose::ClientAuth);
        std::fs::write(directory.join("ca.crt"), &self.servers.pem).unwrap();
        std::fs::write(directory.join("tls.crt"), certificate).unwrap();
        std::fs::write(directory.join("tls.key"), key).unwrap();
    }

    fn client(&self, files: &tempfile::TempDir) -> SinkClient {
        SinkClient::new(&self.url, files.path()).unwrap()
    }

    fn records(&self) -> u64 {
        crate::verify(&self.directory.path().join("ledger.jsonl"))
            .unwrap()
            .records
    }
}

fn download(key: &str) -> Entry {
    Entry {
        action: Action::ArtifactDownload,
        initiated_by: "trawl-gateway".into(),
        admission: None,
        ..entry(key)
    }
}

fn unavailable(refused: LedgerError) -> String {
    match refused {
        LedgerError::Unavailable(why) => why,
        LedgerError::Conflict => panic!("a conflict"),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_gateway_commits_downloads_once_and_other_content_conflicts() {
    let sink = TestSink::start().await;
    let files = sink.files(&sink.clients, &["trawl-gateway"]);
    let client = sink.client(&files);
    client.health().await.unwrap();
    let first = client.commit(download("a")).await.unwrap();
    let mut retry = download("a");
    retry.recorded_at += std::time::Duration::from_secs(5);
    assert_eq!(client.commit(retry.clone()).await.unwrap(), first);
    retry.reason = "Other".into();
    assert!(matches!(client.commit(retry).await, Err(LedgerError::Conflict)));
    assert_eq!(sink.records(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_records_only_its_own_actions_in_its_own_name() {
    let sink = TestSink::start().await;
    let files = sink.files(&sink.clients, &["trawl-gateway"]);
    let client = sink.client(&files);
    let foreign_action = Entry {
        action: Action::RetentionChange,
        ..download("a")
    };
    let foreign_name = Entry {
        initiated_by: "trawl-worker".into(),
        ..download("a")
    };
    for entry in [foreign_action, foreign_name] {
        let why = unavailable(client.commit(entry).await.unwrap_err());
        assert!(why.contains("403"), "{why}");
    }
    assert_eq!(sink.records(), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn unknown_authorities_cannot_connect_and_unknown_names_cannot_record() {
    let sink = TestSink::start().await;
    let strange = Authority::new();
    let files = sink.files(&strange, &["trawl-gateway"]);
    let why = unavailable(sink.client(&files).commit(download("a")).await.unwrap_err());
    assert!(!why.contains("HTTP"), "{why}");
    for names in [&["trawl-runner"][..], &["trawl-gateway "], &[]] {
        let files = sink.files(&sink.clients, names);
        let client = sink.client(&files);
        let why = unavailable(client.commit(download("a")).await.unwrap_err());
        assert!(why.contains("403"), "{names:?}: {why}");
        assert!(client.health().await.is_err());
    }
    assert_eq!(sink.records(), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn renewed_certificate_is_reloaded_and_a_missing_one_reported() {
    let sink = TestSink::start().await;
    let files = sink.files(&Authority::new(), &["trawl-gateway"]);
    let client = sink.client(&files);
    assert!(client.commit(download("a")).await.is_err());
    sink.put(files.path(), &sink.clients, &["trawl-gateway"]);
    client.commit(download("a")).await.unwrap();
    std::fs::remove_file(files.path().join("tls.key")).unwrap();
    let why = unavailable(client.commit(download("b")).await.unwrap_err());
    assert!(why.contains("tls.key"), "{why}");
    assert!(SinkClient::new("http://localhost", files.path()).is_err());
}

/// A plain HTTP client, with the certificate of the gateway or without one.
fn raw(sink: &TestSink, identity: bool, most: reqwest::tls::Version) -> reqwest::Client {
    let (certificate, key) = sink
        .clients
        .sign(&["trawl-gateway"], &[], ExtendedKeyUsagePurpose::ClientAuth);
    let roots = reqwest::Certificate::from_pem_bundle(sink.servers.pem.as_bytes()).unwrap();
    let builder = reqwest::Client::builder()
        .tls_certs_only(roots)
        .tls_version_max(most);
    let identity = identity.then(|| reqwest::Identity::from_pem((certificate + &key).as_bytes()).unwrap());
    match identity {
        Some(identity) => builder.identity(identity),
        None => builder,
    }
    .build()
    .unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn tls_1_2_or_a_missing_certificate_fails_the_handshake() {
    let sink = TestSink::start().await;
    use reqwest::tls::Version;
    let state = format!("{}{HEALTH_PATH}", sink.url);
    let good = raw(&sink, true, Version::TLS_1_3)
        .get(&state)
        .send()
        .await
        .unwrap();
    assert_eq!(good.status(), 200);
    for client in [
        raw(&sink, true, Version::TLS_1_2),
        raw(&sink, false, Version::TLS_1_3),
    ] {
        assert!(client.get(&state).send().await.is_err());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_bodies_are_rejected_and_the_sink_keeps_working() {
    let sink = TestSink::start().await;
    let client = raw(&sink, true, reqwest::tls::Version::TLS_1_3);
    let post = |body: reqwest::Body| {
        client
            .post(format!("{}{RECORDS_PATH}", sink.url))
            .body(body)
            .send()
    };
    let mut huge = download("a");
    huge.actor.groups = vec!["g".repeat(MAX_ENTRY_BYTES)];
    let cases: [(Vec<u8>, u16); 5] = [
        (serde_json::to_vec(&huge).unwrap(), 413),
        (b"{".to_vec(), 400),
        (b"[[[[[[".repeat(1000), 400),
        (serde_json::to_vec(&download("a")).unwrap()[..100].to_vec(), 400),
        (vec![0xff; 1000], 400),
    ];
    for (body, status) in cases {
        let start = format!("{:?}", &body[..body.len().min(20)]);
        assert_eq!(post(body.into()).await.unwrap().status(), status, "{start}");
    }
    let first = futures::stream::iter([Ok::<_, std::io::Error>("{")]);
    let cut = futures::StreamExt::chain(first, futures::stream::iter([Err(std::io::Error::other("cut"))]));
    assert!(post(reqwest::Body::wrap_stream(cut)).await.is_err());
    let first = futures::stream::iter([Ok::<_, std::io::Error>("{")]);
    let slow = futures::StreamExt::chain(first, futures::stream::pending());
    assert_eq!(
        post(reqwest::Body::wrap_stream(slow)).await.unwrap().status(),
        408
    );
    let files = sink.files(&sink.clients, &["trawl-gateway"]);
    sink.client(&files).commit(download("a")).await.unwrap();
    assert_eq!(sink.records(), 1);
}
