//! Downloads as the user of the kubeconfig, and what the gateway gets to see of that user.

mod issuer;
mod kubeconfig;
mod limits;
mod pod;
mod routes;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

use axum::Router;
use axum_server::tls_rustls::RustlsConfig;
use http::{HeaderMap, Method, StatusCode, Uri};
use k8s_openapi::api::admissionregistration::v1::ValidatingAdmissionPolicyBinding;
use k8s_openapi::api::authentication::v1::TokenReview;
use k8s_openapi::api::core::v1::{ConfigMap, ServiceAccount};
use kube::Api;
use kube::config::Kubeconfig;
use parking_lot::Mutex;
use serde_json::{Value, json};
use trawl_audit::Decision;
use trawl_fixtures::capture::{PUBLIC_KEY, pcapng};
use trawl_fixtures::wait;
use trawl_testbed::command::{self, Finished};
use trawl_testbed::gateway::tickets::{self, new_ticket};
use trawl_testbed::gateway::{AUDIENCE, Run, Site, kubeconfig_path};
use trawl_testbed::ui::TestUi;
use trawl_testbed::users;

use crate::objects::create;
use crate::trawlctl;
use issuer::Issuer;
use pod::StandInPod;

/// A site with tickets and the capture `good`, whose ConfigMaps name its gateway. The group `analysts` may download.
async fn site() -> Site {
    let site = Site::new(Run::Library).await;
    site.install_tickets().await;
    site.ready("good", &pcapng(10)).await;
    let ca = std::fs::read_to_string(&site.certificates.ca).expect("ca");
    let keys = format!("signing: {{publicKeys: ['{PUBLIC_KEY}']}}\n");
    for (name, data) in [
        ("trawl-gateway", json!({"url": site.gateway.url(), "ca.crt": ca})),
        ("trawl-config", json!({"trawl.yaml": keys})),
    ] {
        create::<ConfigMap>(&site, json!({"metadata": {"name": name}, "data": data})).await;
    }
    users::may_get(&site.admin, &site.namespace, "analysts", "capturejobs/download").await;
    site
}

/// Replaces the entries of the ConfigMap `trawl-gateway`.
async fn publish(site: &Site, data: Value) {
    let map = json!({"metadata": {"name": "trawl-gateway"}, "data": data});
    let map = serde_json::from_value(map).expect("ConfigMap");
    let maps = Api::<ConfigMap>::namespaced(site.admin.clone(), &site.namespace);
    maps.replace("trawl-gateway", &Default::default(), &map)
        .await
        .expect("ConfigMap");
}

pub fn as_user(site: &Site, kubeconfig: &Path, args: &[&str]) -> Command {
    let mut command = trawlctl();
    command.env("KUBECONFIG", kubeconfig).current_dir(site.dir.path());
    command.args(["-n", &site.namespace]).args(args);
    command
}

/// Downloads `good` to a file that is named after the kubeconfig, and compares it if that succeeds.
async fn download(site: &Site, kubeconfig: &Path, flags: &[&str]) -> Finished {
    let file = kubeconfig.with_extension("pcapng");
    let mut command = as_user(site, kubeconfig, &["capture", "download", "good", "-o"]);
    command.arg(&file).args(flags);
    let done = command::run(command).await;
    assert_eq!(
        std::fs::read(file).ok(),
        (done.code == 0).then(|| pcapng(10)),
        "{done:?}"
    );
    done
}

/// The users in the ledger, without repetitions.
fn recorded(site: &Site) -> Vec<(String, Decision)> {
    let records = site.gateway.sink.records().into_iter();
    let mut users =
        Vec::from_iter(records.map(|record| (record.entry.actor.username, record.entry.decision)));
    users.dedup();
    users
}

async fn api_server_accepts(site: &Site, token: &str) -> bool {
    let review = serde_json::from_value(json!({"metadata": {}, "spec": {"token": token}})).expect("review");
    let review = Api::<TokenReview>::all(site.admin.clone())
        .create(&Default::default(), &review)
        .await;
    review
        .expect("review")
        .status
        .and_then(|status| status.authenticated)
        == Some(true)
}

/// Serves with the certificate of the site, and returns the URL, which `routes` gets too.
async fn serve_tls(site: &Site, routes: impl FnOnce(&str) -> Router) -> String {
    let address = trawl_fixtures::unique::address();
    let url = format!("https://{address}");
    let tls = RustlsConfig::from_pem_file(&site.certificates.cert, &site.certificates.key).await;
    let handle = axum_server::Handle::new();
    let server = axum_server::bind_rustls(address, tls.expect("TLS")).handle(handle.clone());
    tokio::spawn(server.serve(routes(&url).into_make_service()));
    handle.listening().await.expect("address");
    url
}

/// The bearer tokens that a listener in the place of the gateway gets from one download.
async fn tokens_sent(site: &Site, kubeconfig: &Path, flags: &[&str]) -> (Vec<String>, Finished) {
    let tokens = Arc::new(Mutex::new(Vec::new()));
    let noted = tokens.clone();
    let note = async move |headers: HeaderMap| {
        let header = headers["authorization"].to_str().expect("text");
        noted.lock().push(header.trim_start_matches("Bearer ").to_owned());
        StatusCode::UNAUTHORIZED
    };
    let url = serve_tls(site, |_| Router::new().fallback(note)).await;
    let gateway = [
        "--gateway",
        &url,
        "--gateway-ca",
        "ca.crt",
        "--manifest-key",
        PUBLIC_KEY,
    ];
    let done = download(site, kubeconfig, &[&gateway, flags].concat()).await;
    let tokens = tokens.lock().clone();
    (tokens, done)
}

#[tokio::test(flavor = "multi_thread")]
async fn gateway_never_gets_a_token_of_the_api_server() {
    let site = site().await;
    site.analyst("ana").await;
    let token = site.token_for("ana", None).await;
    assert!(api_server_accepts(&site, &token).await);
    let with_plugin = users::with_exec_plugin(site.dir.path(), "plugin", &token);
    for kubeconfig in [&with_plugin, &site.kubeconfig_of("ana").await] {
        let (sent, done) = tokens_sent(&site, kubeconfig, &[]).await;
        assert_eq!(sent.len(), 1, "{done:?}");
        assert!(
            !api_server_accepts(&site, &sent[0]).await,
            "the gateway got a token of the API server"
        );
    }

    let request =
        json!({"metadata": {}, "spec": {"audiences": [AUDIENCE, "https://kubernetes.default.svc"]}});
    let accounts = Api::<ServiceAccount>::namespaced(site.admin.clone(), &site.namespace);
    let request = serde_json::from_value(request).expect("request");
    let for_both = accounts
        .create_token_request("ana", &Default::default(), &request)
        .await;
    let for_both = for_both.expect("TokenRequest").status.expect("status").token;
    for (token, words) in [
        (token, "not for the audience"),
        (for_both, "the API server accepts it"),
    ] {
        let (sent, done) =
            tokens_sent(&site, &with_plugin, &["--token-exec", &format!("echo {token}")]).await;
        assert!(
            sent.is_empty() && done.code == 1 && done.err.contains(words),
            "{done:?}"
        );
    }
    site.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn without_the_api_server_only_a_token_for_the_gateway_is_sent() {
    let site = site().await;
    site.analyst("ana").await;
    let token = site.token("ana").await;
    let plugin = users::with_exec_plugin(site.dir.path(), "plugin", &token);
    let mut kubeconfig = Kubeconfig::read_from(&plugin).expect("kubeconfig");
    let closed = std::net::TcpListener::bind("127.0.0.1:0")
        .and_then(|port| port.local_addr())
        .expect("a port");
    kubeconfig.clusters[0].cluster.as_mut().expect("cluster").server = Some(format!("https://{closed}"));
    let mut kubeconfig = json!(kubeconfig);
    let users = kubeconfig["users"].as_array_mut().expect("users");
    users.push(json!({"name": "other", "user": {"token": "opaque"}}));
    std::fs::write(&plugin, kubeconfig.to_string()).expect("kubeconfig");

    assert_eq!(tokens_sent(&site, &plugin, &[]).await.0, [token]);
    // The second has the claims {"aud":["trawl-artifact-gateway","b"]}.
    for token in [
        "opaque",
        "e30.eyJhdWQiOlsidHJhd2wtYXJ0aWZhY3QtZ2F0ZXdheSIsImIiXX0.c2ln",
    ] {
        let (sent, done) = tokens_sent(&site, &plugin, &["--token-exec", &format!("echo {token}")]).await;
        assert!(sent.is_empty() && done.err.contains("was not sent"), "{done:?}");
    }
    site.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn users_of_the_api_server_download_under_their_own_names() {
    let site = site().await;
    let dir = site.dir.path();
    site.analyst("ana").await;
    site.may_ask_for_captures("ana").await;
    let account = format!("system:serviceaccount:{}:ana", site.namespace);
    let issuer = Issuer::start(&site).await;
    // The API server accepts this one although it is for the audience of the gateway.
    let misleading = users::with_exec_plugin(dir, "otto", &issuer.token("otto", "analysts", AUDIENCE));
    let users = [
        ("carol", users::with_certificate(dir, "carol", "analysts").await),
        (&account, site.kubeconfig_of("ana").await),
        (
            "oidc:olga",
            users::with_exec_plugin(dir, "olga", &issuer.token("olga", "analysts", "kubernetes")),
        ),
        ("oidc:otto", misleading.clone()),
    ];
    for flags in [&[][..], &["--token-exec", "cat otto.credential"]] {
        let (sent, done) = tokens_sent(&site, &misleading, flags).await;
        assert_eq!(sent.len(), usize::from(flags.is_empty()), "{done:?}");
        assert!(sent.iter().all(|token| token.starts_with("trawl-ticket.")));
    }
    let _pod = StandInPod::as_gateway(&site, &site.gateway.url()).await;
    let mut expected = Vec::new();
    for route in ["at its URL", "through the API server"] {
        for (name, kubeconfig) in &users {
            let done = download(&site, kubeconfig, &[]).await;
            assert!(
                done.out.contains("hash and signature verified"),
                "{name} {route}: {done:?}"
            );
            for extension in ["pcapng", "pcapng.manifest.json"] {
                std::fs::remove_file(kubeconfig.with_extension(extension)).expect("file");
            }
            expected.push((name.to_string(), Decision::Allowed));
        }
        publish(&site, json!({})).await;
    }
    assert_eq!(recorded(&site), expected);
    site.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn user_without_the_permission_is_told_which_one() {
    let site = site().await;
    for (name, group, resource) in [
        ("rita", "readers", "capturejobs"),
        ("vera", "viewers", "networktaps"),
    ] {
        users::may_get(&site.admin, &site.namespace, group, resource).await;
        let done = download(
            &site,
            &users::with_certificate(site.dir.path(), name, group).await,
            &[],
        )
        .await;
        assert!(
            done.code == 1
                && done
                    .err
                    .contains("role trawl-analyst, which grants get on capturejobs/download"),
            "{done:?}"
        );
    }
    assert_eq!(recorded(&site), [("rita".into(), Decision::Denied)]);
    site.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn ui_downloads_without_a_token_or_a_url() -> anyhow::Result<()> {
    let site = site().await;
    let _pod = StandInPod::as_gateway(&site, &site.gateway.url()).await;
    publish(&site, json!({})).await;
    let kubeconfig = users::with_certificate(site.dir.path(), "carol", "system:masters").await;
    let ui = TestUi::start(as_user(&site, &kubeconfig, &["ui", "--no-browser"])).await?;
    ui.live("capture?name=good")
        .await?
        .until(&["Download pcapng"], &[])
        .await?;
    let response = ui.request(Method::POST, "download?name=good").send().await?;
    assert_eq!(response.bytes().await?, pcapng(10));
    assert_eq!(recorded(&site), [("carol".into(), Decision::Allowed)]);
    site.end().await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn doctor_fails_when_the_policy_of_tickets_is_missing() {
    let site = site().await;
    let carol = users::with_certificate(site.dir.path(), "carol", "analysts").await;
    let report = async || command::run(as_user(&site, &carol, &["doctor"])).await.out;
    let has = |report: &str, outcome| {
        report
            .lines()
            .any(|line| line.starts_with(outcome) && line.contains(" tickets "))
    };
    assert!(has(&report().await, "ok"));
    let bindings = Api::<ValidatingAdmissionPolicyBinding>::all(site.admin.clone());
    bindings
        .delete(&site.namespace, &Default::default())
        .await
        .expect("delete");
    wait::until("the check fails", report, |report| has(report, "fail")).await;
    site.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn create_downloads_the_capture_when_it_is_completed() {
    let site = site().await;
    let _pod = StandInPod::as_gateway(&site, &site.gateway.url()).await;
    publish(&site, json!({})).await;
    let create = |name: &str, flags: &[&str]| {
        let args = ["capture", "create", name, "--tap", "t", "--node", "n1"];
        command::run(as_user(&site, &kubeconfig_path(), &[&args, flags].concat()))
    };
    let created = async |name: &str| {
        let job = wait::until_some("the job exists", async || {
            site.jobs().get_opt(name).await.expect("get")
        })
        .await;
        job.metadata.uid.expect("uid")
    };
    let complete = async { site.complete("new", &created("new").await, &pcapng(7)).await };
    let (done, ()) = tokio::join!(
        create("new", &["--download", "new.pcapng", "-o", "name"]),
        complete
    );
    assert_eq!(
        (done.code, done.out.trim()),
        (0, "capturejob.trawl.cloud/new"),
        "{done:?}"
    );
    assert!(done.err.contains("hash and signature verified"), "{done:?}");
    assert_eq!(
        std::fs::read(site.dir.path().join("new.pcapng")).expect("file"),
        pcapng(7)
    );

    for (name, phase, words) in [
        ("broken", "Failed", "failed"),
        ("lost", "Completed", "capture download lost -o FILE"),
    ] {
        let end = async {
            created(name).await;
            site.status(name, json!({"phase": phase})).await;
        };
        let (done, ()) = tokio::join!(create(name, &["--download", "none.pcapng"]), end);
        assert!(done.code == 1 && done.err.contains(words), "{done:?}");
        assert!(!site.dir.path().join("none.pcapng").exists());
    }

    for (flags, words) in [
        (&["--download", "new.pcapng"][..], "exists already"),
        (&["--download", "absent/x.pcapng"], "no directory absent"),
        (&["--download", "x.pcapng", "--gateway", "http://g"], "https://"),
        (&["--token-stdin"], "--download"),
        (&["--manifest-key", PUBLIC_KEY], "--download"),
    ] {
        let done = create("mistaken", flags).await;
        assert!(done.code == 2 && done.err.contains(words), "{done:?}");
    }
    assert!(site.jobs().get_opt("mistaken").await.expect("get").is_none());
    site.end().await;
}
