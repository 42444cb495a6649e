//! Limits the captures that run at a time. A capture with a priority waits for a slot, the most urgent first.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use tokio::sync::oneshot;

/// Each waiting capture has a connection, and the daemon needs some for other requests.
const MAX_WAITING: usize = 96;

pub(super) struct Slots {
    limit: usize,
    state: Mutex<State>,
}

struct State {
    taken: usize,
    requests: u64,
    /// By priority, and then by the number of the request.
    waiting: BTreeMap<(u8, u64), oneshot::Sender<Slot>>,
}

/// Goes to the next capture when it is dropped.
pub(super) struct Slot(&'static Slots);

impl Slots {
    pub const fn new(limit: usize) -> Self {
        Self {
            limit,
            state: Mutex::new(State {
                taken: 0,
                requests: 0,
                waiting: BTreeMap::new(),
            }),
        }
    }

    pub fn taken(&self) -> usize {
        self.state.lock().taken
    }

    /// Asks for a slot. The channel closes without one if none is free and the capture has no priority, or is the least
    /// urgent of too many.
    pub fn request(&'static self, priority: Option<u8>) -> oneshot::Receiver<Slot> {
        let (sender, receiver) = oneshot::channel();
        let mut state = self.state.lock();
        if state.taken < self.limit {
            state.taken += 1;
            let _ = sender.send(Slot(self));
        } else if let Some(priority) = priority {
            state.requests += 1;
            let place = (priority, state.requests);
            state.waiting.retain(|_, waiting| !waiting.is_closed());
            state.waiting.insert(place, sender);
            if state.waiting.len() > MAX_WAITING {
                state.waiting.pop_last();
            }
        }
        receiver
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        let mut state = self.0.state.lock();
        let Some((_, next)) = state.waiting.pop_first() else {
            state.taken -= 1;
            return;
        };
        // If that capture has left, the slot is dropped again.
        drop(state);
        let _ = next.send(Self(self.0));
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot::error::TryRecvError;

    use super::*;

    #[test]
    fn free_slot_goes_to_the_most_severe_then_the_oldest() {
        static SLOTS: Slots = Slots::new(1);
        let mut slot = SLOTS.request(None).try_recv().unwrap();
        assert_eq!(SLOTS.request(None).try_recv().err(), Some(TryRecvError::Closed));
        let [low, first, left, second] = [3, 1, 1, 1].map(|priority| SLOTS.request(Some(priority)));
        drop(left);
        for mut next in [first, second, low] {
            assert_eq!(next.try_recv().err(), Some(TryRecvError::Empty));
            drop(slot);
            slot = next.try_recv().unwrap();
        }
        drop(slot);
        assert_eq!(SLOTS.taken(), 0);
    }

    #[test]
    fn full_queue_drops_the_least_severe() {
        static SLOTS: Slots = Slots::new(0);
        let mut noise = Vec::from_iter((0..MAX_WAITING).map(|_| SLOTS.request(Some(3))));
        assert_eq!(SLOTS.request(Some(1)).try_recv().err(), Some(TryRecvError::Empty));
        assert_eq!(
            noise[MAX_WAITING - 1].try_recv().err(),
            Some(TryRecvError::Closed)
        );
    }
}
