//! New work first: CaptureJobs that cannot capture get a few of the concurrent reconciliations, however many they are.
//! Those are jobs whose tap does not exist, and restored ones.

use std::hash::{BuildHasher, RandomState};
use std::time::Duration;

use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;
use kube::runtime::reflector::{ObjectRef, Store};
use tokio::sync::{Semaphore, SemaphorePermit};
use trawl_api::NetworkTap;

use crate::cached_job::CachedJob;

const CONCURRENT: usize = 2;
const MIN_BACKOFF: Duration = Duration::from_secs(1);
const MAX_BACKOFF: Duration = Duration::from_secs(20);

pub(super) struct BackgroundLimit {
    taps: Store<NetworkTap>,
    permits: Semaphore,
}

impl BackgroundLimit {
    pub fn new(taps: Store<NetworkTap>) -> Self {
        Self {
            taps,
            permits: Semaphore::new(CONCURRENT),
        }
    }

    /// The permit for a reconciliation of `job`, if it needs one. `Err` is the backoff before the next attempt.
    pub fn acquire(&self, job: &CachedJob, now: Timestamp) -> Result<Option<SemaphorePermit<'_>>, Duration> {
        let tap = ObjectRef::new(job.tap()).within(&job.namespace().unwrap_or_default());
        if !job.adopts() && self.taps.get(&tap).is_some() {
            return Ok(None);
        }
        self.permits.try_acquire().map(Some).map_err(|_| {
            let age = job
                .creation_timestamp()
                .map(|created| now.duration_since(created.0).unsigned_abs());
            // With jitter, because jobs that were created together would all retry at the same moment.
            let percent = 50 + RandomState::new().hash_one(()) % 100;
            (age.unwrap_or_default() / 4).clamp(MIN_BACKOFF, MAX_BACKOFF) * percent as u32 / 100
        })
    }
}
