//! A TLS proxy in front of an HTTP server: forwards requests unless a rule interferes.

use std::io::Error;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, Result};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::Bytes;
use http::request::Parts;
use http::{Request, Response};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::{TlsAcceptor, TlsConnector};

use super::falsify::{Body, answer, damage, nothing, refusal, whole};
use super::rule::{Action, Rule, Rules, Side, Verdict};

/// Bodies up to here are read before a rule is looked for, so that one may ask for their content.
const LOOK_INTO: u64 = 1 << 20;

/// Who sends a request.
pub type Caller = fn(&Parts) -> String;

/// The server behind.
pub struct Upstream {
    pub address: SocketAddr,
    pub tls: Arc<rustls::ClientConfig>,
    /// Whether it speaks S3, for the words of a refusal.
    pub s3: bool,
}

impl Upstream {
    /// A server whose certificate `ca` (PEM) has signed.
    pub fn new(address: SocketAddr, ca: &Path, s3: bool) -> Result<Self> {
        let mut roots = rustls::RootCertStore::empty();
        for certificate in CertificateDer::pem_file_iter(ca).context("authority")? {
            roots.add(certificate?)?;
        }
        let tls = rustls::ClientConfig::builder()
            .with_root_certificates(roots)
            .with_no_client_auth();
        Ok(Self {
            address,
            tls: Arc::new(tls),
            s3,
        })
    }
}

/// The peer, which listens for as long as the runtime lives.
pub struct Proxy {
    pub rules: Rules,
    pub address: SocketAddr,
    upstream: Upstream,
    caller: Caller,
}

impl Proxy {
    /// Listens on a free port of `listen` with the certificate in `tls` (`tls.crt`, `tls.key`).
    pub async fn start(
        listen: std::net::IpAddr,
        tls: &Path,
        upstream: Upstream,
        caller: Caller,
    ) -> Result<Arc<Self>> {
        let chain = CertificateDer::pem_file_iter(tls.join("tls.crt"))?.collect::<Result<_, _>>()?;
        let key = PrivateKeyDer::from_pem_file(tls.join("tls.key"))?;
        let server = rustls::ServerConfig::builder()
            .with_no_client_auth()
            .with_single_cert(chain, key)?;
        let acceptor = TlsAcceptor::from(Arc::new(server));
        let listener = TcpListener::bind((listen, 0)).await?;
        let proxy = Arc::new(Self {
            rules: Rules::default(),
            address: listener.local_addr()?,
            upstream,
            caller,
        });
        let serving = Arc::clone(&proxy);
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let (proxy, acceptor) = (Arc::clone(&serving), acceptor.clone());
                tokio::spawn(async move {
                    let _ = stream.set_nodelay(true);
                    let Ok(stream) = acceptor.accept(stream).await else {
                        return;
                    };
                    let service = service_fn(move |request| {
                        let proxy = Arc::clone(&proxy);
                        async move { proxy.exchange(request).await }
                    });
                    // A broken connection is what some rules ask for.
                    let _ = hyper::server::conn::http1::Builder::new()
                        .serve_connection(TokioIo::new(stream), service)
                        .await;
                });
            }
        });
        Ok(proxy)
    }

    async fn exchange(&self, request: Request<Incoming>) -> Result<Response<Body>, Error> {
        let (head, body) = request.into_parts();
        let length = hyper::body::Body::size_hint(&body).exact();
        let (seen, body) = if length.is_none_or(|n| n <= LOOK_INTO) {
            let bytes = body.collect().await.map_err(Error::other)?.to_bytes();
            (bytes.clone(), whole(bytes))
        } else {
            (Bytes::new(), body.map_err(Error::other).boxed())
        };
        let path = head.uri.path_and_query().map_or("/", |p| p.as_str()).to_owned();
        let caller = (self.caller)(&head);
        let rule = self.rules.find(&caller, head.method.as_str(), &path, &seen);
        match rule {
            None => self.forward(head, body).await,
            Some(rule) => self.interfere(&rule, head, body, seen, &path).await,
        }
    }

    async fn interfere(
        &self,
        rule: &Rule,
        head: Parts,
        body: Body,
        seen: Bytes,
        path: &str,
    ) -> Result<Response<Body>, Error> {
        match rule.action {
            Action::Stall(Side::Before) => match rule.stall().await {
                Verdict::Go => self.forward(head, body).await,
                Verdict::Drop => Err(Error::other("stalled and dropped")),
            },
            Action::Stall(Side::After) => {
                let response = self.forward(head, body).await?;
                match rule.stall().await {
                    Verdict::Go => Ok(response),
                    Verdict::Drop => Err(Error::other("stalled and dropped")),
                }
            }
            Action::Delay(by) => {
                tokio::time::sleep(by).await;
                self.forward(head, body).await
            }
            Action::Reset => Err(Error::other("reset")),
            Action::Refuse(status) => {
                // Read to its end, or the refusal would be lost in the reset of the connection.
                drain(body).await;
                Ok(refusal(status, self.upstream.s3))
            }
            Action::Pretend => {
                drain(body).await;
                let mut response = if self.upstream.s3 {
                    answer(200, "application/xml", String::new())
                } else {
                    answer(
                        200,
                        "application/json",
                        String::from_utf8_lossy(&seen).into_owned(),
                    )
                };
                response.headers_mut().insert(
                    "etag",
                    http::HeaderValue::from_static("\"d41d8cd98f00b204e9800998ecf8427e\""),
                );
                Ok(response)
            }
            Action::Nothing => Ok(nothing(path, "")),
            Action::Edit(from, to) => {
                let text = String::from_utf8_lossy(&seen).replace(from, to);
                let mut head = head;
                head.headers
                    .insert(http::header::CONTENT_LENGTH, text.len().into());
                self.forward(head, whole(text)).await
            }
            Action::WrongBytes | Action::Cut | Action::Short => {
                let response = self.send(head, body).await?;
                Ok(damage(response, rule.action))
            }
        }
    }

    async fn forward(&self, head: Parts, body: Body) -> Result<Response<Body>, Error> {
        let response = self.send(head, body).await?;
        Ok(response.map(|body| body.map_err(Error::other).boxed()))
    }

    /// Sends the request as it came, `Host` and path untouched, for both may be signed.
    async fn send(&self, head: Parts, body: Body) -> Result<Response<Incoming>, Error> {
        let stream = TcpStream::connect(self.upstream.address).await?;
        stream.set_nodelay(true)?;
        let name = ServerName::from(self.upstream.address.ip());
        let stream = TlsConnector::from(Arc::clone(&self.upstream.tls))
            .connect(name, stream)
            .await?;
        let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream))
            .await
            .map_err(Error::other)?;
        tokio::spawn(async move {
            let _ = connection.await;
        });
        sender
            .send_request(Request::from_parts(head, body))
            .await
            .map_err(Error::other)
    }
}

async fn drain(body: Body) {
    let mut body = body;
    while let Some(Ok(_)) = body.frame().await {}
}

/// The access key of a request that is signed for S3.
pub fn caller_by_access_key(head: &Parts) -> String {
    let signed = head.headers.get("authorization").and_then(|v| v.to_str().ok());
    let query = head.uri.query().unwrap_or_default();
    let text = signed.unwrap_or(query);
    let key = text.split("Credential=").nth(1).unwrap_or_default();
    key.split(['/', '%', '&', ','])
        .next()
        .unwrap_or_default()
        .to_owned()
}

/// The subject of a request's bearer token, unchecked.
pub fn caller_by_token(head: &Parts) -> String {
    let subject = || {
        let token = head
            .headers
            .get("authorization")?
            .to_str()
            .ok()?
            .strip_prefix("Bearer ")?;
        let claims = URL_SAFE_NO_PAD.decode(token.split('.').nth(1)?).ok()?;
        let claims: serde_json::Value = serde_json::from_slice(&claims).ok()?;
        Some(claims["sub"].as_str()?.to_owned())
    };
    subject().unwrap_or_default()
}
