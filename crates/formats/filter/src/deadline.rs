//! Runs compilations on threads of their own, with a deadline and a large stack.

use std::sync::mpsc;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};

use crate::FilterError;

/// Compilations at a time; more of them wait. One that never ends keeps its permit, which bounds what such filters cost
/// the machine.
const MAX_CONCURRENT: usize = 4;
const STACK_BYTES: usize = 8 << 20;

static RUNNING: Mutex<usize> = Mutex::new(0);
static PERMIT_RELEASED: Condvar = Condvar::new();

/// Runs `work` and waits for its result until `timeout` has passed.
pub(crate) fn run_with_timeout<T: Send + 'static>(
    timeout: Duration,
    work: impl FnOnce() -> Result<T, FilterError> + Send + 'static,
) -> Result<T, FilterError> {
    let deadline = Instant::now() + timeout;
    let permit = Permit::acquire(timeout).ok_or(FilterError::Internal(
        "too many filters are being compiled; try again",
    ))?;
    let (sender, receiver) = mpsc::sync_channel(1);
    let thread = std::thread::Builder::new()
        .name("filter-compile".into())
        .stack_size(STACK_BYTES);
    let started = thread.spawn(move || {
        let _permit = permit;
        let _ = sender.send(work());
    });
    started.map_err(|_| FilterError::Internal("no thread could be started"))?;
    match receiver.recv_timeout(deadline.saturating_duration_since(Instant::now())) {
        Ok(result) => result,
        Err(mpsc::RecvTimeoutError::Timeout) => Err(FilterError::TooSlow),
        Err(mpsc::RecvTimeoutError::Disconnected) => Err(FilterError::Internal("the compiler failed")),
    }
}

/// One of [`MAX_CONCURRENT`] permits to compile.
struct Permit;

impl Permit {
    /// `None` when no permit is released within `timeout`.
    fn acquire(timeout: Duration) -> Option<Self> {
        let mut running = RUNNING.lock();
        PERMIT_RELEASED.wait_while_for(&mut running, |n| *n >= MAX_CONCURRENT, timeout);
        if *running >= MAX_CONCURRENT {
            return None;
        }
        *running += 1;
        Some(Self)
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        *RUNNING.lock() -= 1;
        PERMIT_RELEASED.notify_one();
    }
}
