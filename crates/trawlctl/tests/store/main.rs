//! The command line, led by the gateway to a real S3 server.

mod audit;

use std::process::Command;

use trawl_fixtures::capture::{PUBLIC_KEY, pcapng};
use trawl_testbed::command::{self, isolated};
use trawl_testbed::gateway::s3::S3;
use trawl_testbed::gateway::{Run, Site};
use trawl_testbed::tcp_proxy::TcpProxy;

/// The program, without the caller's kubeconfig.
fn trawlctl() -> Command {
    isolated(env!("CARGO_BIN_EXE_trawlctl"))
}

#[tokio::test(flavor = "multi_thread")]
async fn resumes_s3_download_with_a_new_presigned_url() {
    let _ = rustls::crypto::ring::default_provider().install_default();
    // Whichever of these carries the capture is cut; questions and the manifest are smaller than that.
    let path = TcpProxy::start(S3::address(), vec![Some(1_500_000); 8], None).await;
    let direct = S3::from_env(None);
    let broken = S3::from_env(Some(path.url()));
    let site = broken.site(Run::Library).await;
    site.analyst("ana").await;
    let token = site.dir.path().join("token");
    std::fs::write(&token, site.token("ana").await).expect("token");
    let content = pcapng(60_000);
    let uid = direct.ready(&site, "good", &content).await;

    let output = site.dir.path().join("good.pcapng");
    let mut command = trawlctl();
    command
        .args(["-n", &site.namespace, "capture", "download", "good", "-o"])
        .arg(&output);
    command
        .args(["--gateway", &site.gateway.url(), "--gateway-ca"])
        .arg(&site.certificates.ca);
    command.args(["--token-exec", &format!("cat {}", token.display())]);
    command.args(["--manifest-key", PUBLIC_KEY]);
    let done = command::run(command).await;
    assert_eq!(done.code, 0, "{done:?}");
    assert!(done.err.contains("resuming at"), "{done:?}");
    assert!(
        !done.err.contains("X-Amz-") && !done.err.contains(&uid),
        "no link is shown: {}",
        done.err
    );
    assert!(std::fs::read(&output).expect("file") == content);
    site.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn gateway_sends_the_bytes_of_a_store_that_the_client_cannot_use() {
    let s3 = S3::from_env(None);
    // Its ca.crt lacks the authority of the store.
    let dir = tempfile::tempdir().expect("directory");
    let site = Site::on(
        Run::Library,
        dir,
        s3.config.clone(),
        &s3.credentials("gateway"),
        None,
    )
    .await;
    site.analyst("ana").await;
    let content = pcapng(60_000);
    s3.ready(&site, "good", &content).await;
    // The link to the manifest, the manifest, and the capture, which is cut once.
    let path = TcpProxy::start(site.gateway.address, vec![None, None, Some(1_500_000)], None).await;

    let output = site.dir.path().join("good.pcapng");
    let mut command = trawlctl();
    command.args([
        "-n",
        &site.namespace,
        "capture",
        "download",
        "good",
        "--token-stdin",
    ]);
    command.args([
        "--manifest-key",
        PUBLIC_KEY,
        "--gateway",
        &path.url(),
        "--gateway-ca",
    ]);
    command.arg(&site.certificates.ca).arg("-o").arg(&output);
    let done = command::run_with_input(command, &site.token("ana").await).await;
    assert!(done.code == 0 && done.err.contains("resuming at"), "{done:?}");
    assert_eq!(
        done.err
            .matches("downloading through the gateway instead")
            .count(),
        1,
        "{done:?}"
    );
    assert!(std::fs::read(&output).expect("file") == content);
    let records = site.gateway.sink.records();
    let parts = Vec::from_iter(
        records
            .iter()
            .filter_map(|record| record.entry.message.split(' ').next()),
    );
    assert_eq!(parts, ["manifest", "manifest", "download", "download"]);
    site.end().await;
}
