//! What a sensor learns and reports when it asks for orders.

use kube::ResourceExt;
use kube::api::{Patch, PatchParams};
use trawl_api::names::{CAPTURE_UID_ANNOTATION, DRILL_ANNOTATION};
use trawl_api::{CaptureJob, CapturePolicy};
use trawl_policy::drill;
use trawl_policy::orders::{Coverage, DrillReport, Order, Poll};

use crate::support::*;

#[tokio::test(flavor = "multi_thread")]
async fn waiting_poll_gets_the_reservation_of_a_new_job() -> Result<()> {
    let (site, sensor) = Site::new().await?;
    let worker = Replica::start(
        &site,
        "first",
        Timing {
            poll_time: NEVER,
            ..short_timers()
        },
    )
    .await?;
    worker.push(&sensor, "").await?;
    let push = async {
        // The policy is Armed once the worker has the poll.
        site.wait_for_status("Armed", |status| status.phase == Some(PolicyPhase::Armed))
            .await?;
        worker.push(&sensor, &sensor.alert(1)).await
    };
    let poll = Poll::default();
    let (orders, _) = tokio::try_join!(worker.poll(&sensor, &poll), push)?;
    let [(_, Order::Reserve(reserved))] = &orders[..] else {
        panic!("{orders:?}")
    };
    let job = &site.jobs().await?[0];
    assert_eq!(
        (reserved.name_any(), &reserved.spec.filter),
        (job.name_any(), &job.spec.filter)
    );
    site.end().await
}

#[tokio::test(flavor = "multi_thread")]
async fn order_is_repeated_to_its_own_sensor_until_confirmed() -> Result<()> {
    let (site, sensor) = Site::new().await?;
    let worker = site.start_leader(&sensor, short_timers()).await?;
    let other = site.add_tap("other").await?;
    worker.push(&sensor, &sensor.alert(1)).await?;
    let orders = worker.poll(&sensor, &Poll::default()).await?;
    assert_eq!(orders.len(), 1);
    assert_eq!(worker.poll(&sensor, &Poll::default()).await?, orders);
    assert_eq!(worker.poll(&other, &Poll::default()).await?, []);
    let confirmed = Poll {
        after: orders[0].0,
        ..Poll::default()
    };
    assert_eq!(worker.poll(&sensor, &confirmed).await?, []);
    site.end().await
}

#[tokio::test(flavor = "multi_thread")]
async fn alerts_that_a_sensor_lost_are_shown_as_a_gap() -> Result<()> {
    let (site, sensor) = Site::new().await?;
    let worker = site.start_leader(&sensor, short_timers()).await?;
    worker
        .poll(
            &sensor,
            &Poll {
                lost_alerts: 7,
                ..Poll::default()
            },
        )
        .await?;
    let status = site
        .wait_for_status("the gap", |status| conditions(status).contains("SourceGap"))
        .await?;
    assert!(conditions(&status).contains("lost 7 alerts"), "{status:?}");
    site.end().await
}

#[tokio::test(flavor = "multi_thread")]
async fn drill_is_ordered_and_its_failure_is_recorded() -> Result<()> {
    let (site, sensor) = Site::new().await?;
    let worker = site.start_leader(&sensor, short_timers()).await?;
    let policies = site.api::<CapturePolicy>();
    let request = Patch::Merge(json!({"metadata": {"annotations": {DRILL_ANNOTATION: "now"}}}));
    policies.patch(POLICY, &PatchParams::default(), &request).await?;
    let poll = async || worker.poll(&sensor, &Poll::default()).await.ok()?.pop();
    let (after, order) = wait::until_some("the order", poll).await;
    let Order::Drill { id, policy } = order else {
        panic!("{order:?}")
    };
    assert_eq!(policy.name_any(), POLICY);

    let problem = "the tap has no traffic";
    let report = DrillReport {
        id: id.clone(),
        sample: Err(problem.into()),
    };
    worker
        .poll(
            &sensor,
            &Poll {
                after,
                drills: vec![report],
                ..Poll::default()
            },
        )
        .await?;
    let result = wait::until_some("the result", async || {
        drill::last_result(&policies.get(POLICY).await.ok()?)
    })
    .await;
    assert_eq!((result.id, result.problem.as_deref()), (id, Some(problem)));
    site.end().await
}

#[tokio::test(flavor = "multi_thread")]
async fn manual_job_gets_a_reservation_unless_restored_or_archived() -> Result<()> {
    let (site, sensor) = Site::new().await?;
    let worker = site.start_leader(&sensor, short_timers()).await?;
    worker.push(&sensor, &sensor.alert(1)).await?;
    let of_event = site.jobs().await?.remove(0).spec;
    let spec = serde_json::json!({"tapRef": of_event.tap_ref, "targetNode": of_event.target_node, "duration": "1s",
        "maxSize": "1Mi"});
    let mut export = CaptureJob::new("export", serde_json::from_value(spec.clone())?);
    (export.spec.from_archive, export.spec.for_event) = (Some(true), of_event.trigger.map(Box::new));
    site.api::<CaptureJob>()
        .create(&Default::default(), &export)
        .await?;
    for (name, adopted) in [("restored", Some("earlier")), ("manual", None)] {
        let mut job = CaptureJob::new(name, serde_json::from_value(spec.clone())?);
        job.annotations_mut()
            .extend(adopted.map(|uid| (CAPTURE_UID_ANNOTATION.into(), uid.into())));
        site.api::<CaptureJob>().create(&Default::default(), &job).await?;
    }
    let reserved = async || {
        let orders = worker.poll(&sensor, &Poll::default()).await.ok()?;
        let manual = orders.into_iter().filter_map(|(_, order)| match order {
            Order::Reserve(job) if job.spec.trigger.is_none() => Some(job.name_any()),
            _ => None,
        });
        Some(Vec::from_iter(manual)).filter(|names| !names.is_empty())
    };
    assert_eq!(
        wait::until_some("a manual reservation", reserved).await,
        ["manual"]
    );
    site.end().await
}

#[tokio::test(flavor = "multi_thread")]
async fn alert_is_a_duplicate_only_if_its_sensor_confirms_it() -> Result<()> {
    let (site, sensor) = Site::new().await?;
    let worker = site
        .start_leader(
            &sensor,
            Timing {
                join_timeout: NEVER,
                join_wait: NEVER,
                ..short_timers()
            },
        )
        .await?;
    worker.push(&sensor, &sensor.alert(1)).await?;
    let mut poll = Poll::default();
    poll.after = worker.poll(&sensor, &poll).await?[0].0;
    for (is_full, outcome) in [(false, "Duplicate"), (true, "Cooldown")] {
        let answer = async {
            if !is_full {
                // The daemon does not know the capture yet.
                let first =
                    wait::until_some("an order", async || worker.poll(&sensor, &poll).await.ok()?.pop());
                let (number, _) = first.await;
                (poll.after, poll.joins) = (number, vec![(number, None)]);
            }
            let order =
                wait::until_some("an order", async || worker.poll(&sensor, &poll).await.ok()?.pop()).await;
            let (number, Order::Join(request)) = order else {
                panic!("{order:?}")
            };
            let until = if is_full { request.from } else { request.until };
            let coverage = Coverage {
                from: request.from,
                until,
                is_final: is_full,
            };
            (poll.after, poll.joins) = (number, vec![(number, Some(coverage))]);
            worker.poll(&sensor, &poll).await
        };
        // A repeat of the first alert need not wait, because its cooldown decides.
        let port = if is_full { 40_000 } else { 40_001 };
        let alert = sensor
            .alert(1)
            .replace(r#""port":40000"#, &format!(r#""port":{port}"#));
        tokio::try_join!(worker.push(&sensor, &alert), answer)?;
        let series =
            format!(r#"trawl_trigger_decisions_total{{source="SuricataAlert",outcome="{outcome}"}}"#);
        assert_eq!(worker.metric(&series), Some(1));
    }
    site.end().await
}
