//! Content from an HTTPS server and from Debian's `docker-registry`.

use std::fs;
use std::time::Duration;

use axum::http::{StatusCode, Uri};
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::process::Child;
use trawl_config::analyzers::{Archive, Upstream};
use trawl_serve::tls;

use crate::support::Fixture;

/// Of the user `trawl` with the password `secret`.
const HTPASSWD: &str = "trawl:$2b$04$3dIuRR3lizcpOxriQJZPquuWKdu4ycCSOoDE./7MMssDKvGFm3Ysy";

/// A fixture with a trusted certificate for `localhost`, and a port that stays reserved when its listener is dropped.
async fn with_certificate() -> (Fixture, TcpListener, u16) {
    let mut f = Fixture::new();
    let issued = rcgen::generate_simple_self_signed(["localhost".into()]).unwrap();
    fs::write(f.path("tls.crt"), issued.cert.pem()).unwrap();
    fs::write(f.path("tls.key"), issued.signing_key.serialize_pem()).unwrap();
    f.sources.settings.ca_pem = Some(issued.cert.pem());
    let listener = TcpListener::bind(trawl_fixtures::unique::address())
        .await
        .unwrap();
    let port = listener.local_addr().unwrap().port();
    (f, listener, port)
}

/// Serves the upstream directory as `rules.tar.gz`.
pub async fn with_archive() -> (Fixture, Archive) {
    let (f, listener, port) = with_certificate().await;
    let root = f.path("");
    let certificate = tls::load(tls::Files::in_directory(&root), tls::HTTP1)
        .await
        .unwrap();
    let file = async move |uri: Uri| fs::read(root.join(&uri.path()[1..])).map_err(|_| StatusCode::NOT_FOUND);
    let server = tls::server(listener, certificate, Duration::ZERO, std::future::pending());
    tokio::spawn(server.serve(axum::Router::new().fallback(file).into_make_service()));
    f.shell("tar -czf rules.tar.gz -C upstream .");
    (
        f,
        Archive {
            url: format!("https://localhost:{port}/rules.tar.gz"),
            sha256: None,
            public_key: None,
        },
    )
}

#[tokio::test]
async fn archive_with_a_pinned_hash_is_fetched_once() {
    let (mut f, archive) = with_archive().await;
    let pinned = |hash| {
        Some(Upstream::Archive(Archive {
            sha256: Some(hash),
            ..archive.clone()
        }))
    };
    f.sources.upstream = pinned("0".repeat(64));
    f.expect(&mut f.open(), "", "SHA-256").await;
    f.sources.upstream = pinned(f.shell("sha256sum rules.tar.gz | cut -c-64"));
    let mut content = f.open();
    f.expect(&mut content, "a=1 b=1", "").await;
    let first = content.current().cloned();
    f.shell("rm rules.tar.gz");
    f.expect(&mut content, "a=1 b=1", "").await;
    assert_eq!(content.current(), first.as_ref());
}

#[tokio::test]
async fn archive_with_a_pinned_key_changes_only_with_a_signature() {
    let (mut f, mut archive) = with_archive().await;
    archive.public_key = Some(f.shell("minisign -GW -p public -s key >/dev/null; tail -1 public"));
    f.sources.upstream = Some(Upstream::Archive(archive));
    let (mut content, sign) = (f.open(), "minisign -S -s key -m rules.tar.gz");
    for (script, files, problem) in [
        (":", "", "404"),
        (sign, "a=1 b=1", ""),
        (
            "tar -czf rules.tar.gz -C upstream a",
            "a=1 b=1",
            "signature is not valid",
        ),
        (sign, "a=1", ""),
        ("truncate -s 2M rules.tar.gz", "a=1", "larger than 1 MiB"),
    ] {
        f.shell(script);
        f.expect(&mut content, files, problem).await;
    }
    f.sources.settings.ca_pem = None;
    f.expect(&mut f.open(), "a=1", "certificate").await;
}

/// Starts a registry with an image of the file `b`, and makes that the overlay. `login` has the options of curl for `auth`.
pub fn start_registry(f: &mut Fixture, port: u16, auth: &Value, login: &str) -> Child {
    let host = format!("localhost:{port}");
    let config = json!({
        "version": 0.1, "log": {"level": "error", "accesslog": {"disabled": true}}, "storage": {"inmemory": {}},
        "auth": auth,
        "http": {"addr": format!("127.0.0.1:{port}"), "tls": {"certificate": f.path("tls.crt"), "key": f.path("tls.key")}},
    });
    fs::write(f.path("registry.yaml"), config.to_string()).unwrap();
    let registry = tokio::process::Command::new("docker-registry")
        .arg("serve")
        .arg(f.path("registry.yaml"))
        .kill_on_drop(true)
        .spawn()
        .unwrap();
    let digest = f.shell(&format!(
        r#"mkdir site; printf site >site/b
        umoci init --layout image; umoci new --image image:1; umoci insert --rootless --image image:1 site /
        request() {{ curl -fsS --noproxy '*' --retry 5 --retry-connrefused --cacert tls.crt {login} "$@"; }}
        for blob in image/blobs/sha256/*; do
          request -T "$blob" "$(request -X POST -w '%header{{location}}' https://{host}/v2/rules/blobs/uploads/)&digest=sha256:${{blob##*/}}"
        done
        digest=$(jq -r '.manifests[0].digest' image/index.json)
        request -T "image/blobs/sha256/${{digest#*:}}" -H 'Content-Type: application/vnd.oci.image.manifest.v1+json' https://{host}/v2/rules/manifests/1
        echo "$digest""#
    ));
    f.sources.overlay = Some(format!("{host}/rules@{digest}"));
    registry
}

#[tokio::test]
async fn image_is_pulled_from_a_registry_with_credentials() {
    let (mut f, _, port) = with_certificate().await;
    let host = format!("localhost:{port}");
    fs::write(f.path("htpasswd"), HTPASSWD).unwrap();
    let auth = json!({"htpasswd": {"realm": "test", "path": f.path("htpasswd")}});
    let _registry = start_registry(&mut f, port, &auth, "-u trawl:secret");
    f.expect(&mut f.open(), "a=1 b=1", "denied access").await;
    let (right, wrong) = (
        json!({"auth": "dHJhd2w6c2VjcmV0"}),
        json!({"username": "other", "password": "other"}),
    );
    for entries in [
        json!({&host: right}),
        json!({format!("{host}/other"): wrong, format!("{host}/rules"): right}),
        json!({&host: wrong, format!("https://{host}/rules/"): right}),
        json!({format!("{host}/rule"): wrong, format!("https://{host}/v2/"): right}),
    ] {
        fs::write(f.path("credentials"), json!({"auths": entries}).to_string()).unwrap();
        f.shell("rm -r state");
        f.expect(&mut f.open(), "a=1 b=site", "").await;
    }
    f.sources.overlay = Some(format!("{host}/rules@sha256:{}", "0".repeat(64)));
    f.expect(
        &mut f.open(),
        "a=1 b=1",
        "sha256:000000000000: not in content.layout, and not found in localhost",
    )
    .await;
}
