//! The client for S3 and compatible servers.
//!
//! object_store holds the body of a conditional PUT in memory, and has neither conditional multipart uploads nor the
//! deletion of versions. These requests are made here, signed with the authorizer of object_store. The server checks the
//! signed payload hash; `If-None-Match: *` makes creation atomic.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use futures::{StreamExt, TryStreamExt};
use http::{HeaderMap, Method, StatusCode};
use object_store::aws::{AmazonS3, AmazonS3Builder, AwsAuthorizer};
use object_store::client::HttpRequestBody;
use object_store::signer::{SignedUrlOptions, Signer};
use object_store::{BackoffConfig, ObjectStore, RetryConfig};
use sha2::{Digest, Sha256};
use tokio::sync::OnceCell;
use trawl_config::store::S3Config;
use trawl_util::backoff;

use crate::clients::{self, IDLE_TIMEOUT, ReadClient};
use crate::refusal::Refusal;
use crate::upload::Source;
use crate::{Key, ObjectInfo, StoreError, credentials, error};

/// Pause after the first piece of a repeated upload, in which a server that refuses it can respond.
const BODY_DELAY: Duration = Duration::from_secs(2);
/// Attempts to create an object while another upload of it is running (409).
const CONFLICT_ATTEMPTS: usize = 6;
/// Largest response that is read, in bytes. A page of 1000 entries needs less than a tenth.
pub(crate) const MAX_RESPONSE: usize = 8 * 1024 * 1024;
/// Time limit of a request without a file.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);
/// Delays before the retries of a request without a file.
const RETRY_DELAYS: [Duration; 2] = [Duration::from_millis(50), Duration::from_millis(500)];

pub(crate) struct S3 {
    objects: AmazonS3,
    web: reqwest::Client,
    pub(crate) region: String,
    /// `scheme://host[/bucket]`, without trailing slash.
    base: String,
    /// Cached results of the module `check`.
    pub(crate) conditional_put: OnceCell<()>,
    pub(crate) conditional_multipart: OnceCell<Option<String>>,
}

/// A complete response.
pub(crate) struct Response {
    pub(crate) status: StatusCode,
    pub(crate) headers: HeaderMap,
    pub(crate) body: Vec<u8>,
}

impl std::fmt::Debug for S3 {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("S3")
            .field("base", &self.base)
            .finish_non_exhaustive()
    }
}

impl S3 {
    pub(crate) fn open(config: &S3Config, credentials: &Path) -> Result<Self, StoreError> {
        // Fails when it is installed already, which is fine: every program uses this provider.
        let _ = rustls::crypto::ring::default_provider().install_default();
        let base = base_url(config)?;
        let builder = builder(config)
            .with_endpoint(if config.path_style {
                config.endpoint.trim_end_matches('/')
            } else {
                &base
            })
            .with_virtual_hosted_style_request(!config.path_style)
            .with_credentials(credentials::provider(config, credentials)?)
            .with_http_connector(ReadClient::new(config)?);
        Ok(Self {
            objects: build(builder)?,
            web: clients::for_requests(config)?,
            region: config.region.clone(),
            base,
            conditional_put: OnceCell::new(),
            conditional_multipart: OnceCell::new(),
        })
    }

    pub(crate) fn objects(&self) -> &dyn ObjectStore {
        &self.objects
    }

    /// What is wrong, according to a response that is no success.
    pub(crate) fn refusal(&self, response: &Response) -> Refusal {
        Refusal::new(response.status, &response.headers, &response.body, &self.region)
    }

    /// Converts the response to a refused upload.
    pub(crate) fn upload_error(&self, key: &Key, source: &Source, response: &Response) -> StoreError {
        let refusal = self.refusal(response);
        match refusal.error(key.as_str()) {
            StoreError::Invalid { what, problem }
                if source.locked_until.is_some() && refusal.is_about_lock() =>
            {
                let problem = format!("{problem}; the bucket needs versioning and object lock");
                StoreError::Invalid { what, problem }
            }
            error => error,
        }
    }

    /// Converts the error of a HEAD. Its response has no body, so a GET asks for the code where the status says too little.
    pub(crate) async fn head_error(&self, key: &Key, error: &object_store::Error) -> StoreError {
        let converted = error::from(key, error);
        if error::refusal(error).is_none_or(|refusal| !matches!(refusal.status.as_u16(), 301 | 400)) {
            return converted;
        }
        let first_byte = [("range", "bytes=0-0")];
        match self
            .request(Method::GET, Some(key), &[], &first_byte, String::new())
            .await
        {
            // The GET has no such error, so it has passed.
            Ok(response) if matches!(response.status.as_u16(), 200..300 | 404 | 416) => {
                StoreError::Unreachable {
                    problem: format!("one request failed: {converted}"),
                }
            }
            Ok(response) => self.refusal(&response).error(key.as_str()),
            Err(error) => error,
        }
    }

    fn url(&self, key: Option<&Key>, query: &[(&str, &str)]) -> Result<reqwest::Url, StoreError> {
        let url = match key {
            Some(key) => format!("{}/{}", self.base, key.as_str()),
            None => self.base.clone(),
        };
        let url = match query {
            [] => reqwest::Url::parse(&url),
            query => reqwest::Url::parse_with_params(&url, query),
        };
        url.map_err(|_| cannot_sign())
    }

    pub(crate) async fn presign_get(
        &self,
        key: &Key,
        version: Option<&str>,
        ttl: Duration,
    ) -> Result<String, StoreError> {
        let ttl = ttl.clamp(Duration::from_secs(1), Duration::from_secs(7 * 86_400));
        let options = SignedUrlOptions::new().with_query(version.map(|id| ("versionId", id)));
        let url = self
            .objects
            .signed_url_opts(Method::GET, &key.path(), ttl, &options)
            .await;
        url.map(String::from).map_err(|e| error::from(key, &e))
    }

    pub(crate) async fn create(&self, key: &Key, source: &Source) -> Result<ObjectInfo, StoreError> {
        for delay in backoff(Duration::from_millis(50), Duration::MAX).take(CONFLICT_ATTEMPTS - 1) {
            match self.create_once(key, source).await? {
                Some(info) => return Ok(info),
                None => tokio::time::sleep(delay).await,
            }
        }
        let problem = "other uploads of the same object are under way".into();
        self.create_once(key, source)
            .await?
            .ok_or(StoreError::Unreachable { problem })
    }

    /// `None` when another upload of the same key is running (409). It may still fail.
    async fn create_once(&self, key: &Key, source: &Source) -> Result<Option<ObjectInfo>, StoreError> {
        let response = self.put(key, &[], source, true).await?;
        let status = response.status;
        if status.is_success() {
            return Ok(Some(ObjectInfo {
                key: key.as_str().into(),
                size: source.size,
                etag: header(&response.headers, "etag"),
                version_id: header(&response.headers, "x-amz-version-id"),
            }));
        }
        match status {
            StatusCode::CONFLICT => Ok(None),
            _ => Err(self.upload_error(key, source, &response)),
        }
    }

    /// Sends a PUT with the body `source`.
    pub(crate) async fn put(
        &self,
        key: &Key,
        query: &[(&str, &str)],
        source: &Source,
        if_absent: bool,
    ) -> Result<Response, StoreError> {
        let sent = Arc::new(AtomicU64::new(0));
        let send = |delay| self.send(key, query, source, if_absent, delay, Arc::clone(&sent));
        let mut response = send(Duration::ZERO).await?;
        let broke = response
            .as_ref()
            .is_err_and(|e| !e.is_connect() && !e.is_timeout());
        // A request that was sent completely may have been carried out, which the caller must know.
        if broke && sent.load(Ordering::Relaxed) < source.size {
            // A server that refuses without reading the body closes the connection while the body is being sent, and its
            // response is lost. The pause in the second request lets it arrive.
            response = send(BODY_DELAY).await?;
        }
        read_response(response.map_err(|e| unreachable(&e))?).await
    }

    /// Sends one signed PUT that pauses for `delay` after the first piece of the body, and counts the bytes sent.
    async fn send(
        &self,
        key: &Key,
        query: &[(&str, &str)],
        source: &Source,
        if_absent: bool,
        delay: Duration,
        sent: Arc<AtomicU64>,
    ) -> Result<reqwest::Result<reqwest::Response>, StoreError> {
        let url = self.url(Some(key), query)?;
        let stream = source.stream().await?;
        sent.store(0, Ordering::Relaxed);
        let progress = Arc::clone(&sent);
        let counted = stream.inspect_ok(move |chunk| {
            progress.fetch_add(chunk.len() as u64, Ordering::Relaxed);
        });
        let paced = counted.enumerate().then(move |(index, chunk)| async move {
            if index == 1 {
                tokio::time::sleep(delay).await;
            }
            chunk
        });
        let mut request = http::Request::builder()
            .method(Method::PUT)
            .uri(url.as_str())
            .header("content-length", source.size)
            .header("x-amz-checksum-sha256", STANDARD.encode(source.sha256))
            .header("x-amz-sdk-checksum-algorithm", "SHA256");
        if if_absent {
            request = request.header("if-none-match", "*");
        }
        if let Some(until) = source.locked_until {
            request = request
                .header("x-amz-object-lock-mode", "COMPLIANCE")
                .header("x-amz-object-lock-retain-until-date", to_the_second(until));
        }
        let headers = self.sign(request, Some(&source.sha256)).await?;
        let body = reqwest::Body::wrap_stream(paced);
        tokio::select! {
            response = self.web.put(url).headers(headers).body(body).send() => Ok(response),
            () = stalled(&sent) => Err(timed_out()),
        }
    }

    /// Sends a signed request without a file, for the bucket or for `key`. Idempotent requests are retried when the
    /// connection breaks, and a GET also after an error that may pass.
    pub(crate) async fn request(
        &self,
        method: Method,
        key: Option<&Key>,
        query: &[(&str, &str)],
        extra: &[(&str, &str)],
        body: String,
    ) -> Result<Response, StoreError> {
        let url = self.url(key, query)?;
        let digest = (!body.is_empty()).then(|| Sha256::digest(&body));
        let mut delays = RETRY_DELAYS.iter().filter(|_| method.is_idempotent());
        loop {
            let mut request = http::Request::builder().method(method.clone()).uri(url.as_str());
            for (name, value) in extra {
                request = request.header(*name, *value);
            }
            let mut headers = self.sign(request, digest.as_deref()).await?;
            if [Method::POST, Method::PUT].contains(&method) {
                // hyper leaves it out for an empty body, to which a server may respond with 411.
                headers.insert(http::header::CONTENT_LENGTH, body.len().into());
            }
            let request = self.web.request(method.clone(), url.clone()).headers(headers);
            let request = request.timeout(REQUEST_TIMEOUT).body(body.clone());
            match request.send().await {
                Ok(response) => {
                    let response = read_response(response).await?;
                    let may_pass = method == Method::GET
                        && !response.status.is_success()
                        && self.refusal(&response).is_transient();
                    match delays.next() {
                        Some(delay) if may_pass => tokio::time::sleep(*delay).await,
                        _ => return Ok(response),
                    }
                }
                Err(error) => match delays.next() {
                    Some(delay) if !error.is_timeout() => tokio::time::sleep(*delay).await,
                    _ => return Err(unreachable(&error)),
                },
            }
        }
    }

    /// The headers of `request` with its signature. `sha256` is the hash of the body, if it has one.
    async fn sign(
        &self,
        request: http::request::Builder,
        sha256: Option<&[u8]>,
    ) -> Result<HeaderMap, StoreError> {
        let mut request = request
            .body(HttpRequestBody::empty())
            .map_err(|_| cannot_sign())?;
        let credential = self.objects.credentials().get_credential().await;
        let credential = credential.map_err(|error| credentials::unavailable(&error))?;
        AwsAuthorizer::new(&credential, "s3", &self.region)
            .try_authorize(&mut request, sha256)
            .map_err(|_| cannot_sign())?;
        Ok(std::mem::take(request.headers_mut()))
    }
}

pub(crate) fn header(headers: &HeaderMap, name: &str) -> Option<String> {
    Some(headers.get(name)?.to_str().ok()?.to_owned())
}

/// Completes when nothing was sent for [`IDLE_TIMEOUT`].
async fn stalled(sent: &AtomicU64) {
    let (mut before, mut idle) = (0, 0);
    while idle < 6 {
        tokio::time::sleep(IDLE_TIMEOUT / 6).await;
        let now = sent.load(Ordering::Relaxed);
        idle = if now == before { idle + 1 } else { 0 };
        before = now;
    }
}

/// Reads the whole response.
async fn read_response(response: reqwest::Response) -> Result<Response, StoreError> {
    let (status, headers) = (response.status(), response.headers().clone());
    let whole = async {
        let (mut stream, mut body) = (response.bytes_stream(), vec![]);
        while let Some(chunk) = stream.next().await {
            let chunk = chunk.map_err(|e| unreachable(&e))?;
            if body.len() + chunk.len() > MAX_RESPONSE {
                return Err(StoreError::Invalid {
                    what: "store".into(),
                    problem: "sent a response that is too large".into(),
                });
            }
            body.extend_from_slice(&chunk);
        }
        Ok(body)
    };
    let body = tokio::time::timeout(REQUEST_TIMEOUT, whole).await;
    Ok(Response {
        status,
        headers,
        body: body.map_err(|_| timed_out())??,
    })
}

fn timed_out() -> StoreError {
    StoreError::Unreachable {
        problem: "timed out".into(),
    }
}

/// RFC 3339 without fractions of a second, which not every server accepts.
fn to_the_second(time: jiff::Timestamp) -> String {
    time.strftime("%Y-%m-%dT%H:%M:%SZ").to_string()
}

fn cannot_sign() -> StoreError {
    StoreError::Invalid {
        what: "request".into(),
        problem: "cannot be signed".into(),
    }
}

fn base_url(config: &S3Config) -> Result<String, StoreError> {
    let endpoint = config.endpoint.trim_end_matches('/');
    if config.path_style {
        return Ok(format!("{endpoint}/{}", config.bucket));
    }
    let (scheme, host) = endpoint.split_once("://").ok_or_else(|| StoreError::Invalid {
        what: "store.backend.s3.endpoint".into(),
        problem: "must be https://host[:port]".into(),
    })?;
    Ok(format!("{scheme}://{}.{host}", config.bucket))
}

/// The settings that the clients for objects and for temporary credentials share.
pub(crate) fn builder(config: &S3Config) -> AmazonS3Builder {
    AmazonS3Builder::new()
        .with_bucket_name(&config.bucket)
        .with_region(&config.region)
        .with_retry(RetryConfig {
            backoff: BackoffConfig::default(),
            max_retries: 2,
            retry_timeout: Duration::from_secs(15),
        })
}

pub(crate) fn build(builder: AmazonS3Builder) -> Result<AmazonS3, StoreError> {
    builder.build().map_err(|_| StoreError::Invalid {
        what: "store.backend.s3".into(),
        problem: "cannot build a client".into(),
    })
}

fn unreachable(error: &reqwest::Error) -> StoreError {
    let problem = if error.is_connect() {
        error::CANNOT_CONNECT
    } else if error.is_timeout() {
        "timed out"
    } else {
        "the connection was lost"
    };
    StoreError::Unreachable {
        problem: problem.into(),
    }
}
