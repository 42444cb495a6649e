//! Answers a search from the engine, and from the archives of the sensors where the engine lacks alerts and drops.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use http::StatusCode;
use k8s_openapi::jiff::Timestamp;
use trawl_search::Filter;
use trawl_search::answer::{ArchiveCoverage, ArchiveProblem, Context, Coverage, Records};
use trawl_search::archives::{ArchiveQuery, SEARCH_PATH};
use trawl_search::filter::{ARCHIVED_TYPES, Id, MAX_VALUES};
use trawl_search::timeline::HostTimeline;
use trawl_search_engine::Engine;
use trawl_search_engine::search::Search;
use trawl_worker_client::{Refused, WorkerClient};

use crate::error::{ApiError, ErrorCode};

/// After this time, a timeline is answered without the periods of its context.
const CONTEXT_TIMEOUT: Duration = Duration::from_secs(4);

#[derive(Debug, Default)]
pub struct Sources {
    pub engine: Option<Engine>,
    /// The directory with the address, CA and token for the worker. Without it, no archive is searched.
    pub worker: Option<PathBuf>,
}

impl Sources {
    pub fn engine(&self) -> Result<&Engine, ApiError> {
        self.engine.as_ref().ok_or_else(no_engine)
    }

    /// Without an engine, only a search for alerts or drops has an answer.
    pub async fn records(&self, filter: &Filter, limit: usize, now: Timestamp) -> Result<Records, ApiError> {
        let Some(engine) = &self.engine else {
            return self
                .archived_records(filter, limit, now)
                .await
                .ok_or_else(no_engine);
        };
        let mut found = Search::new(engine, now).records(filter, limit).await?;
        if let Some(query) = ArchiveQuery::for_uncovered_times(&found, filter, limit, now)
            && let Some(archived) = self.search_archives(&query).await
        {
            found.merge(archived, limit, now);
        }
        Ok(found)
    }

    async fn archived_records(&self, filter: &Filter, limit: usize, now: Timestamp) -> Option<Records> {
        if filter.types.is_empty() || !filter.types.iter().all(|type_| ARCHIVED_TYPES.contains(type_)) {
            return None;
        }
        let query = ArchiveQuery::for_uncovered_times(&Records::default(), filter, limit, now)?;
        let mut found = self.search_archives(&query).await?;
        found.coverage.archives.get_or_insert_default().without_engine = true;
        Some(found)
    }

    /// An archived event is also found while the engine fails.
    pub async fn context(&self, id: Id, now: Timestamp) -> Result<Context, ApiError> {
        let stored = async { Ok::<_, ApiError>(Search::new(self.engine()?, now).context(id).await?) };
        let working_engine = match stored.await {
            Ok(Some(context)) => return Ok(context),
            Ok(None) => self.engine(),
            Err(error) => Err(error),
        };
        let mut found = self
            .search_archives(&ArchiveQuery::by_id(id))
            .await
            .unwrap_or_default();
        let Some(observation) = found.observations.pop() else {
            let problem = found
                .coverage
                .archives
                .and_then(|mut archives| archives.problems.pop());
            return Err(unknown_id(working_engine.err(), problem));
        };
        let around = Filter {
            since: Some(observation.event_time),
            until: Some(observation.event_time),
            ..Filter::default()
        };
        let of_engine = match working_engine {
            Ok(engine) => Search::new(engine, now).coverage(&around).await.ok(),
            Err(_) => None,
        };
        Ok(Context {
            observation,
            related: Vec::new(),
            truncated: false,
            decision: None,
            packets: found.packets,
            coverage: Coverage {
                archives: Some(ArchiveCoverage {
                    without_engine: of_engine.is_none(),
                    problems: Vec::new(),
                }),
                ..of_engine.unwrap_or_default()
            },
        })
    }

    /// The records of a host around a time, with the periods that the context of `alert`, or else of the nearest archived
    /// alert, covers. Only its sensor knows those.
    pub async fn timeline(
        &self,
        address: IpAddr,
        time: Timestamp,
        alert: Option<Id>,
        now: Timestamp,
    ) -> Result<HostTimeline, ApiError> {
        let mut timeline = Search::new(self.engine()?, now).timeline(address, time).await?;
        let Some(alert) = alert.or_else(|| timeline.nearest_archived_alert(time)) else {
            return Ok(timeline);
        };
        let mut query = ArchiveQuery {
            describes_context: true,
            ..ArchiveQuery::by_id(alert)
        };
        // The worker waits for every sensor that it asks.
        let nodes = BTreeSet::from_iter(
            timeline
                .entries
                .iter()
                .map(|entry| entry.observation.target.node.as_str()),
        );
        if nodes.len() <= MAX_VALUES {
            query.filter.nodes = nodes.iter().filter_map(|node| node.parse().ok()).collect();
        }
        let found = tokio::time::timeout(CONTEXT_TIMEOUT, self.search_archives(&query)).await;
        for (id, stored) in found.ok().flatten().unwrap_or_default().packets {
            if let Some(copy) = stored.archive {
                timeline.packets.entry(id).or_default().add_context_of(copy);
            }
        }
        Ok(timeline)
    }

    /// `None` if there is no archive. A failure is a problem in the answer, so that the engine's records are not lost.
    async fn search_archives(&self, query: &ArchiveQuery) -> Option<Records> {
        let body = serde_json::to_vec(query).expect("all keys are strings");
        let error = match WorkerClient::new(self.worker.as_ref()?)
            .post(SEARCH_PATH, &body)
            .await
        {
            Ok(records) => return Some(records),
            Err(error) => error,
        };
        let has_none = error
            .downcast_ref::<Refused>()
            .is_some_and(|refused| refused.status == StatusCode::NOT_FOUND);
        let problem = format!("the worker is unavailable: {}", error.root_cause());
        (!has_none).then(|| Records {
            coverage: Coverage::of_archive("", "", Some(&problem)),
            ..Records::default()
        })
    }
}

fn no_engine() -> ApiError {
    let message = "this installation has no search engine, so it keeps no observations";
    ApiError::new(ErrorCode::SearchDisabled, message)
}

/// The error for an ID that was not found. With a working engine it is a 404 even if an archive has not answered,
/// because a sensor can be down for weeks.
fn unknown_id(engine_error: Option<ApiError>, problem: Option<ArchiveProblem>) -> ApiError {
    let message = match (engine_error, problem) {
        (Some(error), Some(problem)) if error.code == ErrorCode::SearchDisabled => {
            return ApiError::unavailable("an archive", problem.message.as_str());
        }
        (Some(error), _) => return error,
        (None, Some(_)) => {
            "the search engine has no observation with this id, and not every archive could be searched"
        }
        (None, None) => {
            "no observation has this id; it may have expired, or still be on its way from the sensor"
        }
    };
    ApiError::new(ErrorCode::NotFound, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn id_is_not_called_unknown_while_an_archive_is_unread() {
        let problem = || {
            Coverage::of_archive("tap", "node", Some("no answer"))
                .archives?
                .problems
                .pop()
        };
        assert!(
            unknown_id(None, None)
                .message
                .starts_with("no observation has this id")
        );
        let unread = unknown_id(None, problem());
        assert_eq!(unread.code, ErrorCode::NotFound);
        assert!(unread.message.ends_with("not every archive could be searched"));
        assert_eq!(unknown_id(Some(no_engine()), None), no_engine());
        assert_eq!(
            unknown_id(Some(no_engine()), problem()).code,
            ErrorCode::Unavailable
        );
    }

    #[tokio::test]
    async fn alerts_without_engine_and_worker_are_no_empty_success() {
        let (directory, now) = (tempfile::tempdir().unwrap(), Timestamp::now());
        let sources = Sources {
            engine: None,
            worker: Some(directory.path().into()),
        };
        let alerts = Filter {
            types: ARCHIVED_TYPES.into(),
            ..Filter::default()
        };
        let archives = sources
            .records(&alerts, 10, now)
            .await
            .unwrap()
            .coverage
            .archives
            .unwrap();
        assert!(archives.without_engine);
        assert!(
            archives.problems[0]
                .message
                .as_str()
                .starts_with("the worker is unavailable")
        );
        assert_eq!(
            sources.records(&Filter::default(), 10, now).await,
            Err(no_engine())
        );
        assert_eq!(
            Sources::default().records(&alerts, 10, now).await,
            Err(no_engine())
        );
        assert_eq!(
            sources.context(Id(1), now).await.unwrap_err().code,
            ErrorCode::Unavailable
        );
    }
}
