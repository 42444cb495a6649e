//! Callers without a token who are slow, endless or too large: they are answered or cut off, and others are served.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt, Interest};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use trawl_config::store::{DirectoryConfig, StoreBackend, StoreConfig};
use trawl_testbed::gateway::in_process::{self, Certificates, Running};

const PATH: &str = "/api/v1/namespaces/trawl-system/capturejobs/x/download";
/// The gateway closes a connection whose request is unfinished after 20 s.
const BEFORE_REQUEST_TIMEOUT: Duration = Duration::from_secs(18);

/// A gateway before an API server that is not there: nothing here comes as far.
struct Site {
    gateway: Running,
    certificates: Certificates,
    _dir: tempfile::TempDir,
}

impl Site {
    async fn new() -> Self {
        let _ = rustls::crypto::ring::default_provider().install_default();
        let dir = tempfile::tempdir().expect("directory");
        let certificates = Certificates::create(dir.path());
        let nowhere = kube::Config::new("https://127.0.0.1:9".parse().expect("URL"));
        let client = kube::Client::try_from(nowhere).expect("client");
        let backend = StoreBackend::Directory(DirectoryConfig {
            path: dir.path().display().to_string(),
        });
        let store = StoreConfig {
            profile: "test".into(),
            backend,
        };
        let opened = trawl_store::Store::open(&store, dir.path()).expect("store");
        let ledger = dir.path().join("ledger");
        std::fs::create_dir(&ledger).expect("directory");
        let (ledger, _) = trawl_audit::LocalLedger::open(&ledger).expect("ledger");
        let app = trawl_gateway::run::app(
            client,
            opened,
            Arc::new(ledger),
            "trawl-system",
            in_process::trust(&store),
        );
        let gateway = in_process::serve(app, &certificates).await;
        Self {
            gateway,
            certificates,
            _dir: dir,
        }
    }

    fn address(&self) -> SocketAddr {
        self.gateway.address
    }

    /// A TLS connection that speaks HTTP/1.1 as the test writes it.
    async fn connect(&self) -> TlsStream<TcpStream> {
        self.connect_for(&[]).await
    }

    /// A TLS connection that offers these protocols.
    async fn connect_for(&self, protocols: &[&[u8]]) -> TlsStream<TcpStream> {
        let mut roots = rustls::RootCertStore::empty();
        let ca = CertificateDer::from_pem_file(&self.certificates.ca).expect("ca.crt");
        roots.add(ca).expect("authority");
        let mut config = rustls::ClientConfig::builder()
            .with_root_certificates(roots)
            .with_no_client_auth();
        config.alpn_protocols = protocols.iter().map(|name| name.to_vec()).collect();
        let tcp = TcpStream::connect(self.address()).await.expect("connect");
        let name = ServerName::try_from("localhost").expect("name");
        let connector = TlsConnector::from(Arc::new(config));
        connector.connect(name, tcp).await.expect("TLS")
    }

    /// A well-formed request is answered.
    async fn serves_others(&self) {
        let url = format!("https://{}{PATH}", self.address());
        let answer = self.certificates.client().get(url).send().await.expect("answer");
        assert_eq!(answer.status(), 401);
        assert!(answer.headers().contains_key("x-request-id"));
    }
}

/// What comes until the peer closes, at most `most` bytes.
async fn rest(stream: &mut (impl AsyncRead + Unpin), most: usize) -> String {
    let (mut all, mut buffer) = (Vec::new(), [0; 4096]);
    while let Ok(read @ 1..) = stream.read(&mut buffer).await {
        all.extend_from_slice(&buffer[..read]);
        if all.len() >= most {
            break;
        }
    }
    String::from_utf8_lossy(&all).into_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn unfinished_requests_time_out_without_blocking_others() {
    let site = Site::new().await;
    let began = Instant::now();
    // One without a word, one that stops in TLS, one that stops in its head, and one that sends a letter a second.
    let mut silent = TcpStream::connect(site.address()).await.expect("connect");
    let mut half = TcpStream::connect(site.address()).await.expect("connect");
    half.write_all(&[0x16, 0x03, 0x01, 0x02, 0x00])
        .await
        .expect("write");
    let mut stalled = site.connect().await;
    stalled
        .write_all(format!("GET {PATH} HTTP/1.1\r\nhost: x\r\n").as_bytes())
        .await
        .expect("write");
    let mut dripping = site.connect().await;
    let drip = tokio::spawn(async move {
        let mut sent = 0;
        while dripping.write_all(b"G").await.is_ok() && dripping.flush().await.is_ok() {
            sent += 1;
            assert!(sent < 60, "a request of one letter a second is still listened to");
            let waited = tokio::time::timeout(Duration::from_secs(1), dripping.read_u8()).await;
            if waited.is_ok() {
                break;
            }
        }
    });
    site.serves_others().await;
    for stream in [&silent, &half, stalled.get_ref().0] {
        let ready = stream
            .ready(Interest::READABLE | Interest::WRITABLE)
            .await
            .expect("state");
        assert!(
            !ready.is_read_closed(),
            "the answer waited until an unfinished request had timed out"
        );
    }
    let limit = Duration::from_secs(40);
    let ends = async {
        rest(&mut silent, 4096).await;
        rest(&mut half, 4096).await;
        rest(&mut stalled, 4096).await;
        drip.await.expect("drip");
    };
    tokio::time::timeout(limit, ends)
        .await
        .expect("every one is cut off");
    assert!(
        began.elapsed() > Duration::from_secs(5),
        "not before they had a chance"
    );
    site.serves_others().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn later_requests_of_a_connection_time_out_as_well() {
    let site = Site::new().await;
    let whole = format!("GET {PATH} HTTP/1.1\r\nhost: x\r\n\r\n");
    let second = async |begun: &str| {
        let mut stream = site.connect().await;
        stream.write_all(whole.as_bytes()).await.expect("write");
        let answer = rest(&mut stream, 1).await;
        assert!(answer.starts_with("HTTP/1.1 401"), "{answer}");
        stream.write_all(begun.as_bytes()).await.expect("write");
        tokio::time::timeout(Duration::from_secs(40), rest(&mut stream, 4096))
            .await
            .expect("cut off");
    };
    tokio::join!(second(&whole[..40]), second(""));
}

#[tokio::test(flavor = "multi_thread")]
async fn http_2_is_not_offered() {
    let site = Site::new().await;
    let mut stream = site.connect_for(&[b"h2", b"http/1.1"]).await;
    assert_eq!(stream.get_ref().1.alpn_protocol(), Some(&b"http/1.1"[..]));
    let preface = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
    stream.write_all(preface).await.expect("write");
    let answer = tokio::time::timeout(BEFORE_REQUEST_TIMEOUT, rest(&mut stream, 4096)).await;
    let answer = answer.expect("the end of the connection");
    assert!(
        answer.is_empty() || answer.starts_with("HTTP/1.1 400"),
        "{answer}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn too_long_request_headers_are_rejected() {
    let site = Site::new().await;
    for head in [
        format!(
            "GET {PATH} HTTP/1.1\r\nhost: x\r\nx-long: {}\r\n\r\n",
            "a".repeat(64 * 1024)
        ),
        format!("GET /{} HTTP/1.1\r\nhost: x\r\n\r\n", "a".repeat(64 * 1024)),
    ] {
        let mut stream = site.connect().await;
        // The answer may come, and the connection may go, before all is written.
        let _ = stream.write_all(head.as_bytes()).await;
        let answer = rest(&mut stream, 12).await;
        assert!(
            answer.is_empty() || answer.starts_with("HTTP/1.1 431") || answer.starts_with("HTTP/1.1 414"),
            "{answer}"
        );
    }
    let many: String = (0..2000).map(|n| format!("x-{n}: y\r\n")).collect();
    let mut stream = site.connect().await;
    let _ = stream
        .write_all(format!("GET {PATH} HTTP/1.1\r\nhost: x\r\n{many}\r\n").as_bytes())
        .await;
    let answer = rest(&mut stream, 12).await;
    assert!(answer.starts_with("HTTP/1.1 431"), "{answer}");

    let url = format!("https://{}{PATH}", site.address());
    let long = site
        .certificates
        .client()
        .get(&url)
        .header("x-long", "a".repeat(64 * 1024))
        .send()
        .await;
    assert!(long.is_err() || long.is_ok_and(|answer| answer.status() == 431));
    // A token longer than any is a token that is not accepted, and nobody is asked about it.
    let token = site
        .certificates
        .client()
        .get(&url)
        .bearer_auth("a".repeat(17 * 1024))
        .send()
        .await;
    assert_eq!(token.expect("answer").status(), 401);
    site.serves_others().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn responds_before_the_request_body() {
    let site = Site::new().await;
    for (method, status) in [("GET", "401"), ("POST", "405")] {
        let mut stream = site.connect().await;
        let head = format!("{method} {PATH} HTTP/1.1\r\nhost: x\r\ncontent-length: 1099511627776\r\n\r\n");
        stream.write_all(head.as_bytes()).await.expect("write");
        let answer = tokio::time::timeout(BEFORE_REQUEST_TIMEOUT, rest(&mut stream, 12)).await;
        let answer = answer.expect("an answer before the body");
        assert!(answer.starts_with(&format!("HTTP/1.1 {status}")), "{answer}");
    }
}
