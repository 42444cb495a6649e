//! Copies the records of a ledger in a bucket to the log, target `audit`, in the order of their claims. Only the
//! leader does.
//!
//! Each record is copied at least once: a new leader copies those of the last minutes again, with the same stable
//! keys. A record that cannot be read stops the copying until it can be read or is added to `skip`, because a
//! gap in the log would go unnoticed.

mod cursor;

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::time::Duration;

use futures::{StreamExt as _, TryStreamExt as _};
use jiff::{SignedDuration, Timestamp};
use trawl_audit::{Bucket, BucketError, COMPLETE_EVERY, ObjectLedger, Record, time_of};
use trawl_store::{ListedObject, StoreError};

pub use cursor::{CONFIG_MAP, ConfigMapCursor, Cursor, Cursors};

use super::metrics::AuditMetrics;
use crate::error::Error;

/// How often to list new records.
const COPY_INTERVAL: Duration = Duration::from_secs(5);
/// How late a record may appear after others with a later claim.
const REORDER_WINDOW: SignedDuration = SignedDuration::from_secs(120);
/// How often to look for older records that appeared late.
const LOOK_BACK_EVERY: SignedDuration = SignedDuration::from_mins(15);
/// How far to look back for them.
const LOOK_BACK: SignedDuration = SignedDuration::from_hours(7 * 24);
/// Records that are read at the same time.
const CONCURRENCY: usize = 8;
/// Number of records after which the cursor is saved.
const SAVE_EVERY: usize = 500;

/// Why a round stopped before the last record.
#[derive(Debug, thiserror::Error)]
pub enum ReplayError {
    #[error("the audit ledger cannot be listed or read: {0}")]
    Store(#[from] StoreError),
    #[error(transparent)]
    Cluster(#[from] Error),
    #[error(
        "{key} {why}; nothing after it is copied. Check it; to skip it, add {key} to skip in the ConfigMap {CONFIG_MAP}"
    )]
    Blocked { key: String, why: String },
}

/// Copies records to `emit`.
pub struct Replay<C, E> {
    bucket: Bucket,
    cursors: C,
    emit: E,
    metrics: AuditMetrics,
    /// The saved cursor; `None` when it must be loaded, because a person may have changed it.
    cursor: Option<Cursor>,
    /// Keys of records that were copied in the last minutes.
    recent: BTreeSet<String>,
    /// Copied records that the next search for late records would find, with the time of their creation.
    written: BTreeMap<String, Timestamp>,
}

/// Copies records until `stop` resolves.
pub async fn run(
    ledger: ObjectLedger,
    cursors: ConfigMapCursor,
    metrics: AuditMetrics,
    stop: impl Future<Output = ()>,
) {
    let mut replay = Replay::new(ledger.bucket().clone(), cursors, log, metrics);
    let mut completed_at: Option<Timestamp> = None;
    let work = async {
        loop {
            let now = Timestamp::now();
            if completed_at.is_none_or(|at| now.duration_since(at) > COMPLETE_EVERY) {
                // Also after an error, because every attempt lists the whole bucket.
                completed_at = Some(now);
                match ledger.complete().await {
                    Ok(completed) => {
                        let records = completed.records.len();
                        if records > 0 {
                            tracing::warn!(records, "wrote the missing records of interrupted commits");
                        }
                        for (claim, error) in completed.failed {
                            tracing::error!(claim, %error, "cannot write the missing record of a claim");
                        }
                    }
                    Err(error) => {
                        tracing::warn!(%error, "cannot list claims without a record; retrying later");
                    }
                }
            }
            if let Err(error) = replay.round(now).await {
                tracing::error!(%error, "cannot copy all audit records to the log; retrying");
            }
            tokio::time::sleep(COPY_INTERVAL).await;
        }
    };
    tokio::select! {
        () = work => {}
        () = stop => {}
    }
}

/// Writes a record to the log.
fn log(record: &Record) {
    let text = serde_json::to_string(record).unwrap_or_default();
    tracing::info!(
        target: "audit",
        stable_key = record.entry.stable_key,
        ledger_key = record.ledger_key,
        record = text,
        "audit record"
    );
}

impl<C: Cursors, E: FnMut(&Record)> Replay<C, E> {
    pub fn new(bucket: Bucket, cursors: C, emit: E, metrics: AuditMetrics) -> Self {
        Self {
            bucket,
            cursors,
            emit,
            metrics,
            cursor: None,
            recent: BTreeSet::new(),
            written: BTreeMap::new(),
        }
    }

    /// Copies all new records.
    ///
    /// # Errors
    /// Not all were copied; the next round continues.
    pub async fn round(&mut self, now: Timestamp) -> Result<(), ReplayError> {
        let mut cursor = match self.cursor.take() {
            Some(cursor) => cursor,
            None => self.cursors.load().await?,
        };
        let mut copied = self.copy_new(&mut cursor, now).await;
        if copied.is_ok() && now.duration_since(cursor.looked_back) > LOOK_BACK_EVERY {
            copied = self.copy_late(&mut cursor, now).await;
        }
        let blocked = matches!(copied, Err(ReplayError::Blocked { .. }));
        self.metrics.set_blocked(blocked);
        self.cursors.save(&cursor).await?;
        // Loads the cursor again while blocked, because a person may add the record to `skip`.
        self.cursor = Some(cursor).filter(|_| !blocked);
        copied
    }

    async fn copy_new(&mut self, cursor: &mut Cursor, now: Timestamp) -> Result<(), ReplayError> {
        if cursor.after.is_none() {
            cursor.looked_back = now;
        }
        let since = cursor
            .after
            .as_deref()
            .and_then(time_of)
            .map(|time| time - REORDER_WINDOW);
        let recent = std::mem::take(&mut self.recent);
        let bucket = self.bucket.clone();
        let unread = bucket.keys(since)?.try_filter(|l| {
            let new = !recent.contains(&l.key);
            std::future::ready(new)
        });
        let read = |listed: Result<ListedObject, StoreError>| {
            let bucket = &bucket;
            async move {
                let listed = listed?;
                let read = bucket.record(&listed.key).await;
                Ok::<_, StoreError>((listed, read))
            }
        };
        let mut done = BTreeSet::new();
        let mut copied = 0;
        let outcome = {
            let mut records = std::pin::pin!(unread.map(read).buffered(CONCURRENCY));
            loop {
                match records.try_next().await {
                    Ok(None) => break Ok(()),
                    Err(error) => break Err(error.into()),
                    Ok(Some((listed, read))) => {
                        if let Err(blocked) = self.copy(cursor, &listed, read) {
                            break Err(blocked);
                        }
                        let key = listed.key;
                        if cursor.after.as_ref() < Some(&key) {
                            cursor.after = Some(key.clone());
                        }
                        done.insert(key);
                        copied += 1;
                        // Bounds the memory, and what is copied again after a crash.
                        if copied % SAVE_EVERY == 0 {
                            prune(&mut done, cursor);
                            self.cursors.save(cursor).await?;
                        }
                    }
                }
            }
        };
        let mut waiting = 0;
        if matches!(outcome, Err(ReplayError::Blocked { .. })) {
            // The stream has read ahead, so the waiting records are listed again.
            let mut all = bucket.keys(since)?;
            while let Ok(Some(listed)) = all.try_next().await {
                waiting += i64::from(!recent.contains(&listed.key) && !done.contains(&listed.key));
            }
        }
        self.metrics.backlog.set(waiting);
        self.recent = recent;
        self.recent.append(&mut done);
        prune(&mut self.recent, cursor);
        outcome
    }

    /// Copies older records that appeared since the last search.
    async fn copy_late(&mut self, cursor: &mut Cursor, now: Timestamp) -> Result<(), ReplayError> {
        let end = cursor.after.as_deref().and_then(time_of).unwrap_or(now) - REORDER_WINDOW;
        let mut keys = self.bucket.keys(Some(end - LOOK_BACK))?;
        while let Some(listed) = keys.try_next().await? {
            if time_of(&listed.key).is_some_and(|time| time >= end) {
                break;
            }
            if listed.last_modified >= cursor.looked_back - REORDER_WINDOW
                && !self.written.contains_key(&listed.key)
            {
                let read = self.bucket.record(&listed.key).await;
                self.copy(cursor, &listed, read)?;
            }
        }
        cursor.looked_back = now;
        self.written.retain(|_, written| *written >= now - REORDER_WINDOW);
        Ok(())
    }

    fn copy(
        &mut self,
        cursor: &Cursor,
        listed: &ListedObject,
        read: Result<(Record, Vec<u8>), BucketError>,
    ) -> Result<(), ReplayError> {
        let key = &listed.key;
        let why = match read {
            Ok((record, _)) => {
                (self.emit)(&record);
                self.metrics.replayed.inc();
                if listed.last_modified >= cursor.looked_back - REORDER_WINDOW {
                    self.written.insert(key.clone(), listed.last_modified);
                }
                return Ok(());
            }
            Err(BucketError::Corrupt { why, .. }) => why,
            Err(BucketError::Store(StoreError::NotFound { .. })) => "was deleted".into(),
            Err(BucketError::Store(error)) => return Err(error.into()),
        };
        if cursor.skip.contains(key) {
            tracing::warn!(key, why, "skipped an audit record that the ConfigMap names");
            return Ok(());
        }
        Err(ReplayError::Blocked {
            key: key.clone(),
            why,
        })
    }
}

/// Removes keys that the next listing does not contain.
fn prune(recent: &mut BTreeSet<String>, cursor: &Cursor) {
    if let Some(time) = cursor.after.as_deref().and_then(time_of) {
        let old = recent
            .iter()
            .take_while(|key| time_of(key).is_none_or(|t| t < time - REORDER_WINDOW));
        let old: Vec<_> = old.cloned().collect();
        for key in old {
            recent.remove(&key);
        }
    }
}
