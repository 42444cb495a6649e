//! Proxies and client certificates that kubectl accepts.

use super::*;
use crate::forward_proxy::ForwardProxy;

/// A kubeconfig of an analyst, with these further fields of the cluster.
async fn with_cluster(site: &Site, name: &str, fields: Value) -> PathBuf {
    let path = users::with_certificate(site.dir.path(), name, "analysts").await;
    let mut kubeconfig = json!(Kubeconfig::read_from(&path).expect("kubeconfig"));
    for (key, value) in fields.as_object().expect("fields") {
        kubeconfig["clusters"][0]["cluster"][key] = value.clone();
    }
    std::fs::write(&path, kubeconfig.to_string()).expect("kubeconfig");
    path
}

fn api_server() -> String {
    let kubeconfig = json!(Kubeconfig::read_from(kubeconfig_path()).expect("kubeconfig"));
    kubeconfig["clusters"][0]["cluster"]["server"]
        .as_str()
        .expect("server")
        .into()
}

#[tokio::test(flavor = "multi_thread")]
async fn proxy_url_carries_requests_to_api_server_and_gateway() {
    let (site, proxy) = (site().await, ForwardProxy::start().await);
    for scheme in ["http", "socks5"] {
        let kubeconfig = with_cluster(&site, scheme, json!({"proxy-url": proxy.url(scheme)})).await;
        let done = download(&site, &kubeconfig, &[]).await;
        assert_eq!(done.code, 0, "{done:?}");
        let targets = proxy.take_targets();
        for url in [api_server(), site.gateway.url()] {
            assert!(
                targets.iter().any(|target| url.ends_with(target)),
                "{url}: {targets:?}"
            );
        }
    }
    site.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn https_proxy_is_used_unless_no_proxy_names_the_cluster() {
    let (site, proxy) = (site().await, ForwardProxy::start().await);
    users::may_get(&site.admin, &site.namespace, "analysts", "capturejobs").await;
    // A loopback address never goes through a proxy.
    let pod = StandInPod::forwarding_to(&api_server());
    let by_name = api_server().replace("127.0.0.1", "api.trawl.test");
    for (server, no_proxy, is_proxied) in [
        (by_name.clone(), "", true),
        (by_name, "127.0.0.1,other.trawl.test,", true),
        (
            format!("https://{}", pod.address),
            ",example.org, 198.19.0.0/16",
            false,
        ),
        (api_server(), "", false),
    ] {
        let cluster = json!({"server": server, "tls-server-name": "localhost"});
        let kubeconfig = with_cluster(&site, "carol", cluster).await;
        let mut command = as_user(&site, &kubeconfig, &["capture", "describe", "good"]);
        command
            .env("HTTPS_PROXY", proxy.url("http"))
            .env("NO_PROXY", no_proxy);
        let done = command::run(command).await;
        assert_eq!(done.code, 0, "{no_proxy}: {done:?}");
        let expected = is_proxied.then(|| server.trim_start_matches("https://"));
        assert_eq!(proxy.take_targets(), expected.as_slice(), "{no_proxy}");
    }
    site.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn client_certificate_of_version_1_is_explained() {
    let dir = tempfile::tempdir().expect("directory");
    let (certificate, key) = (dir.path().join("crt"), dir.path().join("key"));
    let pair = rcgen::KeyPair::generate().expect("key");
    let issued = rcgen::CertificateParams::default()
        .self_signed(&pair)
        .expect("certificate");
    // Newer versions of OpenSSL make version 3 only. The first field of what is signed is the version, counted from 0.
    let mut der = issued.der().to_vec();
    let version = der
        .windows(5)
        .position(|field| field == [0xa0, 3, 2, 1, 2])
        .expect("version");
    der[version + 4] = 0;
    let text = base64::Engine::encode(&base64::engine::general_purpose::STANDARD, der);
    let pem = format!("-----BEGIN CERTIFICATE-----\n{text}\n-----END CERTIFICATE-----\n");
    std::fs::write(&certificate, pem).expect("certificate");
    std::fs::write(&key, pair.serialize_pem()).expect("key");
    let user = json!({"client-certificate": certificate, "client-key": key});
    let mut command = trawlctl();
    command
        .env("KUBECONFIG", users::kubeconfig(dir.path(), "old", user))
        .args(["tap", "list"]);
    let done = command::run(command).await;
    assert!(done.code == 2 && done.err.contains("X.509 version 1"), "{done:?}");
    assert!(
        done.err.contains("signed again") && !done.err.contains("invalid private key"),
        "{done:?}"
    );
}
