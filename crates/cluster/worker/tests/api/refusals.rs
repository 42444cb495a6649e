//! Tokens and batches that the worker must not accept.

use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use trawl_api::names::WORKER_AUDIENCE;
use trawl_config::pods::tap_objects_name;
use trawl_events::push::MAX_BATCH_BYTES;
use trawl_policy::orders;

use crate::support::*;

#[tokio::test(flavor = "multi_thread")]
async fn accepts_only_the_pod_bound_token_of_a_tap() -> Result<()> {
    let (site, sensor) = Site::new().await?;
    let worker = site.start_leader(&sensor, short_timers()).await?;
    let own = sensor.account.as_str();
    let of_pod = async |site: &Site, name: &str| {
        site.add_pod(name).await?;
        site.token(name, WORKER_AUDIENCE, Some(name)).await
    };
    let (elsewhere, _) = Site::new().await?;
    let (unauthorized, forbidden) = (StatusCode::UNAUTHORIZED, StatusCode::FORBIDDEN);
    let cases = [
        ("no token", None, unauthorized),
        ("an invalid token", Some("not-a-token".to_owned()), unauthorized),
        (
            "another audience",
            Some(site.token(own, "trawl-gateway", Some(own)).await?),
            unauthorized,
        ),
        (
            "the API server's audience",
            Some(
                site.token(own, "https://kubernetes.default.svc", Some(own))
                    .await?,
            ),
            unauthorized,
        ),
        (
            "no pod",
            Some(site.token(own, WORKER_AUDIENCE, None).await?),
            forbidden,
        ),
        (
            "another account",
            Some(of_pod(&site, "stranger").await?),
            forbidden,
        ),
        (
            "a deleted tap",
            Some(of_pod(&site, &tap_objects_name("deleted")).await?),
            forbidden,
        ),
        (
            "another namespace",
            Some(of_pod(&elsewhere, own).await?),
            forbidden,
        ),
    ];
    let alert = sensor.alert(1);
    for (case, token, expected) in cases {
        let (status, text) = worker.try_push(token.as_deref(), &alert).await?;
        assert_eq!(status, expected, "alerts with {case}: {text}");
        let poll = worker
            .post(
                orders::PATH,
                token.as_deref(),
                json!(orders::Poll::default()).to_string(),
            )
            .await?;
        assert_eq!(poll.status(), expected, "a poll with {case}");
    }
    assert_eq!(site.jobs().await?.len(), 0);
    for result in ["unauthenticated", "forbidden"] {
        assert_eq!(
            worker.metric(&format!(r#"trawl_worker_batches_total{{result="{result}"}}"#)),
            Some(4)
        );
    }

    worker.push(&sensor, &alert).await?;
    assert_eq!(site.jobs().await?.len(), 1);
    elsewhere.end().await?;
    site.end().await
}

#[tokio::test(flavor = "multi_thread")]
async fn refuses_the_token_of_a_deleted_pod() -> Result<()> {
    let (site, sensor) = Site::new().await?;
    let timing = Timing {
        review_lifetime: Duration::from_millis(100),
        ..short_timers()
    };
    let worker = site.start_leader(&sensor, timing).await?;
    worker.push(&sensor, "").await?;
    site.api::<Pod>()
        .delete(&sensor.account, &Default::default())
        .await?;
    // The API server caches a successful review for 10 s.
    let push = async || worker.try_push(Some(&sensor.token), "").await;
    wait::until("the refusal", push, |answer| {
        matches!(answer, Ok((StatusCode::UNAUTHORIZED, _)))
    })
    .await?;
    site.end().await
}

#[tokio::test(flavor = "multi_thread")]
async fn alert_of_another_tap_or_node_refuses_the_batch() -> Result<()> {
    let (site, sensor) = Site::new().await?;
    let worker = site.start_leader(&sensor, short_timers()).await?;
    let other_tap = site.add_tap("other").await?;
    let mut other_node = sensor.clone();
    other_node.origin.target.node = "other".into();
    for (sender, batch) in [
        (&other_tap, sensor.alert(1)),
        (&sensor, sensor.alert(1) + &other_tap.alert(2)),
        (&sensor, sensor.alert(1) + &other_node.alert(2)),
    ] {
        let (status, text) = worker.try_push(Some(&sender.token), &batch).await?;
        assert_eq!(status, StatusCode::FORBIDDEN);
        assert!(text.contains("another tap or node"), "{text}");
    }
    assert_eq!(site.jobs().await?.len(), 0);
    site.end().await
}

#[tokio::test(flavor = "multi_thread")]
async fn malformed_lines_are_rejected_and_the_others_decided() -> Result<()> {
    let (site, sensor) = Site::new().await?;
    let worker = site.start_leader(&sensor, short_timers()).await?;
    let batch = format!("no JSON\n{{}}\n{}{}", sensor.alert(1), &sensor.alert(2)[..100]);
    assert_eq!(
        worker.push(&sensor, &batch).await?,
        Acknowledgement {
            decided: 1,
            rejected: 3
        }
    );
    assert_eq!(site.jobs().await?.len(), 1);
    assert_eq!(worker.metric("trawl_worker_rejected_alerts_total"), Some(3));

    let poll = worker.post(orders::PATH, Some(&sensor.token), "no JSON").await?;
    assert_eq!(poll.status(), StatusCode::BAD_REQUEST);
    site.end().await
}

#[tokio::test(flavor = "multi_thread")]
async fn refuses_a_batch_one_byte_over_the_limit() -> Result<()> {
    let (site, sensor) = Site::new().await?;
    let worker = site.start_leader(&sensor, short_timers()).await?;
    let mut batch = sensor.alert(1);
    batch += &"x".repeat(MAX_BATCH_BYTES - batch.len());
    let (status, _) = worker.try_push(Some(&sensor.token), &format!("{batch}x")).await?;
    assert_eq!(status, StatusCode::PAYLOAD_TOO_LARGE);
    assert_eq!(site.jobs().await?.len(), 0);

    assert_eq!(
        worker.push(&sensor, &batch).await?,
        Acknowledgement {
            decided: 1,
            rejected: 1
        }
    );
    site.end().await
}
