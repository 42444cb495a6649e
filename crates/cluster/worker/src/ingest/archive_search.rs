//! Passes a search of the gateway on to the archives of the sensors: [`trawl_search::archives`].

use std::net::SocketAddr;
use std::sync::Arc;

use axum::Json;
use axum::body::Body;
use axum::extract::{ConnectInfo, State};
use axum::http::HeaderMap;
use futures::stream::{FuturesUnordered, StreamExt};
use jiff::Timestamp;
use kube::ResourceExt;
use trawl_api::{NetworkTap, TargetStatus};
use trawl_events::details::Details;
use trawl_search::answer::{Coverage, Records};
use trawl_search::archives::{ArchiveAnswer, ArchiveQuery, MAX_ANSWER_BYTES, MAX_RECORDS};
use trawl_search::filter::selects;
use trawl_search::row::ObservationFields;

use super::{Ingest, MAX_POLL_BYTES, bearer_token, read};
use crate::authenticate::{Caller, SensorIdentity};
use crate::{Refusal, Worker};

/// Answers in memory at a time.
pub const MAX_ANSWERS: usize = 2;

pub(super) async fn search(
    State(ingest): State<Arc<Ingest>>,
    ConnectInfo(peer): ConnectInfo<SocketAddr>,
    headers: HeaderMap,
    body: Body,
) -> Result<Json<Records>, Refusal> {
    let caller = ingest
        .authenticator
        .caller(peer.ip(), bearer_token(&headers)?)
        .await?;
    if !matches!(caller, Caller::Gateway) {
        return Err(Refusal::Forbidden("only the gateway may search archives"));
    }
    let query: ArchiveQuery =
        serde_json::from_slice(&read(body, MAX_POLL_BYTES).await?).or(Err(Refusal::ArchiveSearch))?;
    let taps = {
        let state = ingest.worker.state.lock();
        state.batches.as_ref().ok_or(Refusal::NotLeading)?;
        Vec::from_iter(state.taps.values().cloned())
    };
    let mut archives = Vec::new();
    for tap in &taps {
        let reports = tap.status.iter().flat_map(|status| &status.targets);
        archives.extend(
            reports
                .filter(|report| report.archive.is_some())
                .map(|report| (tap, report)),
        );
    }
    if archives.is_empty() {
        return Err(Refusal::NoArchive);
    }
    let mut answers = FuturesUnordered::new();
    for (tap, report) in archives {
        if may_have(tap, report, &query) {
            answers.push(search_target(&ingest.worker, tap, report, &query));
        }
    }
    let mut all = Records::default();
    while let Some(found) = answers.next().await {
        all.merge(found, query.limit.min(MAX_RECORDS), Timestamp::now());
    }
    Ok(Json(all))
}

fn may_have(tap: &NetworkTap, report: &TargetStatus, query: &ArchiveQuery) -> bool {
    let oldest = report
        .archive
        .as_ref()
        .and_then(|archive| archive.oldest_event_time.as_ref());
    selects(&query.filter.taps, &tap.name_any())
        && selects(&query.filter.nodes, &report.node_name)
        && oldest.is_none_or(|oldest| oldest.0 < query.until())
}

async fn search_target(
    worker: &Worker,
    tap: &NetworkTap,
    report: &TargetStatus,
    query: &ArchiveQuery,
) -> Records {
    let node = &report.node_name;
    let answer = match trawl_coverage::is_stale(report, Timestamp::now()) {
        true => Err("its sensor does not report"),
        false => {
            worker
                .orders
                .search(&tap.uid().unwrap_or_default(), node, query)
                .await
        }
    };
    let mut records = answer.unwrap_or_else(|problem| Records {
        coverage: Coverage::of_archive(&tap.name_any(), node, Some(problem)),
        ..Records::default()
    });
    let wanted = query.predicate();
    records
        .observations
        .retain(|record| wanted.matches(&ObservationFields::new(record)));
    // A cut list also cuts the lists of the other sensors.
    records.truncated &= records.observations.len() >= query.limit;
    records
}

pub(super) async fn answer(
    State(ingest): State<Arc<Ingest>>,
    ConnectInfo(peer): ConnectInfo<SocketAddr>,
    headers: HeaderMap,
    body: Body,
) -> Result<Json<()>, Refusal> {
    let (sensor, _) = ingest.authenticate(peer, &headers).await?;
    let _permit = ingest.answer_permits.acquire().await;
    let answer: ArchiveAnswer =
        serde_json::from_slice(&read(body, MAX_ANSWER_BYTES).await?).or(Err(Refusal::ArchiveSearch))?;
    let records = drop_foreign_records(answer.records, &sensor);
    ingest.worker.orders.add_found(&sensor, answer.order, records);
    Ok(Json(()))
}

/// Keeps a sensor from speaking for another.
fn drop_foreign_records(mut records: Records, sensor: &SensorIdentity) -> Records {
    records.observations.retain(|record| {
        let is_drop =
            matches!(record.details, Details::ClusterFlow(_)) && record.tap.name.as_str().is_empty();
        record.validate().is_ok()
            && record.target.node.as_str() == sensor.node
            && (is_drop || record.tap == sensor.tap)
    });
    let is_listed = |id: &String| records.observations.iter().any(|record| record.id == *id);
    records.packets.retain(|id, stored| {
        is_listed(id)
            && stored
                .archive
                .as_ref()
                .is_some_and(|copy| copy.tap == sensor.tap.name)
    });
    let mut problems = records
        .coverage
        .archives
        .iter()
        .flat_map(|archives| &archives.problems);
    let problem = problems.next().map(|problem| problem.message.as_str());
    records.coverage = Coverage::of_archive(sensor.tap.name.as_str(), &sensor.node, problem);
    records
}
