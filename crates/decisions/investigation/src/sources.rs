//! Answers a search from the store, and from the archives of the sensors where the store lacks alerts and drops.

use std::collections::BTreeSet;
use std::net::IpAddr;

use jiff::Timestamp;
use trawl_search::Filter;
use trawl_search::answer::{ArchiveCoverage, ArchiveProblem, Context, Coverage, Records};
use trawl_search::archives::ArchiveQuery;
use trawl_search::filter::{ARCHIVED_TYPES, Id, MAX_VALUES};
use trawl_search::plan::RowStore;
use trawl_search::timeline::HostTimeline;

use crate::Search;

/// The archives of all sensors.
pub trait Archives: Sync {
    /// `None` if there is no archive. A failure is a problem in the answer, so that the store's records are not lost.
    fn search(&self, query: &ArchiveQuery) -> impl Future<Output = Option<Records>> + Send;
}

#[derive(Debug, PartialEq, Eq)]
pub enum SourceError<E> {
    NoStore,
    Store(E),
    /// Without a store, an archive has not answered.
    Archive(ArchiveProblem),
    /// The store lacks the ID, and so do the archives, apart from one with this problem.
    UnknownId(Option<ArchiveProblem>),
}

impl<E> From<E> for SourceError<E> {
    fn from(error: E) -> Self {
        Self::Store(error)
    }
}

#[derive(Debug)]
pub struct Sources<S, A> {
    pub store: Option<S>,
    pub archives: A,
}

impl<S: RowStore, A: Archives> Sources<S, A> {
    /// # Errors
    /// [`SourceError::NoStore`].
    pub fn store(&self) -> Result<&S, SourceError<S::Error>> {
        self.store.as_ref().ok_or(SourceError::NoStore)
    }

    /// Without a store, only a search for alerts, drops or an ID has an answer.
    ///
    /// # Errors
    /// There is no store, or a plan failed.
    pub async fn records(
        &self,
        filter: &Filter,
        limit: usize,
        now: Timestamp,
    ) -> Result<Records, SourceError<S::Error>> {
        let Some(store) = &self.store else {
            return self
                .archived_records(filter, limit, now)
                .await
                .ok_or(SourceError::NoStore);
        };
        let mut found = match Search::new(store, now).records(filter, limit).await {
            // The start of an ID finds an archived event while the store fails, as the whole ID does.
            Err(error) if filter.id.is_some() => {
                let archived = self.archived_records(filter, limit, now).await;
                return Ok(archived
                    .filter(|found| !found.observations.is_empty())
                    .ok_or(error)?);
            }
            found => found?,
        };
        if let Some(query) = ArchiveQuery::for_uncovered_times(&found, filter, limit, now)
            && let Some(archived) = self.archives.search(&query).await
        {
            found.merge(archived, limit, now);
        }
        Ok(found)
    }

    async fn archived_records(&self, filter: &Filter, limit: usize, now: Timestamp) -> Option<Records> {
        let is_archived =
            !filter.types.is_empty() && filter.types.iter().all(|type_| ARCHIVED_TYPES.contains(type_));
        if !is_archived && filter.id.is_none() {
            return None;
        }
        let query = ArchiveQuery::for_uncovered_times(&Records::default(), filter, limit, now)?;
        let mut found = self.archives.search(&query).await?;
        found.coverage.archives.get_or_insert_default().without_engine = true;
        Some(found)
    }

    /// An archived event is also found while the store fails.
    ///
    /// # Errors
    /// Neither has the ID.
    pub async fn context(&self, id: Id, now: Timestamp) -> Result<Context, SourceError<S::Error>> {
        let stored =
            async { Ok::<_, SourceError<S::Error>>(Search::new(self.store()?, now).context(id).await?) };
        let working_store = match stored.await {
            Ok(Some(context)) => return Ok(context),
            Ok(None) => self.store(),
            Err(error) => Err(error),
        };
        let mut found = self
            .archives
            .search(&ArchiveQuery::by_id(id))
            .await
            .unwrap_or_default();
        let Some(observation) = found.observations.pop() else {
            let problem = found
                .coverage
                .archives
                .and_then(|mut archives| archives.problems.pop());
            return Err(unknown_id(working_store.err(), problem));
        };
        let around = Filter {
            since: Some(observation.event_time),
            until: Some(observation.event_time),
            ..Filter::default()
        };
        let of_store = match working_store {
            Ok(store) => Search::new(store, now).coverage(&around).await.ok(),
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
                    without_engine: of_store.is_none(),
                    problems: Vec::new(),
                }),
                ..of_store.unwrap_or_default()
            },
        })
    }

    /// The records of a host around a time, with the periods that the context of `alert`, or else of the nearest archived
    /// alert, covers. Only its sensor knows those.
    ///
    /// # Errors
    /// There is no store, or a plan failed.
    pub async fn timeline(
        &self,
        address: IpAddr,
        time: Timestamp,
        alert: Option<Id>,
        now: Timestamp,
    ) -> Result<HostTimeline, SourceError<S::Error>> {
        let mut timeline = Search::new(self.store()?, now).timeline(address, time).await?;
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
        let found = self.archives.search(&query).await;
        for (id, stored) in found.unwrap_or_default().packets {
            if let Some(copy) = stored.archive {
                timeline.packets.entry(id).or_default().add_context_of(copy);
            }
        }
        Ok(timeline)
    }
}

/// With a working store an ID is unknown even if an archive has not answered, because a sensor can be down for weeks.
fn unknown_id<E>(of_store: Option<SourceError<E>>, problem: Option<ArchiveProblem>) -> SourceError<E> {
    match (of_store, problem) {
        (Some(SourceError::NoStore), Some(problem)) => SourceError::Archive(problem),
        (Some(error), _) => error,
        (None, problem) => SourceError::UnknownId(problem),
    }
}
