//! Downloads from hostile gateways and stores, and hostile files: the token goes to the gateway only, and no wrong file is
//! written.

mod connect;
#[path = "../support/forward_proxy.rs"]
mod forward_proxy;
mod network;
mod offline;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Command;
use std::sync::{Arc, Mutex};

use axum::Router;
use axum::body::{Body, HttpBody};
use axum::http::{HeaderMap, Response, Uri};
use axum_server::tls_rustls::RustlsConfig;
use futures::StreamExt;
use rcgen::{CertificateParams, KeyPair};
use trawl_artifact::manifest::Manifest;
use trawl_fixtures::capture::{self, PUBLIC_KEY, pcapng, signed_json};
use trawl_testbed::command::{self, Finished, isolated};

const TOKEN: &str = "hush-hush-token";
/// A name in the certificate of each server, which only a proxy resolves.
const SERVER_NAME: &str = "server.trawl.test";

/// The program, without the caller's kubeconfig.
fn trawlctl() -> Command {
    isolated(env!("CARGO_BIN_EXE_trawlctl"))
}

type Requests = Arc<Mutex<Vec<(Uri, HeaderMap)>>>;

/// An HTTPS server that sends the given responses and records the requests, except those for the manifest. The manifest
/// matches the last response, unless another is given.
struct FakeServer {
    address: SocketAddr,
    ca: PathBuf,
    requests: Requests,
    _dir: tempfile::TempDir,
}

impl FakeServer {
    /// With a matching manifest.
    async fn start(answer: impl Fn(usize) -> Response<Body> + Clone + Send + Sync + 'static) -> Self {
        let first_response = answer.clone();
        Self::with_manifest(answer, move || matching_manifest(&first_response(usize::MAX))).await
    }

    async fn with_manifest(
        answer: impl Fn(usize) -> Response<Body> + Clone + Send + Sync + 'static,
        manifest: impl Fn() -> Response<Body> + Clone + Send + Sync + 'static,
    ) -> Self {
        let _ = rustls::crypto::ring::default_provider().install_default();
        let dir = tempfile::tempdir().expect("directory");
        let key = KeyPair::generate().expect("key");
        let names = vec!["127.0.0.1".to_owned(), SERVER_NAME.to_owned()];
        let cert = CertificateParams::new(names)
            .expect("parameters")
            .self_signed(&key)
            .expect("certificate");
        let ca = dir.path().join("ca.crt");
        std::fs::write(&ca, cert.pem()).expect("ca.crt");
        let tls = RustlsConfig::from_pem(cert.pem().into(), key.serialize_pem().into())
            .await
            .expect("TLS");
        let requests = Requests::default();
        let notes = requests.clone();
        let app = Router::new().fallback(move |uri: Uri, headers: HeaderMap| {
            let response = if uri.path().ends_with("/manifest") {
                assert_eq!(headers["authorization"], format!("Bearer {TOKEN}").as_str());
                manifest()
            } else {
                let mut notes = notes.lock().expect("notes");
                notes.push((uri, headers));
                answer(notes.len())
            };
            async move { response }
        });
        let handle = axum_server::Handle::new();
        let server =
            axum_server::bind_rustls(SocketAddr::from(([127, 0, 0, 1], 0)), tls).handle(handle.clone());
        tokio::spawn(server.serve(app.into_make_service()));
        let address = handle.listening().await.expect("address");
        Self {
            address,
            ca,
            requests,
            _dir: dir,
        }
    }

    fn url(&self) -> String {
        format!("https://{}", self.address)
    }

    fn requests(&self) -> Vec<(Uri, HeaderMap)> {
        self.requests.lock().expect("notes").clone()
    }
}

/// A manifest with the hash and the length that `answer` announces.
fn matching_manifest(answer: &Response<Body>) -> Response<Body> {
    let header = |name: &str| answer.headers().get(name).and_then(|value| value.to_str().ok());
    let mut manifest = capture::manifest("trawl-system", "x", "x-uid", b"");
    let range = header("content-range").and_then(|range| range.rsplit('/').next()?.parse().ok());
    manifest.size_bytes = range.or(answer.body().size_hint().exact()).unwrap_or(0);
    if let Some(hash) = header("x-trawl-sha256").filter(|hash| hash.len() == 64) {
        hash.clone_into(&mut manifest.sha256);
    }
    self::answer(200, &[], signed_json(manifest))
}

fn answer(status: u16, headers: &[(&str, &str)], body: impl Into<Body>) -> Response<Body> {
    let mut response = Response::builder().status(status);
    for (name, value) in headers {
        response = response.header(*name, *value);
    }
    response.body(body.into()).expect("response")
}

fn sha256(bytes: &[u8]) -> String {
    use sha2::Digest;
    hex::encode(sha2::Sha256::digest(bytes))
}

struct Attempt {
    dir: tempfile::TempDir,
    done: Finished,
}

impl Attempt {
    fn output(&self) -> PathBuf {
        self.dir.path().join("x.pcapng")
    }

    /// The command failed with this message, without a file, and without the token in its output.
    fn must_fail(&self, words: &str) {
        assert_ne!(self.done.code, 0, "{:?}", self.done);
        assert!(self.done.err.contains(words), "{words}: {}", self.done.err);
        assert!(!self.done.err.contains(TOKEN), "{}", self.done.err);
        assert!(!self.output().exists());
    }
}

async fn download(gateway: &str, ca: &std::path::Path) -> Attempt {
    download_with(gateway, ca, &[]).await
}

async fn download_with(gateway: &str, ca: &std::path::Path, environment: &[(&str, &str)]) -> Attempt {
    let dir = tempfile::tempdir().expect("directory");
    let mut command = trawlctl();
    command.envs(environment.iter().copied());
    command.args([
        "-n",
        "trawl-system",
        "capture",
        "download",
        "x",
        "--token-stdin",
        "--manifest-key",
        PUBLIC_KEY,
        "--gateway",
        gateway,
    ]);
    command
        .arg("--gateway-ca")
        .arg(ca)
        .arg("-o")
        .arg(dir.path().join("x.pcapng"));
    let done = command::run_with_input(command, TOKEN).await;
    Attempt { dir, done }
}

/// A bundle with both authorities.
fn bundle(dir: &std::path::Path, liars: &[&FakeServer]) -> PathBuf {
    let path = dir.join("bundle.crt");
    let pems: Vec<String> = liars
        .iter()
        .map(|liar| std::fs::read_to_string(&liar.ca).expect("ca.crt"))
        .collect();
    std::fs::write(&path, pems.concat()).expect("bundle");
    path
}

#[tokio::test(flavor = "multi_thread")]
async fn sends_the_token_to_the_gateway_only() {
    let content = pcapng(10);
    let (body, hash) = (content.clone(), sha256(&content));
    let store = FakeServer::start(move |_| answer(200, &[], body.clone())).await;
    let link = format!("{}/bucket/key?X-Amz-Signature=abc", store.url());
    let gateway = FakeServer::with_manifest(
        move |_| answer(303, &[("location", &link), ("x-trawl-sha256", &hash)], ""),
        || {
            let manifest = capture::manifest("trawl-system", "x", "x-uid", &pcapng(10));
            answer(200, &[], signed_json(manifest))
        },
    )
    .await;
    let dir = tempfile::tempdir().expect("directory");
    let attempt = download(&gateway.url(), &bundle(dir.path(), &[&gateway, &store])).await;
    assert_eq!(attempt.done.code, 0, "{:?}", attempt.done);
    assert_eq!(std::fs::read(attempt.output()).expect("file"), content);
    let (requests, given) = (gateway.requests(), store.requests());
    assert_eq!((requests.len(), given.len()), (1, 1));
    assert_eq!(requests[0].1["authorization"], format!("Bearer {TOKEN}").as_str());
    assert_eq!(
        requests[0].0.path(),
        "/api/v1/namespaces/trawl-system/capturejobs/x/download"
    );
    let (uri, headers) = &given[0];
    assert!(!uri.to_string().contains(TOKEN));
    for (name, value) in headers {
        assert!(!value.to_str().unwrap_or_default().contains(TOKEN), "{name}");
    }
    assert!(!headers.contains_key("authorization") && !headers.contains_key("referer"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_redirect_is_followed_once_and_only_to_https() {
    let plain = std::net::TcpListener::bind("127.0.0.1:0").expect("port");
    plain.set_nonblocking(true).expect("nonblocking");
    let link = format!("http://{}/key", plain.local_addr().expect("address"));
    let hash = "0".repeat(64);
    let gateway =
        FakeServer::start(move |_| answer(303, &[("location", &link), ("x-trawl-sha256", &hash)], "")).await;
    download(&gateway.url(), &gateway.ca)
        .await
        .must_fail("without https");
    assert!(plain.accept().is_err(), "no connection");

    let hash = "0".repeat(64);
    let store = FakeServer::start(|_| answer(302, &[("location", "https://127.0.0.1:1/")], "")).await;
    let link = store.url();
    let gateway =
        FakeServer::start(move |_| answer(303, &[("location", &link), ("x-trawl-sha256", &hash)], "")).await;
    let dir = tempfile::tempdir().expect("directory");
    download(&gateway.url(), &bundle(dir.path(), &[&gateway, &store]))
        .await
        .must_fail("the store answered 302");
    assert_eq!(store.requests().len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_gateway_that_is_not_trusted_is_told_nothing() {
    let gateway = FakeServer::start(|_| answer(200, &[], "")).await;
    let other = FakeServer::start(|_| answer(200, &[], "")).await;
    download(&gateway.url(), &other.ca)
        .await
        .must_fail("--gateway-ca");
    download(&gateway.url().replace("https:", "http:"), &gateway.ca)
        .await
        .must_fail("must begin with https://");
    assert!(gateway.requests().is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn bytes_without_their_announced_hash_are_never_a_file() {
    let hash = sha256(b"other bytes");
    let table: Vec<(Vec<(&str, &str)>, &str)> = vec![
        (vec![], "announced no hash"),
        (vec![("x-trawl-sha256", "abc")], "not a SHA-256"),
        (vec![("x-trawl-sha256", &hash)], "is not the capture"),
    ];
    for (headers, words) in table {
        let headers: Vec<(String, String)> = headers
            .iter()
            .map(|(n, v)| (n.to_string(), v.to_string()))
            .collect();
        let gateway = FakeServer::start(move |_| {
            let headers: Vec<(&str, &str)> = headers.iter().map(|(n, v)| (n.as_str(), v.as_str())).collect();
            answer(200, &headers, "bytes")
        })
        .await;
        let attempt = download(&gateway.url(), &gateway.ca).await;
        attempt.must_fail(words);
        assert!(!attempt.dir.path().join("x.pcapng.part").exists() || words != "is not the capture");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn rejects_manifest_of_another_capture_or_installation() {
    let content = pcapng(10);
    let truth = || capture::manifest("trawl-system", "x", "x-uid", &pcapng(10));
    let signed = |change: &dyn Fn(&mut Manifest)| {
        let mut manifest = truth();
        change(&mut manifest);
        signed_json(manifest)
    };
    let text = |bytes: Vec<u8>| String::from_utf8(bytes).expect("text");
    let honest = text(signed(&|_| {}));
    let table: Vec<(String, &str)> = vec![
        (text(truth().to_json().expect("manifest")), "not signed"),
        (
            honest.replace("\"sensor-1\"", "\"sensor-2\""),
            "changed after it was signed",
        ),
        (honest.replace("UyhsTJ6A", "UyhsTJ6B"), "not trusted here"),
        (text(signed(&|m| m.job.name = "y".into())), "another capture"),
        (text(signed(&|m| m.job.namespace = "y".into())), "another capture"),
        (text(signed(&|m| m.sha256 = "0".repeat(64))), "another file"),
        (text(signed(&|m| m.size_bytes += 1)), "is not the capture"),
        (honest.clone() + &" ".repeat(256 * 1024), "larger than"),
        (
            honest.replacen('{', "{\"more\": 1,", 1),
            "changed after it was signed",
        ),
        ("{}".into(), "rejected"),
    ];
    for (manifest, words) in table {
        let (body, hash) = (content.clone(), sha256(&content));
        let gateway = FakeServer::with_manifest(
            move |_| answer(200, &[("x-trawl-sha256", &hash)], body.clone()),
            move || answer(200, &[], manifest.clone()),
        )
        .await;
        let attempt = download(&gateway.url(), &gateway.ca).await;
        attempt.must_fail(words);
        assert!(
            !attempt.dir.path().join("x.pcapng.manifest.json").exists(),
            "{words}"
        );
        let fetched = gateway.requests().len();
        let late = ["another file", "is not the capture"].contains(&words);
        assert_eq!(
            fetched > 0,
            late,
            "{words}: no capture is fetched for a rejected manifest"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn refuses_downloads_larger_than_a_capture_can_be() {
    let hash = "0".repeat(64);
    let gateway = FakeServer::start(move |_| {
        let endless = futures::stream::repeat_with(|| Ok::<_, std::io::Error>(vec![0_u8; 65_536]));
        let headers = [
            ("x-trawl-sha256", hash.as_str()),
            ("content-length", "9000000000"),
        ];
        answer(200, &headers, Body::from_stream(endless))
    })
    .await;
    let attempt = download(&gateway.url(), &gateway.ca).await;
    attempt.must_fail("1 GiB");
    let left = attempt
        .dir
        .path()
        .join("x.pcapng.part")
        .metadata()
        .map_or(0, |meta| meta.len());
    assert_eq!(left, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_part_that_does_not_join_on_is_refused() {
    let content = pcapng(1000);
    let (hash, whole) = (sha256(&content), content.len());
    let range = format!("bytes 7-{}/{whole}", whole - 1);
    let gateway = FakeServer::start(move |attempt| match attempt {
        1 => {
            // Half of what was announced, and then the line breaks.
            let half = content[..whole / 2].to_vec();
            let broken = async || {
                tokio::time::sleep(std::time::Duration::from_millis(500)).await;
                Err(std::io::Error::other("broken"))
            };
            let broken = futures::stream::iter([Ok(half)]).chain(futures::stream::once(broken()));
            let length = whole.to_string();
            answer(
                200,
                &[("x-trawl-sha256", &hash), ("content-length", &length)],
                Body::from_stream(broken),
            )
        }
        _ => answer(
            206,
            &[("x-trawl-sha256", &hash), ("content-range", &range)],
            content[7..].to_vec(),
        ),
    })
    .await;
    download(&gateway.url(), &gateway.ca)
        .await
        .must_fail("another part");
    assert_eq!(
        gateway.requests()[1].1["range"],
        format!("bytes={}-", whole / 2).as_str()
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn outages_are_waited_out_as_told_but_not_for_ever() {
    let content = pcapng(5);
    let (body, hash) = (content.clone(), sha256(&content));
    let gateway = FakeServer::start(move |attempt| match attempt {
        1 => answer(
            503,
            &[("retry-after", "0")],
            r#"{"code":"Unavailable","message":"m","request_id":"r"}"#,
        ),
        2 => answer(429, &[("retry-after", "1")], "{}"),
        _ => answer(200, &[("x-trawl-sha256", &hash)], body.clone()),
    })
    .await;
    let attempt = download(&gateway.url(), &gateway.ca).await;
    assert_eq!(attempt.done.code, 0, "{:?}", attempt.done);
    assert_eq!(gateway.requests().len(), 3);

    let gateway =
        FakeServer::start(|_| answer(503, &[("retry-after", "0")], "\u{1b}[31m<html>".repeat(100_000))).await;
    let attempt = download(&gateway.url(), &gateway.ca).await;
    attempt.must_fail("503");
    assert!(
        attempt.done.err.len() < 4096 && !attempt.done.err.contains('\u{1b}'),
        "{}",
        attempt.done.err.len()
    );
    assert_eq!(gateway.requests().len(), 5);
}
