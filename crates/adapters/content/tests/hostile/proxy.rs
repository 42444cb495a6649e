//! Content through Debian's `tinyproxy`, from servers with a private authority.

use std::fs;
use std::net::SocketAddr;
use std::process::{Output, Stdio};
use std::time::Duration;

use serde_json::json;
use tokio::net::{TcpListener, TcpStream};
use tokio::process::{Child, Command};
use trawl_config::analyzers::{Archive, Upstream};
use trawl_content::network;

use crate::servers::{start_registry, with_archive};
use crate::support::Fixture;

const RULE: &str = r#"alert udp any any -> any 7 (msg:"proxied"; sid:1000001;)"#;

/// An address that stays reserved.
async fn free_address() -> SocketAddr {
    let listener = TcpListener::bind(trawl_fixtures::unique::address()).await;
    listener.unwrap().local_addr().unwrap()
}

/// Starts a proxy with further `settings`, and makes it that of the fixture.
async fn start_proxy(f: &mut Fixture, settings: &str) -> Child {
    let address = free_address().await;
    let config = format!(
        "Listen {}\nPort {}\nTimeout 60\nLogLevel Connect\nLogFile {:?}\n{settings}\n",
        address.ip(),
        address.port(),
        f.path("proxy.log")
    );
    fs::write(f.path("proxy.conf"), config).unwrap();
    let mut proxy = Command::new("tinyproxy")
        .args(["-d", "-c"])
        .arg(f.path("proxy.conf"))
        .stdout(Stdio::null())
        .kill_on_drop(true)
        .spawn()
        .unwrap();
    while TcpStream::connect(address).await.is_err() {
        assert_eq!(proxy.try_wait().unwrap(), None);
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    f.sources.settings.proxy = Some(format!("http://{address}"));
    proxy
}

/// Whether the proxy was asked for a tunnel to the server of `url`.
fn was_proxied(f: &Fixture, url: &str) -> bool {
    let server = url.trim_start_matches("https://").split('/').next().unwrap();
    let log = fs::read_to_string(f.path("proxy.log")).unwrap();
    log.contains(&format!("CONNECT {server} "))
}

async fn with_upstream_archive() -> (Fixture, String) {
    let (mut f, archive) = with_archive().await;
    let url = archive.url.clone();
    f.sources.upstream = Some(Upstream::Archive(Archive {
        sha256: Some(f.shell("sha256sum rules.tar.gz | cut -c-64")),
        ..archive
    }));
    (f, url)
}

async fn run_suricata_update(f: &Fixture, url: &str) -> Output {
    let command = format!(
        "suricata-update --fail --force --no-test --no-reload --suricata-version=7.0.0 --data-dir=data --output=. --url={url}"
    );
    let command = network::python_command(
        command.split(' ').map(String::from).collect(),
        &f.sources.settings,
    );
    f.shell("rm -rf update; mkdir update");
    Command::new(&command.words[0])
        .args(&command.words[1..])
        .envs(command.environment)
        .current_dir(f.path("update"))
        .output()
        .await
        .unwrap()
}

#[tokio::test]
async fn archive_is_fetched_through_the_proxy() {
    let (mut f, url) = with_upstream_archive().await;
    let _proxy = start_proxy(&mut f, "").await;
    f.expect(&mut f.open(), "a=1 b=1", "").await;
    assert!(was_proxied(&f, &url));
}

#[tokio::test]
async fn failure_of_the_proxy_is_named_and_exceptions_avoid_it() {
    let (mut f, _) = with_upstream_archive().await;
    let mut proxy = start_proxy(&mut f, "ConnectPort 443").await;
    f.expect(&mut f.open(), "", "content.proxy").await;
    proxy.kill().await.unwrap();
    f.expect(&mut f.open(), "", "content.proxy").await;
    f.sources.settings.no_proxy = vec!["rules.example".into(), "localhost".into()];
    f.expect(&mut f.open(), "a=1 b=1", "").await;
}

#[tokio::test]
async fn registry_and_its_token_service_are_reached_through_the_proxy() {
    let (mut f, archive) = with_archive().await;
    let realm = archive.url.replace("rules.tar.gz", "token");
    let claims = json!({
        "iss": "test", "aud": "registry", "exp": i32::MAX,
        "access": [{"type": "repository", "name": "rules", "actions": ["pull", "push"]}],
    });
    let token = f.shell(&format!(
        r#"openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=test -keyout issuer.key -out issuer.crt
        encode() {{ basenc --base64url -w0 | tr -d =; }}
        header=$(printf '{{"alg": "RS256", "x5c": ["%s"]}}' "$(openssl x509 -in issuer.crt -outform der | base64 -w0)" | encode)
        signed=$header.$(printf %s '{claims}' | encode)
        echo "$signed.$(printf %s "$signed" | openssl dgst -sha256 -sign issuer.key | encode)""#
    ));
    fs::write(f.path("token"), json!({"token": token}).to_string()).unwrap();
    let auth = json!({"token": {"realm": realm, "service": "registry", "issuer": "test", "rootcertbundle": f.path("issuer.crt")}});
    let port = free_address().await.port();
    let _registry = start_registry(&mut f, port, &auth, &format!("--oauth2-bearer {token}"));

    let mut proxy = start_proxy(&mut f, "").await;
    f.expect(&mut f.open(), "a=1 b=site", "").await;
    assert!(was_proxied(&f, &format!("localhost:{port}")) && was_proxied(&f, &realm));

    proxy.kill().await.unwrap();
    f.shell("rm -r state");
    f.expect(&mut f.open(), "a=1 b=1", "content.proxy").await;
    f.sources.settings.no_proxy = vec!["localhost".into()];
    f.expect(&mut f.open(), "a=1 b=site", "").await;
}

#[tokio::test]
async fn suricata_update_uses_the_proxy_and_the_authority() {
    let (mut f, archive) = with_archive().await;
    let url = archive.url.replace("rules.tar.gz", "vendor.rules");
    fs::write(f.path("vendor.rules"), RULE).unwrap();
    let mut proxy = start_proxy(&mut f, "").await;
    let output = run_suricata_update(&f, &url).await;
    assert!(output.status.success() && was_proxied(&f, &url), "{output:?}");
    assert_eq!(f.shell("grep proxied update/suricata.rules"), RULE);

    proxy.kill().await.unwrap();
    f.sources.settings.no_proxy = vec!["localhost".into()];
    let output = run_suricata_update(&f, &url).await;
    assert!(output.status.success(), "{output:?}");

    f.sources.settings.ca_pem = None;
    let output = run_suricata_update(&f, &url).await;
    assert!(
        format!("{output:?}").contains("CERTIFICATE_VERIFY_FAILED") && !output.status.success(),
        "{output:?}"
    );
}
