//! A ledger that commits through the audit sink.

use std::path::{Path, PathBuf};
use std::time::Duration;

use futures::StreamExt as _;
use reqwest::tls::Version;
use reqwest::{Certificate, Client, Identity, RequestBuilder, Response, StatusCode, Url};
use tokio::sync::Mutex;

use super::{HEALTH_PATH, MAX_ENTRY_BYTES, MAX_RECORD_BYTES, RECORDS_PATH};
use crate::{Entry, Ledger, LedgerError, Record, encoding};

/// Shorter than the timeouts of the requests that wait for the commit.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(8);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// Longest error message that is read, in bytes.
const MAX_ERROR_BYTES: usize = 512;

/// A client of the audit sink.
///
/// Reads the files `ca.crt`, `tls.crt` and `tls.key` of its directory for every commit, so that renewed certificates
/// need no restart.
pub struct SinkClient {
    url: Url,
    directory: PathBuf,
    current: Mutex<Option<([u8; 32], Client)>>,
}

impl SinkClient {
    /// A client of the sink at `url` (`https://host:port`), with the certificate in `directory`, which may not exist
    /// yet.
    ///
    /// # Errors
    /// `url` is no https URL.
    pub fn new(url: &str, directory: &Path) -> Result<Self, LedgerError> {
        let url = Url::parse(url).ok().filter(|u| u.scheme() == "https");
        Ok(Self {
            url: url.ok_or_else(|| unavailable("the URL of the audit sink must be https://host:port"))?,
            directory: directory.into(),
            current: Mutex::default(),
        })
    }

    async fn send(
        &self,
        request: impl Fn(&Client, Url) -> RequestBuilder,
        path: &str,
    ) -> Result<Response, LedgerError> {
        let url = self.url.join(path).map_err(|e| unavailable(&e.to_string()))?;
        let response = async {
            let client = self.client().await?;
            let first = request(&client, url.clone()).send().await;
            match first {
                // The stable key makes retries safe, and another operator may respond.
                Err(e) if e.is_connect() || e.is_request() => request(&client, url.clone()).send().await,
                other => other,
            }
            .map_err(|e| unavailable(describe(&e)))
        };
        tokio::time::timeout(REQUEST_TIMEOUT, response)
            .await
            .unwrap_or_else(|_| Err(timed_out()))
    }

    async fn client(&self) -> Result<Client, LedgerError> {
        let read = |name: &'static str| async move {
            let file = tokio::fs::read(self.directory.join(name)).await;
            file.map_err(|e| unavailable(&format!("file {name} of the audit certificate: {}", e.kind())))
        };
        let (ca, mut own, key) = (
            read("ca.crt").await?,
            read("tls.crt").await?,
            read("tls.key").await?,
        );
        own.extend_from_slice(&key);
        let hash = encoding::sha256(&[encoding::sha256(&ca), encoding::sha256(&own)].concat());
        let mut current = self.current.lock().await;
        if let Some((_, client)) = current.as_ref().filter(|(known, _)| *known == hash) {
            return Ok(client.clone());
        }
        let built = || -> reqwest::Result<Client> {
            Client::builder()
                .tls_certs_only(Certificate::from_pem_bundle(&ca)?)
                .identity(Identity::from_pem(&own)?)
                .tls_version_min(Version::TLS_1_3)
                .https_only(true)
                .no_proxy()
                .redirect(reqwest::redirect::Policy::none())
                .connect_timeout(CONNECT_TIMEOUT)
                .build()
        };
        let client = built().map_err(|_| unavailable("the audit certificate cannot be used"))?;
        *current = Some((hash, client.clone()));
        Ok(client)
    }
}

#[async_trait::async_trait]
impl Ledger for SinkClient {
    async fn commit(&self, entry: Entry) -> Result<Record, LedgerError> {
        let entry = encoding::normalize(entry);
        let body = serde_json::to_vec(&entry).map_err(|e| unavailable(&e.to_string()))?;
        if body.len() > MAX_ENTRY_BYTES {
            return Err(unavailable("the entry is larger than 64 KiB"));
        }
        let send = |client: &Client, url| client.post(url).body(body.clone());
        let response = self.send(send, RECORDS_PATH).await?;
        let status = response.status();
        match status {
            StatusCode::OK => {}
            StatusCode::CONFLICT => return Err(LedgerError::Conflict),
            _ => return Err(rejected(response).await),
        }
        let body = read_body(response, MAX_RECORD_BYTES).await?;
        let record = encoding::parse_record(&body).map_err(|e| unavailable(&e))?;
        // Only a record of this entry proves that it was committed.
        if !encoding::is_same_content(&record.entry, &entry) {
            return Err(unavailable("the audit sink returned another record"));
        }
        Ok(record)
    }

    async fn health(&self) -> Result<(), LedgerError> {
        let response = self.send(Client::get, HEALTH_PATH).await?;
        match response.status() {
            StatusCode::OK => Ok(()),
            _ => Err(rejected(response).await),
        }
    }
}

async fn rejected(response: Response) -> LedgerError {
    let status = response.status().as_u16();
    let message = read_body(response, MAX_ERROR_BYTES).await.unwrap_or_default();
    unavailable(&format!("HTTP {status}: {}", String::from_utf8_lossy(&message)))
}

/// Reads the body, which may have at most `limit` bytes.
async fn read_body(response: Response, limit: usize) -> Result<Vec<u8>, LedgerError> {
    let read = async {
        let (mut stream, mut body) = (response.bytes_stream(), Vec::new());
        while let Some(chunk) = stream.next().await {
            let chunk = chunk.map_err(|e| unavailable(describe(&e)))?;
            if body.len() + chunk.len() > limit {
                return Err(unavailable("the response of the audit sink is too long"));
            }
            body.extend_from_slice(&chunk);
        }
        Ok(body)
    };
    tokio::time::timeout(REQUEST_TIMEOUT, read)
        .await
        .unwrap_or_else(|_| Err(timed_out()))
}

/// Names the failed step without the URL and the details that reqwest adds.
fn describe(error: &reqwest::Error) -> &'static str {
    if error.is_connect() {
        "cannot connect to the audit sink; check the network and the certificates"
    } else {
        "the connection to the audit sink was lost"
    }
}

fn timed_out() -> LedgerError {
    unavailable("the request to the audit sink timed out")
}

fn unavailable(why: &str) -> LedgerError {
    LedgerError::Unavailable(why.into())
}
