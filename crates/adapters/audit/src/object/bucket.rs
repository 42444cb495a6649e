//! Read access to the bucket of a ledger.

use futures::stream::BoxStream;
use futures::{StreamExt as _, TryStreamExt as _};
use jiff::{SignedDuration, Timestamp};
use trawl_store::{ListedObject, Store, StoreError};

use super::keys::{self, Claim, time_of};
use crate::{Record, encoding};

/// Largest claim or record that is read, in bytes: an entry and the fields around it.
const MAX_BYTES: u64 = (encoding::MAX_LINE_BYTES as u64) + 4096;
/// How far back the newest record is searched, in seconds, before the whole bucket is listed.
const SEARCH_SECONDS: [i64; 3] = [600, 86_400, 40 * 86_400];

/// Why a record or claim cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BucketError {
    /// The request to the store failed.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The object is no record, or that of another key.
    #[error("{key} {why}")]
    Corrupt {
        /// Key of the object.
        key: String,
        /// What is wrong with it.
        why: String,
    },
}

/// A bucket that contains a ledger. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Bucket {
    pub(crate) store: Store,
}

impl Bucket {
    /// The ledger in `store`. Sends no request.
    #[must_use]
    pub fn new(store: Store) -> Self {
        Self { store }
    }

    /// Lists the records that were claimed at `since` or later, or all, in the order of their claims.
    ///
    /// # Errors
    /// As of any listing.
    pub fn keys(
        &self,
        since: Option<Timestamp>,
    ) -> Result<BoxStream<'static, Result<ListedObject, StoreError>>, StoreError> {
        let start = since.map_or_else(|| keys::RECORDS.to_owned(), keys::start_after);
        self.store.list_after(keys::RECORDS, &start)
    }

    /// Reads the same records. One that cannot be read is an error in its place.
    ///
    /// # Errors
    /// As of any listing.
    pub fn records(
        &self,
        since: Option<Timestamp>,
    ) -> Result<BoxStream<'_, Result<Record, BucketError>>, StoreError> {
        let keys = self.keys(since)?.map_err(BucketError::from);
        let read = move |listed: Result<ListedObject, BucketError>| async move {
            Ok(self.record(&listed?.key).await?.0)
        };
        Ok(keys.map(read).buffered(8).boxed())
    }

    /// Reads one record; returns its bytes too.
    ///
    /// # Errors
    /// It does not exist, cannot be read, or is no record.
    pub async fn record(&self, key: &str) -> Result<(Record, Vec<u8>), BucketError> {
        let bytes = self.bytes(key).await?;
        let record =
            keys::parse_record(key, &bytes).map_err(|why| BucketError::Corrupt { key: key.into(), why })?;
        Ok((record, bytes))
    }

    pub(crate) async fn claim(&self, key: &str) -> Result<Claim, BucketError> {
        Claim::parse(key, &self.bytes(key).await?)
            .map_err(|why| BucketError::Corrupt { key: key.into(), why })
    }

    pub(crate) async fn bytes(&self, key: &str) -> Result<Vec<u8>, StoreError> {
        self.store.get(key).await?.into_bytes(MAX_BYTES).await
    }

    /// SHA-256 of the newest record, with which a new chain begins; empty when there is none. The record is not
    /// parsed: a corrupt one is a finding of the verification and must not stop commits.
    pub(crate) async fn newest_hash(&self, now: Timestamp) -> Result<String, BucketError> {
        let starts = SEARCH_SECONDS.map(|seconds| Some(now - SignedDuration::from_secs(seconds)));
        for since in starts.into_iter().chain([None]) {
            let mut keys = self.keys(since)?;
            let mut last = None;
            while let Some(listed) = keys.try_next().await? {
                last = Some(listed.key).filter(|key| time_of(key).is_some()).or(last);
            }
            if let Some(key) = last {
                return Ok(encoding::sha256_hex(&self.bytes(&key).await?));
            }
        }
        Ok(String::new())
    }
}
