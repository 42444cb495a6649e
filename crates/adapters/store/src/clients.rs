//! The HTTP clients for a bucket: whom they trust, their proxy, and their time limits.

use std::time::Duration;

use async_trait::async_trait;
use futures::StreamExt;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
};
use object_store::{Certificate, ClientOptions};
use trawl_config::store::S3Config;

use crate::StoreError;
use crate::refusal::Refusal;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a connection may make no progress, neither with the request body nor with the response.
pub(crate) const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// How much of an error response is read, in bytes.
const MAX_ERROR_BYTES: usize = 64 * 1024;

/// The client for the requests that this crate signs. It has no time limit, because an upload may take long.
pub(crate) fn for_requests(config: &S3Config) -> Result<reqwest::Client, StoreError> {
    builder(config)?.build().map_err(|_| bad_bundle())
}

/// The options of the client that asks for temporary credentials. It does not use the proxy.
pub(crate) fn for_credentials(config: &S3Config) -> Result<ClientOptions, StoreError> {
    let mut options = ClientOptions::new()
        .with_connect_timeout(CONNECT_TIMEOUT)
        .with_timeout_disabled()
        .with_read_timeout(IDLE_TIMEOUT);
    if let Some(pem) = &config.ca_pem {
        options = options.with_no_system_certificates(true);
        for root in Certificate::from_pem_bundle(pem.as_bytes()).map_err(|_| bad_bundle())? {
            options = options.with_root_certificate(root);
        }
    }
    Ok(options)
}

/// The client with which object_store reads objects. Its errors carry a [`Refusal`], because object_store's own have
/// neither the code nor the headers of the response.
#[derive(Clone, Debug)]
pub(crate) struct ReadClient {
    web: reqwest::Client,
    region: String,
}

impl ReadClient {
    pub(crate) fn new(config: &S3Config) -> Result<Self, StoreError> {
        let web = builder(config)?.read_timeout(IDLE_TIMEOUT).build();
        Ok(Self {
            web: web.map_err(|_| bad_bundle())?,
            region: config.region.clone(),
        })
    }
}

impl HttpConnector for ReadClient {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

#[async_trait]
impl HttpService for ReadClient {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let response = self.web.call(request).await?;
        if response.status().is_success() {
            return Ok(response);
        }
        let (head, body) = response.into_parts();
        let (mut chunks, mut body) = (body.bytes_stream(), vec![]);
        while body.len() < MAX_ERROR_BYTES
            && let Some(chunk) = chunks.next().await
        {
            body.extend_from_slice(&chunk?);
        }
        let refusal = Refusal::new(head.status, &head.headers, &body, &self.region);
        // object_store retries the first kind, and not the second.
        let kind = match refusal.is_transient() {
            true => HttpErrorKind::Request,
            false => HttpErrorKind::Unknown,
        };
        Err(HttpError::new(kind, refusal))
    }
}

fn builder(config: &S3Config) -> Result<reqwest::ClientBuilder, StoreError> {
    let mut builder = reqwest::Client::builder()
        .user_agent(concat!("trawl/", env!("CARGO_PKG_VERSION")))
        .http1_only()
        .no_gzip()
        .connect_timeout(CONNECT_TIMEOUT)
        .redirect(reqwest::redirect::Policy::none())
        .https_only(!config.allow_http);
    if let Some(pem) = &config.ca_pem {
        let roots = reqwest::Certificate::from_pem_bundle(pem.as_bytes());
        builder = builder.tls_certs_only(roots.map_err(|_| bad_bundle())?);
    }
    if let Some(proxy) = &config.proxy {
        builder = builder.proxy(reqwest::Proxy::all(proxy).map_err(|_| StoreError::Invalid {
            what: "store.backend.s3.proxy".into(),
            problem: "must be http://HOST:PORT".into(),
        })?);
    }
    Ok(builder)
}

fn bad_bundle() -> StoreError {
    StoreError::Invalid {
        what: "store.backend.s3.caPem".into(),
        problem: "is not a PEM bundle of certificates".into(),
    }
}
