//! One replica takes over from another.

use std::time::Duration;

use k8s_openapi::api::core::v1::ConfigMap;
use trawl_fixtures::wait;
use trawl_kube::lease::LeaseTiming;
use trawl_notify::{ALERTS_CONFIG_MAP, AlertDigest, DIGEST_FILE};

use crate::support::*;

#[tokio::test(flavor = "multi_thread")]
async fn next_leader_continues_counts_and_cooldowns() -> Result<()> {
    let (site, sensor) = Site::new().await?;
    // Only the stop can write the count of duplicates, and only a released Lease can be taken.
    let mut timing = Timing {
        flush_interval: NEVER,
        ..short_timers()
    };
    timing.lease.lease_duration = NEVER;
    // Also the time for the release.
    timing.lease.retry_period = Duration::from_secs(5);
    let first = site.start_leader(&sensor, timing).await?;
    let second = Replica::start(&site, "second", short_timers()).await?;
    first.push(&sensor, &sensor.alert(1)).await?;
    site.wait_for_status("one capture", |status| status.total_captures == Some(1))
        .await?;
    site.wait_for_watch().await?;
    first.push(&sensor, &sensor.alert(1)).await?;
    let (status, _) = second.try_push(Some(&sensor.token), &sensor.alert(2)).await?;
    assert_eq!(status, StatusCode::MISDIRECTED_REQUEST);
    assert_eq!(
        [&first, &second].map(|replica| replica.metric("trawl_worker_leader")),
        [Some(1), Some(0)]
    );

    first.stop().await?;
    second
        .push(&sensor, &(sensor.alert(1) + &sensor.alert(2)))
        .await?;
    assert_eq!(site.jobs().await?.len(), 2);
    let expected = Decisions {
        matched: 2,
        cooldown: 2,
        ..Decisions::default()
    };
    site.wait_for_status("the counts of both", |status| status.decisions == Some(expected))
        .await?;
    site.end().await
}

#[tokio::test(flavor = "multi_thread")]
async fn crash_before_the_acknowledgement_creates_no_second_job() -> Result<()> {
    let (site, sensor) = Site::new().await?;
    let lease = LeaseTiming {
        lease_duration: Duration::from_secs(4),
        renew_deadline: Duration::from_secs(3),
        renew_interval: Duration::from_millis(200),
        ..short_timers().lease
    };
    let timing = Timing {
        lease,
        create_timeout: NEVER,
        ..short_timers()
    };
    let first = site.start_leader(&sensor, timing).await?;
    first.creates.lock().faults = [Fault::StallAnswer].into();
    let batch = sensor.alert(1) + &sensor.alert(2);
    let unanswered = async {
        // Answered only if a busy machine has cost the replica its Lease.
        let _ = first.push(&sensor, &batch).await;
        std::future::pending::<()>().await;
    };
    tokio::select! {
        () = unanswered => {}
        jobs = wait::until("the first job", async || site.jobs().await, |jobs| jobs.as_ref().is_ok_and(|jobs| !jobs.is_empty())) => drop(jobs?),
    }
    drop(first);

    let second = Replica::start(&site, "second", timing).await?;
    assert_eq!(second.push(&sensor, &batch).await?.decided, 2);
    let mut filters = Vec::from_iter(site.jobs().await?.into_iter().filter_map(|job| job.spec.filter));
    filters.sort();
    assert_eq!(
        filters,
        [1, 2].map(|host| format!("host 10.0.0.{host} and host 192.0.2.1"))
    );
    site.wait_for_status("two captures", |status| status.total_captures == Some(2))
        .await?;
    site.end().await
}

#[tokio::test(flavor = "multi_thread")]
async fn next_leader_announces_only_new_hosts() -> Result<()> {
    let (site, sensor) = Site::new().await?;
    let (maps, mut map) = (site.api::<ConfigMap>(), ConfigMap::default());
    map.metadata.name = Some(ALERTS_CONFIG_MAP.into());
    maps.create(&Default::default(), &map).await?;
    let stored = async || {
        let data = maps.get(ALERTS_CONFIG_MAP).await.unwrap().data;
        let digest: AlertDigest = data
            .map(|data| serde_json::from_str(&data[DIGEST_FILE]).unwrap())
            .unwrap_or_default();
        (digest.messages.len(), digest.waiting())
    };
    let first = site.start_leader(&sensor, short_timers()).await?;
    first.push(&sensor, &sensor.alert(1)).await?;
    wait::until("the message", stored, |found| *found == (1, 0)).await;
    first.stop().await?;

    let second = Replica::start(&site, "second", short_timers()).await?;
    second.push(&sensor, &sensor.alert(1)).await?;
    wait::until("the repeat", stored, |found| *found == (1, 1)).await;
    second.push(&sensor, &sensor.alert(2)).await?;
    wait::until("the new host", stored, |found| *found == (2, 1)).await;
    second.stop().await?;
    site.end().await
}
