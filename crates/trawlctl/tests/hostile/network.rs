//! Stores that this machine cannot use, and proxies on the way to the gateway and the store.

use super::*;
use crate::forward_proxy::ForwardProxy;

fn manifest() -> Response<Body> {
    answer(
        200,
        &[],
        signed_json(capture::manifest("trawl-system", "x", "x-uid", &pcapng(10))),
    )
}

fn link_to(url: &str) -> Response<Body> {
    answer(
        303,
        &[("location", url), ("x-trawl-sha256", &sha256(&pcapng(10)))],
        "",
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn asks_for_the_bytes_when_a_link_cannot_be_followed() {
    let refusing = FakeServer::start(|_| answer(403, &[], "")).await;
    let untrusted = FakeServer::start(|_| answer(200, &[], "")).await;
    let closed = trawl_fixtures::unique::address();
    for store in [
        format!("http://{closed}"),
        format!("https://{closed}"),
        untrusted.url(),
        refusing.url(),
    ] {
        let answers = move |attempt| match attempt {
            1 => link_to(&format!("{store}/key?X-Amz-Signature=abc")),
            _ => answer(200, &[("x-trawl-sha256", &sha256(&pcapng(10)))], pcapng(10)),
        };
        let gateway = FakeServer::with_manifest(answers, manifest).await;
        let dir = tempfile::tempdir().expect("directory");
        let attempt = download(&gateway.url(), &bundle(dir.path(), &[&gateway, &refusing])).await;
        assert!(
            attempt.done.code == 0 && !attempt.done.err.contains("X-Amz"),
            "{:?}",
            attempt.done
        );
        assert_eq!(std::fs::read(attempt.output()).expect("file"), pcapng(10));
        let requests = gateway.requests();
        let queries = Vec::from_iter(requests.iter().map(|(uri, _)| uri.query()));
        assert_eq!(queries, [None, Some("stream=true")]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn https_proxy_carries_requests_to_gateway_and_store() {
    let by_name = |server: &FakeServer| format!("{SERVER_NAME}:{}", server.address.port());
    let store = FakeServer::start(|_| answer(200, &[], pcapng(10))).await;
    let link = format!("https://{}/key", by_name(&store));
    let gateway = FakeServer::with_manifest(move |_| link_to(&link), manifest).await;
    let (proxy, dir) = (
        ForwardProxy::start().await,
        tempfile::tempdir().expect("directory"),
    );
    let ca = bundle(dir.path(), &[&gateway, &store]);
    for scheme in ["http", "socks5"] {
        let environment = [("HTTPS_PROXY", &*proxy.url(scheme)), ("NO_PROXY", ",127.0.0.1")];
        let attempt = download_with(&format!("https://{}", by_name(&gateway)), &ca, &environment).await;
        assert_eq!(attempt.done.code, 0, "{scheme}: {:?}", attempt.done);
        assert_eq!(proxy.take_targets(), [by_name(&gateway), by_name(&store)]);
    }
}
