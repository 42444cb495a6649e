//! The gateway's library in the process of the test, with a certificate that was made for it.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair};
use tokio::sync::oneshot;
use trawl_artifact::signature::TrustedKeys;
use trawl_config::store::StoreConfig;
use trawl_gateway::backend::Services;
use trawl_gateway::checks::Trust;
use trawl_gateway::http::App;
use trawl_gateway::{run, tls};

/// An authority, and a certificate of it for 127.0.0.1.
pub struct Certificates {
    pub ca: PathBuf,
    pub cert: PathBuf,
    pub key: PathBuf,
}

impl Certificates {
    pub fn create(dir: &Path) -> Self {
        let ca_key = KeyPair::generate().expect("key");
        let mut params = CertificateParams::new(Vec::<String>::new()).expect("parameters");
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let ca = params.self_signed(&ca_key).expect("authority");
        let issuer = Issuer::new(params, ca_key);
        let key = KeyPair::generate().expect("key");
        let params =
            CertificateParams::new(vec!["127.0.0.1".to_owned(), "localhost".to_owned()]).expect("parameters");
        let cert = params.signed_by(&key, &issuer).expect("certificate");
        let made = Self {
            ca: dir.join("ca.crt"),
            cert: dir.join("tls.crt"),
            key: dir.join("tls.key"),
        };
        std::fs::write(&made.ca, ca.pem()).expect("ca.crt");
        std::fs::write(&made.cert, cert.pem()).expect("tls.crt");
        std::fs::write(&made.key, key.serialize_pem()).expect("tls.key");
        made
    }

    /// A client that trusts this authority alone and follows no redirect.
    pub fn client(&self) -> reqwest::Client {
        self.builder().build().expect("client")
    }

    /// The same, for more settings.
    pub fn builder(&self) -> reqwest::ClientBuilder {
        let pem = std::fs::read(&self.ca).expect("ca.crt");
        reqwest::Client::builder()
            .tls_certs_only(reqwest::Certificate::from_pem_bundle(&pem).expect("authority"))
            .redirect(reqwest::redirect::Policy::none())
    }
}

/// A gateway in this process.
pub struct Running {
    pub address: SocketAddr,
    stop: oneshot::Sender<()>,
    ended: tokio::task::JoinHandle<()>,
}

impl Running {
    /// Stops it gracefully.
    pub async fn stop(self) {
        let _ = self.stop.send(());
        self.ended.await.expect("gateway");
    }
}

/// Trusts the key that signs the manifests of tests.
pub fn trust(store: &StoreConfig) -> Trust {
    Trust {
        store_profile: store.profile.clone(),
        keys: TrustedKeys::parse(&[trawl_fixtures::capture::PUBLIC_KEY]).expect("key"),
    }
}

/// Serves `app` on a free port.
pub async fn serve(app: App<Services>, certificates: &Certificates) -> Running {
    let files = tls::Files {
        cert: certificates.cert.clone(),
        key: certificates.key.clone(),
    };
    let tls = tls::load(files, tls::HTTP1).await.expect("certificate");
    let (stop, stopped) = oneshot::channel();
    let (tell, told) = oneshot::channel();
    let listen = "127.0.0.1:0".parse().expect("address");
    let ended = tokio::spawn(async move {
        let listening = |address| tell.send(address).expect("told");
        let stop = async { stopped.await.unwrap_or_default() };
        run::serve(app, tls, listen, listening, stop)
            .await
            .expect("serve");
    });
    Running {
        address: told.await.expect("address"),
        stop,
        ended,
    }
}
