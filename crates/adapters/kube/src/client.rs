//! The client for the API server.

use std::time::Duration;

use http::{Request, Response};
use hyper_util::client::legacy::{self, connect::HttpConnector};
use hyper_util::rt::TokioExecutor;
use kube::client::retry::RetryPolicy;
use kube::client::{Body, ConfigExt};
use kube::{Client, Config};

/// Time for an API server to begin its answer. Admission by several webhooks takes up to half of it.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// Idle time before a TCP keepalive probe, and between two of them. Also keeps entries of NAT tables alive.
const KEEPALIVE: Duration = Duration::from_secs(10);
/// Closes connections whose peer acknowledges neither data nor probes for this long.
#[cfg(target_os = "linux")]
const DEAD_PEER_TIMEOUT: Duration = Duration::from_secs(25);

/// Why there is no client.
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    #[error("no Kubernetes configuration: mount a service account token, or set KUBECONFIG: {0}")]
    Infer(#[from] kube::config::InferConfigError),
    #[error("cannot build a Kubernetes client: {0}")]
    Client(#[from] Box<kube::Error>),
}

/// Makes ring the process's TLS provider, which every client needs. Calling it twice is fine.
pub fn install_crypto() {
    // An error means that a provider is installed already.
    let _ = rustls::crypto::ring::default_provider().install_default();
}

/// A client from the pod's service account or the kubeconfig.
///
/// # Errors
/// There is neither, or it cannot be used.
pub async fn infer() -> Result<Client, ClientError> {
    install_crypto();
    let client = with_keepalive(&Config::infer().await?).map_err(Box::new)?;
    Ok(with_response_timeout(client, RESPONSE_TIMEOUT))
}

/// kube's own client has no setting for TCP keepalive.
fn with_keepalive(config: &Config) -> kube::Result<Client> {
    let mut tcp = HttpConnector::new();
    tcp.enforce_http(false);
    tcp.set_connect_timeout(Some(CONNECT_TIMEOUT));
    tcp.set_keepalive(Some(KEEPALIVE));
    tcp.set_keepalive_interval(Some(KEEPALIVE));
    #[cfg(target_os = "linux")]
    tcp.set_tcp_user_timeout(Some(DEAD_PEER_TIMEOUT));
    let https = config.rustls_https_connector_with_connector(tcp)?;
    let service = tower::ServiceBuilder::new()
        .layer(config.base_uri_layer())
        .retry(RetryPolicy::server_retry())
        .option_layer(config.auth_layer()?)
        .layer(config.extra_headers_layer()?)
        .map_err(tower::BoxError::from)
        .service(legacy::Client::builder(TokioExecutor::new()).build::<_, Body>(https));
    Ok(Client::new(service, &config.default_namespace))
}

/// The same client, whose requests fail when no answer has begun after `longest`: a server that lost its power does
/// not close its connections. A watch may be silent once it has begun.
pub fn with_response_timeout(client: Client, longest: Duration) -> Client {
    let namespace = client.default_namespace().to_owned();
    let service = tower::service_fn(move |request: Request<Body>| {
        let client = client.clone();
        async move {
            let answer = tokio::time::timeout(longest, client.send(request)).await;
            let answer: Response<Body> = answer.map_err(|_| "the API server gave no answer in time")??;
            Ok::<_, tower::BoxError>(answer)
        }
    });
    Client::new(service, namespace)
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::core::v1::ConfigMap;
    use kube::Api;

    use super::*;

    #[tokio::test]
    async fn connections_have_a_keepalive_timer() {
        install_crypto();
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let client = with_keepalive(&Config::new(url.parse().unwrap())).unwrap();
        tokio::spawn(async move { client.apiserver_version().await });
        let (_connection, peer) = listener.accept().await.unwrap();
        let local = format!("0100007F:{:04X}", peer.port());
        // proc_net_tcp(5): the sixth column begins with the pending timer, and 2 is that of keepalive.
        let has_timer = |line: &str| {
            let columns: Vec<_> = line.split_whitespace().collect();
            columns[1] == local && columns[5].starts_with("02:")
        };
        trawl_fixtures::wait::until_true("the connection has a keepalive timer", async || {
            std::fs::read_to_string("/proc/net/tcp")
                .unwrap()
                .lines()
                .any(has_timer)
        })
        .await;
    }

    #[tokio::test]
    async fn a_request_without_an_answer_times_out() {
        let dead = tower::service_fn(|_: Request<Body>| {
            std::future::pending::<Result<Response<Body>, tower::BoxError>>()
        });
        let client = with_response_timeout(Client::new(dead, "default"), Duration::from_millis(20));
        let outcome = Api::<ConfigMap>::default_namespaced(client).get("x").await;
        let error = outcome.unwrap_err().to_string();
        assert!(error.contains("no answer in time"), "{error}");
    }
}
