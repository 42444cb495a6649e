//! Runs a row about a tap: fault, status, recovery without hands, and then an alert and a connection.

mod inject;
pub mod table;

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use kube::ResourceExt;
use trawl_api::{CaptureJob, JobPhase};
use trawl_testbed::capture_files;
use trawl_testbed::objects::{self, JobRequest, NAMESPACE};
use trawl_testbed::tap::{ALERT_PORT, TRUE_WITHIN, TestTap};

use crate::installation::Installation;
use crate::report::Outcome;
use table::TapRow;

/// Alerts before the fault, and after the recovery.
const ALERTS: u64 = 5;

pub async fn run(installation: &Installation, index: usize, row: &'static TapRow) -> Outcome {
    let (begun, mut outcome) = (Instant::now(), Outcome::new(row.name, "Tap".into()));
    if let Err(error) = run_steps(installation, index, row, &mut outcome).await {
        outcome.violations.push(format!("{error:#}"));
    }
    outcome.seconds = begun.elapsed().as_secs_f64();
    outcome
}

async fn run_steps(
    installation: &Installation,
    index: usize,
    row: &TapRow,
    outcome: &mut Outcome,
) -> Result<()> {
    // The previous row may have restarted the API server or the operator.
    installation.wait_for_admission().await?;
    let tap = TestTap::start(&installation.cluster, &format!("f{index}")).await?;
    inject::prepare(&tap, row.fault).await?;
    let pids = || {
        row.unaffected
            .iter()
            .map(|program| tap.pid(*program))
            .collect::<Result<Vec<_>>>()
    };
    let (before, traffic) = (pids()?, tap.background_traffic()?);
    tap.send(0..ALERTS, ALERT_PORT).await?;
    tap.wait_decided(ALERTS as usize).await?;
    let job = start_capture(&tap).await?;

    let (injected, (phase, reason, words)) = (Instant::now(), row.status);
    let shown = async {
        tap.wait_condition(phase, reason, words).await?;
        outcome.end = reason.into();
        outcome.proof = format!("{phase} after {} s: {words}", injected.elapsed().as_secs());
        Ok(())
    };
    let alerts_meanwhile = inject::with_fault(installation, &tap, row.fault, shown).await?;

    let client = &installation.cluster.client;
    let job = objects::wait_for_job(
        client,
        &job.name_any(),
        "its end",
        TRUE_WITHIN,
        objects::is_terminal,
    )
    .await?;
    if row.spares_captures() {
        ensure!(
            objects::phase(&job) == Some(JobPhase::Completed),
            "{:?}",
            job.status
        );
        let file = format!(
            "captures/{NAMESPACE}/{}/capture.pcapng",
            job.uid().context("uid")?
        );
        let numbers = capture_files::numbers(&installation.store_root.join(file))?.numbers;
        ensure!(
            numbers.len() > 100 && numbers.is_sorted_by(|a, b| a + 1 == *b),
            "the capture has a gap"
        );
    }

    // On a quiet link, no later packet can push these through a ring that is stuck.
    drop(traffic);
    // The status follows a replaced feed within a few polls, not at once.
    tokio::time::sleep(Duration::from_secs(4)).await;
    tap.wait_active().await?;
    tap.send(0..ALERTS, ALERT_PORT).await?;
    tap.send(0..1, 7002).await?;
    tap.wait_decided((2 * ALERTS + alerts_meanwhile) as usize).await?;
    tap.wait_observations("connection", 7002, 1).await?;
    ensure!(pids()? == before, "one of {:?} was restarted", row.unaffected);

    objects::delete_job(client, &job).await
}

async fn start_capture(tap: &TestTap<'_>) -> Result<CaptureJob> {
    let (client, node, filter) = (&tap.cluster.client, &tap.cluster.node, Some("udp port 7001"));
    let request = JobRequest {
        tap: &tap.name,
        node,
        filter,
        duration: "10s",
        max_size: "1Mi",
        snaplen: 0,
        pre_trigger: None,
    };
    let name = objects::create_job(client, &request).await?.name_any();
    let has_started = |job: &CaptureJob| {
        job.status
            .as_ref()
            .is_some_and(|status| status.started_at.is_some())
    };
    objects::wait_for_job(client, &name, "capturing", TRUE_WITHIN, has_started).await
}
