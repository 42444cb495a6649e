//! Leader election among several operators.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Instant;

use k8s_openapi::api::coordination::v1::Lease;
use kube::Client;
use kube::client::Body;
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

/// Longer than any wait of a test, so that only a Lease that was given back changes hands.
const LONG_LEASE: LeaseTiming = LeaseTiming {
    lease_duration: Duration::from_secs(3600),
    renew_deadline: Duration::from_secs(1800),
    // A renewal that is under way at the stop can make the release conflict.
    renew_interval: Duration::from_secs(900),
    request_timeout: Duration::from_secs(30),
    // Also the time that the release may take.
    retry_period: Duration::from_secs(3),
};

struct Replica {
    stop: CancellationToken,
    task: tokio::task::JoinHandle<()>,
}

impl Replica {
    fn start(cluster: &mut TestCluster, identity: &str, lease_timing: LeaseTiming) -> Self {
        let stop = CancellationToken::new();
        let (stopped, client) = (stop.clone(), cluster.operator_client.clone());
        // One ledger for both, as they would share one bucket.
        let ledger = cluster.shared_ledger();
        let parts = cluster.parts();
        let make = move |fence| parts.context(ledger.clone()).with_fence(fence);
        let candidate = Candidate {
            identity: identity.into(),
            lease_timing,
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

/// A client that counts its requests for Leases.
fn counting_lease_requests(client: Client, requests: Arc<AtomicU32>) -> Client {
    let namespace = client.default_namespace().to_owned();
    let service = tower::service_fn(move |request: http::Request<Body>| {
        requests.fetch_add(request.uri().path().contains("/leases").into(), Ordering::SeqCst);
        let client = client.clone();
        async move { client.send(request).await }
    });
    Client::new(service, namespace)
}

async fn holder(cluster: &TestCluster) -> Option<String> {
    let leases: Api<Lease> = Api::namespaced(cluster.client.clone(), &cluster.namespace);
    leases.get_opt(LEASE).await.unwrap()?.spec?.holder_identity
}

async fn until_held_by(cluster: &TestCluster, identity: &str) {
    wait::until_some(&format!("{identity} to lead"), async || {
        (holder(cluster).await.as_deref() == Some(identity)).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn another_replica_takes_over_when_the_leader_stops_or_dies() {
    let mut cluster = TestCluster::new().await;
    cluster.kill_operator().await;
    let first = Replica::start(&mut cluster, "first", LONG_LEASE);
    until_held_by(&cluster, "first").await;
    let second = Replica::start(&mut cluster, "second", LONG_LEASE);
    cluster.live_tap("mirror").await;
    let uid = cluster.make_capture("one", "mirror").await.uid().unwrap();
    cluster
        .until("one", "a Job", |s| s.runner_job_ref.is_some())
        .await;
    assert_eq!(cluster.jobs_of(&uid).await.len(), 1);
    assert_eq!(holder(&cluster).await.as_deref(), Some("first"));

    first.stop.cancel();
    first.task.await.expect("it ends by itself");
    until_held_by(&cluster, "second").await;
    cluster.report("one", started()).await;
    cluster.until_phase("one", JobPhase::Capturing).await;

    second.stop.cancel();
    second.task.await.expect("it ends by itself");
    assert_eq!(holder(&cluster).await, None, "given back");

    let dying = Replica::start(&mut cluster, "dying", LEASE_TIMING);
    until_held_by(&cluster, "dying").await;
    let begun = Instant::now();
    let third = Replica::start(&mut cluster, "third", LEASE_TIMING);
    dying.task.abort();
    until_held_by(&cluster, "third").await;
    let took = begun.elapsed();
    assert!(
        took >= LEASE_TIMING.lease_duration,
        "the dead one's time was waited for: {took:?}"
    );
    cluster.make_capture("two", "mirror").await;
    cluster
        .until("two", "a Job", |s| s.runner_job_ref.is_some())
        .await;
    third.stop.cancel();
    third.task.await.expect("it ends by itself");
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_that_lost_its_lease_writes_nothing() {
    let mut cluster = TestCluster::new().await;
    cluster.kill_operator().await;
    let requests = Arc::default();
    cluster.operator_client = counting_lease_requests(cluster.operator_client.clone(), Arc::clone(&requests));
    let first = Replica::start(&mut cluster, "first", LEASE_TIMING);
    until_held_by(&cluster, "first").await;
    cluster.live_tap("mirror").await;
    // Somebody else has it now, though nobody works.
    let leases: Api<Lease> = Api::namespaced(cluster.client.clone(), &cluster.namespace);
    let stranger = kube::api::Patch::Merge(
        json!({"spec": {"holderIdentity": "stranger", "leaseDurationSeconds": 3600}}),
    );
    leases.patch(LEASE, &Default::default(), &stranger).await.unwrap();
    wait::until_true("it no longer leads", async || {
        cluster.registry.text().contains("trawl_leading 0")
    })
    .await;
    let uid = cluster.make_capture("idle", "mirror").await.uid().unwrap();
    let before = requests.load(Ordering::SeqCst);
    let attempts = async || requests.load(Ordering::SeqCst) - before;
    wait::until("it tries to lead again, six times", attempts, |count| *count >= 6).await;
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
