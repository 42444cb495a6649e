//! Leader election among several operators.

use std::time::Instant;

use k8s_openapi::api::coordination::v1::Lease;
use tokio_util::sync::CancellationToken;
use trawl_kube::lease::Candidate;
use trawl_kube::lease::LeaseTiming;
use trawl_operator::leader_election::{LEASE, run_when_leading};
use trawl_serve::health::Readiness;

use crate::support::prelude::*;

/// Short, so that a test does not wait for long.
const LEASE_TIMING: LeaseTiming = LeaseTiming {
    lease_duration: Duration::from_secs(4),
    renew_deadline: Duration::from_secs(2),
    renew_interval: Duration::from_millis(500),
    request_timeout: Duration::from_secs(1),
    retry_period: Duration::from_millis(300),
};

struct Replica {
    stop: CancellationToken,
    task: tokio::task::JoinHandle<()>,
}

impl Replica {
    fn start(cluster: &mut TestCluster, identity: &str) -> Self {
        let stop = CancellationToken::new();
        let (stopped, client) = (stop.clone(), cluster.operator_client.clone());
        // One ledger for both, as they would share one bucket.
        let ledger = cluster.shared_ledger();
        let parts = cluster.parts();
        let make = move |fence| parts.context(ledger.clone()).with_fence(fence);
        let candidate = Candidate {
            identity: identity.into(),
            lease_timing: LEASE_TIMING,
        };
        let task = tokio::spawn(run_when_leading(
            client,
            candidate,
            make,
            Readiness::default(),
            async move {
                stopped.cancelled().await;
            },
        ));
        Self { stop, task }
    }
}

async fn holder(cluster: &TestCluster) -> Option<String> {
    let leases: Api<Lease> = Api::namespaced(cluster.client.clone(), &cluster.namespace);
    leases.get_opt(LEASE).await.unwrap()?.spec?.holder_identity
}

async fn until_held_by(cluster: &TestCluster, identity: &str) {
    eventually(&format!("{identity} to lead"), async || {
        (holder(cluster).await.as_deref() == Some(identity)).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn another_replica_takes_over_when_the_leader_stops_or_dies() {
    let mut cluster = TestCluster::new().await;
    cluster.kill_operator().await;
    let first = Replica::start(&mut cluster, "first");
    until_held_by(&cluster, "first").await;
    let second = Replica::start(&mut cluster, "second");
    cluster.live_tap("mirror").await;
    let uid = cluster.make_capture("one", "mirror").await.uid().unwrap();
    cluster
        .until("one", "a Job", |s| s.runner_job_ref.is_some())
        .await;
    assert_eq!(cluster.jobs_of(&uid).await.len(), 1);
    assert_eq!(holder(&cluster).await.as_deref(), Some("first"));

    let begun = Instant::now();
    first.stop.cancel();
    first.task.await.expect("it ends by itself");
    until_held_by(&cluster, "second").await;
    assert!(
        begun.elapsed() < LEASE_TIMING.lease_duration,
        "a Lease that was given back is not waited for"
    );
    cluster.report("one", started()).await;
    cluster.until_phase("one", JobPhase::Capturing).await;

    let third = Replica::start(&mut cluster, "third");
    second.task.abort();
    let begun = Instant::now();
    until_held_by(&cluster, "third").await;
    let took = begun.elapsed();
    assert!(
        took >= Duration::from_secs(2),
        "the dead one's time was waited for: {took:?}"
    );
    cluster.make_capture("two", "mirror").await;
    cluster
        .until("two", "a Job", |s| s.runner_job_ref.is_some())
        .await;
    third.stop.cancel();
    third.task.await.expect("it ends by itself");
    assert_eq!(holder(&cluster).await, None, "given back");
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_that_lost_its_lease_writes_nothing() {
    let mut cluster = TestCluster::new().await;
    cluster.kill_operator().await;
    let first = Replica::start(&mut cluster, "first");
    until_held_by(&cluster, "first").await;
    cluster.live_tap("mirror").await;
    // Somebody else has it now, though nobody works.
    let leases: Api<Lease> = Api::namespaced(cluster.client.clone(), &cluster.namespace);
    let stranger = kube::api::Patch::Merge(
        json!({"spec": {"holderIdentity": "stranger", "leaseDurationSeconds": 3600}}),
    );
    leases.patch(LEASE, &Default::default(), &stranger).await.unwrap();
    tokio::time::sleep(LEASE_TIMING.renew_deadline + Duration::from_secs(1)).await;
    let uid = cluster.make_capture("idle", "mirror").await.uid().unwrap();
    tokio::time::sleep(Duration::from_secs(2)).await;
    let job = cluster.captures().get("idle").await.unwrap();
    assert_eq!(
        (job.status.clone(), job.finalizers().len()),
        (None, 0),
        "nobody acts"
    );
    assert!(cluster.jobs_of(&uid).await.is_empty());
    let free = kube::api::Patch::Merge(json!({"spec": {"holderIdentity": null}}));
    leases.patch(LEASE, &Default::default(), &free).await.unwrap();
    until_held_by(&cluster, "first").await;
    cluster
        .until("idle", "a Job", |s| s.runner_job_ref.is_some())
        .await;
    first.stop.cancel();
    first.task.await.expect("it ends by itself");
    cluster.end().await;
}
