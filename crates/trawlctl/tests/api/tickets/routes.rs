//! Downloads from a gateway that is not exposed, through the service proxy of the API server.

use std::collections::BTreeSet;

use trawl_testbed::tcp_proxy::TcpProxy;

use super::*;

async fn analyst(site: &Site, name: &str) -> PathBuf {
    users::with_certificate(site.dir.path(), name, "analysts").await
}

fn unreachable_url() -> String {
    format!("https://{}", trawl_fixtures::unique::address())
}

#[tokio::test(flavor = "multi_thread")]
async fn gateway_that_is_not_exposed_is_reached_through_the_api_server() {
    let site = site().await;
    let _pod = StandInPod::as_gateway(&site, &site.gateway.url()).await;
    let ca = std::fs::read_to_string(&site.certificates.ca).expect("ca");
    let ingress = serve_tls(&site, |_| {
        Router::new().fallback(async || StatusCode::BAD_GATEWAY)
    })
    .await;
    let mut expected = Vec::new();
    for (name, data, notes) in [
        ("absent", json!({}), 0),
        ("empty", json!({"url": "", "ca.crt": "", "issued-ca.crt": ca}), 0),
        ("closed", json!({"url": unreachable_url(), "ca.crt": ca}), 1),
        ("untrusted", json!({"url": site.gateway.url(), "ca.crt": ""}), 1),
        ("ingress", json!({"url": ingress, "ca.crt": ca}), 1),
    ] {
        publish(&site, data).await;
        let done = download(&site, &analyst(&site, name).await, &[]).await;
        assert_eq!(done.code, 0, "{name}: {done:?}");
        assert_eq!(
            done.err.matches("trying the API server").count(),
            notes,
            "{name}: {done:?}"
        );
        expected.push((name.to_owned(), Decision::Allowed));
    }

    let maps = Api::<ConfigMap>::namespaced(site.admin.clone(), &site.namespace);
    maps.delete("trawl-gateway", &Default::default())
        .await
        .expect("delete");
    site.analyst("ana").await;
    let exec = format!("echo {}", site.token("ana").await);
    let done = download(&site, &analyst(&site, "token").await, &["--token-exec", &exec]).await;
    assert_eq!(done.code, 0, "{done:?}");
    expected.push((
        format!("system:serviceaccount:{}:ana", site.namespace),
        Decision::Allowed,
    ));

    users::may_get(&site.admin, &site.namespace, "readers", "capturejobs").await;
    let rita = users::with_certificate(site.dir.path(), "rita", "readers").await;
    let done = download(&site, &rita, &[]).await;
    assert!(
        done.code == 1 && done.err.contains("the gateway answered Forbidden"),
        "{done:?}"
    );
    expected.push(("rita".into(), Decision::Denied));
    assert_eq!(recorded(&site), expected);
    site.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn resumes_download_through_the_api_server() {
    let site = site().await;
    let content = pcapng(60_000);
    site.ready("large", &content).await;
    let path = TcpProxy::start(site.gateway.address, vec![Some(1_500_000); 2], None).await;
    let _pod = StandInPod::as_gateway(&site, &path.url()).await;
    publish(&site, json!({})).await;
    let args = ["capture", "download", "large", "-o", "large.pcapng"];
    let done = command::run(as_user(&site, &analyst(&site, "carol").await, &args)).await;
    assert!(done.code == 0 && done.err.contains("resuming at"), "{done:?}");
    assert!(std::fs::read(site.dir.path().join("large.pcapng")).expect("file") == content);
    assert!(
        path.forwarded() < content.len() as u64 + 2_000_000,
        "it did not start over"
    );
    site.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn api_server_passes_no_credential_on_to_the_gateway() {
    let site = site().await;
    let requests = Arc::new(Mutex::new(Vec::new()));
    let noted = requests.clone();
    // An outage first, after which a ticket must not be sent again.
    let note = async move |uri: Uri, headers: HeaderMap| {
        let mut noted = noted.lock();
        noted.push((uri, headers));
        let status = [StatusCode::UNAUTHORIZED, StatusCode::SERVICE_UNAVAILABLE][noted.len() % 2];
        (
            status,
            [
                ("x-request-id", "0123456789abcdef-00000001"),
                ("retry-after", "0"),
            ],
        )
    };
    let listener = serve_tls(&site, |_| Router::new().fallback(note)).await;
    let _pod = StandInPod::as_gateway(&site, &listener).await;
    publish(&site, json!({})).await;

    site.analyst("ana").await;
    let (dir, token) = (site.dir.path(), site.token_for("ana", None).await);
    let mut admin =
        json!(Kubeconfig::read_from(kubeconfig_path()).expect("kubeconfig"))["users"][0]["user"].take();
    (admin["as"], admin["as-groups"]) = (json!("impersonated"), json!(["analysts"]));
    for kubeconfig in [
        users::with_exec_plugin(dir, "plugin", &token),
        users::kubeconfig(dir, "token", json!({"token": token})),
        users::kubeconfig(dir, "impersonation", admin),
        analyst(&site, "carol").await,
    ] {
        let done = download(&site, &kubeconfig, &["--manifest-key", PUBLIC_KEY]).await;
        assert!(done.err.contains("the gateway answered 401"), "{done:?}");
    }
    let requests = requests.lock().clone();
    let mut tickets = BTreeSet::new();
    for (uri, headers) in &requests {
        assert_eq!(uri.query(), Some("stream=true"));
        let harmless = [
            "accept-encoding",
            "audit-id",
            "host",
            "user-agent",
            "x-trawl-authorization",
        ];
        for name in headers.keys().map(http::HeaderName::as_str) {
            assert!(
                harmless.contains(&name) || name.starts_with("x-forwarded-"),
                "{name}"
            );
        }
        assert!(!format!("{headers:?}").contains(&token));
        let ticket = headers["x-trawl-authorization"].to_str().expect("text");
        let ticket = ticket.trim_start_matches("Bearer ");
        assert!(ticket.starts_with("trawl-ticket.") && !api_server_accepts(&site, ticket).await);
        tickets.insert(ticket);
    }
    assert_eq!((requests.len(), tickets.len()), (8, 8));
    site.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn service_proxy_grants_nothing_by_itself() {
    let site = site().await;
    let _pod = StandInPod::as_gateway(&site, &site.gateway.url()).await;
    let carol = users::client(&analyst(&site, "carol").await).await;
    let namespace = &site.namespace;
    let status = async |method: Method, service: &str, token: &str| {
        let path = format!("/api/v1/namespaces/{namespace}");
        let request = http::Request::builder()
            .method(method)
            .uri(format!(
                "{path}/services/{service}/proxy{path}/capturejobs/good/download"
            ))
            .header("x-trawl-authorization", format!("Bearer {token}"));
        let request = request.body(kube::client::Body::empty()).expect("request");
        carol.send(request).await.expect("answer").status()
    };
    let gateway = "https:trawl-gateway:https";
    let (ticket, secret) = new_ticket(&carol, "good").await;
    for token in ["", &secret] {
        assert_eq!(
            status(Method::GET, gateway, token).await,
            401,
            "no ticket was created"
        );
    }
    for (method, service) in [
        (Method::POST, gateway),
        (Method::GET, "https:trawl-webhook:https"),
    ] {
        assert_eq!(status(method, service, &secret).await, 403);
    }
    assert_eq!(recorded(&site), []);

    // The gateway accepts tickets from the second after its first probe of the policy.
    assert_eq!(download(&site, &analyst(&site, "first").await, &[]).await.code, 0);
    tickets::create(&carol, namespace, &ticket).await.expect("ticket");
    assert_eq!(status(Method::GET, gateway, &secret).await, 200);
    assert_eq!(status(Method::GET, gateway, &secret).await, 401, "a replay");
    site.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn published_authorities_are_trusted_and_bad_entries_named() {
    let site = site().await;
    let (url, ca) = (
        site.gateway.url(),
        std::fs::read_to_string(&site.certificates.ca).expect("ca"),
    );
    let other = std::fs::read_to_string(kubeconfig_path().with_file_name("pki/ca.crt")).expect("ca");
    for (name, data, words) in [
        (
            "issued",
            json!({"url": url, "ca.crt": "", "issued-ca.crt": ca}),
            None,
        ),
        (
            "beside",
            json!({"url": url, "ca.crt": other, "issued-ca.crt": ca}),
            None,
        ),
        (
            "own",
            json!({"url": url, "ca.crt": ca, "issued-ca.crt": "\n"}),
            None,
        ),
        (
            "a",
            json!({"url": url, "ca.crt": "text"}),
            Some("error: ca.crt of the ConfigMap"),
        ),
        (
            "b",
            json!({"url": url, "issued-ca.crt": "text"}),
            Some("error: issued-ca.crt of the ConfigMap"),
        ),
        (
            "c",
            json!({"url": "http://gateway"}),
            Some("error: url of the ConfigMap"),
        ),
        ("d", json!({}), Some("check that Trawl is installed")),
    ] {
        publish(&site, data).await;
        let done = download(&site, &analyst(&site, name).await, &[]).await;
        assert_eq!(done.code == 0, words.is_none(), "{name}: {done:?}");
        assert!(done.err.contains(words.unwrap_or_default()), "{name}: {done:?}");
    }
    site.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn doctor_says_which_route_reaches_the_gateway() {
    let site = site().await;
    let path = TcpProxy::start(site.gateway.address, Vec::new(), None).await;
    let _pod = StandInPod::as_gateway(&site, &path.url()).await;
    let carol = analyst(&site, "carol").await;
    let expect = async |url: &str, outcome: &str, words: &str| {
        publish(&site, json!({"url": url})).await;
        let report = command::run(as_user(&site, &carol, &["doctor"])).await.out;
        let line = report
            .lines()
            .find(|line| line.contains(" gateway URL "))
            .expect("check");
        assert!(line.starts_with(outcome) && line.contains(words), "{line}");
    };
    expect("", "ok", "answers through the API server").await;
    expect(&unreachable_url(), "warn", "downloads go through the API server").await;
    path.set(trawl_testbed::tcp_proxy::Link::Down);
    expect("", "fail", "error trying to reach service").await;
    expect(&unreachable_url(), "fail", "error trying to reach service").await;
    site.end().await;
}
