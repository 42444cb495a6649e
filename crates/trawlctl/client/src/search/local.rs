//! Searches in the records of this machine's sensors or of a file, within this process.

use std::path::PathBuf;
use std::time::Duration;

use jiff::Timestamp;
use trawl_investigation::{Follower, Search};
use trawl_search::answer::Update;
use trawl_search::{Filter, Request};
use trawl_search_sqlite::{Error, Store};

use crate::Failure;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

pub struct LocalRecords(Store);

impl LocalRecords {
    pub fn new(directories: Vec<PathBuf>) -> Self {
        Self(Store::new(directories))
    }

    /// Refuses what a gateway would refuse.
    pub fn search(&self, request: &Request) -> Result<Search<'_, Store>, Failure> {
        super::client::check(request)?;
        Ok(Search::new(&self.0, Timestamp::now()))
    }

    pub fn follow(&self, filter: &Filter, cursor: Option<u64>) -> Arrivals {
        Arrivals {
            store: self.0.clone(),
            follower: Follower::new(filter, cursor, Timestamp::now()),
            pause: Duration::ZERO,
        }
    }
}

pub struct Arrivals {
    store: Store,
    follower: Follower,
    pause: Duration,
}

impl Arrivals {
    pub async fn next(&mut self) -> Result<Update, Failure> {
        tokio::time::sleep(std::mem::replace(&mut self.pause, POLL_INTERVAL)).await;
        Ok(self.follower.poll(&self.store, Timestamp::now()).await?)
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
