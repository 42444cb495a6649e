//! The reports that the worker writes for the sensors of large taps, and what many sensors cost.

use std::time::Duration;

use futures::future::try_join_all;
use jiff::Timestamp;
use trawl_api::NetworkTap;
use trawl_lifecycle::tap::relay::{PATH, Stored};

use crate::support::*;

fn body(node: &str, packets: i64, urgent: bool) -> String {
    let target = json!({"nodeName": node, "interface": "eth0", "reporterInstance": "p/1", "heartbeatTime": Timestamp::now(),
        "packetsObserved": packets, "duplication": "Unknown", "rejectedRecords": 0});
    json!({"target": target, "urgent": urgent}).to_string()
}

async fn report(worker: &Replica, sensor: &Sensor, packets: i64) -> Result<StatusCode> {
    let body = body(sensor.origin.target.node.as_str(), packets, false);
    Ok(worker.post(PATH, Some(&sensor.token), body).await?.status())
}

/// The packets of each target, in ascending order.
async fn packets(site: &Site, sensor: &Sensor) -> Result<Vec<i64>> {
    let tap = site
        .api::<NetworkTap>()
        .get(sensor.origin.tap.name.as_str())
        .await?;
    let mut packets = Vec::from_iter(
        tap.status
            .unwrap_or_default()
            .targets
            .iter()
            .map(|t| t.packets_observed),
    );
    packets.sort_unstable();
    Ok(packets)
}

fn count(worker: &Replica, is_counted: impl Fn(&str) -> bool) -> usize {
    worker
        .creates
        .lock()
        .requests
        .iter()
        .filter(|request| is_counted(request))
        .count()
}

fn is_tap_write(request: &str) -> bool {
    request.starts_with("PATCH") && request.contains("/networktaps/")
}

#[tokio::test(flavor = "multi_thread")]
async fn reports_of_many_nodes_share_a_write_and_fail_alone() -> Result<()> {
    let (site, first) = Site::new().await?;
    let timing = Timing {
        report_delay: Duration::from_secs(3),
        ..short_timers()
    };
    let worker = site.start_leader(&first, timing).await?;
    let mut sensors = vec![first.clone()];
    for number in 1..8 {
        let sensor = site.add_node(&first, number).await?;
        // The worker reviews one token of an address at a time.
        worker.push(&sensor, "").await?;
        sensors.push(sensor);
    }
    let report_all = async |packets: [i64; 8]| {
        try_join_all(
            sensors
                .iter()
                .zip(packets)
                .map(|(sensor, packets)| report(&worker, sensor, packets)),
        )
        .await
    };
    assert_eq!(report_all([7; 8]).await?, [StatusCode::OK; 8]);
    assert_eq!(packets(&site, &first).await?, [7; 8]);
    assert_eq!(count(&worker, is_tap_write), 1);

    let mut expected = [StatusCode::OK; 8];
    expected[2] = StatusCode::SERVICE_UNAVAILABLE;
    assert_eq!(report_all([9, 9, -1, 9, 9, 9, 9, 9]).await?, expected);
    assert_eq!(packets(&site, &first).await?, [7, 9, 9, 9, 9, 9, 9, 9]);
    site.end().await
}

#[tokio::test(flavor = "multi_thread")]
async fn urgent_report_of_the_senders_own_node_does_not_wait() -> Result<()> {
    let (site, sensor) = Site::new().await?;
    let timing = Timing {
        report_delay: NEVER,
        ..short_timers()
    };
    let worker = site.start_leader(&sensor, timing).await?;
    let token = Some(sensor.token.as_str());
    for (token, body, expected) in [
        (None, body(&site.namespace, 5, true), StatusCode::UNAUTHORIZED),
        (token, body("other", 5, true), StatusCode::FORBIDDEN),
        (token, "no JSON".into(), StatusCode::BAD_REQUEST),
    ] {
        assert_eq!(worker.post(PATH, token, body).await?.status(), expected);
    }
    assert_eq!(count(&worker, is_tap_write), 0);

    let answer = worker.post(PATH, token, body(&site.namespace, 5, true)).await?;
    let stored: Stored = answer.error_for_status()?.json().await?;
    assert!(stored.at.is_some(), "the sensor checks its clock by it");
    assert_eq!(packets(&site, &sensor).await?, [5]);
    site.end().await
}

#[tokio::test(flavor = "multi_thread")]
async fn token_reviews_of_a_known_tap_list_no_taps() -> Result<()> {
    let (site, sensor) = Site::new().await?;
    let timing = Timing {
        review_lifetime: Duration::ZERO,
        ..short_timers()
    };
    let worker = site.start_leader(&sensor, timing).await?;
    worker.creates.lock().requests.clear();
    for _ in 0..5 {
        worker.push(&sensor, "").await?;
    }
    assert_eq!(count(&worker, |request| request.contains("/tokenreviews")), 5);
    let is_list = |request: &str| request.contains("/networktaps") && !request.contains("watch=true");
    assert_eq!(count(&worker, is_list), 0);
    site.end().await
}
