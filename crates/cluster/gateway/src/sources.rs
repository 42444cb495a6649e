//! The engine and the archives of the sensors, as the sources of searches.

use std::path::PathBuf;
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::{Duration, Instant};

use http::StatusCode;
use trawl_investigation::{Archives, SourceError};
use trawl_search::answer::Records;
use trawl_search::archives::{ArchiveQuery, SEARCH_PATH};
use trawl_search::hunt::{HuntPoll, POLL_PATH, REPORT_INTERVAL, RuleAnswer, RuleHunt, SILENCE_LIMIT};
use trawl_search_engine::{Engine, EngineError};
use trawl_worker_client::{Refused, WorkerClient};

use crate::error::{ApiError, ErrorCode};

/// After this time, a timeline is answered without the periods of its context.
const CONTEXT_TIMEOUT: Duration = Duration::from_secs(4);

pub type Sources = trawl_investigation::Sources<Engine, WorkerArchives>;

/// The directory with the address, CA and token for the worker. Without it, no archive is searched.
#[derive(Debug)]
pub struct WorkerArchives(pub Option<PathBuf>);

impl Archives for WorkerArchives {
    async fn search(&self, query: &ArchiveQuery) -> Option<Records> {
        match query.describes_context {
            true => tokio::time::timeout(CONTEXT_TIMEOUT, self.post(query))
                .await
                .ok()?,
            false => self.post(query).await,
        }
    }
}

impl WorkerArchives {
    /// Has the sensors hunt, and sets `percent` meanwhile. They stop when this is no longer polled.
    pub async fn hunt(&self, id: String, hunt: RuleHunt, percent: &AtomicU8) -> Result<RuleAnswer, String> {
        let directory = self.0.as_ref().ok_or("this gateway has no way to the worker")?;
        let (mut worker, mut start, mut answered_at) = (WorkerClient::new(directory), Some(hunt), None);
        loop {
            let (id, start) = (id.clone(), start.take());
            let body = serde_json::to_vec(&HuntPoll { id, start }).expect("all keys are strings");
            match worker.post::<RuleAnswer>(POLL_PATH, &body).await {
                Ok(answer) if answer.has_ended() => return Ok(answer),
                Ok(answer) => {
                    percent.store(answer.percent(), Ordering::Relaxed);
                    answered_at = Some(Instant::now());
                }
                Err(error) if answered_at.is_none_or(|at| at.elapsed() >= SILENCE_LIMIT) => {
                    return Err(format!(
                        "the worker does not run the hunt: {}",
                        error.root_cause()
                    ));
                }
                Err(_) => {}
            }
            tokio::time::sleep(REPORT_INTERVAL).await;
        }
    }

    async fn post(&self, query: &ArchiveQuery) -> Option<Records> {
        let body = serde_json::to_vec(query).expect("all keys are strings");
        let error = match WorkerClient::new(self.0.as_ref()?).post(SEARCH_PATH, &body).await {
            Ok(records) => return Some(records),
            Err(error) => error,
        };
        let has_none = error
            .downcast_ref::<Refused>()
            .is_some_and(|refused| refused.status == StatusCode::NOT_FOUND);
        let problem = format!("the worker is unavailable: {}", error.root_cause());
        (!has_none).then(|| Records::of_unavailable_archives(&problem))
    }
}

impl From<SourceError<EngineError>> for ApiError {
    fn from(error: SourceError<EngineError>) -> Self {
        match error {
            SourceError::NoStore => Self::new(
                ErrorCode::SearchDisabled,
                "this installation has no search engine, so it keeps no observations",
            ),
            SourceError::Store(error) => error.into(),
            SourceError::Archive(problem) => Self::unavailable("an archive", problem.message.as_str()),
            SourceError::UnknownId(Some(_)) => Self::new(
                ErrorCode::NotFound,
                "the search engine has no observation with this id, and not every archive could be searched",
            ),
            SourceError::UnknownId(None) => Self::new(
                ErrorCode::NotFound,
                "no observation has this id; it may have expired, or still be on its way from the sensor",
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use k8s_openapi::jiff::Timestamp;
    use trawl_search::Filter;
    use trawl_search::answer::Coverage;
    use trawl_search::filter::{ARCHIVED_TYPES, Id};

    use super::*;

    #[test]
    fn id_is_not_called_unknown_while_an_archive_is_unread() {
        let problem = Coverage::of_archive("tap", "node", Some("no answer"))
            .archives
            .unwrap()
            .problems
            .pop();
        let [unknown, unread] =
            [None, problem].map(|problem| ApiError::from(SourceError::UnknownId(problem)));
        assert!(unknown.message.starts_with("no observation has this id"));
        assert_eq!(unread.code, ErrorCode::NotFound);
        assert!(unread.message.ends_with("not every archive could be searched"));
    }

    #[tokio::test]
    async fn alerts_without_engine_and_worker_are_no_empty_success() {
        let (directory, now) = (tempfile::tempdir().unwrap(), Timestamp::now());
        let [sources, without_worker] = [Some(directory.path().into()), None].map(|worker| Sources {
            store: None,
            archives: WorkerArchives(worker),
        });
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
            Err(SourceError::NoStore)
        );
        assert_eq!(
            without_worker.records(&alerts, 10, now).await,
            Err(SourceError::NoStore)
        );
        assert_eq!(
            without_worker.context(Id(1), now).await,
            Err(SourceError::NoStore)
        );
        let unread = ApiError::from(sources.context(Id(1), now).await.unwrap_err());
        assert_eq!(unread.code, ErrorCode::Unavailable);
    }
}
