//! From an alert that started no capture to its packets, when only the archive still has them.

use std::path::Path;
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use kube::ResourceExt;
use serde_json::{Value, json};
use trawl_api::TriggerType::{HubbleDrop, SuricataAlert};
use trawl_api::conditions::find;
use trawl_api::{CaptureJob, ConditionType, TapPhase};
use trawl_fixtures::encapsulations::Conversation;
use trawl_testbed::capture_files::numbers;
use trawl_testbed::cluster::{Cluster, var};
use trawl_testbed::command::{KUBECTL, shell};
use trawl_testbed::node;
use trawl_testbed::objects::{self, NAMESPACE, wait_until};
use trawl_testbed::policy::{TestPolicy, trigger_packet};
use trawl_testbed::tap::{TRUE_WITHIN, TestTap};
use trawl_testbed::traffic::Sender;

use crate::disk_history::displace_memory;
use crate::search::{trawlctl, wait_found};

const ANALYZERS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../dev/analyzers");

/// Downloads the flow of the one event that `search` finds, and returns the id of that event.
async fn export(cluster: &Cluster, search: &str, name: &str, file: &Path) -> Result<String> {
    let event = wait_found(cluster, search, 1).await?.remove(0);
    let id = event["id"].as_str().context("id")?;
    trawlctl(
        cluster,
        &format!("capture create {name} --for {id} --download {}", file.display()),
    )
    .await?;
    Ok(id.into())
}

/// A viewer sees the job, but can neither download it nor create another.
async fn viewer_gets_no_packet(cluster: &Cluster, job: &CaptureJob, file: &Path) -> Result<()> {
    let (name, account) = (job.name_any(), format!("viewer-{}", job.uid().context("UID")?));
    let as_viewer = format!("{KUBECTL} --as system:serviceaccount:{NAMESPACE}:{account}");
    shell(&format!(
        "{KUBECTL} create serviceaccount {account}
        {KUBECTL} create role {account} --verb get,list,watch --resource capturejobs
        {KUBECTL} create rolebinding {account} --role {account} --serviceaccount {NAMESPACE}:{account}
        {as_viewer} get capturejob {name}"
    ))
    .await?;
    let token = format!("{KUBECTL} create token {account} --audience trawl-artifact-gateway");
    let download = format!(
        "capture download {name} -o {} --token-stdin < <({token})",
        file.display()
    );
    let error = trawlctl(cluster, &download)
        .await
        .err()
        .context("a viewer downloads")?;
    ensure!(
        error.to_string().contains("capturejobs/download") && !file.exists(),
        "{error}"
    );
    let copy = json!(CaptureJob::new("by-viewer", job.spec.clone()));
    let error = shell(&format!("{as_viewer} create -f - <<<'{copy}'"))
        .await
        .err()
        .context("a viewer exports")?;
    ensure!(error.to_string().contains("Forbidden"), "{error}");
    Ok(())
}

#[tokio::test]
async fn rate_limited_alert_outlives_history_daemon_policy_and_link() -> Result<()> {
    let cluster = Cluster::from_env().await?;
    let tap = TestTap::start(&cluster, "archived").await?;
    let on_alerts = TestPolicy::sample(&tap, SuricataAlert, |spec| {
        (spec["tapRef"]["name"], spec["capture"]["duration"]) = ("archived".into(), "1s".into());
        spec["rateLimit"] = json!({"maxCapturesPerHour": 1, "cooldown": "1m"});
    })
    .await?;
    let on_drops = TestPolicy::sample(&tap, HubbleDrop, |spec| {
        spec["tapRef"]["name"] = "archived".into();
        spec["createJobs"] = false.into();
        spec["trigger"]["hubbleDrop"]["threshold"] = Value::Null;
    })
    .await?;
    on_alerts.wait_condition("FlowsArchived", "").await?;
    on_alerts.trigger(4101, 1).await?;
    on_alerts.wait_jobs(1).await?;
    on_alerts.trigger_after(4102, 2..9).await?;
    on_drops.trigger(4103, 10).await?;
    let sent = Instant::now();
    tap.wait_metric("archive_events", 3.0..).await?;
    ensure!(tap.metric("archive_healthy").await? == 1.0 && on_drops.jobs().await?.is_empty());

    let reaches_back = async || {
        displace_memory(&tap)?;
        Ok(sent.elapsed().as_secs_f64() < tap.metric("history_seconds").await?)
    };
    wait_until("the history is overwritten", TRUE_WITHIN, reaches_back, |yes| {
        !yes
    })
    .await?;
    drop((on_alerts, on_drops));
    let daemons = node::processes_of_pods("trawl-captured", "serve", &cluster.node_netns);
    node::signal(daemons.first().context("no capture daemon")?.pid, "KILL")?;
    shell(&format!("ip link del {}", tap.peer())).await?;
    tap.wait_condition(TapPhase::Degraded, "InterfaceMissing", "")
        .await?;

    let directory = tempfile::tempdir()?;
    let [of_alert, of_drop, of_viewer] = ["alert", "drop", "viewer"].map(|name| directory.path().join(name));
    let (id, _) = tokio::try_join!(
        export(
            &cluster,
            "alerts --tap archived --port 4102",
            "archived-alert",
            &of_alert
        ),
        export(
            &cluster,
            "search --type cluster_flow --port 4103",
            "archived-drop",
            &of_drop
        ),
    )?;
    let decision = trawlctl(&cluster, &format!("search --id {id}")).await?;
    ensure!(decision.contains("RateLimited"), "{decision}");
    ensure!(numbers(&of_alert)?.numbers == [9] && numbers(&of_drop)?.numbers == [10]);
    ensure!(
        trigger_packet(&of_alert)
            .await?
            .comment
            .contains("matched by the headers")
    );
    let fired = shell(&format!(
        "cd {}; suricata -r alert -k none --runmode single -l . -c {ANALYZERS}/suricata.yaml -S {ANALYZERS}/local.rules >&2
        jq .alert.signature_id eve.json",
        directory.path().display()
    ))
    .await?;
    ensure!(fired == "1000002", "{fired}");

    let job = objects::jobs(&cluster.client).get("archived-alert").await?;
    let conditions = &job.status.as_ref().context("status")?.conditions;
    // The daemon was killed before the flow had timed out.
    let states = [
        ConditionType::ArtifactVerified,
        ConditionType::EventCaptured,
        ConditionType::WindowCovered,
    ]
    .map(|type_| find(conditions, type_).map_or("", |found| &found.status));
    ensure!(
        job.spec.is_from_archive() && states == ["True", "True", "False"],
        "{conditions:?}"
    );
    viewer_gets_no_packet(&cluster, &job, &of_viewer).await?;
    shell(&format!(
        "{KUBECTL} delete capturejob archived-alert archived-drop --wait=false"
    ))
    .await
    .map(drop)
}

/// The files below these paths that contain the text.
async fn files_with(text: &str, paths: &[String]) -> Result<String> {
    for path in paths {
        ensure!(Path::new(path).exists(), "{path} does not exist");
    }
    // Files also go away during the search, for which grep exits with 2.
    shell(&format!("grep -rlsaF {text} {} || [ $? -le 2 ]", paths.join(" "))).await
}

#[tokio::test]
async fn password_without_an_alert_is_only_in_a_requested_capture() -> Result<()> {
    let cluster = Cluster::from_env().await?;
    let tap = TestTap::start(&cluster, "planted").await?;
    let policy = TestPolicy::sample(&tap, SuricataAlert, |spec| {
        (spec["tapRef"]["name"], spec["createJobs"]) = ("planted".into(), false.into());
    })
    .await?;
    policy.wait_condition("FlowsArchived", "").await?;
    let password = format!("password-{}", tap.uid);
    let login = [
        (false, "220 ready\r\n"),
        (true, "USER alice\r\n"),
        (false, "331 password\r\n"),
        (true, &format!("PASS {password}\r\n")),
        (false, "230 welcome\r\n"),
        (true, "RETR report\r\n"),
        (false, "550 not found\r\n"),
    ];
    let ftp = Conversation {
        client: "10.9.0.1:41000".parse()?,
        server: "10.9.0.2:21".parse()?,
    };
    for frame in ftp.exchange(&login, &[]) {
        Sender::open(&tap.peer())?.send(&frame)?;
    }
    // The engine compresses its files, so it is asked.
    let observed = wait_found(&cluster, "search --tap planted --port 21", 1).await?;
    ensure!(!json!(observed).to_string().contains(&password), "{observed:?}");
    policy.trigger(4104, 1).await?;
    tap.wait_metric("archive_events", 1.0..).await?;

    // A daemon that stops writes its flow history, and the next one has only the disk.
    shell(&format!(
        "{KUBECTL} delete pods -l app.kubernetes.io/name=trawl-captured"
    ))
    .await?;
    let status = format!(
        "{KUBECTL} exec daemonset/trawl-captured -c captured -- /usr/bin/trawl-captured status || true"
    );
    let is_attached = |status: &String| status.contains(&tap.uid);
    wait_until(
        "the next daemon has the tap",
        TRUE_WITHIN,
        async || shell(&status).await,
        is_attached,
    )
    .await?;
    let state = var("STATE_DIR")?;
    let mut places =
        Vec::from(["data", "run", "node/kubelet", "node/log-pods"].map(|name| format!("{state}/{name}")));
    places.push(tap.volume("")?.display().to_string());
    let found = files_with(&password, &places).await?;
    ensure!(found.is_empty(), "the password is in clear text in {found}");

    let directory = tempfile::tempdir()?;
    let file = directory.path().join("context").display().to_string();
    let alert = wait_found(&cluster, "alerts --tap planted --port 4104", 1)
        .await?
        .remove(0);
    let id = alert["id"].as_str().context("id")?;
    trawlctl(
        &cluster,
        &format!("capture create planted --for {id} --with-context --download {file}"),
    )
    .await?;
    ensure!(
        files_with(&password, std::slice::from_ref(&file)).await? == file,
        "the capture lacks the password"
    );
    shell(&format!("{KUBECTL} delete capturejob planted --wait=false"))
        .await
        .map(drop)
}
