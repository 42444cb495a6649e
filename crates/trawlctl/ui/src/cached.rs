//! A value that is slow to fetch, refreshed in the background while pages ask for it.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::task::AbortHandle;
use tokio::time::{Instant, timeout};

/// Longest time that a page waits for a refresh.
const PAGE_TIMEOUT: Duration = Duration::from_secs(2);
/// The pause after a refresh is at least this many times as long as the refresh, up to [`MAX_PAUSE`].
const PAUSE_FACTOR: u32 = 3;
const MAX_PAUSE: Duration = Duration::from_secs(60);

pub struct Cached<T> {
    max_age: Duration,
    state: Arc<Mutex<State<T>>>,
    /// Ends a running refresh when this is dropped.
    refresh: Mutex<Option<AbortHandle>>,
}

struct State<T> {
    value: Option<Arc<T>>,
    /// When the next refresh may begin; `None` while one runs.
    due: Option<Instant>,
}

impl<T: Send + Sync + 'static> Cached<T> {
    pub fn new(max_age: Duration) -> Self {
        let state = State {
            value: None,
            due: Some(Instant::now()),
        };
        Self {
            max_age,
            refresh: Mutex::default(),
            state: Arc::new(Mutex::new(state)),
        }
    }

    /// The newest value; `None` before the first. If it is too old, `refresh` makes the next from it.
    pub async fn get<F>(&self, refresh: impl FnOnce(Option<Arc<T>>) -> F) -> Option<Arc<T>>
    where
        F: Future<Output = T> + Send + 'static,
    {
        let started = Instant::now();
        let is_due = self.state.lock().due.take_if(|due| *due <= started).is_some();
        if is_due {
            let next = refresh(self.state.lock().value.clone());
            let (state, max_age) = (self.state.clone(), self.max_age);
            let task = tokio::spawn(async move {
                let value = Some(Arc::new(next.await));
                let pause = (started.elapsed() * PAUSE_FACTOR).min(MAX_PAUSE).max(max_age);
                *state.lock() = State {
                    value,
                    due: Some(Instant::now() + pause),
                };
            });
            *self.refresh.lock() = Some(task.abort_handle());
            // After the timeout the task goes on, and a later page has its value.
            let _ = timeout(PAGE_TIMEOUT, task).await;
        }
        self.state.lock().value.clone()
    }
}

impl<T> Drop for Cached<T> {
    fn drop(&mut self) {
        self.refresh.get_mut().iter().for_each(AbortHandle::abort);
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn slow_refresh_runs_once_and_does_not_block_pages() {
        let cached = Cached::new(Duration::from_secs(10));
        let count = async || {
            let next = |last: Option<Arc<u32>>| async move {
                sleep(Duration::from_secs(5)).await;
                last.map_or(1, |last| *last + 1)
            };
            cached.get(next).await.map(|value| *value)
        };
        for (pause, expected) in [
            (0, None),
            (0, None),
            (4, Some(1)),
            (13, Some(1)),
            (2, Some(1)),
            (4, Some(2)),
        ] {
            sleep(Duration::from_secs(pause)).await;
            assert_eq!(count().await, expected);
        }
    }
}
