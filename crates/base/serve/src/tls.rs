//! HTTPS: certificates that are reloaded when their files change, and a server that stops gracefully.

use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use axum_server::tls_rustls::RustlsAcceptor;
use axum_server::{Handle, Server};
use rustls::crypto::ring;
use rustls::pki_types::pem::{self, PemObject as _};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::{ClientHello, ResolvesServerCert, WebPkiClientVerifier};
use rustls::sign::CertifiedKey;
use rustls::version::{TLS12, TLS13};
use rustls::{RootCertStore, ServerConfig, SupportedProtocolVersion};
use tokio::net::TcpListener;

pub use axum_server::tls::TlsInfo;
pub use axum_server::tls_rustls::RustlsConfig;

/// TLS versions that clients may use.
const TLS_VERSIONS: &[&SupportedProtocolVersion] = &[&TLS13, &TLS12];
/// Names of the protocols that a server offers in the handshake (ALPN): HTTP/2 and HTTP/1.1.
pub const HTTP2: &[&str] = &["h2", "http/1.1"];
/// HTTP/1.1 alone.
pub const HTTP1: &[&str] = &["http/1.1"];
/// How often certificate files are compared. The kubelet replaces a mounted Secret by a symlink, which a watch of the
/// file misses.
const RELOAD_INTERVAL: Duration = Duration::from_secs(2);
/// Time for a client to send its first request, after which its connection is closed.
const FIRST_REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// PEM files of a certificate chain and its private key.
#[derive(Clone, Debug)]
pub struct Files {
    pub cert: PathBuf,
    pub key: PathBuf,
}

impl Files {
    /// `tls.crt` and `tls.key`, as a mounted Secret of type `kubernetes.io/tls` has them.
    pub fn in_directory(directory: &Path) -> Self {
        Self {
            cert: directory.join("tls.crt"),
            key: directory.join("tls.key"),
        }
    }

    async fn read(&self) -> Result<Pem, TlsError> {
        let read = async |path: &Path| {
            let content = tokio::fs::read(path).await;
            content.map_err(|source| TlsError::Read {
                path: path.into(),
                source,
            })
        };
        Ok(Pem {
            cert: read(&self.cert).await?,
            key: read(&self.key).await?,
        })
    }
}

/// Content of [`Files`].
#[derive(PartialEq, Eq)]
struct Pem {
    cert: Vec<u8>,
    key: Vec<u8>,
}

/// Why there is no certificate to serve with.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    #[error("the serving certificate: cannot read {path}: {source}")]
    Read { path: PathBuf, source: io::Error },
    #[error("the serving certificate: not a PEM certificate chain with its private key: {0}")]
    Parse(#[from] pem::Error),
    #[error("the serving certificate: the certificate and its key cannot be used: {0}")]
    Unusable(#[from] rustls::Error),
    #[error("the authority of clients: not a PEM bundle of certificates")]
    ClientAuthority,
}

/// Loads a certificate and reloads it whenever its files change, until the runtime ends. `protocols` is [`HTTP2`] or
/// [`HTTP1`].
///
/// # Errors
/// The files cannot be read or used.
pub async fn load(files: Files, protocols: &'static [&'static str]) -> Result<RustlsConfig, TlsError> {
    let mut current = files.read().await?;
    let serving = RustlsConfig::from_config(server_config(&current.cert, &current.key, protocols)?);
    let reloading = serving.clone();
    tokio::spawn(async move {
        loop {
            tokio::time::sleep(RELOAD_INTERVAL).await;
            match reload_if_changed(&reloading, &files, protocols, &mut current).await {
                Ok(false) => {}
                Ok(true) => tracing::info!("the serving certificate was reloaded"),
                // The old certificate stays in use: a half-written pair must not take the service down.
                Err(error) => tracing::warn!(%error, "the serving certificate could not be reloaded"),
            }
        }
    });
    Ok(serving)
}

async fn reload_if_changed(
    serving: &RustlsConfig,
    files: &Files,
    protocols: &[&str],
    current: &mut Pem,
) -> Result<bool, TlsError> {
    let new = files.read().await?;
    if new == *current {
        return Ok(false);
    }
    serving.reload_from_config(server_config(&new.cert, &new.key, protocols)?);
    *current = new;
    Ok(true)
}

/// Settings of a server with this PEM certificate chain and private key, for clients without certificates.
///
/// # Errors
/// A text is no PEM of what it should be, or the two do not belong together.
pub fn server_config(cert: &[u8], key: &[u8], protocols: &[&str]) -> Result<Arc<ServerConfig>, TlsError> {
    let chain = CertificateDer::pem_slice_iter(cert).collect::<Result<Vec<_>, _>>()?;
    let key = PrivateKeyDer::from_pem_slice(key)?;
    let mut config = ServerConfig::builder_with_provider(Arc::new(ring::default_provider()))
        .with_protocol_versions(TLS_VERSIONS)?
        .with_no_client_auth()
        .with_single_cert(chain, key)?;
    config.alpn_protocols = protocols.iter().map(|name| name.as_bytes().to_vec()).collect();
    Ok(Arc::new(config))
}

/// Settings that serve the current certificate of `serving`, but only to clients with a certificate of an authority in
/// the PEM bundle `authorities`.
///
/// # Errors
/// The bundle has no usable certificate.
pub fn require_client_certificates(
    serving: RustlsConfig,
    authorities: &[u8],
) -> Result<RustlsConfig, TlsError> {
    let provider = Arc::new(ring::default_provider());
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(CertificateDer::pem_slice_iter(authorities).flatten());
    let verifier = WebPkiClientVerifier::builder_with_provider(roots.into(), provider.clone()).build();
    let protocols = serving.get_inner().alpn_protocols.clone();
    let mut config = ServerConfig::builder_with_provider(provider)
        .with_protocol_versions(TLS_VERSIONS)?
        .with_client_cert_verifier(verifier.map_err(|_| TlsError::ClientAuthority)?)
        .with_cert_resolver(Arc::new(CurrentCertificate(serving)));
    config.alpn_protocols = protocols;
    Ok(RustlsConfig::from_config(Arc::new(config)))
}

/// Follows the reloads of other settings.
#[derive(Debug)]
struct CurrentCertificate(RustlsConfig);

impl ResolvesServerCert for CurrentCertificate {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        self.0.get_inner().cert_resolver.resolve(hello)
    }
}

/// An HTTPS server that is started with [`Server::serve`].
///
/// When `shutdown` resolves it accepts no more connections, and closes those that are still busy after `grace`.
///
/// # Panics
/// Outside of a tokio runtime.
pub fn server(
    listener: TcpListener,
    certificate: RustlsConfig,
    grace: Duration,
    shutdown: impl Future<Output = ()> + Send + 'static,
) -> Server<SocketAddr, RustlsAcceptor> {
    let handle = Handle::new();
    let server = Server::from_listener(listener)
        .acceptor(RustlsAcceptor::new(certificate))
        .handle(handle.clone())
        .first_request_timeout(FIRST_REQUEST_TIMEOUT);
    tokio::spawn(async move {
        shutdown.await;
        handle.graceful_shutdown(Some(grace));
    });
    server
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, KeyPair};

    use super::*;

    fn write(files: &Files, name: &str) {
        let key = KeyPair::generate().unwrap();
        let params = CertificateParams::new(vec![name.to_owned()]).unwrap();
        std::fs::write(&files.cert, params.self_signed(&key).unwrap().pem()).unwrap();
        std::fs::write(&files.key, key.serialize_pem()).unwrap();
    }

    #[tokio::test]
    async fn reloads_a_new_certificate_and_keeps_the_old_when_it_is_broken() {
        let directory = tempfile::tempdir().unwrap();
        let files = Files::in_directory(directory.path());
        assert!(matches!(
            load(files.clone(), HTTP1).await,
            Err(TlsError::Read { .. })
        ));
        write(&files, "first");
        let mut current = files.read().await.unwrap();
        let serving = load(files.clone(), HTTP1).await.unwrap();
        let first = serving.get_inner();
        let mut reload = async || reload_if_changed(&serving, &files, HTTP1, &mut current).await;
        assert!(!reload().await.unwrap());
        write(&files, "second");
        assert!(reload().await.unwrap());
        let second = serving.get_inner();
        assert!(!Arc::ptr_eq(&first, &second));
        assert_eq!(second.alpn_protocols, [b"http/1.1"]);
        std::fs::write(&files.cert, "rubbish").unwrap();
        assert!(reload().await.is_err());
        assert!(Arc::ptr_eq(&second, &serving.get_inner()));
    }
}
