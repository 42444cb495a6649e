//! Crashes the operator at each of its steps in turn, during the whole life of a capture.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use trawl_audit::{Action, Decision};
use trawl_operator::controllers::run;
use trawl_serve::health::Readiness;

use crate::support::crash_point::CrashPoint;
use crate::support::hooks::say;
use crate::support::prelude::*;

/// Runs an operator until it crashes, then a second one.
fn run_with_crash(cluster: &TestCluster, crash: &CrashPoint) -> tokio::task::JoinHandle<()> {
    let ledger = trawl_operator::audit::ledger::open_local(&cluster.config);
    let client = cluster.operator_client.clone();
    let first = cluster.context(crash.client(client.clone()), crash.ledger(ledger.clone()));
    let second = cluster.context(client, ledger);
    let crash = crash.clone();
    tokio::spawn(async move {
        let never = || std::future::pending();
        tokio::select! {
            () = run(Arc::new(first), Readiness::default(), never()) => {}
            () = crash.crashed() => {}
        }
        run(Arc::new(second), Readiness::default(), never()).await;
    })
}

async fn crash_at_every_step(after: bool) {
    let mut cluster = TestCluster::new().await;
    cluster.kill_operator().await;
    cluster.timing.clock_check = Duration::from_millis(100);
    cluster.timing.job_requeue = Duration::from_secs(1);
    cluster.start_operator();
    let tap = cluster.live_tap("mirror").await;
    cluster.kill_operator().await;
    let mut steps = 0;
    for step in 1.. {
        let crash = CrashPoint::new(step, after);
        let operator = run_with_crash(&cluster, &crash);
        cluster.sensor_reports(&tap, 1, jiff::Timestamp::now()).await;
        whole_life(&cluster, &format!("life-{step}")).await;
        operator.abort();
        let _ = operator.await;
        if !crash.has_crashed() {
            break;
        }
        steps = step;
    }
    say(&format!("killed at each of {steps} steps (done: {after})"));
    assert!(steps >= 15, "only {steps} steps were found");
    cluster.end().await;
}

async fn whole_life(cluster: &TestCluster, name: &str) {
    let job = cluster.make_capture(name, "mirror").await;
    let uid = job.uid().unwrap();
    cluster.until(name, "a Job", |s| s.runner_job_ref.is_some()).await;
    let first = cluster.jobs_of(&uid).await[0].uid();
    cluster.kubelet.capture_pod(&uid).await;
    cluster.report(name, started()).await;
    cluster.until_phase(name, JobPhase::Capturing).await;
    let file = pcapng(3);
    let claims = manifest(&job, &file, Outcome::Succeeded);
    cluster.upload(&job, &file, &claims).await;
    cluster.report(name, result(&claims)).await;
    let done = cluster.until_phase(name, JobPhase::Completed).await;
    assert_eq!(cluster.objects(&uid).await, 2);
    cluster.clock.store(2 * 3600, Ordering::SeqCst);
    let gone = cluster.until_phase(name, JobPhase::Expired).await;
    cluster.clock.store(0, Ordering::SeqCst);

    assert_eq!(gone.sha256, done.sha256, "what it was stays known");
    assert_eq!(cluster.objects(&uid).await, 0, "nothing is left");
    let jobs = cluster.jobs_of(&uid).await;
    assert_eq!((jobs.len(), jobs[0].uid()), (1, first), "one Job, the first one");
    let records = cluster.recorded(&uid);
    for wanted in [
        "-> Pending",
        "-> Capturing",
        "-> Storing",
        "-> Completed",
        "-> Expired",
    ] {
        assert!(
            records.iter().any(|(action, decision, message)| {
                *action == Action::CaptureJobTransition
                    && *decision == Decision::Allowed
                    && message.contains(wanted)
            }),
            "{wanted} is not in the ledger: {records:#?}"
        );
    }
    let expired = |decision| {
        records
            .iter()
            .any(|(a, d, _)| *a == Action::ArtifactExpire && *d == decision)
    };
    assert!(
        expired(Decision::Allowed) && expired(Decision::Succeeded),
        "{records:#?}"
    );
    let ends = records
        .iter()
        .filter(|r| r.2.contains("-> Completed") || r.2.contains("-> Failed"));
    assert_eq!(ends.count(), 1, "one end: {records:#?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn capture_ends_once_after_a_crash_before_any_write() {
    crash_at_every_step(false).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn capture_ends_once_after_a_crash_after_any_write() {
    crash_at_every_step(true).await;
}
