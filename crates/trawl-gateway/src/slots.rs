//! A limit on work at a time, of which one user gets at most half.

use std::collections::HashMap;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

pub struct Slots {
    all: Arc<Semaphore>,
    per_user: usize,
    /// The users who hold a slot or wait for one.
    users: Mutex<HashMap<String, Weak<Semaphore>>>,
}

/// Free again when it is dropped.
pub struct Slot {
    _permits: [OwnedSemaphorePermit; 2],
}

impl Slots {
    pub fn new(count: usize) -> Self {
        Self {
            all: Arc::new(Semaphore::new(count)),
            per_user: count.div_ceil(2),
            users: Mutex::default(),
        }
    }

    /// Waits until `user` can have one.
    pub async fn acquire(&self, user: &str) -> Slot {
        let acquire =
            async |semaphore: Arc<Semaphore>| semaphore.acquire_owned().await.expect("it is never closed");
        Slot {
            _permits: [
                acquire(self.share_of(user)).await,
                acquire(self.all.clone()).await,
            ],
        }
    }

    fn share_of(&self, user: &str) -> Arc<Semaphore> {
        let mut users = self.users.lock();
        users.retain(|_, share| share.strong_count() > 0);
        let share = users.get(user).and_then(Weak::upgrade);
        let share = share.unwrap_or_else(|| Arc::new(Semaphore::new(self.per_user)));
        users.insert(user.into(), Arc::downgrade(&share));
        share
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[test]
    fn one_user_leaves_half_of_the_slots_to_others() {
        let slots = Slots::new(4);
        let take = |user| slots.acquire(user).now_or_never();
        let taken = ["ana", "ana", "ana", "bob", "eve", "eve"].map(take);
        assert_eq!(
            taken.each_ref().map(Option::is_some),
            [true, true, false, true, true, false]
        );
        drop(taken);
        assert!(take("ana").is_some());
    }
}
