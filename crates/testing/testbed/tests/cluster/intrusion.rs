//! An intrusion of four steps, of which one raises an alert, while the tap is edited.

use anyhow::{Context, Result, ensure};
use kube::ResourceExt;
use kube::api::Patch;
use serde_json::json;
use trawl_api::TriggerType::SuricataAlert;
use trawl_testbed::capture_files::numbers;
use trawl_testbed::cluster::Cluster;
use trawl_testbed::command::shell;
use trawl_testbed::objects;
use trawl_testbed::policy::TestPolicy;
use trawl_testbed::tap::TestTap;

use crate::search::{trawlctl, wait_found};

const PRIVATE_PORT: u16 = 7999;

#[tokio::test]
async fn context_has_all_steps_across_an_edit_of_the_tap_and_nothing_that_it_excludes() -> Result<()> {
    let cluster = Cluster::from_env().await?;
    let tap = TestTap::start(&cluster, "intruded").await?;
    let policy = TestPolicy::short(&tap, SuricataAlert, "1s").await?;
    tap.wait_metric("flow_history_disk_healthy", 1.0..).await?;
    tap.send(0..1, 53).await?;
    tap.send(1..2, 80).await?;

    let (old_pod, filter) = (tap.pod().await?.name_any(), format!("udp port {PRIVATE_PORT}"));
    let edit = Patch::Merge(json!({"spec": {"neverRecord": filter}}));
    objects::taps(&cluster.client)
        .patch(&tap.name, &Default::default(), &edit)
        .await?;
    tap.wait("the report of a new pod", |status| {
        let pod = status.targets.first().and_then(|target| target.pod_ref.as_ref());
        pod.is_some_and(|pod| pod.name != old_pod)
    })
    .await?;
    tap.wait_active().await?;
    policy.trigger(4201, 2).await?;
    tap.send(100..110, PRIVATE_PORT).await?;
    tap.send(3..4, 445).await?;
    policy.wait_jobs(1).await?;

    let alert = wait_found(&cluster, "alerts --tap intruded --port 4201", 1)
        .await?
        .remove(0);
    let (id, directory) = (alert["id"].as_str().context("id")?, tempfile::tempdir()?);
    let file = directory.path().join("intrusion.pcapng");
    let create = format!(
        "capture create intrusion --for {id} --with-context --download {}",
        file.display()
    );
    trawlctl(&cluster, &create).await?;
    objects::jobs(&cluster.client)
        .delete("intrusion", &Default::default())
        .await?;
    let found = numbers(&file)?.numbers;
    let view = shell(&format!(r#""$TRAWLCTL" capture view {}"#, file.display())).await?;
    ensure!(found == [0, 1, 2, 3], "{found:?}");
    ensure!(view.contains("Excluded") && view.contains(&filter), "{view}");
    Ok(())
}
