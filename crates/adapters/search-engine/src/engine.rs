//! The HTTP client of VictoriaLogs.

use std::error::Error as _;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;
use std::{fs, io};

use parking_lot::Mutex;
use reqwest::header::CONTENT_TYPE;
use reqwest::{Certificate, Client, RequestBuilder, Response, StatusCode, Url};
use trawl_search::plan::Found;

use crate::args::{EngineArgs, Tenant};
use crate::misdated_rows::OldDays;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// Bounds the memory of a query. Rows beyond it are cut off.
const MAX_RESPONSE_BYTES: usize = 12 << 20;
/// The text of a refusal can repeat the query twice before it states the cause.
const MAX_REFUSAL_BYTES: usize = 64 << 10;
/// The flags by which an engine refuses a query.
const LIMIT_FLAGS: [&str; 3] = [
    "-search.maxQueryLen",
    "-search.maxQueryTimeRange",
    "-search.maxConcurrentRequests",
];

/// Why the engine gave no result. It repeats no query and no row.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EngineError {
    #[error("the search engine is unreachable: {0}")]
    Unreachable(String),
    #[error("the search engine did not answer within {} s", .0.as_secs())]
    TimedOut(Duration),
    #[error("the search engine is out of disk space; enlarge its volume or shorten its retention")]
    DiskFull,
    #[error("the search engine refused the credentials in the Secret trawl-search ({0})")]
    Credentials(StatusCode),
    #[error(
        "the search engine has too little memory for this search; search a shorter period, or raise its memory limit (search.resources)"
    )]
    OutOfMemory,
    #[error("the search engine has reached its limit {0}; narrow the search, or raise that limit")]
    Limit(&'static str),
    #[error(
        "the search engine or its proxy answered {0}; the engine logs the cause only with -loggerLevel=WARN"
    )]
    Refused(StatusCode),
    #[error("the server does not answer as VictoriaLogs does; check its URL")]
    Malformed,
    #[error("cannot use {file} of the Secret trawl-search: {cause}")]
    Setup { file: &'static str, cause: String },
}

#[derive(Debug)]
pub struct Engine {
    /// With the `ca.crt` that it was built for.
    client: Mutex<Option<CachedClient>>,
    pub(crate) select_url: Url,
    pub(crate) insert_url: Url,
    tenant: Tenant,
    credentials: PathBuf,
    pub(crate) last_receipt: AtomicU64,
    pub(crate) old_days: Arc<OldDays>,
    /// Locked during a query that takes much memory. The engine limits each query, but not their sum.
    pub(crate) large_query: tokio::sync::Mutex<()>,
}

/// A client, and the CA bundle that it was built with.
#[derive(Debug)]
struct CachedClient {
    ca: Option<String>,
    client: Client,
}

impl Engine {
    /// `None` without a URL. It cannot fail: a fault in the Secret must stop neither captures nor downloads.
    pub fn new(args: &EngineArgs) -> Option<Self> {
        let select_url = args.search_url.clone()?;
        Some(Self {
            client: Mutex::new(None),
            insert_url: args.search_insert_url.as_ref().unwrap_or(&select_url).clone(),
            select_url,
            tenant: args.search_tenant,
            credentials: args.search_credentials_dir.clone(),
            last_receipt: AtomicU64::new(0),
            old_days: Arc::default(),
            large_query: tokio::sync::Mutex::new(()),
        })
    }

    fn client(&self) -> Result<Client, EngineError> {
        let ca = read_secret(&self.credentials, "ca.crt")?;
        let mut cached = self.client.lock();
        match &*cached {
            Some(old) if old.ca == ca => Ok(old.client.clone()),
            _ => {
                let client = self.build_client(ca.as_deref());
                let client = client.map_err(|cause| EngineError::Setup {
                    file: "ca.crt",
                    cause,
                })?;
                *cached = Some(CachedClient {
                    ca,
                    client: client.clone(),
                });
                Ok(client)
            }
        }
    }

    fn build_client(&self, ca: Option<&str>) -> Result<Client, String> {
        let builder = Client::builder()
            .no_proxy()
            .redirect(reqwest::redirect::Policy::none())
            .connect_timeout(CONNECT_TIMEOUT);
        let is_plain = [&self.select_url, &self.insert_url]
            .iter()
            .all(|url| url.scheme() == "http");
        let builder = match ca.map(|pem| Certificate::from_pem_bundle(pem.as_bytes())) {
            Some(Ok(bundle)) if !bundle.is_empty() => builder.tls_certs_only(bundle),
            Some(_) => return Err("it has no certificate in PEM".into()),
            // An image may lack the public authorities, which plain HTTP does not need.
            None if is_plain => builder.tls_certs_only([]),
            None => builder,
        };
        builder.build().map_err(|error| root_cause(&error))
    }

    /// Reads the credentials for each request, since they can be rotated.
    pub(crate) fn post(&self, base: &Url, path: &str) -> Result<RequestBuilder, EngineError> {
        let request = self.client()?.post(format!("{base}{path}"));
        let request = request
            .header("AccountID", self.tenant.account)
            .header("ProjectID", self.tenant.project);
        let read = |file| read_secret(&self.credentials, file);
        Ok(match (read("token")?, read("password")?) {
            (Some(token), _) => request.bearer_auth(token),
            (None, Some(password)) => {
                request.basic_auth(read("username")?.unwrap_or("trawl".into()), Some(password))
            }
            (None, None) => request,
        })
    }

    pub(crate) async fn query(&self, logsql: &str, timeout: Duration) -> Result<Found, EngineError> {
        let form = form_urlencoded::Serializer::new(String::new())
            .append_pair("query", logsql)
            // Later than the client, whose timeout is then the one that users read.
            .append_pair("timeout", &format!("{}s", timeout.as_secs() + 1))
            // A cluster may be set to answer without a node that is down.
            .append_pair("allow_partial_response", "false")
            .finish();
        let request = self.post(&self.select_url, "select/logsql/query")?;
        let request = request.header(CONTENT_TYPE, "application/x-www-form-urlencoded");
        let response = send(request.body(form), timeout).await?;
        // The page of a proxy or of another server must not count as an empty result.
        let media_type = response.headers().get(CONTENT_TYPE);
        if !media_type.is_some_and(|media_type| media_type.as_bytes().starts_with(b"application/stream+json"))
        {
            return Err(EngineError::Malformed);
        }
        let mut body = Vec::new();
        read_body(response, &mut body, MAX_RESPONSE_BYTES)
            .await
            .map_err(|error| classify(&error, timeout))?;
        let is_cut = body.len() > MAX_RESPONSE_BYTES;
        if is_cut {
            body.truncate(body.iter().rposition(|byte| *byte == b'\n').unwrap_or(0));
        }
        parse_rows(&body, is_cut)
    }
}

/// Appends the body of a response to `body`, until that has more than `max_bytes`. An error leaves what has arrived.
pub(crate) async fn read_body(
    mut response: Response,
    body: &mut Vec<u8>,
    max_bytes: usize,
) -> reqwest::Result<()> {
    while body.len() <= max_bytes
        && let Some(chunk) = response.chunk().await?
    {
        body.extend_from_slice(&chunk);
    }
    Ok(())
}

fn parse_rows(body: &[u8], is_cut: bool) -> Result<Found, EngineError> {
    // The engine returns bytes as it got them. One row that is no UTF-8 must not fail every search that finds it.
    let text = String::from_utf8_lossy(body);
    let rows: Result<_, _> = text.lines().map(serde_json::from_str).collect();
    Ok(Found {
        rows: rows.map_err(|_| EngineError::Malformed)?,
        is_cut,
        ..Found::default()
    })
}

pub(crate) async fn send(request: RequestBuilder, timeout: Duration) -> Result<Response, EngineError> {
    let response = request.timeout(timeout).send().await;
    let response = response.map_err(|error| classify(&error, timeout))?;
    match response.status() {
        StatusCode::OK => Ok(response),
        status @ (StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN) => Err(EngineError::Credentials(status)),
        status => {
            // A text that breaks off can still name the cause.
            let mut body = Vec::new();
            let _ = read_body(response, &mut body, MAX_REFUSAL_BYTES).await;
            Err(refusal(status, &String::from_utf8_lossy(&body)))
        }
    }
}

/// Only the text tells the cause. It is not passed on, because it quotes queries and rows, and errors are logged.
fn refusal(status: StatusCode, text: &str) -> EngineError {
    // The engine quotes a query in brackets before the cause, or after it as `query=`.
    let without_query = text.split("; query=").next().unwrap_or_default();
    let cause = without_query.rsplit(']').next().unwrap_or_default();
    if status == StatusCode::TOO_MANY_REQUESTS && text.contains("read-only mode") {
        EngineError::DiskFull
    } else if cause.contains("MB of memory") {
        EngineError::OutOfMemory
    } else {
        let flag = LIMIT_FLAGS.into_iter().find(|flag| cause.contains(flag));
        flag.map_or(EngineError::Refused(status), EngineError::Limit)
    }
}

fn classify(error: &reqwest::Error, timeout: Duration) -> EngineError {
    match error.is_timeout() && !error.is_connect() {
        true => EngineError::TimedOut(timeout),
        false => EngineError::Unreachable(root_cause(error)),
    }
}

fn root_cause(error: &reqwest::Error) -> String {
    let causes = std::iter::successors(error.source(), |cause| (*cause).source());
    causes
        .last()
        .map_or_else(|| "the request failed".into(), ToString::to_string)
}

/// `None` for a file that is missing or empty.
fn read_secret(directory: &std::path::Path, file: &'static str) -> Result<Option<String>, EngineError> {
    match fs::read_to_string(directory.join(file)) {
        Ok(text) => Ok(Some(text.trim().to_owned()).filter(|text| !text.is_empty())),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(EngineError::Setup {
            file,
            cause: error.to_string(),
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn refusal_that_breaks_off_keeps_its_cause() {
        use std::io::{BufRead, BufReader, Write};
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        std::thread::spawn(move || {
            let (mut socket, _) = listener.accept().unwrap();
            BufReader::new(&socket)
                .lines()
                .find(|line| line.as_ref().unwrap().is_empty());
            socket
                .write_all(b"HTTP/1.1 429 No\r\nContent-Length: 99\r\n\r\nin read-only mode")
                .unwrap();
        });
        let _ = rustls::crypto::ring::default_provider().install_default();
        let request = Client::builder().no_proxy().build().unwrap().get(url);
        let refusal = send(request, Duration::from_secs(60)).await.unwrap_err();
        assert_eq!(refusal, EngineError::DiskFull);
    }
}
