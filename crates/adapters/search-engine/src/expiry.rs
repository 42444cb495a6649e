//! Deletes the days of the bundled engine by [`trawl_clock`]: `docs/reference/clock.md#observations`.
//!
//! VictoriaLogs would delete old days by the machine's clock, so it runs without an age limit. It keeps each day in a
//! directory, and can close a day but not delete one on request. [`Expiry`] therefore runs in the engine's pod.

mod days;

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use trawl_clock::{ClockFile, ExpiryClock};

use crate::engine::{Engine, EngineError, send};
use crate::usage;
use days::Day;

const PARTITIONS: &str = "partitions";
/// Days that an appliance of 0.4.0 had moved out of the engine's sight.
const SET_ASIDE: &str = "set-aside";
/// A day moves here before it is deleted, because the engine does not start with half a day.
const DELETING: &str = "deleting";
/// The engine closes a day only after the queries that read it.
const TIMEOUT: Duration = Duration::from_secs(120);

#[derive(Debug, thiserror::Error)]
pub enum ExpiryError {
    #[error(transparent)]
    Engine(#[from] EngineError),
    #[error(
        "the search engine states no retention; set RETENTION to whole days such as 30d, and keep its argument -pushmetrics.extraLabel"
    )]
    NoRetention,
    #[error("cannot use {}: {cause}", path.display())]
    File { path: PathBuf, cause: io::Error },
}

/// Expires the days of one engine.
#[derive(Debug)]
pub struct Expiry {
    engine: Engine,
    directory: PathBuf,
    clock: Option<ClockFile>,
}

impl Expiry {
    /// `directory` is the engine's `-storageDataPath`.
    pub fn new(engine: Engine, directory: &Path) -> Self {
        Self {
            engine,
            directory: directory.into(),
            clock: None,
        }
    }

    /// Whether the directory has the observations of any day.
    ///
    /// # Errors
    /// The directory cannot be read.
    pub fn has_days(&self, now: SystemTime) -> Result<bool, ExpiryError> {
        Ok(!self.read_days(PARTITIONS, now)?.is_empty())
    }

    /// Deletes the days that have expired. Call it several times an hour.
    ///
    /// # Errors
    /// The engine does not answer or states no retention, or a day cannot be deleted.
    pub async fn run_once(&mut self, now: SystemTime) -> Result<(), ExpiryError> {
        let stored = self.read_days(PARTITIONS, now)?;
        let clock = self.advance_clock(&stored, now);
        let metrics = self.engine.metrics().await?;
        let retention = match usage::bundled_retention(&metrics) {
            Some(retention) => retention,
            // A patch has replaced the engine's arguments.
            None if usage::has_age_limit(&metrics) => return Ok(()),
            None => return Err(ExpiryError::NoRetention),
        };
        self.finish_deletion()?;
        let for_space = days::misdated_oldest(&stored, now).filter(|_| usage::is_nearly_full(&metrics));
        for day in &stored {
            if day.is_expired(retention, &clock, now) || for_space == Some(day) {
                self.detach(day).await?;
                self.delete(PARTITIONS, day)?;
            }
        }
        self.return_set_aside(retention, &clock, now).await
    }

    /// Without a saved clock, the newest day stands for its last reading.
    fn advance_clock(&mut self, stored: &[Day], now: SystemTime) -> ExpiryClock {
        let file = self.clock.get_or_insert_with(|| {
            let mut file = ClockFile::new(&self.directory);
            if file.read() == ExpiryClock::default()
                && let Some(newest) = stored.iter().map(|day| day.end).max()
            {
                file.advance(newest.min(now));
            }
            file
        });
        file.advance(now).clone()
    }

    /// Oldest first. The time of a day's directory is [`Day::created`].
    fn read_days(&self, parent: &str, now: SystemTime) -> Result<Vec<Day>, ExpiryError> {
        let parent = self.directory.join(parent);
        let mut found = Vec::new();
        if !parent.try_exists().map_err(at(&parent))? {
            return Ok(found);
        }
        for entry in fs::read_dir(&parent).map_err(at(&parent))? {
            let entry = entry.map_err(at(&parent))?;
            let path = entry.path();
            let modified = entry.metadata().and_then(|metadata| metadata.modified());
            let modified = modified.map_err(at(&path))?;
            let Some(day) = Day::new(&entry.file_name().to_string_lossy(), modified, now) else {
                continue;
            };
            if day.created != modified {
                let saved = File::open(&path).and_then(|directory| directory.set_modified(day.created));
                saved.map_err(at(&path))?;
            }
            found.push(day);
        }
        found.sort_by_key(|day| day.end);
        Ok(found)
    }

    async fn return_set_aside(
        &self,
        retention: Duration,
        clock: &ExpiryClock,
        now: SystemTime,
    ) -> Result<(), ExpiryError> {
        let (set_aside, days) = (self.directory.join(SET_ASIDE), self.read_days(SET_ASIDE, now)?);
        for day in &days {
            let place = self.directory.join(PARTITIONS).join(&day.name);
            if !place.exists() {
                fs::rename(set_aside.join(&day.name), &place).map_err(at(&place))?;
                self.manage(&format!("attach?name={}", day.name)).await?;
            } else if day.is_expired(retention, clock, now) {
                self.delete(SET_ASIDE, day)?;
            }
        }
        match days.is_empty() {
            true => remove_if_present(&set_aside),
            false => Ok(()),
        }
    }

    /// An earlier attempt may have detached the day already.
    async fn detach(&self, day: &Day) -> Result<(), EngineError> {
        let list = self.manage("list").await?.bytes().await;
        let attached: Option<Vec<String>> = list.ok().and_then(|list| serde_json::from_slice(&list).ok());
        if attached.ok_or(EngineError::Malformed)?.contains(&day.name) {
            self.manage(&format!("detach?name={}", day.name)).await?;
        }
        Ok(())
    }

    async fn manage(&self, action: &str) -> Result<reqwest::Response, EngineError> {
        let path = format!("internal/partition/{action}");
        send(self.engine.post(&self.engine.select_url, &path)?, TIMEOUT).await
    }

    fn delete(&self, parent: &str, day: &Day) -> Result<(), ExpiryError> {
        let path = self.directory.join(parent).join(&day.name);
        fs::rename(&path, self.directory.join(DELETING)).map_err(at(&path))?;
        self.finish_deletion()?;
        tracing::info!(day = day.name, "deleted a day of observations");
        Ok(())
    }

    fn finish_deletion(&self) -> Result<(), ExpiryError> {
        remove_if_present(&self.directory.join(DELETING))
    }
}

fn remove_if_present(path: &Path) -> Result<(), ExpiryError> {
    match fs::remove_dir_all(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed.map_err(at(path)),
    }
}

fn at(path: &Path) -> impl FnOnce(io::Error) -> ExpiryError {
    move |cause| ExpiryError::File {
        path: path.into(),
        cause,
    }
}
