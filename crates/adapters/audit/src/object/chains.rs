//! Hash chains of one program: every record contains the hash of the record that the same writer wrote before it.
//!
//! A writer writes one record at a time, so each program has several. When it is unknown whether a writer's last record
//! was stored, the writer is abandoned, because a record that follows a missing one looks like tampering. Its successor
//! begins with the hash of the newest record in the bucket, as every new writer does, so that all chains are connected.

use std::future::Future;

use jiff::Timestamp;
use ring::rand::{SecureRandom as _, SystemRandom};
use tokio::sync::{Mutex, MutexGuard};

use super::bucket::BucketError;
use super::keys::Claim;
use crate::{Record, SCHEMA, encoding};

/// Records that one program writes at the same time.
const WRITERS: usize = 4;
/// Longest name of a program in the identity of a writer.
const MAX_REPLICA_BYTES: usize = 63;

/// The chains of one program.
pub struct Chains {
    replica: String,
    slots: [Mutex<Option<Chain>>; WRITERS],
    /// Locked while the first record of a writer is written, so that the next writer begins after it.
    beginning: Mutex<()>,
}

/// The end of a chain.
#[derive(Clone, Debug)]
pub struct Chain {
    writer: String,
    last_hash: String,
}

/// A locked slot. Its chain ends unless it is put back.
pub struct Slot<'a>(MutexGuard<'a, Option<Chain>>);

impl Slot<'_> {
    /// Lets the next record continue this chain.
    pub fn put_back(&mut self, chain: Chain) {
        *self.0 = Some(chain);
    }
}

impl Chains {
    pub fn new(replica: &str) -> Self {
        let plain = |c: char| {
            if c.is_ascii_alphanumeric() || "-.".contains(c) {
                c
            } else {
                '-'
            }
        };
        Self {
            replica: replica.chars().take(MAX_REPLICA_BYTES).map(plain).collect(),
            slots: std::array::from_fn(|_| Mutex::default()),
            beginning: Mutex::default(),
        }
    }

    /// Locks the first free slot, so that few writers are begun, or waits for one.
    pub async fn lock_slot(&self) -> Slot<'_> {
        for slot in &self.slots {
            if let Ok(free) = slot.try_lock() {
                return Slot(free);
            }
        }
        let waits: Vec<_> = self.slots.iter().map(|slot| Box::pin(slot.lock())).collect();
        Slot(futures::future::select_all(waits).await.0)
    }

    /// Takes the chain out of `slot`, or begins one after the record whose hash `newest` returns. Hold the guard of a
    /// new chain until its first record is written.
    pub async fn take_or_begin(
        &self,
        slot: &mut Slot<'_>,
        newest: impl Future<Output = Result<String, BucketError>>,
    ) -> Result<(Chain, Option<MutexGuard<'_, ()>>), BucketError> {
        if let Some(chain) = slot.0.take() {
            return Ok((chain, None));
        }
        let beginning = self.beginning.lock().await;
        let last_hash = newest.await?;
        let mut random = [0; 8];
        SystemRandom::new()
            .fill(&mut random)
            .map_err(|_| BucketError::Corrupt {
                key: "random numbers".into(),
                why: "are not available".into(),
            })?;
        let writer = format!("{}-{}", self.replica, hex::encode(random));
        Ok((Chain { writer, last_hash }, Some(beginning)))
    }
}

impl Chain {
    /// The next record of this chain.
    pub fn next_record(&self, claim: &Claim, now: Timestamp) -> Record {
        Record {
            schema: SCHEMA.into(),
            entry: claim.entry.clone(),
            ledger_key: claim.ledger_key.clone(),
            committed_at: now,
            previous: self.last_hash.clone(),
            writer: self.writer.clone(),
        }
    }

    /// The chain after the record with these bytes was written.
    pub fn after(self, record: &[u8]) -> Self {
        Self {
            last_hash: encoding::sha256_hex(record),
            ..self
        }
    }
}
