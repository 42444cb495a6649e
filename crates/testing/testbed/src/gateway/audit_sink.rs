//! A real audit sink in front of a ledger in a directory.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use rcgen::{BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair};
use tokio::sync::oneshot;
use trawl_audit::{LocalLedger, Record, sink};

/// A running sink.
pub struct Sink {
    pub url: String,
    /// Directory of the client's certificate for it.
    pub tls: PathBuf,
    file: PathBuf,
    stop: Option<oneshot::Sender<()>>,
}

impl Sink {
    /// With a client certificate for `program`. Everything it needs lies below `dir`.
    pub async fn start(dir: &Path, program: &str) -> Self {
        let _ = rustls::crypto::ring::default_provider().install_default();
        let (tls, ledger) = (dir.join("audit-tls"), dir.join("ledger"));
        for directory in [&tls, &ledger] {
            std::fs::create_dir(directory).expect("directory");
        }
        let ca_key = KeyPair::generate().expect("key");
        let mut params = CertificateParams::new(Vec::<String>::new()).expect("parameters");
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let ca = params.self_signed(&ca_key).expect("authority").pem();
        let issuer = Issuer::new(params, ca_key);
        let sign = |name: &str, usage| {
            let key = KeyPair::generate().expect("key");
            let mut params = CertificateParams::new(vec!["localhost".to_owned()]).expect("parameters");
            params.distinguished_name.push(DnType::CommonName, name);
            params.extended_key_usages = vec![usage];
            let certificate = params.signed_by(&key, &issuer).expect("certificate");
            (certificate.pem(), key.serialize_pem())
        };
        let (certificate, key) = sign(program, ExtendedKeyUsagePurpose::ClientAuth);
        for (name, text) in [("ca.crt", &ca), ("tls.crt", &certificate), ("tls.key", &key)] {
            std::fs::write(tls.join(name), text).expect("certificate");
        }
        let (certificate, key) = sign("sink", ExtendedKeyUsagePurpose::ServerAuth);
        let config = sink::tls(&certificate, &key, &ca).expect("configuration");
        let (kept, opened) = LocalLedger::open(&ledger).expect("ledger");
        let (stop, stopped) = oneshot::channel::<()>();
        let (tell, told) = oneshot::channel();
        let serving = sink::serve(
            Arc::new(kept),
            axum_server::tls_rustls::RustlsConfig::from_config(config),
            "127.0.0.1:0".parse().expect("address"),
            |address| tell.send(address).expect("told"),
            async { stopped.await.unwrap_or_default() },
        );
        tokio::spawn(serving);
        Self {
            url: format!("https://localhost:{}", told.await.expect("address").port()),
            tls,
            file: opened.path,
            stop: Some(stop),
        }
    }

    /// What is on record.
    pub fn records(&self) -> Vec<Record> {
        let text = std::fs::read_to_string(&self.file).expect("ledger");
        text.lines()
            .map(|line| serde_json::from_str(line).expect("record"))
            .collect()
    }

    /// No record is kept any more.
    pub fn stop(&mut self) {
        self.stop.take();
    }
}
