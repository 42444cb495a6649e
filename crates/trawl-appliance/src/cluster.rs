//! Why a node is not in its cluster. k3s only logs that and retries, so this asks the server as k3s does.

use std::error::Error;
use std::time::Duration;

use reqwest::{Certificate, Client, ClientBuilder, StatusCode};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use sha2::{Digest, Sha256};
use trawl_artifact::verify::hex;

use crate::token::{Credential, Token};

const TIMEOUT: Duration = Duration::from_secs(10);
const MAX_BUNDLE_BYTES: usize = 65_536;

/// What a k3s server has answered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Server {
    Unreachable(String),
    /// It has no `/cacerts`.
    NotK3s,
    /// Its CA is not the one that the token names.
    OtherCluster,
    TokenRefused,
    /// It does not refuse the token, or was not asked.
    Reachable,
}

/// k3s starts it only after the server has accepted the node.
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

/// Sends `token` only to a server that k3s would send it to.
pub async fn probe(server: &str, token: Option<Token<'_>>) -> Server {
    request(server.trim_end_matches('/'), token)
        .await
        .unwrap_or_else(|error| {
            let causes = std::iter::successors(Some(&error as &dyn Error), |&error| error.source());
            match (error.is_timeout(), causes.last()) {
                (false, Some(cause)) => Server::Unreachable(cause.to_string()),
                _ => Server::Unreachable("timed out".into()),
            }
        })
}

async fn request(server: &str, token: Option<Token<'_>>) -> reqwest::Result<Server> {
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
        return Ok(Server::NotK3s);
    }
    let Some(token) = token else {
        return Ok(Server::Reachable);
    };
    // The hash is that of the file, or with several certificates that of the root.
    let is_named = |bytes: &[u8]| {
        token
            .ca_hash
            .is_none_or(|hash| hash == hex(&Sha256::digest(bytes)))
    };
    authorities.retain(|certificate| is_named(&bundle) || is_named(certificate));
    if authorities.is_empty() {
        return Ok(Server::OtherCluster);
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
        StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => Server::TokenRefused,
        _ => Server::Reachable,
    })
}

fn client() -> ClientBuilder {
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
        format!("K10{}::server:{password}", hex(&Sha256::digest(hashed)))
    }

    #[tokio::test]
    async fn tells_a_wrong_token_from_another_cluster_and_no_cluster() {
        let (url, bundle) = serve("OWN").await;
        for (text, wanted) in [
            (token(&bundle, "right"), Server::Reachable),
            ("right".into(), Server::Reachable),
            (token(&bundle, "wrong"), Server::TokenRefused),
            (token("other", "right"), Server::OtherCluster),
        ] {
            assert_eq!(probe(&url, Token::parse(&text)).await, wanted, "{text}");
        }
        assert_eq!(probe(&serve("<html>").await.0, None).await, Server::NotK3s);
        assert!(
            matches!(probe("https://127.0.0.1:1", None).await, Server::Unreachable(why) if why.contains("refused"))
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
            let found = probe(&serve(&bundle).await.0, Token::parse(&text)).await;
            assert!(
                matches!(&found, Server::Unreachable(why) if why.contains("certificate")),
                "{found:?}"
            );
        }
    }
}
