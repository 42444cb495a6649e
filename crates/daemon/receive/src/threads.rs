//! Starts the threads that write and read files, and makes them wait.
//!
//! A simulation installs a [`Scheduler`], which then decides when each of these threads runs and what [`crate::clock`] shows.
//! Without a scheduler, each function is the plain call of the standard library.

use std::cell::RefCell;
use std::io;
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, TrySendError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// The work of a thread.
pub type Job = Box<dyn FnOnce() + Send>;

/// A simulation, as one of its threads sees it.
pub trait Scheduler {
    /// The virtual time, in nanoseconds since the epoch and as an instant.
    fn now(&self) -> (u64, Instant);

    /// Wraps the job of a new thread, so that this thread belongs to the simulation too.
    fn adopt(&self, job: Job) -> Job;

    /// Lets other threads run until `is_ready` returns true, or the timeout has passed on the virtual clock.
    fn wait(&self, timeout: Duration, is_ready: &mut dyn FnMut() -> bool);
}

thread_local! {
    static SCHEDULER: RefCell<Option<Box<dyn Scheduler>>> = const { RefCell::new(None) };
}

/// Puts the calling thread under a scheduler.
pub fn simulate(scheduler: Box<dyn Scheduler>) {
    SCHEDULER.set(Some(scheduler));
}

/// Calls `action` with the scheduler of the calling thread, if there is one.
pub(crate) fn with_scheduler<T>(action: impl FnOnce(&dyn Scheduler) -> T) -> Option<T> {
    let result = SCHEDULER.try_with(|scheduler| scheduler.borrow().as_deref().map(action));
    result.ok().flatten()
}

/// Starts a named thread.
///
/// # Errors
/// The thread could not be created.
pub fn spawn(name: &str, job: impl FnOnce() + Send + 'static) -> io::Result<JoinHandle<()>> {
    let job: Job = SCHEDULER.with_borrow(|scheduler| match scheduler {
        Some(scheduler) => scheduler.adopt(Box::new(job)),
        None => Box::new(job),
    });
    std::thread::Builder::new().name(name.into()).spawn(job)
}

/// Waits for a condition, and returns whether the condition came true. `wait_for` blocks for at most the time that it is given,
/// and returns the same. A simulation calls `wait_for` repeatedly, with no time.
pub fn wait(timeout: Duration, mut wait_for: impl FnMut(Duration) -> bool) -> bool {
    let simulated = with_scheduler(|scheduler| {
        let mut is_ready = false;
        scheduler.wait(timeout, &mut || {
            is_ready = wait_for(Duration::ZERO);
            is_ready
        });
        is_ready
    });
    simulated.unwrap_or_else(|| wait_for(timeout))
}

/// Receives a message.
///
/// # Errors
/// As [`Receiver::recv_timeout`].
pub fn receive<T>(receiver: &Receiver<T>, timeout: Duration) -> Result<T, RecvTimeoutError> {
    let mut result = Err(RecvTimeoutError::Timeout);
    wait(timeout, |timeout| {
        result = receiver.recv_timeout(timeout);
        !matches!(result, Err(RecvTimeoutError::Timeout))
    });
    result
}

/// Sends a message as soon as the channel has room. Returns false when the receiver is gone.
pub fn send<T>(sender: &SyncSender<T>, message: T) -> bool {
    let (mut unsent, mut is_sent) = (Some(message), false);
    with_scheduler(|scheduler| {
        scheduler.wait(Duration::MAX, &mut || {
            match unsent.take().map(|message| sender.try_send(message)) {
                Some(Err(TrySendError::Full(message))) => unsent = Some(message),
                result => is_sent = matches!(result, Some(Ok(()))),
            }
            unsent.is_none()
        });
    });
    unsent.map_or(is_sent, |message| sender.send(message).is_ok())
}
