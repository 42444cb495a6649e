//! A limit on what all callers hold at a time, of which each gets only a share.

use std::collections::HashMap;
use std::hash::Hash;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Units, such as connections or bytes, for callers that `K` tells apart.
pub struct Shares<K> {
    all: Arc<Semaphore>,
    per_caller: usize,
    /// The callers who hold units or wait for them.
    callers: Mutex<HashMap<K, Weak<Semaphore>>>,
}

/// Its units are free again when it is dropped.
pub struct Permit {
    _permits: [OwnedSemaphorePermit; 2],
}

impl<K: Eq + Hash> Shares<K> {
    pub fn new(total: usize, per_caller: usize) -> Self {
        Self {
            all: Arc::new(Semaphore::new(total)),
            per_caller,
            callers: Mutex::default(),
        }
    }

    /// Waits until `caller` can have `count` units. A caller over its share waits in its own queue, without blocking others.
    pub async fn acquire(&self, caller: K, count: u32) -> Permit {
        let share = take(self.share_of(caller), count).await;
        Permit {
            _permits: [share, take(self.all.clone(), count).await],
        }
    }

    /// Takes one unit if `caller` can have it now.
    pub fn try_acquire(&self, caller: K) -> Option<Permit> {
        let share = self.share_of(caller).try_acquire_owned().ok()?;
        Some(Permit {
            _permits: [share, self.all.clone().try_acquire_owned().ok()?],
        })
    }

    fn share_of(&self, caller: K) -> Arc<Semaphore> {
        let mut callers = self.callers.lock();
        if let Some(share) = callers.get(&caller).and_then(Weak::upgrade) {
            return share;
        }
        callers.retain(|_, share| share.strong_count() > 0);
        let share = Arc::new(Semaphore::new(self.per_caller));
        callers.insert(caller, Arc::downgrade(&share));
        share
    }
}

async fn take(semaphore: Arc<Semaphore>, count: u32) -> OwnedSemaphorePermit {
    semaphore
        .acquire_many_owned(count)
        .await
        .expect("it is never closed")
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::task::{Context, Waker};

    use super::*;

    #[test]
    fn one_caller_leaves_the_rest_to_others() {
        let shares = Shares::new(4, 2);
        let taken = ["ana", "ana", "ana", "bob", "eve", "eve"].map(|user| shares.try_acquire(user));
        assert_eq!(
            taken.each_ref().map(Option::is_some),
            [true, true, false, true, true, false]
        );
        drop(taken);
        assert!(shares.try_acquire("ana").is_some());
        assert_eq!(shares.callers.lock().len(), 1);
    }

    #[test]
    fn caller_who_waits_for_its_share_delays_nobody() {
        let (shares, mut context) = (Shares::new(4, 2), Context::from_waker(Waker::noop()));
        let held = shares.try_acquire("ana");
        let mut waiting = pin!(shares.acquire("ana", 2));
        assert!(waiting.as_mut().poll(&mut context).is_pending());
        assert!(pin!(shares.acquire("bob", 2)).poll(&mut context).is_ready());
        drop(held);
        assert!(waiting.poll(&mut context).is_ready());
    }
}
