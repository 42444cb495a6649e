//! What this operator has applied already, so that an unchanged tap needs no write.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};

/// How long an applied workload is trusted to be unchanged.
const MAX_AGE: Duration = Duration::from_secs(600);

/// The generation of each tap that was applied last, and when. After a restart everything is applied once more.
#[derive(Debug, Default)]
pub struct AppliedGenerations(Mutex<HashMap<String, Applied>>);

#[derive(Debug)]
struct Applied {
    generation: i64,
    at: Instant,
}

impl AppliedGenerations {
    pub(super) fn is_current(&self, uid: &str, generation: i64) -> bool {
        let applied = self.lock();
        let recent = applied.get(uid).filter(|last| last.at.elapsed() < MAX_AGE);
        recent.is_some_and(|last| last.generation == generation)
    }

    pub(super) fn set(&self, uid: &str, generation: i64) {
        let at = Instant::now();
        self.lock().insert(uid.into(), Applied { generation, at });
    }

    pub(super) fn forget(&self, uid: &str) {
        self.lock().remove(uid);
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<String, Applied>> {
        self.0.lock()
    }
}
