//! Downloads as the user of a kubeconfig, with the manifests and roles of the installation.

use std::path::Path;

use anyhow::{Context, Result};
use serde_json::json;
use trawl_testbed::cluster::Cluster;
use trawl_testbed::command::{self, Finished, KUBECTL, isolated, shell};
use trawl_testbed::gateway::tickets::{create, new_ticket};
use trawl_testbed::objects::{self, NAMESPACE};
use trawl_testbed::{capture_files, users};

use crate::support::*;

/// The name of the gateway in its ConfigMap is known inside the cluster only, so this goes through the API server.
async fn trawlctl(cluster: &Cluster, kubeconfig: &Path, args: &[&str]) -> Finished {
    let mut command = isolated(&cluster.trawlctl.to_string_lossy());
    command
        .env("KUBECONFIG", kubeconfig)
        .current_dir(kubeconfig.with_file_name(""));
    command.args(["-n", NAMESPACE, "capture"]).args(args);
    // A proxy that refuses connections keeps that name from the resolver of this machine.
    let api_server = kube::config::Kubeconfig::read_from(kubeconfig).expect("kubeconfig");
    let api_server = api_server.clusters[0]
        .cluster
        .as_ref()
        .and_then(|cluster| cluster.server.as_ref());
    command
        .env("HTTPS_PROXY", trawl_fixtures::unique::address().to_string())
        .env(
            "NO_PROXY",
            api_server.expect("server").trim_start_matches("https://"),
        );
    command::run(command).await
}

#[tokio::test]
async fn users_capture_and_download_under_their_own_names() -> Result<()> {
    let cluster = cluster().await?;
    let (dir, name) = (tempfile::tempdir()?, trawl_fixtures::unique::name("ticket"));
    let account = format!("system:serviceaccount:{NAMESPACE}:{name}");
    let token = shell(&format!(
        "{KUBECTL} create serviceaccount {name} >&2
        {KUBECTL} create rolebinding {name} --role=trawl-analyst --user=carol --user={account} >&2
        {KUBECTL} create rolebinding {name}-readers --role=trawl-download-tickets --group=test-readers >&2
        {KUBECTL} create token {name}"
    ))
    .await?;
    users::may_get(&cluster.client, NAMESPACE, "test-readers", "capturejobs").await;
    let carol = users::with_certificate(dir.path(), "carol", "people").await;
    let rita = users::with_certificate(dir.path(), "rita", "test-readers").await;
    let robot = users::kubeconfig(dir.path(), "robot", json!({"token": token}));

    let args = [
        "create",
        &name,
        "--tap",
        TAP,
        "--node",
        &cluster.node,
        "--duration",
        "2s",
        "--download",
        "carol.pcapng",
    ];
    let done = trawlctl(&cluster, &carol, &args).await;
    assert!(
        done.code == 0 && done.out.contains("hash and signature verified"),
        "{done:?}"
    );
    capture_files::wireshark_accepts(&dir.path().join("carol.pcapng"))?;
    let done = trawlctl(&cluster, &robot, &["download", &name, "-o", "robot.pcapng"]).await;
    assert_eq!(done.code, 0, "{done:?}");
    let done = trawlctl(&cluster, &rita, &["download", &name, "-o", "rita.pcapng"]).await;
    assert!(
        done.code == 1 && done.err.contains("the gateway answered Forbidden"),
        "{done:?}"
    );

    let client = users::client(&carol).await;
    let (mut ticket, secret) = new_ticket(&client, &name).await;
    let authority = reqwest::Certificate::from_pem_bundle(&std::fs::read(&cluster.gateway_ca)?)?;
    let http = reqwest::Client::builder()
        .tls_certs_only(authority)
        .redirect(reqwest::redirect::Policy::none())
        .build()?;
    let url = format!(
        "{}/api/v1/namespaces/{NAMESPACE}/capturejobs/{name}/download",
        cluster.gateway_url
    );
    let status = async || {
        http.get(&url)
            .bearer_auth(&secret)
            .send()
            .await
            .map(|response| response.status().as_u16())
    };
    assert_eq!(
        status().await?,
        401,
        "a ticket that the API server has not admitted"
    );
    create(&client, NAMESPACE, &ticket).await?;
    assert!(matches!(status().await?, 200 | 303));
    assert_eq!(status().await?, 401, "a ticket that was used");
    ticket.spec.user.username = Some("rita".into());
    let error = create(&client, NAMESPACE, &ticket)
        .await
        .err()
        .context("a ticket in another name")?;
    assert!(
        error.to_string().contains(trawl_ticket::WRONG_USER_MESSAGE),
        "{error}"
    );

    let records = shell(&format!(
        r#"grep -rlF {name} "$TRAWL_STORE_ROOT/../$S3_LEDGER_BUCKET/audit/v1/records" |
        xargs jq -r 'select(.action == "artifact.download") | "\(.actor.username) \(.decision)"' | sort -u"#
    ))
    .await?;
    assert_eq!(records, format!("carol allowed\nrita denied\n{account} allowed"));
    let job = objects::jobs(&cluster.client).get(&name).await?;
    objects::delete_job(&cluster.client, &job).await
}
