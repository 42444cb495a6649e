//! Temporary credentials. The tested S3 server issues none, so one server of the test plays STS, the metadata service of
//! an instance, and a bucket that notes who asks.

use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::Router;
use axum::extract::{Request, State};
use http::StatusCode;
use jiff::{SignedDuration, Timestamp};
use tokio::net::TcpListener;
use trawl_config::store::{S3Config, StoreBackend, StoreConfig};
use trawl_serve::tls;
use trawl_store::Store;

use crate::http_proxy::HttpProxy;

#[derive(Default)]
struct Requests {
    issued: u32,
    /// The queries of the requests to STS.
    exchanges: Vec<String>,
    /// The session tokens of the requests to the bucket.
    session_tokens: Vec<String>,
}

/// Issues credentials that are due for renewal at once.
async fn respond(State(requests): State<Arc<Mutex<Requests>>>, request: Request) -> (StatusCode, String) {
    let mut requests = requests.lock().unwrap();
    let (token, expiration) = (
        format!("session-{}", requests.issued),
        Timestamp::now() + SignedDuration::from_secs(60),
    );
    let body = match request.uri().path() {
        "/sts" => {
            requests.issued += 1;
            requests
                .exchanges
                .push(request.uri().query().unwrap_or_default().into());
            format!(
                "<AssumeRoleWithWebIdentityResponse><AssumeRoleWithWebIdentityResult><Credentials>\
                 <AccessKeyId>id</AccessKeyId><SecretAccessKey>key</SecretAccessKey><SessionToken>{token}</SessionToken>\
                 <Expiration>{expiration}</Expiration>\
                 </Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>"
            )
        }
        "/latest/api/token" | "/latest/meta-data/iam/security-credentials/" => "sensor".into(),
        "/latest/meta-data/iam/security-credentials/sensor" => {
            requests.issued += 1;
            format!(
                r#"{{"AccessKeyId":"id","SecretAccessKey":"key","Token":"{token}","Expiration":"{expiration}"}}"#
            )
        }
        _ => {
            let token = request.headers().get("x-amz-security-token");
            requests
                .session_tokens
                .push(token.map_or("none", |token| token.to_str().unwrap()).into());
            return (StatusCode::FORBIDDEN, String::new());
        }
    };
    (StatusCode::OK, body)
}

/// Writes the files of a Secret, in which `{url}` is the server and `{directory}` their own. Then reads and, after `between`,
/// writes an object: the two are signed by different code.
async fn requests_with(files: &[(&str, &str)], between: impl Fn(&Path)) -> Requests {
    requests_through(None, files, between).await
}

/// The same with a proxy. `{localhost}` is the server by that name.
async fn requests_through(
    proxy: Option<String>,
    files: &[(&str, &str)],
    between: impl Fn(&Path),
) -> Requests {
    let certified = rcgen::generate_simple_self_signed(["127.0.0.1", "localhost"].map(String::from)).unwrap();
    let (certificate, key) = (certified.cert.pem(), certified.signing_key.serialize_pem());
    let serving = tls::server_config(certificate.as_bytes(), key.as_bytes(), tls::HTTP1).unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("https://{}", listener.local_addr().unwrap());
    let requests = Arc::<Mutex<Requests>>::default();
    let router = Router::new().fallback(respond).with_state(requests.clone());
    let server = tls::server(
        listener,
        tls::RustlsConfig::from_config(serving),
        Duration::ZERO,
        std::future::pending(),
    );
    tokio::spawn(server.serve(router.into_make_service()));

    let secret = tempfile::tempdir().unwrap();
    for (name, text) in files {
        let text = text
            .replace("{url}", &url)
            .replace("{localhost}", &url.replace("127.0.0.1", "localhost"))
            .replace("{directory}", secret.path().to_str().unwrap());
        std::fs::write(secret.path().join(name), text).unwrap();
    }
    let backend = StoreBackend::S3(S3Config {
        endpoint: url,
        bucket: "captures".into(),
        region: "us-east-1".into(),
        path_style: true,
        allow_http: false,
        ca_pem: Some(certificate),
        proxy,
    });
    let profile = "test".into();
    let store = Store::open(&StoreConfig { profile, backend }, secret.path()).unwrap();
    store.head("a").await.unwrap_err();
    between(secret.path());
    // object_store renews at most every 100 ms.
    tokio::time::sleep(Duration::from_millis(200)).await;
    store.put_if_absent("a", "x".into()).await.unwrap_err();
    std::mem::take(&mut requests.lock().unwrap())
}

#[tokio::test]
async fn session_token_is_read_again_for_each_request() {
    let files = [
        ("access-key-id", "id"),
        ("secret-access-key", "key"),
        ("session-token", "first"),
    ];
    let rotate = |secret: &Path| std::fs::write(secret.join("session-token"), "second").unwrap();
    assert_eq!(
        requests_with(&files, rotate).await.session_tokens[..2],
        ["first", "second"]
    );
}

#[tokio::test]
async fn web_identity_is_exchanged_again_before_its_credential_expires() {
    let files = [
        ("role-arn", "sensor"),
        ("sts-endpoint", "{url}/sts"),
        ("web-identity-token-file", "{directory}/token"),
        ("token", "first"),
    ];
    let rotate = |secret: &Path| std::fs::write(secret.join("token"), "second").unwrap();
    let requests = requests_with(&files, rotate).await;
    assert_eq!(requests.session_tokens[..2], ["session-0", "session-1"]);
    for (query, token) in requests.exchanges.iter().zip(["first", "second"]) {
        assert!(
            query.contains("RoleArn=sensor") && query.contains(&format!("WebIdentityToken={token}")),
            "{query}"
        );
    }
}

#[tokio::test]
async fn credential_of_an_instance_role_is_renewed_before_it_expires() {
    let requests = requests_with(&[("metadata-endpoint", "{url}")], |_| ()).await;
    assert_eq!(requests.session_tokens[..2], ["session-0", "session-1"]);
}

#[tokio::test]
async fn proxy_is_used_for_sts_and_not_for_the_metadata_service() {
    let web_identity = [
        ("role-arn", "sensor"),
        ("sts-endpoint", "{localhost}/sts"),
        ("web-identity-token-file", "{directory}/token"),
        ("token", "first"),
    ];
    for (files, is_proxied) in [
        (&web_identity[..], true),
        (&[("metadata-endpoint", "{localhost}")], false),
    ] {
        let proxy = HttpProxy::start().await;
        let requests = requests_through(Some(proxy.url.clone()), files, |_| ()).await;
        assert_eq!(requests.session_tokens[0], "session-0");
        assert!(proxy.has_connected_to("127.0.0.1"));
        assert_eq!(proxy.has_connected_to("localhost"), is_proxied);
    }
}
