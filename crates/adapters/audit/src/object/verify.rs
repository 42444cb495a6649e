//! Verifies a whole bucket: finds records that were changed, removed, inserted or moved, or that are not locked.
//!
//! A valid ledger has one version of every claim and record, and no delete markers. Each claim has its record and
//! each record its claim, with the same content. Each record contains the hash of another one: of the record before
//! it by the same writer or, for a writer's first, of any.

use std::collections::HashMap;

use futures::{StreamExt as _, TryStreamExt as _};
use jiff::{SignedDuration, Timestamp};
use trawl_store::{ObjectVersion, Retention, StoreError};
use trawl_text::sha256_from_hex;

use super::bucket::{Bucket, BucketError};
use super::{content, keys};
use crate::{Record, encoding};

/// Claims and records that are read at the same time.
const CONCURRENCY: usize = 16;
/// How often the leader writes the missing records of claims. Each time it lists the whole bucket.
pub const COMPLETE_EVERY: SignedDuration = SignedDuration::from_hours(6);
/// A claim without a record that is older than this had one, because the leader has completed it since.
const MAX_UNFINISHED_AGE: SignedDuration = SignedDuration::from_hours(7);
/// Only replicas that started with an empty bucket begin chains without a hash, so all within this time.
const EMPTY_START: SignedDuration = SignedDuration::from_secs(120);
/// Findings that are reported; all are counted.
const MAX_FINDINGS: usize = 1000;

type Hash = [u8; 32];
/// Instead of the index of a record that exists and cannot be read.
const UNREADABLE: usize = usize::MAX;

/// What a bucket contains.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BucketReport {
    /// Number of records.
    pub records: u64,
    /// Number of chains.
    pub writers: usize,
    /// Claims younger than seven hours without a record: of commits in progress, or of operators that died. The leader
    /// writes their records.
    pub unfinished: u64,
    /// The first thousand problems; empty when the ledger is valid.
    pub findings: Vec<Finding>,
    /// Number of problems.
    pub found: u64,
    /// The locks of the records. A record without a lock is a problem.
    pub locks: Locks,
}

/// Numbers of records by the state of their object lock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Locks {
    /// No credential can change or delete them now.
    pub locked: u64,
    /// They were locked, and the time has passed.
    pub expired: u64,
    /// The credential lacks `s3:GetObjectRetention`.
    pub unchecked: u64,
}

/// One problem.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// Key of the record or claim.
    pub key: String,
    /// What is wrong with it.
    pub problem: String,
}

/// What is kept in memory of a record: about 300 bytes.
struct Node {
    key: String,
    hash: Hash,
    previous: Option<Hash>,
    writer: u32,
    content: Hash,
    claimed: bool,
}

#[derive(Default)]
struct Verification {
    report: BucketReport,
    nodes: Vec<Node>,
    /// Index in `nodes` by the hash in the key.
    by_key_hash: HashMap<u128, usize>,
    writers: HashMap<String, u32>,
}

impl Bucket {
    /// Verifies the whole ledger at `now`. Takes about 300 bytes of memory for each record.
    ///
    /// # Errors
    /// A request to the store failed.
    pub async fn verify(&self, now: Timestamp) -> Result<BucketReport, StoreError> {
        self.verify_and_read(now, |_| {}).await
    }

    /// Like [`Self::verify`], and passes each record to `on_record` in the order of their claims.
    ///
    /// # Errors
    /// A request to the store failed.
    pub async fn verify_and_read(
        &self,
        now: Timestamp,
        mut on_record: impl FnMut(&Record),
    ) -> Result<BucketReport, StoreError> {
        let mut state = Verification::default();
        let keys = self.list_existing(keys::RECORDS, &mut state.report).await?;
        for key in &keys {
            state
                .by_key_hash
                .extend(keys::short_hash(key).map(|hash| (hash, UNREADABLE)));
        }
        let mut records = futures::stream::iter(keys)
            .map(|key| async move { (self.with_lock(&key, self.record(&key)).await, key) })
            .buffered(CONCURRENCY);
        while let Some((read, key)) = records.next().await {
            match read {
                Ok(((record, bytes), lock)) => {
                    on_record(&record);
                    state.add_record(record, &bytes);
                    state.report.add_lock(key, lock, now);
                }
                Err(BucketError::Corrupt { why, .. }) => state.report.add(key, why),
                Err(BucketError::Store(StoreError::NotFound { .. })) => {
                    state.report.add(key, "was removed during the verification");
                }
                Err(BucketError::Store(error)) => return Err(error),
            }
        }
        let keys = self.list_existing(keys::INDEX, &mut state.report).await?;
        let mut claims = futures::stream::iter(keys)
            .map(|key| async move { (self.with_lock(&key, self.claim(&key)).await, key) })
            .buffered(CONCURRENCY);
        while let Some((read, key)) = claims.next().await {
            match read {
                Ok((claim, lock)) => {
                    if let Some(problem) = lock.as_ref().and_then(lock_problem) {
                        state.report.add(key.clone(), problem);
                    }
                    state.check_claim(key, &claim, now);
                }
                Err(BucketError::Corrupt { why, .. }) => state.report.add(key, why),
                Err(BucketError::Store(StoreError::NotFound { .. })) => {
                    state.report.add(key, "was removed during the verification");
                }
                Err(BucketError::Store(error)) => return Err(error),
            }
        }
        Ok(state.check_chains())
    }

    /// What `read` returns, and the lock of that object if the credential may read it.
    async fn with_lock<T>(
        &self,
        key: &str,
        read: impl Future<Output = Result<T, BucketError>>,
    ) -> Result<(T, Option<Retention>), BucketError> {
        let object = read.await?;
        match self.store.retention(key).await {
            Ok(lock) => Ok((object, Some(lock))),
            Err(StoreError::Denied { .. }) => Ok((object, None)),
            Err(error) => Err(error.into()),
        }
    }

    /// Lists the keys below `prefix` that exist. Reports those that were deleted or have several versions.
    async fn list_existing(
        &self,
        prefix: &str,
        report: &mut BucketReport,
    ) -> Result<Vec<String>, StoreError> {
        let mut versions = self.store.list_versions(prefix)?;
        let mut present = Vec::new();
        let mut group: Vec<ObjectVersion> = Vec::new();
        loop {
            let next = versions.try_next().await?;
            let ends = group
                .first()
                .is_some_and(|g| next.as_ref().is_none_or(|n| n.key != g.key));
            if ends {
                let all = std::mem::take(&mut group);
                let key = all[0].key.clone();
                if all.iter().any(|v| v.is_delete_marker) {
                    report.add(key.clone(), "was removed: a delete marker hides it");
                } else if all.len() > 1 {
                    report.add(
                        key.clone(),
                        format!("was overwritten: it has {} versions", all.len()),
                    );
                }
                if !all[0].is_delete_marker {
                    present.push(key);
                }
            }
            match next {
                // Some servers repeat the last entry of a page on the next one.
                Some(stored) if group.last() == Some(&stored) => {}
                Some(stored) => group.push(stored),
                None => return Ok(present),
            }
        }
    }
}

fn lock_problem(lock: &Retention) -> Option<&'static str> {
    match lock {
        Retention::Compliance { .. } => None,
        Retention::Governance => Some("is not locked in mode COMPLIANCE: an administrator can delete it"),
        Retention::None | Retention::Unsupported => Some("is not locked: it can be deleted"),
    }
}

impl BucketReport {
    fn add_lock(&mut self, key: String, lock: Option<Retention>, now: Timestamp) {
        match lock {
            Some(Retention::Compliance { until }) if until > now => self.locks.locked += 1,
            Some(Retention::Compliance { .. }) => self.locks.expired += 1,
            Some(other) => self.add(key, lock_problem(&other).unwrap_or_default()),
            None => self.locks.unchecked += 1,
        }
    }

    fn add(&mut self, key: String, problem: impl Into<String>) {
        self.found += 1;
        if self.findings.len() < MAX_FINDINGS {
            let problem = problem.into();
            self.findings.push(Finding { key, problem });
        }
    }
}

impl Verification {
    fn add_record(&mut self, record: Record, bytes: &[u8]) {
        let next = u32::try_from(self.writers.len()).unwrap_or(u32::MAX);
        let previous = match record.previous.as_str() {
            "" => None,
            text => {
                if let Some(hash) = sha256_from_hex(text) {
                    Some(hash)
                } else {
                    let why = "has no valid hash of the record before it";
                    return self.report.add(record.ledger_key, why);
                }
            }
        };
        let content = content::of_record(bytes).and_then(|hash| sha256_from_hex(&hash));
        let writer = *self.writers.entry(record.writer).or_insert(next);
        if let Some(hash) = keys::short_hash(&record.ledger_key) {
            self.by_key_hash.insert(hash, self.nodes.len());
        }
        self.nodes.push(Node {
            key: record.ledger_key,
            hash: encoding::sha256(bytes),
            previous,
            writer,
            content: content.unwrap_or_default(),
            claimed: false,
        });
    }

    fn check_claim(&mut self, key: String, claim: &keys::Claim, now: Timestamp) {
        let hash = keys::short_hash(&key);
        let index = hash.and_then(|hash| self.by_key_hash.get(&hash).copied());
        match index {
            // Reported when it was read.
            Some(UNREADABLE) => {}
            Some(index) => {
                let node = &mut self.nodes[index];
                node.claimed = true;
                let record = node.key.clone();
                if record != claim.ledger_key {
                    self.report
                        .add(record, "is stored under another key than its claim names");
                } else if Some(node.content) != sha256_from_hex(&claim.content) {
                    self.report
                        .add(record, "was changed: its content is not what was claimed");
                }
            }
            None => {
                let claimed = keys::time_of(&claim.ledger_key);
                if claimed.is_some_and(|time| now.duration_since(time) > MAX_UNFINISHED_AGE) {
                    self.report.add(
                        claim.ledger_key.clone(),
                        "was removed: its claim exists, but the record does not",
                    );
                } else {
                    self.report.unfinished += 1;
                }
            }
        }
    }

    fn check_chains(mut self) -> BucketReport {
        let by_hash: HashMap<Hash, usize> = self
            .nodes
            .iter()
            .enumerate()
            .map(|(n, node)| (node.hash, n))
            .collect();
        let beginning = self.nodes.first().and_then(|n| keys::time_of(&n.key));
        let mut followed: HashMap<(u32, Option<Hash>), usize> = HashMap::new();
        let mut first_of: HashMap<u32, usize> = HashMap::new();
        for (n, node) in self.nodes.iter().enumerate() {
            let report = &mut self.report;
            if !node.claimed {
                report.add(
                    node.key.clone(),
                    "has no claim: it was inserted, or its claim was removed",
                );
            }
            let before = node.previous.map(|hash| by_hash.get(&hash).copied());
            let disconnected =
                |time: Timestamp| beginning.is_some_and(|b| time.duration_since(b) > EMPTY_START);
            match before {
                Some(None) => report.add(
                    node.key.clone(),
                    "does not follow from the one before it: that record was changed or removed",
                ),
                None if keys::time_of(&node.key).is_some_and(disconnected) => {
                    report.add(
                        node.key.clone(),
                        "begins a chain that is not connected to the others",
                    );
                }
                _ => {}
            }
            let same_writer = before
                .flatten()
                .is_some_and(|b| self.nodes[b].writer == node.writer);
            if same_writer {
                if let Some(other) = followed.insert((node.writer, node.previous), n) {
                    let problem = format!(
                        "follows the same record as {}: one was inserted",
                        self.nodes[other].key
                    );
                    report.add(node.key.clone(), problem);
                }
            } else if (node.previous.is_none() || before.flatten().is_some())
                && let Some(other) = first_of.insert(node.writer, n)
            {
                let problem = format!(
                    "begins the chain of its writer, but so does {}",
                    self.nodes[other].key
                );
                report.add(node.key.clone(), problem);
            }
        }
        self.report.records = self.nodes.len() as u64;
        self.report.writers = self.writers.len();
        self.report.findings.sort_by(|a, b| a.key.cmp(&b.key));
        self.report
    }
}
