//! Proxies before the real server: one cuts connections, the other removes conditions from requests.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use axum::body::Body;
use axum::extract::{Request, State};
use axum::response::Response;
use object_store::aws::{AwsAuthorizer, AwsCredential};
use object_store::client::HttpRequestBody;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use super::*;

/// Forwards connections and cuts some of them.
pub struct CuttingProxy {
    pub endpoint: String,
    /// Bytes sent to the server over all connections.
    pub sent: Arc<AtomicU64>,
    /// Connections that were cut.
    pub cut: Arc<AtomicU64>,
}

impl CuttingProxy {
    /// After `after` bytes, cuts `times` connections: the current one and those that follow.
    pub async fn start(after: u64, times: u64) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let endpoint = format!("https://{}", listener.local_addr().unwrap());
        let (sent, cut) = (Arc::new(AtomicU64::new(0)), Arc::new(AtomicU64::new(0)));
        let counters = (Arc::clone(&sent), Arc::clone(&cut));
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                let (sent, cut) = counters.clone();
                tokio::spawn(async move {
                    let target = env("S3_ENDPOINT").replace("https://", "");
                    let server = TcpStream::connect(target).await.unwrap();
                    let (mut from_client, mut to_client) = client.into_split();
                    let (mut from_server, mut to_server) = server.into_split();
                    let back = tokio::spawn(async move {
                        let _ = tokio::io::copy(&mut from_server, &mut to_client).await;
                    });
                    let mut buffer = vec![0; 64 * 1024];
                    while let Ok(n @ 1..) = from_client.read(&mut buffer).await {
                        let before = sent.fetch_add(n as u64, Ordering::Relaxed);
                        if before + n as u64 > after && cut.load(Ordering::Relaxed) < times {
                            cut.fetch_add(1, Ordering::Relaxed);
                            back.abort();
                            return;
                        }
                        if to_server.write_all(&buffer[..n]).await.is_err() {
                            return;
                        }
                    }
                    let _ = to_server.shutdown().await;
                    let _ = back.await;
                });
            }
        });
        Self { endpoint, sent, cut }
    }
}

/// Which requests lose their condition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unconditional {
    /// All of them.
    Everywhere,
    /// The last request of a multipart upload.
    OnCompletion,
}

#[derive(Clone)]
struct Proxy {
    unconditional: Unconditional,
    web: reqwest::Client,
    credential: Arc<AwsCredential>,
}

/// A store that ignores conditions: the proxy removes them and signs the requests again, with the runner's credential.
pub async fn ignoring_conditions(unconditional: Unconditional) -> Store {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let endpoint = format!("http://{}", listener.local_addr().unwrap());
    let read = |name| std::fs::read_to_string(credentials_of("runner").join(name)).unwrap();
    let proxy = Proxy {
        unconditional,
        web: web(),
        credential: Arc::new(AwsCredential {
            key_id: read("access-key-id"),
            secret_key: read("secret-access-key"),
            token: None,
        }),
    };
    let app = axum::Router::new().fallback(forward).with_state(proxy);
    tokio::spawn(async move { axum::serve(listener, app).await });
    let config = S3Config {
        endpoint,
        allow_http: true,
        ca_pem: None,
        ..s3_config()
    };
    s3_store(config, credentials_of("runner"))
}

async fn forward(State(proxy): State<Proxy>, request: Request) -> Response {
    use sha2::Digest;
    let (parts, body) = request.into_parts();
    let body = axum::body::to_bytes(body, usize::MAX).await.unwrap();
    let url = format!("{}{}", env("S3_ENDPOINT"), parts.uri);
    let mut again = http::Request::builder().method(parts.method.clone()).uri(&url);
    for (name, value) in &parts.headers {
        let completes = parts.method == "POST" && url.contains("uploadId=");
        let dropped =
            name == "if-none-match" && (proxy.unconditional == Unconditional::Everywhere || completes);
        let signed_again =
            ["authorization", "host", "x-amz-date", "x-amz-content-sha256"].contains(&name.as_str());
        if !signed_again && !dropped {
            again = again.header(name, value);
        }
    }
    let digest = sha2::Sha256::digest(&body);
    let mut again = again.body(HttpRequestBody::empty()).unwrap();
    AwsAuthorizer::new(&proxy.credential, "s3", &env("S3_REGION"))
        .try_authorize(&mut again, Some(&digest))
        .unwrap();
    let answer = proxy
        .web
        .request(parts.method, &url)
        .headers(again.headers().clone())
        .body(body)
        .send()
        .await
        .unwrap();
    let mut response = Response::builder().status(answer.status());
    for (name, value) in answer.headers() {
        if name != "transfer-encoding" && name != "content-length" {
            response = response.header(name, value);
        }
    }
    response.body(Body::from(answer.bytes().await.unwrap())).unwrap()
}
