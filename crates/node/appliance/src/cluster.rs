//! Why a node is not in its cluster. k3s only logs that and retries, so this asks the server as k3s does.

use std::error::Error;
use std::time::Duration;

use reqwest::{Certificate, Client, ClientBuilder, StatusCode};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use sha2::{Digest, Sha256};

use crate::token::{Credential, Token};

const TIMEOUT: Duration = Duration::from_secs(10);
const MAX_BUNDLE_BYTES: usize = 65_536;

/// What a k3s server has answered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ProbeResult {
    Unreachable(String),
    /// It has no `/cacerts`.
    NotK3s,
    /// Its CA is not the one that the token names.
    OtherCluster,
    TokenRefused,
    /// It does not refuse the token, or was not asked.
    Reachable,
}

/// Whether the kubelet answers. k3s starts it only after the server has accepted the node.
pub async fn is_kubelet_healthy() -> bool {
    let request = async {
        client()
            .build()?
            .get("http://127.0.0.1:10248/healthz")
            .send()
            .await
    };
    request.await.is_ok_and(|response| response.status().is_success())
}

/// Sends `token` only to a server that k3s would send it to. A node that has joined has certificates, and its token may expire.
pub async fn probe(server: &str, token: Token<'_>, has_joined: bool) -> ProbeResult {
    try_probe(server.trim_end_matches('/'), token, has_joined)
        .await
        .unwrap_or_else(|error| {
            let causes = std::iter::successors(Some(&error as &dyn Error), |&error| error.source());
            match (error.is_timeout(), causes.last()) {
                (false, Some(cause)) => ProbeResult::Unreachable(cause.to_string()),
                _ => ProbeResult::Unreachable("timed out".into()),
            }
        })
}

async fn try_probe(server: &str, token: Token<'_>, has_joined: bool) -> reqwest::Result<ProbeResult> {
    let anonymous = client().tls_danger_accept_invalid_certs(true).build()?;
    let mut response = anonymous.get(format!("{server}/cacerts")).send().await?;
    let mut bundle = Vec::new();
    while bundle.len() < MAX_BUNDLE_BYTES
        && let Some(piece) = response.chunk().await?
    {
        bundle.extend(piece);
    }
    let mut authorities = Vec::from_iter(CertificateDer::pem_slice_iter(&bundle).flatten());
    if authorities.is_empty() {
        return Ok(ProbeResult::NotK3s);
    }
    // The hash is that of the file, or with several certificates that of the root.
    let has_hash = |bytes: &[u8]| {
        token
            .ca_hash
            .is_none_or(|hash| hash == hex::encode(Sha256::digest(bytes)))
    };
    authorities.retain(|certificate| has_hash(&bundle) || has_hash(certificate));
    if authorities.is_empty() {
        return Ok(ProbeResult::OtherCluster);
    }
    if has_joined {
        return Ok(ProbeResult::Reachable);
    }
    let trusted: Vec<_> = authorities
        .iter()
        .map(|der| Certificate::from_der(der))
        .collect::<Result<_, _>>()?;
    let request = client()
        .tls_certs_only(trusted)
        .build()?
        .get(format!("{server}/v1-k3s/readyz"));
    let request = match token.credential {
        Credential::Bootstrap(token) => request.bearer_auth(token),
        Credential::Password(password) => request.basic_auth("node", Some(password)),
    };
    Ok(match request.send().await?.status() {
        StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => ProbeResult::TokenRefused,
        _ => ProbeResult::Reachable,
    })
}

/// Trusts no CA, and uses no proxy.
pub fn client() -> ClientBuilder {
    Client::builder()
        .timeout(TIMEOUT)
        .no_proxy()
        .redirect(reqwest::redirect::Policy::none())
        .tls_certs_only([])
}

#[cfg(test)]
mod tests {
    use axum::Router;
    use axum::http::HeaderMap;
    use axum::routing::get;
    use axum_server::tls_rustls::RustlsConfig;

    use super::*;

    /// Serves `bundle`, in which OWN stands for its certificate, and accepts the password `right`. Returns URL and bundle.
    async fn serve(bundle: &str) -> (String, String) {
        let _ = rustls::crypto::ring::default_provider().install_default();
        let own = rcgen::generate_simple_self_signed(["127.0.0.1".into()]).expect("certificate");
        let bundle = bundle.replace("OWN", &own.cert.pem());
        let tls = RustlsConfig::from_pem(own.cert.pem().into(), own.signing_key.serialize_pem().into()).await;
        let readyz = async |headers: HeaderMap| match headers["authorization"] == "Basic bm9kZTpyaWdodA==" {
            true => StatusCode::OK,
            false => StatusCode::UNAUTHORIZED,
        };
        let routes = Router::new()
            .route("/cacerts", get(bundle.clone()))
            .route("/v1-k3s/readyz", get(readyz));
        let handle = axum_server::Handle::new();
        let server =
            axum_server::bind_rustls(std::net::SocketAddr::from(([127, 0, 0, 1], 0)), tls.expect("TLS"))
                .handle(handle.clone());
        tokio::spawn(server.serve(routes.into_make_service()));
        (
            format!("https://{}", handle.listening().await.expect("address")),
            bundle,
        )
    }

    fn token(hashed: impl AsRef<[u8]>, password: &str) -> String {
        format!("K10{}::server:{password}", hex::encode(Sha256::digest(hashed)))
    }

    async fn join(server: &str, token: &str) -> ProbeResult {
        probe(server, Token::parse(token).expect("token"), false).await
    }

    #[tokio::test]
    async fn joined_node_needs_no_valid_token_but_the_same_cluster() {
        let (url, bundle) = serve("OWN").await;
        for (hashed, wanted) in [
            (&*bundle, ProbeResult::Reachable),
            ("other", ProbeResult::OtherCluster),
        ] {
            let expired = token(hashed, "expired");
            assert_eq!(
                probe(&url, Token::parse(&expired).expect("token"), true).await,
                wanted
            );
        }
    }

    #[tokio::test]
    async fn tells_a_wrong_token_from_another_cluster_and_no_cluster() {
        let (url, bundle) = serve("OWN").await;
        for (text, wanted) in [
            (token(&bundle, "right"), ProbeResult::Reachable),
            ("right".into(), ProbeResult::Reachable),
            (token(&bundle, "wrong"), ProbeResult::TokenRefused),
            (token("other", "right"), ProbeResult::OtherCluster),
        ] {
            assert_eq!(join(&url, &text).await, wanted, "{text}");
        }
        assert_eq!(join(&serve("<html>").await.0, "a").await, ProbeResult::NotK3s);
        assert!(
            matches!(join("https://127.0.0.1:1", "a").await, ProbeResult::Unreachable(why) if why.contains("refused"))
        );
    }

    #[tokio::test]
    async fn token_is_not_sent_to_a_server_with_a_copied_authority() {
        let (_, real) = serve("OWN").await;
        let root = CertificateDer::from_pem_slice(real.as_bytes()).expect("PEM");
        for (bundle, text) in [
            (real.clone(), token(&real, "right")),
            (format!("OWN{real}"), token(&root, "right")),
        ] {
            let found = join(&serve(&bundle).await.0, &text).await;
            assert!(
                matches!(&found, ProbeResult::Unreachable(why) if why.contains("certificate")),
                "{found:?}"
            );
        }
    }
}
