//! Searches in the records of this machine's sensors or of a file, within this process.

use std::time::Duration;

use jiff::Timestamp;
use trawl_investigation::{Archives, Follower, Search, SourceError, Sources};
use trawl_search::answer::{Coverage, Records, Update};
use trawl_search::archives::ArchiveQuery;
use trawl_search::{Filter, Request};
use trawl_search_sqlite::{Error, Store};

use super::files::CachedDatabase;
use crate::Failure;
use crate::connect::Local;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

pub struct LocalRecords<'a> {
    store: Store,
    archives: SensorArchives,
    /// `None` for the records of sensors.
    cache: Option<&'a dyn CachedDatabase>,
}

/// `None` for the records of a file.
#[derive(Clone)]
pub struct SensorArchives(Option<Local>);

impl Archives for SensorArchives {
    async fn search(&self, query: &ArchiveQuery) -> Option<Records> {
        self.0.as_ref()?.search_archives(query).await
    }
}

impl<'a> LocalRecords<'a> {
    pub fn of_sensors(sensors: &Local) -> Self {
        Self {
            store: Store::new(sensors.records()),
            archives: SensorArchives(Some(sensors.clone())),
            cache: None,
        }
    }

    pub fn of_files(cache: &'a dyn CachedDatabase) -> Self {
        Self {
            store: Store::new(vec![cache.path()]),
            archives: SensorArchives(None),
            cache: Some(cache),
        }
    }

    /// Refuses an answer from a damaged cache, because a new import gives a whole answer. The records of a sensor cannot
    /// be made again, so their damage stays a warning. `coverage` is `None` if no record has the requested ID.
    pub fn check_cache(&self, coverage: Option<&Coverage>) -> Result<(), Failure> {
        let Some(cache) = self.cache else { return Ok(()) };
        let problem = match coverage.and_then(|coverage| coverage.damage.first()) {
            Some(damage) => damage.as_str().to_owned(),
            // A directory that was deleted looks like one without records.
            None if !cache.is_unchanged() => format!("the files in {} have changed", cache.path().display()),
            None => return Ok(()),
        };
        Err(Failure::new(super::describe::visible(&problem)).unreadable_records())
    }

    /// Like [`Self::search`], for the requests that also ask the archives.
    pub fn sources(&self, request: &Request) -> Result<Sources<Store, SensorArchives>, Failure> {
        super::client::check(request)?;
        Ok(Sources {
            store: Some(self.store.clone()),
            archives: self.archives.clone(),
        })
    }

    /// Refuses what a gateway would refuse.
    pub fn search(&self, request: &Request) -> Result<Search<'_, Store>, Failure> {
        super::client::check(request)?;
        Ok(self.any_search())
    }

    pub fn any_search(&self) -> Search<'_, Store> {
        Search::new(&self.store, Timestamp::now())
    }

    /// `None` for the records of a file.
    pub fn sensors(&self) -> Option<&Local> {
        self.archives.0.as_ref()
    }

    pub fn follow(&self, filter: &Filter, cursor: Option<u64>) -> LocalUpdates {
        LocalUpdates {
            store: self.store.clone(),
            follower: Follower::new(filter, cursor, Timestamp::now()),
            pause: Duration::ZERO,
        }
    }
}

pub struct LocalUpdates {
    store: Store,
    follower: Follower,
    pause: Duration,
}

impl LocalUpdates {
    pub async fn next(&mut self) -> Result<Update, Failure> {
        tokio::time::sleep(std::mem::replace(&mut self.pause, POLL_INTERVAL)).await;
        Ok(self.follower.poll(&self.store, Timestamp::now()).await?)
    }
}

impl From<SourceError<Error>> for Failure {
    fn from(error: SourceError<Error>) -> Self {
        match error {
            SourceError::Store(error) => error.into(),
            SourceError::Archive(problem) => Self::new(problem.message.as_str()),
            SourceError::NoStore | SourceError::UnknownId(_) => Self::new("no such record is stored"),
        }
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        let failure = Self::new(error.to_string());
        match error {
            Error::TimedOut(_) => {
                failure.hint("search a shorter period, or name a type, an address or a name")
            }
            _ => failure.unreadable_records().hint(
                "nothing was searched; trawl-standalone status says whether the sensor can store records",
            ),
        }
    }
}
