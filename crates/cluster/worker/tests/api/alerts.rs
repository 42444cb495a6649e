//! Which alerts become CaptureJobs, and what the status of the policy says about them.

use k8s_openapi::api::coordination::v1::Lease;
use kube::ResourceExt;
use trawl_api::CapturePolicy;
use trawl_policy::witness;

use crate::support::*;

#[tokio::test(flavor = "multi_thread")]
async fn alert_becomes_one_job_and_is_acknowledged() -> Result<()> {
    let (site, sensor) = Site::new().await?;
    let worker = site.start_leader(&sensor, short_timers()).await?;
    let answer = worker.push(&sensor, &sensor.alert(1)).await?;
    assert_eq!(
        answer,
        Acknowledgement {
            decided: 1,
            rejected: 0
        }
    );

    let jobs = site.jobs().await?;
    assert_eq!(jobs.len(), 1);
    let spec = &jobs[0].spec;
    assert_eq!(spec.filter.as_deref(), Some("host 10.0.0.1 and host 192.0.2.1"));
    assert_eq!(
        spec.target_node.as_deref(),
        Some(sensor.origin.target.node.as_str())
    );
    let policy = site.api::<CapturePolicy>().get(POLICY).await?;
    assert_eq!(spec.policy_ref.clone().map(|policy| policy.uid), policy.uid());

    let status = site
        .wait_for_status("one capture", |status| status.total_captures == Some(1))
        .await?;
    assert_eq!(
        status.last_capture_ref.map(|job| job.name),
        Some(jobs[0].name_any())
    );
    assert_eq!(status.active_captures, Some(1));
    site.end().await
}

#[tokio::test(flavor = "multi_thread")]
async fn repeated_batch_is_neither_captured_nor_counted_again() -> Result<()> {
    let (site, sensor) = Site::new().await?;
    let worker = site.start_leader(&sensor, short_timers()).await?;
    let batch = sensor.alert(1) + &sensor.alert(2);
    for _ in 0..3 {
        assert_eq!(worker.push(&sensor, &batch).await?.decided, 2);
    }
    assert_eq!(site.jobs().await?.len(), 2);
    assert_eq!(worker.creates.lock().attempts, 2);

    // A status that counts this later alert also has every count of the repeats.
    worker.push(&sensor, &sensor.alert_with_severity(3, 3)).await?;
    let status = site
        .wait_for_status("the later alert", |status| {
            status.decisions.is_some_and(|d| d.not_matched > 0)
        })
        .await?;
    assert_eq!(
        status.decisions,
        Some(Decisions {
            matched: 2,
            not_matched: 1,
            ..Decisions::default()
        })
    );
    site.end().await
}

#[tokio::test(flavor = "multi_thread")]
async fn cooldown_and_hourly_limit_reach_the_status() -> Result<()> {
    let (site, sensor) = Site::new().await?;
    let worker = site.start_leader(&sensor, short_timers()).await?;
    let batch = [1, 1, 2, 3, 4, 5].map(|host| sensor.alert(host)).concat();
    assert_eq!(worker.push(&sensor, &batch).await?.decided, 6);
    assert_eq!(site.jobs().await?.len(), 3);

    let expected = Decisions {
        matched: 3,
        cooldown: 1,
        rate_limited: 2,
        ..Decisions::default()
    };
    site.wait_for_status("the counts", |status| status.decisions == Some(expected))
        .await?;
    let status = site
        .wait_for_phase(&worker, &sensor, PolicyPhase::RateLimited)
        .await?;
    let text = conditions(&status);
    assert!(
        text.contains("WithinRateLimit=False RateLimited: maxCapturesPerHour (3)"),
        "{text}"
    );
    let series = r#"trawl_trigger_decisions_total{source="SuricataAlert",outcome="RateLimited"}"#;
    assert_eq!(worker.metric(series), Some(2));
    site.end().await
}

#[tokio::test(flavor = "multi_thread")]
async fn leader_renews_the_lease_that_the_operator_watches() -> Result<()> {
    let (site, sensor) = Site::new().await?;
    let _worker = site.start_leader(&sensor, short_timers()).await?;
    let renewal = async || {
        site.api::<Lease>()
            .get(witness::LEASE)
            .await
            .ok()?
            .spec?
            .renew_time
    };
    let first = wait::until_some("the Lease", renewal).await;
    wait::until("a renewal", renewal, |time| time.as_ref() > Some(&first)).await;
    site.end().await
}
