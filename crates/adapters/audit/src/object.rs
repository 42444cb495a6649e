//! A ledger in an S3 bucket with object lock: no credential can change or delete a record before its retention ends.
//!
//! A commit has three steps. It creates a *claim* under the hash of the stable key, which contains the key of the
//! record; of concurrent commits of one stable key exactly one succeeds. It creates the *record* under that key. It
//! checks that the record exists. A commit that finds a claim without a record writes the record that the claim
//! describes.

mod bucket;
mod chains;
mod checked;
mod content;
mod keys;
mod verify;

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use futures::TryStreamExt as _;
use jiff::{SignedDuration, Timestamp};
use tokio::sync::Semaphore;
use tokio::time::timeout;
use trawl_store::{Store, StoreError};

pub use bucket::{Bucket, BucketError};
pub use checked::CheckedLedger;
pub use keys::{record_key, time_of};
pub use verify::{BucketReport, COMPLETE_EVERY, Finding, Locks};

use crate::{Entry, Ledger, LedgerError, LedgerHealth, Record, encoding};
use chains::Chains;
use keys::Claim;

/// How long a caller waits for its commit. The commit continues after that, and a retry finds its record.
const CALLER_TIMEOUT: Duration = Duration::from_secs(6);
/// How long a commit may take in all.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(60);
/// How long to wait for the store to say whether an object exists.
const HEAD_TIMEOUT: Duration = Duration::from_secs(5);
/// Delays before the retries of a write that failed with an error that may pass.
const RETRY_DELAYS: [Duration; 2] = [Duration::from_millis(100), Duration::from_millis(400)];
/// Commits at the same time; further ones wait.
const MAX_COMMITS: usize = 128;
/// Claims younger than this may belong to a commit in progress and are not completed.
const MIN_CLAIM_AGE: SignedDuration = SignedDuration::from_secs(120);
/// Claims older than this were completed before.
const MAX_CLAIM_AGE: SignedDuration = SignedDuration::from_hours(7 * 24);

/// A ledger in a bucket. Cheap to clone, and without a cache of records.
#[derive(Clone)]
pub struct ObjectLedger {
    inner: Arc<Inner>,
}

struct Inner {
    bucket: Bucket,
    chains: Chains,
    /// How long object lock protects a record.
    lock: SignedDuration,
    now: fn() -> Timestamp,
    permits: Arc<Semaphore>,
    health: LedgerHealth,
}

/// Result of [`ObjectLedger::complete`].
#[derive(Debug, Default)]
pub struct Completed {
    /// Records that were written.
    pub records: Vec<Record>,
    /// Keys of claims whose record cannot be written, and why; `trawlctl audit verify` shows more.
    pub failed: Vec<(String, LedgerError)>,
}

impl ObjectLedger {
    /// The ledger in `store`, written by the program `replica`, whose records are locked for `lock_days`. Sends no
    /// request.
    #[must_use]
    pub fn new(store: Store, replica: &str, lock_days: u32, now: fn() -> Timestamp) -> Self {
        Self {
            inner: Arc::new(Inner {
                bucket: Bucket::new(store),
                chains: Chains::new(replica),
                lock: SignedDuration::from_hours(24 * i64::from(lock_days)),
                now,
                permits: Arc::new(Semaphore::new(MAX_COMMITS)),
                health: LedgerHealth::default(),
            }),
        }
    }

    /// Read access to the bucket.
    #[must_use]
    pub fn bucket(&self) -> &Bucket {
        &self.inner.bucket
    }

    /// Writes the missing records of last week's claims, whose commits were interrupted. Lists all claims, and takes 16
    /// bytes of memory for each record of the week. Continues after a claim that cannot be completed.
    ///
    /// # Errors
    /// The bucket cannot be listed; records that were written until then remain.
    pub async fn complete(&self) -> Result<Completed, LedgerError> {
        let inner = &self.inner;
        let now = (inner.now)();
        let since = now - MAX_CLAIM_AGE;
        let mut existing = HashSet::new();
        let mut records = inner
            .bucket
            .keys(Some(since - MIN_CLAIM_AGE))
            .map_err(unavailable)?;
        while let Some(listed) = records.try_next().await.map_err(unavailable)? {
            existing.extend(keys::short_hash(&listed.key));
        }
        let claims = inner.bucket.store.list_after(keys::INDEX, keys::INDEX);
        let mut claims = claims.map_err(unavailable)?;
        let mut completed = Completed::default();
        while let Some(listed) = claims.try_next().await.map_err(unavailable)? {
            let due =
                listed.last_modified > since && now.duration_since(listed.last_modified) > MIN_CLAIM_AGE;
            if !due || keys::short_hash(&listed.key).is_none_or(|hash| existing.contains(&hash)) {
                continue;
            }
            let record = async {
                let claim = inner.bucket.claim(&listed.key).await.map_err(missing)?;
                inner.commit(claim.entry).await
            };
            match record.await {
                Ok(record) => completed.records.push(record),
                Err(why) => completed.failed.push((listed.key, why)),
            }
        }
        Ok(completed)
    }
}

#[async_trait::async_trait]
impl Ledger for ObjectLedger {
    async fn commit(&self, entry: Entry) -> Result<Record, LedgerError> {
        let inner = self.inner.clone();
        let work = async {
            let permit = inner.permits.clone().acquire_owned().await;
            // In a task of its own, because a cancelled commit would leave a claim without a record.
            let commit = tokio::spawn(async move {
                let _permit = permit;
                let commit = timeout(COMMIT_TIMEOUT, inner.commit(encoding::normalize(entry)));
                let result = commit.await.unwrap_or_else(|_| Err(timed_out()));
                inner.health.observe(result)
            });
            commit.await.unwrap_or_else(|e| Err(unavailable(e)))
        };
        timeout(CALLER_TIMEOUT, work)
            .await
            .unwrap_or_else(|_| Err(timed_out()))
    }

    async fn contains(&self, stable_key: &str) -> Result<bool, LedgerError> {
        self.inner.exists(&keys::claim_key(stable_key)).await
    }

    async fn health(&self) -> Result<(), LedgerError> {
        self.inner.exists(keys::READINESS).await?;
        self.inner.health.check()
    }
}

/// The claim for a stable key.
struct Claimed {
    claim: Claim,
    /// False when an earlier commit created it.
    is_new: bool,
}

impl Inner {
    async fn exists(&self, key: &str) -> Result<bool, LedgerError> {
        match timeout(HEAD_TIMEOUT, self.bucket.store.head(key)).await {
            Ok(Ok(_)) => Ok(true),
            Ok(Err(StoreError::NotFound { .. })) => Ok(false),
            Ok(Err(error)) => Err(unavailable(error)),
            Err(_) => Err(timed_out()),
        }
    }

    async fn commit(&self, entry: Entry) -> Result<Record, LedgerError> {
        let Claimed { claim, is_new } = self.claim(entry).await?;
        if !is_new {
            match self.bucket.record(&claim.ledger_key).await {
                Ok((record, _)) => return check_content(record, &claim),
                Err(BucketError::Store(StoreError::NotFound { .. })) => {}
                Err(error) => return Err(missing(error)),
            }
        }
        self.write(&claim).await
    }

    /// Fails unless the store has an object of this size.
    async fn confirm(&self, key: &str, size: usize) -> Result<(), LedgerError> {
        let stored = self.bucket.store.head(key).await.map_err(unavailable)?;
        if stored.size != size as u64 {
            let why = format!("{key} has a different size than what was written");
            return Err(LedgerError::Unavailable(why));
        }
        Ok(())
    }

    /// Creates the claim for the stable key of `entry`, or reads the existing one.
    async fn claim(&self, entry: Entry) -> Result<Claimed, LedgerError> {
        let key = keys::claim_key(&entry.stable_key);
        let claim = Claim::new(entry, (self.now)());
        let bytes = encode(&claim)?;
        match self.create(&key, bytes.into()).await {
            Ok(_) => Ok(Claimed { claim, is_new: true }),
            Err(StoreError::AlreadyExists { .. }) => {
                let existing = self.bucket.claim(&key).await.map_err(missing)?;
                if existing.content != claim.content {
                    return Err(LedgerError::Conflict);
                }
                Ok(Claimed {
                    claim: existing,
                    is_new: false,
                })
            }
            Err(error) => Err(unavailable(error)),
        }
    }

    /// Creates the record that `claim` describes and continues a chain with it, or reads the record when another
    /// operator created it first.
    async fn write(&self, claim: &Claim) -> Result<Record, LedgerError> {
        let mut slot = self.chains.lock_slot().await;
        let newest = self.bucket.newest_hash((self.now)());
        let chain = self.chains.take_or_begin(&mut slot, newest);
        let (chain, _beginning) = chain.await.map_err(missing)?;
        let record = chain.next_record(claim, (self.now)());
        let bytes = bytes::Bytes::from(encode(&record)?);
        let key = &claim.ledger_key;
        match self.create(key, bytes.clone()).await {
            Ok(_) => {
                // A chain that went on from a record which the store has lost would look tampered with for ever.
                self.confirm(key, bytes.len()).await?;
                slot.put_back(chain.after(&bytes));
            }
            Err(StoreError::AlreadyExists { .. }) => {
                let (existing, stored) = self.bucket.record(key).await.map_err(missing)?;
                // Equal bytes are our own, written by a try whose response was lost.
                slot.put_back(if stored == bytes {
                    chain.after(&bytes)
                } else {
                    chain
                });
                return check_content(existing, claim);
            }
            // The record may or may not exist, so the chain must end here.
            Err(error) => return Err(unavailable(error)),
        }
        Ok(record)
    }

    /// Creates a locked object. After a lost response the retry gets `AlreadyExists`, and the caller reads the object.
    async fn create(&self, key: &str, bytes: bytes::Bytes) -> Result<(), StoreError> {
        let mut delays = RETRY_DELAYS.into_iter();
        loop {
            let put = self
                .bucket
                .store
                .put_locked_if_absent(key, bytes.clone(), self.locked_until());
            match (put.await, delays.next()) {
                (Err(error), Some(delay)) if error.is_retryable() => tokio::time::sleep(delay).await,
                (result, _) => return result.map(drop),
            }
        }
    }

    fn locked_until(&self) -> Timestamp {
        (self.now)().checked_add(self.lock).unwrap_or(Timestamp::MAX)
    }
}

/// Returns the record if it has the content that was claimed.
fn check_content(record: Record, claim: &Claim) -> Result<Record, LedgerError> {
    if keys::content_hash(&record.entry) == claim.content {
        return Ok(record);
    }
    let why = format!("{} is not the record that was claimed", claim.ledger_key);
    Err(LedgerError::Unavailable(why))
}

fn encode(value: &impl serde::Serialize) -> Result<Vec<u8>, LedgerError> {
    let bytes = serde_json::to_vec(value).map_err(unavailable)?;
    if bytes.len() > encoding::MAX_LINE_BYTES {
        let why = format!("the record is longer than {} bytes", encoding::MAX_LINE_BYTES);
        return Err(LedgerError::Unavailable(why));
    }
    Ok(bytes)
}

fn unavailable(error: impl std::fmt::Display) -> LedgerError {
    LedgerError::Unavailable(error.to_string())
}

fn timed_out() -> LedgerError {
    unavailable("the request to the store timed out")
}

/// Explains why an object that must exist cannot be read.
fn missing(error: BucketError) -> LedgerError {
    match error {
        BucketError::Store(StoreError::NotFound { key }) => unavailable(format!("{key} was deleted")),
        other => unavailable(other),
    }
}
