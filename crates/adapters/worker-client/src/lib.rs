//! The client with which sensors and runners call the worker.
#![forbid(unsafe_code)]

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context as _;
use reqwest::{Certificate, Client, StatusCode};
use serde::de::DeserializeOwned;
use trawl_config::volumes::{WORKER_ADDRESS, WORKER_CA, WORKER_TOKEN};

/// The name in the worker's certificate.
const SERVER_NAME: &str = "trawl-worker";
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);
/// The Service gives each connection to any replica, and only one of them leads.
const ATTEMPTS: u32 = 10;
const ATTEMPT_INTERVAL: Duration = Duration::from_millis(20);

/// A response of the worker that is no success.
#[derive(Debug)]
pub struct Refused {
    pub status: StatusCode,
    pub text: String,
}

impl std::fmt::Display for Refused {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}: {}", self.status, self.text)
    }
}

/// Whether an error of [`WorkerClient::post`] comes from a worker that runs, but is slow or waits for the API server.
pub fn is_overload(error: &anyhow::Error) -> bool {
    let is_busy = |refused: &Refused| {
        matches!(
            refused.status,
            StatusCode::SERVICE_UNAVAILABLE | StatusCode::TOO_MANY_REQUESTS
        )
    };
    let is_slow = |error: &reqwest::Error| error.is_timeout() && !error.is_connect();
    error.downcast_ref().is_some_and(is_busy) || error.downcast_ref().is_some_and(is_slow)
}

pub struct WorkerClient {
    /// Contains the worker's address, its CA and the token. The kubelet renews these files.
    directory: PathBuf,
    timeout: Duration,
    connection: Option<Connection>,
}

/// A client, with the address and the CA bundle that it was built for.
struct Connection {
    address: SocketAddr,
    ca: String,
    client: Client,
}

impl WorkerClient {
    pub fn new(directory: &Path) -> Self {
        Self {
            directory: directory.into(),
            timeout: REQUEST_TIMEOUT,
            connection: None,
        }
    }

    pub fn with_timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }

    /// Posts to the replica that leads, and parses its answer.
    pub async fn post<T: DeserializeOwned>(&mut self, path: &str, body: &[u8]) -> anyhow::Result<T> {
        let read = |name| {
            fs::read_to_string(self.directory.join(name))
                .ok()
                .context("the operator has not written the ConfigMap trawl-worker")
        };
        let address: SocketAddr = read(WORKER_ADDRESS)?.parse()?;
        let ca = read(WORKER_CA)?;
        let token = read(WORKER_TOKEN)?;
        let mut attempt = 1;
        loop {
            // Taken out, so that a connection that failed is not used again.
            let client = match self.connection.take() {
                Some(old) if old.address == address && old.ca == ca => old.client,
                _ => build_client(address, &ca)?,
            };
            let request = client.post(format!("https://{SERVER_NAME}:{}{path}", address.port()));
            let response = request
                .timeout(self.timeout)
                .bearer_auth(token.trim())
                .body(body.to_vec())
                .send()
                .await?;
            let status = response.status();
            if attempt == ATTEMPTS
                || !matches!(
                    status,
                    StatusCode::MISDIRECTED_REQUEST | StatusCode::TOO_MANY_REQUESTS
                )
            {
                if !status.is_success() {
                    let text = response.text().await?;
                    return Err(anyhow::Error::msg(Refused { status, text }));
                }
                let answer = response.json().await?;
                self.connection = Some(Connection { address, ca, client });
                return Ok(answer);
            }
            attempt += 1;
            tokio::time::sleep(ATTEMPT_INTERVAL).await;
        }
    }
}

fn build_client(address: SocketAddr, ca: &str) -> reqwest::Result<Client> {
    let _ = rustls::crypto::ring::default_provider().install_default();
    Client::builder()
        .tls_certs_only(Certificate::from_pem_bundle(ca.as_bytes())?)
        .resolve(SERVER_NAME, address)
        .no_proxy()
        .redirect(reqwest::redirect::Policy::none())
        .connect_timeout(CONNECT_TIMEOUT)
        .build()
}
