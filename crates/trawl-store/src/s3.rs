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
use object_store::{BackoffConfig, Certificate, ClientOptions, ObjectStore, RetryConfig};
use sha2::{Digest, Sha256};
use tokio::sync::OnceCell;
use trawl_config::store::S3Config;

use crate::upload::Source;
use crate::{Key, ObjectInfo, StoreError, credentials, error};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a connection may make no progress, neither with the request body nor with the response.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// Pause after the first piece of a repeated upload, in which a server that refuses it can respond.
const BODY_DELAY: Duration = Duration::from_secs(2);
/// Attempts to create an object while another upload of it is running (409).
const CONFLICT_ATTEMPTS: u32 = 6;
/// Largest response that is read, in bytes. A page of 1000 entries needs less than a tenth.
pub(crate) const MAX_RESPONSE: usize = 8 * 1024 * 1024;
/// Time limit of a request without a file.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);
/// Delays before the retries of a request whose connection broke.
const RECONNECT_DELAYS: [Duration; 2] = [Duration::from_millis(50), Duration::from_millis(500)];

pub(crate) struct S3 {
    objects: AmazonS3,
    web: reqwest::Client,
    region: String,
    /// `scheme://host[/bucket]`, without trailing slash.
    base: String,
    /// Cached results of the module `check`.
    pub(crate) conditional_put: OnceCell<()>,
    pub(crate) conditional_multipart: OnceCell<bool>,
}

/// A complete response.
pub(crate) struct Response {
    pub(crate) status: StatusCode,
    pub(crate) headers: HeaderMap,
    pub(crate) body: Vec<u8>,
}

impl Response {
    /// Whether the body is an error with this code.
    pub(crate) fn has_code(&self, code: &str) -> bool {
        let code = format!("<Code>{code}</Code>");
        self.body.windows(code.len()).any(|w| w == code.as_bytes())
    }

    pub(crate) fn text(&self) -> std::borrow::Cow<'_, str> {
        String::from_utf8_lossy(&self.body)
    }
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
        let mut builder = AmazonS3Builder::new()
            .with_endpoint(if config.path_style {
                config.endpoint.trim_end_matches('/')
            } else {
                &base
            })
            .with_bucket_name(&config.bucket)
            .with_region(&config.region)
            .with_virtual_hosted_style_request(!config.path_style)
            .with_allow_http(config.allow_http)
            .with_disable_bulk_delete(true)
            .with_retry(RetryConfig {
                backoff: BackoffConfig::default(),
                max_retries: 2,
                retry_timeout: Duration::from_secs(15),
            });
        builder = credentials::configure(builder, credentials)?.with_client_options(client_options(config)?);
        let invalid = |what: &str| StoreError::Invalid {
            what: what.into(),
            problem: "cannot build a client".into(),
        };
        Ok(Self {
            objects: builder.build().map_err(|_| invalid("store.backend.s3"))?,
            web: web_client(config).map_err(|_| invalid("store.backend.s3.caPem"))?,
            region: config.region.clone(),
            base,
            conditional_put: OnceCell::new(),
            conditional_multipart: OnceCell::new(),
        })
    }

    pub(crate) fn objects(&self) -> &dyn ObjectStore {
        &self.objects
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
        let mut delay = Duration::from_millis(50);
        for _ in 1..CONFLICT_ATTEMPTS {
            match self.create_once(key, source).await? {
                Some(info) => return Ok(info),
                None => tokio::time::sleep(delay).await,
            }
            delay *= 2;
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
            _ => Err(refusal(key, status, &response.text())),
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
        let send = |delay| self.send(key, query, source, if_absent, (delay, Arc::clone(&sent)));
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
        (delay, sent): (Duration, Arc<AtomicU64>),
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
    /// connection breaks.
    pub(crate) async fn request(
        &self,
        method: Method,
        key: Option<&Key>,
        query: &[(&str, &str)],
        extra: &[(&'static str, &'static str)],
        body: String,
    ) -> Result<Response, StoreError> {
        let url = self.url(key, query)?;
        let digest = (!body.is_empty()).then(|| Sha256::digest(&body));
        let mut delays = RECONNECT_DELAYS.iter().filter(|_| method.is_idempotent());
        loop {
            let mut request = http::Request::builder().method(method.clone()).uri(url.as_str());
            for (name, value) in extra {
                request = request.header(*name, *value);
            }
            let headers = self.sign(request, digest.as_deref()).await?;
            let request = self.web.request(method.clone(), url.clone()).headers(headers);
            let request = request.timeout(REQUEST_TIMEOUT).body(body.clone());
            match request.send().await {
                Ok(response) => return read_response(response).await,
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

fn client_options(config: &S3Config) -> Result<ClientOptions, StoreError> {
    let mut options = ClientOptions::new()
        .with_allow_http(config.allow_http)
        .with_connect_timeout(CONNECT_TIMEOUT)
        .with_timeout_disabled()
        .with_read_timeout(IDLE_TIMEOUT);
    if let Some(pem) = &config.ca_pem {
        let roots = Certificate::from_pem_bundle(pem.as_bytes()).map_err(|_| StoreError::Invalid {
            what: "store.backend.s3.caPem".into(),
            problem: "is not a PEM bundle of certificates".into(),
        })?;
        options = options.with_no_system_certificates(true);
        for root in roots {
            options = options.with_root_certificate(root);
        }
    }
    Ok(options)
}

fn web_client(config: &S3Config) -> reqwest::Result<reqwest::Client> {
    let mut builder = reqwest::Client::builder()
        .http1_only()
        .connect_timeout(CONNECT_TIMEOUT)
        .redirect(reqwest::redirect::Policy::none())
        .https_only(!config.allow_http);
    if let Some(pem) = &config.ca_pem {
        builder = builder.tls_certs_only(reqwest::Certificate::from_pem_bundle(pem.as_bytes())?);
    }
    builder.build()
}

/// Converts the response to a refused upload. Text of the server is never repeated.
pub(crate) fn refusal(key: &Key, status: StatusCode, body: &str) -> StoreError {
    let what = key.as_str().to_owned();
    match status {
        StatusCode::PRECONDITION_FAILED => StoreError::AlreadyExists { key: what },
        StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => StoreError::Denied { what },
        StatusCode::NOT_FOUND => error::no_such_bucket(),
        StatusCode::REQUEST_TIMEOUT | StatusCode::TOO_MANY_REQUESTS => server_error(status),
        // A body that was damaged in transit is worth a retry.
        StatusCode::BAD_REQUEST
            if ["BadDigest", "SHA256Mismatch", "IncompleteBody"]
                .iter()
                .any(|c| body.contains(c)) =>
        {
            StoreError::Unreachable {
                problem: "the upload arrived damaged".into(),
            }
        }
        _ if status.is_server_error() => server_error(status),
        _ => StoreError::Invalid {
            what,
            problem: format!("the store refuses the upload (HTTP {})", status.as_u16()),
        },
    }
}

pub(crate) fn server_error(status: StatusCode) -> StoreError {
    StoreError::Unreachable {
        problem: format!("the server returned HTTP {}", status.as_u16()),
    }
}

fn unreachable(error: &reqwest::Error) -> StoreError {
    let problem = if error.is_connect() {
        "cannot connect; check endpoint, network and TLS trust"
    } else if error.is_timeout() {
        "timed out"
    } else {
        "the connection was lost"
    };
    StoreError::Unreachable {
        problem: problem.into(),
    }
}
