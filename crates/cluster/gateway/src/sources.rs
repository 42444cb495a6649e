//! Answers a search from the engine, and from the archives of the sensors where the engine lacks alerts and drops.

use std::path::PathBuf;

use http::StatusCode;
use k8s_openapi::jiff::Timestamp;
use trawl_events::details::ObservationType::{ClusterFlow, Signature};
use trawl_search::Filter;
use trawl_search::answer::{ArchiveCoverage, Context, Coverage, Records};
use trawl_search::archives::{ArchiveQuery, SEARCH_PATH};
use trawl_search::filter::Id;
use trawl_search_engine::Engine;
use trawl_search_engine::search::Search;
use trawl_worker_client::{Refused, WorkerClient};

use crate::error::{ApiError, ErrorCode};

#[derive(Debug, Default)]
pub struct Sources {
    pub engine: Option<Engine>,
    /// The directory with the address, CA and token for the worker. Without it, no archive is searched.
    pub worker: Option<PathBuf>,
}

impl Sources {
    pub fn engine(&self) -> Result<&Engine, ApiError> {
        let message = "this installation has no search engine, so it keeps no observations";
        self.engine
            .as_ref()
            .ok_or_else(|| ApiError::new(ErrorCode::SearchDisabled, message))
    }

    /// Without an engine, only a search for alerts or drops has an answer.
    pub async fn records(&self, filter: &Filter, limit: usize, now: Timestamp) -> Result<Records, ApiError> {
        let wants_events = !filter.types.is_empty()
            && filter
                .types
                .iter()
                .all(|type_| [Signature, ClusterFlow].contains(type_));
        let mut found = match self.engine {
            None if wants_events => Records::default(),
            _ => Search::new(self.engine()?, now).records(filter, limit).await?,
        };
        let archived = match ArchiveQuery::beyond(&found, filter, limit, now) {
            Some(query) => self.search_archives(&query).await,
            None => None,
        };
        match archived {
            Some(archived) => found.merge(archived, limit),
            None => drop(self.engine()?),
        }
        if self.engine.is_none() {
            found.coverage.archives.get_or_insert_default().without_engine = true;
        }
        Ok(found)
    }

    /// An archived event is also found while the engine fails.
    pub async fn context(&self, id: Id, now: Timestamp) -> Result<Context, ApiError> {
        let stored = match self.engine() {
            Ok(engine) => Search::new(engine, now).context(id).await.map_err(ApiError::from),
            Err(error) => Err(error),
        };
        let failure = match stored {
            Ok(Some(context)) => return Ok(context),
            other => other.err(),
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
            let message =
                "no observation has this id; it may have expired, or still be on its way from the sensor";
            return Err(match problem.filter(|_| self.engine.is_none()) {
                Some(problem) => ApiError::unavailable("an archive", problem.message.as_str().to_owned()),
                None => failure.unwrap_or_else(|| ApiError::new(ErrorCode::NotFound, message)),
            });
        };
        let around = Filter {
            since: Some(observation.event_time),
            until: Some(observation.event_time),
            ..Filter::default()
        };
        let of_engine = match (&self.engine, failure) {
            (Some(engine), None) => Search::new(engine, now).coverage(&around).await.ok(),
            _ => None,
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
