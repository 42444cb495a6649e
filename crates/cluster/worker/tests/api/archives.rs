//! The gateway's searches in the archives of sensors.

use kube::api::{Patch, PatchParams};
use trawl_api::NetworkTap;
use trawl_api::names::WORKER_AUDIENCE;
use trawl_events::Observation;
use trawl_policy::orders::{Order, Poll};
use trawl_search::answer::Records;
use trawl_search::archives::{ANSWER_PATH, ArchiveAnswer, ArchiveQuery, SEARCH_PATH};
use trawl_search::filter::Id;

use crate::support::*;

async fn report_archive(site: &Site, sensor: &Sensor) -> Result<()> {
    let (taps, name) = (site.api::<NetworkTap>(), sensor.origin.tap.name.as_str());
    let mut status = json!(taps.get(name).await?.status);
    status["targets"][0]["archive"] = json!({"missedEvents": 0});
    taps.patch_status(
        name,
        &PatchParams::default(),
        &Patch::Merge(json!({"status": status})),
    )
    .await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_gateway_searches_and_each_sensor_answers_for_itself() -> Result<()> {
    let (site, sensor) = Site::new().await?;
    let worker = site.start_leader(&sensor, short_timers()).await?;
    let other = site.add_tap("other").await?;
    site.add_pod("trawl-gateway").await?;
    let gateway = site.token("trawl-gateway", WORKER_AUDIENCE, None).await?;
    let query = ArchiveQuery {
        id: None,
        limit: 10,
        ..ArchiveQuery::by_id(Id(1))
    };
    let search = async |token: &str| {
        worker
            .post(SEARCH_PATH, Some(token), json!(query).to_string())
            .await
    };
    assert_eq!(search(&sensor.token).await?.status(), 403);
    assert_eq!(search(&gateway).await?.status(), 404, "without an archive");
    assert_eq!(worker.try_push(Some(&gateway), "").await?.0, 403);

    report_archive(&site, &sensor).await?;
    let found = async || {
        wait::until_some("the archive", async || {
            search(&gateway).await.ok()?.json::<Records>().await.ok()
        })
        .await
    };
    let own: Observation = serde_json::from_str(&sensor.alert(1))?;
    let foreign: Observation = serde_json::from_str(&other.alert(2))?;
    let answer = async {
        let poll = Poll::default();
        let (order, wanted) = wait::until_some("the order", async || {
            worker.poll(&sensor, &poll).await.ok()?.pop()
        })
        .await;
        assert_eq!(wanted, Order::SearchArchive(Box::new(query.clone())));
        for (from, observations) in [
            (&other, vec![foreign.clone()]),
            (&sensor, vec![own.clone(), foreign.clone()]),
        ] {
            let records = Records {
                observations,
                ..Records::default()
            };
            let body = json!(ArchiveAnswer { order, records }).to_string();
            assert_eq!(
                worker
                    .post(ANSWER_PATH, Some(&from.token), body)
                    .await
                    .unwrap()
                    .status(),
                200
            );
        }
    };
    let (records, ()) = tokio::join!(found(), answer);
    assert_eq!(
        (records.observations, records.coverage.archives.unwrap().problems),
        (vec![own], vec![])
    );
    site.end().await
}
