//! Attempts to create a CaptureJob that fail or are refused.

use std::time::Duration;

use k8s_openapi::api::rbac::v1::Role;
use trawl_kube::apply::apply;

use crate::support::*;

#[tokio::test(flavor = "multi_thread")]
async fn broken_and_unanswered_requests_are_retried() -> Result<()> {
    let (site, sensor) = Site::new().await?;
    let timing = Timing {
        create_timeout: Duration::from_secs(2),
        ..short_timers()
    };
    let worker = site.start_leader(&sensor, timing).await?;
    worker.creates.lock().faults = [Fault::LoseRequest, Fault::StallRequest].into();
    assert_eq!(worker.push(&sensor, &sensor.alert(1)).await?.decided, 1);
    assert_eq!(site.jobs().await?.len(), 1);
    assert!(worker.creates.lock().faults.is_empty());
    site.end().await
}

#[tokio::test(flavor = "multi_thread")]
async fn job_whose_answer_was_lost_counts_as_created_once() -> Result<()> {
    let (site, sensor) = Site::new().await?;
    let worker = site.start_leader(&sensor, short_timers()).await?;
    worker.creates.lock().faults = [Fault::LoseAnswer].into();
    worker.push(&sensor, &sensor.alert(1)).await?;
    assert_eq!(site.jobs().await?.len(), 1);
    let count = |outcome| {
        worker.metric(&format!(
            r#"trawl_trigger_decisions_total{{source="SuricataAlert",outcome="{outcome}"}}"#
        ))
    };
    assert_eq!(["Created", "Duplicate", "Failed"].map(count), [1, 0, 0].map(Some));
    site.end().await
}

#[tokio::test(flavor = "multi_thread")]
async fn alert_waits_unacknowledged_while_the_role_forbids_jobs() -> Result<()> {
    let (site, sensor) = Site::new().await?;
    let worker = site.start_leader(&sensor, short_timers()).await?;
    let roles = site.api::<Role>();
    let rules = roles.get("trawl-worker").await?.rules.unwrap_or_default();
    let set_rules = async |rules| {
        let role = json!({"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "Role", "rules": rules});
        apply(&roles, "test", "trawl-worker", &role).await
    };
    let mut reduced = rules.clone();
    for rule in reduced
        .iter_mut()
        .filter(|rule| rule.resources == Some(vec!["capturejobs".into()]))
    {
        rule.verbs.retain(|verb| verb != "create");
    }
    set_rules(reduced).await?;
    site.wait_for_refusal("cannot create resource").await?;

    let alert = sensor.alert(1);
    let mut push = Box::pin(worker.push(&sensor, &alert));
    let retries = async {
        wait::until(
            "three attempts",
            async || worker.creates.lock().attempts,
            |attempts| *attempts >= 3,
        )
        .await;
        site.wait_for_phase(&worker, &sensor, PolicyPhase::Degraded).await
    };
    let text = tokio::select! {
        answer = &mut push => panic!("answered without a job: {answer:?}"),
        status = retries => conditions(&status?),
    };
    assert!(
        text.contains("Ready=False DependencyUnavailable: events are waiting"),
        "{text}"
    );

    set_rules(rules).await?;
    assert_eq!(push.await?.decided, 1);
    assert_eq!(site.jobs().await?.len(), 1);
    let status = site.wait_for_phase(&worker, &sensor, PolicyPhase::Armed).await?;
    assert_eq!(
        status.decisions,
        Some(Decisions {
            matched: 1,
            ..Decisions::default()
        })
    );
    site.end().await
}

#[tokio::test(flavor = "multi_thread")]
async fn job_that_admission_denies_is_counted_and_not_retried() -> Result<()> {
    let (site, sensor) = Site::new().await?;
    let timing = Timing {
        refusal_backoff: NEVER,
        ..short_timers()
    };
    let worker = site.start_leader(&sensor, timing).await?;
    site.deny_jobs("captures are frozen").await?;
    assert_eq!(
        worker
            .push(&sensor, &(sensor.alert(1) + &sensor.alert(2)))
            .await?
            .decided,
        2
    );
    assert_eq!(
        worker.creates.lock().attempts,
        1,
        "the refusal stands for the second alert"
    );
    assert_eq!(site.jobs().await?.len(), 0);

    let expected = Decisions {
        failed: 2,
        ..Decisions::default()
    };
    site.wait_for_status("two failures", |status| status.decisions == Some(expected))
        .await?;
    let text = conditions(&site.wait_for_phase(&worker, &sensor, PolicyPhase::Armed).await?);
    assert!(
        text.contains("was not captured") && text.contains("captures are frozen"),
        "{text}"
    );
    site.end().await
}
