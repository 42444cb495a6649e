//! `trawlctl ui` against a real API server and a gateway: live pages, permissions, outages, downloads.

mod load;
mod roles;
mod search;

use std::path::Path;
use std::time::Duration;

use anyhow::Result;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::ServiceAccount;
use k8s_openapi::api::rbac::v1::RoleBinding;
use kube::Api;
use kube::config::Kubeconfig;
use reqwest::Method;
use serde_json::{Value, json};
use trawl_api::{CaptureJob, CapturePolicy, NetworkTap, PortMirror};
use trawl_fixtures::capture::{PUBLIC_KEY, pcapng};
use trawl_testbed::gateway::{Run, Site, kubeconfig_path};
use trawl_testbed::stored_job::create_stored_job;
use trawl_testbed::tcp_proxy::{Link, TcpProxy};
use trawl_testbed::ui::TestUi;

use crate::objects::{create, mirror, policy, status, tap};
use crate::{token_file, trawlctl};

const HTML: &str = r#""><script>alert(1)</script><img src=x>"#;

async fn start(site: &Site, kubeconfig: &Path, args: &[&str]) -> Result<TestUi> {
    let mut command = trawlctl();
    command
        .env("KUBECONFIG", kubeconfig)
        .args(["-n", &site.namespace, "ui", "--no-browser"])
        .args(args);
    TestUi::start(command).await
}

/// Downloads as `ana`, and reads the ledger of the gateway.
async fn start_with_gateway(site: &Site) -> Result<TestUi> {
    let (exec, _) = token_file(site, "ana").await;
    let (gateway, ca) = (site.gateway.url(), site.certificates.ca.display().to_string());
    let ledger = ledger_file(site);
    let flags = [
        ["--gateway", &gateway],
        ["--gateway-ca", &ca],
        ["--manifest-key", PUBLIC_KEY],
        ["--token-exec", &exec],
        ["--file", &ledger],
    ];
    start(site, &kubeconfig_path(), &flags.concat()).await
}

fn ledger_file(site: &Site) -> String {
    site.dir.path().join("ledger/ledger.jsonl").display().to_string()
}

/// A proxy before the API server, and a kubeconfig that uses it.
async fn proxied(site: &Site, pause: Option<Duration>) -> Result<(TcpProxy, std::path::PathBuf)> {
    let mut kubeconfig = json!(Kubeconfig::read_from(kubeconfig_path())?);
    let server = &mut kubeconfig["clusters"][0]["cluster"]["server"];
    let address = server
        .as_str()
        .unwrap_or_default()
        .trim_start_matches("https://")
        .parse()?;
    let (proxy, path) = (
        TcpProxy::start(address, Vec::new(), pause).await,
        site.dir.path().join("proxied"),
    );
    *server = proxy.url().into();
    std::fs::write(&path, kubeconfig.to_string())?;
    Ok((proxy, path))
}

/// The status of a tap whose one node has reported this at `time`.
fn report(time: Timestamp, packets: i64, drops: Option<i64>) -> Value {
    let analyzer = |name| json!({"name": name, "healthy": true, "packets": packets / 2, "kernelDrops": 0, "feedDrops": 0, "packetsMissed": 0});
    json!({"observedGeneration": 1, "phase": "Active", "targets": [{
        "nodeName": "n1", "interface": "enp5s0", "reporterInstance": "r", "heartbeatTime": format!("{time:.0}"),
        "packetsObserved": packets, "kernelDrops": drops, "duplication": "Unknown", "rejectedRecords": 0,
        "analyzers": [analyzer("Suricata"), analyzer("Zeek")],
    }]})
}

#[tokio::test(flavor = "multi_thread")]
async fn rates_come_from_differences_and_end_with_stale_reports() -> Result<()> {
    let site = Site::new(Run::Library).await;
    create::<NetworkTap>(&site, tap()).await;
    let ui = start(&site, &kubeconfig_path(), &[]).await?;
    let mut page = ui.live("").await?;
    page.until(&["No node has reported."], &["lost 0"]).await?;
    let now = Timestamp::now();
    let send = async |ago, packets, drops| {
        status::<NetworkTap>(
            &site,
            "north-south",
            report(now - SignedDuration::from_secs(ago), packets, drops),
        )
        .await;
    };
    send(40, 1000, None).await;
    page.until(
        &["rate after the next report", "loss not measured"],
        &["packets/s"],
    )
    .await?;
    send(20, 9000, Some(5)).await;
    page.until(
        &["400 packets/s", "200 packets/s", "rates over 20s", "lost 5"],
        &["in this interval"],
    )
    .await?;
    send(0, 9000, Some(12)).await;
    page.until(&[">0 packets/s", "lost 12", "7 of them in this interval"], &[])
        .await?;
    send(100, 9000, Some(12)).await;
    page.until(
        &["NoReport since", "rate and loss unknown"],
        &["packets/s", "lost 0", "healthy", "Active"],
    )
    .await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn pages_explain_a_lost_or_frozen_cluster_and_recover() -> Result<()> {
    let site = Site::new(Run::Library).await;
    create::<NetworkTap>(&site, tap()).await;
    site.job("x").await;
    let (proxy, kubeconfig) = proxied(&site, None).await?;
    proxy.set(Link::Down);
    let ui = start(&site, &kubeconfig, &[]).await?;
    let (mut now, mut capture) = (ui.live("").await?, ui.live("capture?name=x").await?);
    let explained = ["the API server is unavailable", "recovers by itself"];
    for link in [Link::Down, Link::Down, Link::Frozen] {
        proxy.set(link);
        now.until(&explained, &["north-south", "There are no", "No capture is"])
            .await?;
        capture
            .until(&explained, &["Chain of custody", "There is no"])
            .await?;
        proxy.set(Link::Up);
        now.until(&["north-south", "capture?name=x"], &["unavailable", "Loading"])
            .await?;
        capture.until(&["Chain of custody"], &["unavailable"]).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn new_token_in_the_kubeconfig_needs_no_restart() -> Result<()> {
    let site = Site::new(Run::Library).await;
    create::<NetworkTap>(&site, tap()).await;
    site.stranger("ana").await;
    site.may_ask_for_captures("ana").await;
    let ui = start(&site, &site.kubeconfig_of("ana").await, &[]).await?;
    let mut page = ui.live("").await?;
    page.until(&["north-south"], &[]).await?;
    // A token lasts ten minutes at least. That of a deleted account gets the same 401 as one that has expired.
    let accounts = Api::<ServiceAccount>::namespaced(site.admin.clone(), &site.namespace);
    accounts.delete("ana", &Default::default()).await?;
    page.until(&["may have expired", "Log in again"], &["north-south"])
        .await?;
    site.stranger("ana").await;
    site.kubeconfig_of("ana").await;
    page.until(&["north-south"], &["expired"]).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn revoked_permission_hides_what_was_shown() -> Result<()> {
    let site = Site::new(Run::Library).await;
    create::<CapturePolicy>(&site, policy()).await;
    site.job("secret-host").await;
    site.stranger("ana").await;
    site.may_ask_for_captures("ana").await;
    let ui = start(&site, &site.kubeconfig_of("ana").await, &[]).await?;
    let mut page = ui.live("").await?;
    page.until(
        &[
            "secret-host",
            "You may not see policies.",
            "You may not see mirrors.",
        ],
        &["No policy is armed"],
    )
    .await?;
    assert!(!ui.page("policies").await?.contains("on-alert"));
    let bindings = Api::<RoleBinding>::namespaced(site.admin.clone(), &site.namespace);
    bindings.delete("ana-asks", &Default::default()).await?;
    page.until(&["You may not see captures."], &["secret-host"])
        .await?;
    assert!(
        ui.page("capture?name=secret-host")
            .await?
            .contains("You may not see this capture.")
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn html_in_objects_and_queries_is_text() -> Result<()> {
    let site = Site::new(Run::Library).await;
    let conditions = json!([{"type": "Ready", "status": "False", "reason": "X", "message": HTML, "lastTransitionTime": "2026-01-01T00:00:00Z"}]);
    let (mut tap, mut policy) = (tap(), policy());
    tap["metadata"]["annotations"] = json!({"trawl.cloud/port-mirror": HTML});
    policy["spec"]["armed"] = true.into();
    create::<NetworkTap>(&site, tap).await;
    create::<CapturePolicy>(&site, policy).await;
    create::<PortMirror>(&site, mirror()).await;
    status::<NetworkTap>(&site, "north-south", json!({"conditions": conditions})).await;
    status::<CapturePolicy>(&site, "on-alert", json!({"conditions": conditions})).await;
    status::<PortMirror>(&site, "uplink", json!({"deviceIdentity": HTML})).await;
    let job = json!({"metadata": {"name": "x", "annotations": {"trawl.cloud/requester": HTML}},
        "spec": {"tapRef": {"name": "t"}, "targetNode": "n1", "duration": "1s", "maxSize": "1Mi", "filter": HTML}});
    create::<CaptureJob>(&site, job).await;
    let ui = start(&site, &kubeconfig_path(), &[]).await?;
    let queries = ["capture?name=", "tap?name=", "captures?q="].map(|page| format!("{page}{HTML}"));
    let pages = [
        "",
        "captures",
        "capture?name=x",
        "policies",
        "tap?name=north-south",
        "mirror?name=uplink",
    ];
    for page in pages.into_iter().chain(queries.iter().map(String::as_str)) {
        let content = ui
            .live(page)
            .await?
            .until(&["&lt;script&gt;alert(1)"], &[])
            .await?;
        let document = ui
            .page(page)
            .await?
            .replace(r#"<script src="live.js" defer>"#, "");
        assert!(
            [content, document]
                .iter()
                .all(|text| !text.contains("<script") && !text.contains("<img")),
            "{page}"
        );
    }
    for name in ["../networktaps/north-south", "x/status", "x%3Fwatch=1", ""] {
        let response = ui
            .request(Method::GET, &format!("capture?name={name}"))
            .send()
            .await?;
        assert_eq!(response.status(), 404, "{name}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_post_downloads_and_the_gateway_decides_each_time() -> Result<()> {
    let (site, content) = (Site::new(Run::Library).await, pcapng(1000));
    site.analyst("ana").await;
    site.stranger("eve").await;
    let uid = site.ready("x", &content).await;
    let ui = start_with_gateway(&site).await?;
    let post = async |action: &str| ui.request(Method::POST, &format!("{action}?name=x")).send().await;
    let mut page = ui.live("capture?name=x").await?;
    page.until(
        &["not read yet", "This ledger has no record of the capture."],
        &["Verified."],
    )
    .await?;
    assert_eq!(
        ui.request(Method::GET, "download?name=x").send().await?.status(),
        405
    );
    assert_eq!(site.gateway.sink.records().len(), 0);

    post("read").await?;
    page.until(&["Verified.", "<dd>1,000</dd>"], &[]).await?;
    assert_eq!(post("download").await?.bytes().await?, content);
    assert_eq!(
        site.gateway.sink.records().len(),
        4,
        "manifest and capture, twice"
    );

    std::fs::write(
        site.object_path(&uid),
        [&content[..100], &[1], &content[101..]].concat(),
    )?;
    let damaged = post("download").await?;
    assert!(damaged.status() == 502 && damaged.text().await?.contains("is not the capture"));
    std::fs::write(site.dir.path().join("ana.token"), site.token("eve").await)?;
    assert!(
        post("download")
            .await?
            .text()
            .await?
            .contains("capturejobs/download")
    );
    page.until(&["artifact.download", ":ana<", ":eve<", "denied"], &[])
        .await?;
    site.status("x", json!({"phase": "Expired"})).await;
    page.until(&["whose retention is over"], &["Verified.", "Download pcapng"])
        .await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn newest_captures_are_shown_while_a_long_list_loads() -> Result<()> {
    let site = Site::new(Run::Library).await;
    site.job("old-and-running").await;
    tokio::time::sleep(Duration::from_secs(1)).await;
    for number in 0..300 {
        create_stored_job(&site.jobs(), number).await?;
    }
    tokio::time::sleep(Duration::from_secs(1)).await;
    site.job("zz-newest").await;
    let (proxy, kubeconfig) = proxied(&site, Some(Duration::from_millis(30))).await?;
    let ui = start(&site, &kubeconfig, &[]).await?;
    let mut page = ui.live("captures").await?;
    let first = page.until(&["of 302 captures so far", "zz-newest"], &[]).await?;
    assert_eq!(first.matches("alice@example.org").count(), 24);
    assert!(ui.page("").await?.contains("old-and-running"));
    // In the middle of a response.
    proxy.set(Link::Frozen);
    page.until(&["the API server is unavailable"], &["zz-newest"])
        .await?;
    proxy.set(Link::Up);
    page.until(&["Page 1 of 13"], &["so far"]).await?;
    assert!(ui.page("captures?page=99").await?.contains("old-and-running"));
    assert!(
        ui.page("captures?q=ALICE+stored-29+10.0.0.50")
            .await?
            .contains("11 of 302 captures")
    );
    site.jobs().delete("zz-newest", &Default::default()).await?;
    page.until(&["301 in all"], &["zz-newest"]).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn missed_events_are_zero_only_while_the_policy_counts() -> Result<()> {
    let (site, mut policy) = (Site::new(Run::Library).await, policy());
    policy["spec"]["armed"] = true.into();
    create::<NetworkTap>(&site, tap()).await;
    create::<CapturePolicy>(&site, policy).await;
    let ui = start(&site, &kubeconfig_path(), &[]).await?;
    let mut page = ui.live("").await?;
    page.until(&["missed events: not reported"], &[]).await?;
    for (phase, failed, words) in [
        ("Armed", 0, "0 events missed"),
        ("Degraded", 0, "a policy is not ready"),
        ("Armed", 1, "missed?tap=north-south\">1 event missed"),
    ] {
        let decisions = trawl_api::Decisions {
            failed,
            ..Default::default()
        };
        status::<CapturePolicy>(
            &site,
            "on-alert",
            json!({"observedGeneration": 1, "phase": phase, "decisions": decisions}),
        )
        .await;
        page.until(&[words], &[]).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn adoption_is_not_shown_as_the_request() -> Result<()> {
    let site = Site::new(Run::Library).await;
    let job = json!({"metadata": {"name": "x", "annotations": {"trawl.cloud/capture-uid": "earlier"}},
        "spec": {"tapRef": {"name": "t"}, "targetNode": "n1", "duration": "1s", "maxSize": "1Mi"}});
    create::<CaptureJob>(&site, job).await;
    site.status("x", site.completed("earlier", b"")).await;
    let ui = start(&site, &kubeconfig_path(), &[]).await?;
    let mut page = ui.live("capture?name=x").await?;
    page.until(
        &[">Adopted</span>", "an earlier CaptureJob"],
        &[">Requested</span>", "On request"],
    )
    .await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn lists_say_why_a_capture_is_pending() -> Result<()> {
    let site = Site::new(Run::Library).await;
    let job = json!({"metadata": {"name": "x"},
        "spec": {"tapRef": {"name": "t"}, "targetNode": "n1", "duration": "1s", "maxSize": "1Mi"}});
    create::<CaptureJob>(&site, job).await;
    let waiting = json!({"type": "TargetReady", "status": "False", "reason": "TapNotActive", "message": "",
        "lastTransitionTime": "2020-01-01T00:00:00Z"});
    site.status("x", json!({"phase": "Pending", "conditions": [waiting]}))
        .await;
    let ui = start(&site, &kubeconfig_path(), &[]).await?;
    for page in ["", "captures?q=tapnotactive"] {
        ui.live(page)
            .await?
            .until(&["<small>TapNotActive</small>"], &[])
            .await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn capture_that_the_operator_has_expired_is_not_offered() -> Result<()> {
    let site = Site::new(Run::Library).await;
    site.analyst("ana").await;
    site.ready("x", &pcapng(10)).await;
    let ui = start_with_gateway(&site).await?;
    let mut page = ui.live("capture?name=x").await?;
    page.until(&["Download pcapng"], &[]).await?;
    // By the clock of this machine, its deadline is still ahead.
    let expired = json!({"type": "Downloadable", "status": "False", "reason": "Expired", "message": "",
        "lastTransitionTime": "2020-01-01T00:00:00Z"});
    site.status("x", json!({"conditions": [expired]})).await;
    page.until(&["whose retention is over"], &["Download pcapng"])
        .await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn unverified_file_is_named_and_not_offered() -> Result<()> {
    let site = Site::new(Run::Library).await;
    site.analyst("ana").await;
    site.ready("x", &pcapng(10)).await;
    let status = json!({"phase": "Failed", "artifact": null, "sha256": null, "conditions": null});
    site.status("x", status).await;
    let ui = start_with_gateway(&site).await?;
    let mut page = ui.live("capture?name=x").await?;
    page.until(&["kept unverified"], &["none was stored", "Download pcapng"])
        .await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn failed_capture_is_shown_as_partial_until_its_deadline() -> Result<()> {
    let (site, content) = (Site::new(Run::Library).await, pcapng(10));
    site.analyst("ana").await;
    let uid = site.ready("x", &content).await;
    site.fail_with_partial_file("x", &uid).await;
    let ui = start_with_gateway(&site).await?;
    ui.request(Method::POST, "read?name=x").send().await?;
    let mut page = ui.live("capture?name=x").await?;
    page.until(&["Verified.", "The capture is partial"], &[]).await?;
    // A Failed capture keeps its phase, and names its artifact after the deletion, too.
    site.status("x", json!({"retentionDeadline": "2020-01-01T00:00:00Z"}))
        .await;
    page.until(
        &["whose retention is over"],
        &["Verified.", "Download pcapng", "Kept until</span>"],
    )
    .await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn exec_plugin_runs_again_after_its_token_is_refused() -> Result<()> {
    let site = Site::new(Run::Library).await;
    create::<NetworkTap>(&site, tap()).await;
    site.stranger("ana").await;
    site.may_ask_for_captures("ana").await;
    let (path, credential) = (
        site.kubeconfig_of("ana").await,
        site.dir.path().join("credential.json"),
    );
    let (mut kubeconfig, version) = (
        json!(Kubeconfig::read_from(&path)?),
        "client.authentication.k8s.io/v1",
    );
    let log_in = |token: &Value| {
        std::fs::write(
            &credential,
            json!({"apiVersion": version, "kind": "ExecCredential", "status": {"token": token}}).to_string(),
        )
    };
    let exec = json!({"exec": {"apiVersion": version, "command": "cat", "args": [credential], "interactiveMode": "Never"}});
    let user = std::mem::replace(&mut kubeconfig["users"][0]["user"], exec);
    std::fs::write(&path, kubeconfig.to_string())?;
    log_in(&"expired".into())?;
    let ui = start(&site, &path, &[]).await?;
    let mut page = ui.live("").await?;
    page.until(&["may have expired"], &[]).await?;
    log_in(&user["token"])?;
    page.until(&["north-south"], &["expired"]).await?;
    Ok(())
}
