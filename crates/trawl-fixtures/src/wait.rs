//! Waits for an event by polling. Tests use this instead of sleeping for a guessed time.
//!
//! The deadline only ends a test that has failed, so it is long enough for a busy machine. It is no speed limit: speed
//! is measured by `dev/bench`. A failure names what was awaited and the last value seen.
//!
//! [`until`], [`until_some`] and [`until_true`] panic at the deadline, as do their twins in [`blocking`]. [`Wait`]
//! returns an error instead, and takes another deadline or interval.
//!
//! Inside `tokio::spawn`, the compiler cannot prove that an async closure that borrows is `Send`. Move clones into it.

use std::fmt::{self, Debug, Display};
use std::time::{Duration, Instant};

/// The default deadline.
pub const TIMEOUT: Duration = Duration::from_secs(60);

/// Async reads are mostly requests to a server.
const INTERVAL: Duration = Duration::from_millis(50);
/// Blocking reads are mostly local and cheap.
const BLOCKING_INTERVAL: Duration = Duration::from_millis(5);

/// What is awaited, and for how long.
#[derive(Debug)]
#[must_use]
pub struct Wait<'a> {
    what: &'a str,
    timeout: Duration,
    interval: Option<Duration>,
}

impl<'a> Wait<'a> {
    /// Names the event, such as "the tap is Active".
    pub fn new(what: &'a str) -> Self {
        Self {
            what,
            timeout: TIMEOUT,
            interval: None,
        }
    }

    /// Replaces the default deadline.
    pub fn within(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }

    /// Replaces the default pause between two reads.
    pub fn every(self, interval: Duration) -> Self {
        let interval = Some(interval);
        Self { interval, ..self }
    }

    /// Repeats `read` until `done` accepts its value, and returns that value.
    ///
    /// # Errors
    /// When a read that began after the deadline is not accepted, or a read hangs.
    pub async fn until<T: Debug>(
        self,
        mut read: impl AsyncFnMut() -> T,
        mut done: impl FnMut(&T) -> bool,
    ) -> Result<T, TimedOut> {
        let began = Instant::now();
        loop {
            // Checked before the read, so that a test that was not scheduled for a while reads once more.
            let is_last = began.elapsed() >= self.timeout;
            match tokio::time::timeout(self.timeout.max(TIMEOUT), read()).await {
                Ok(value) if done(&value) => return Ok(value),
                Ok(value) if is_last => return Err(self.timed_out(&value)),
                Ok(_) => {}
                Err(_) => return Err(self.timed_out(&format_args!("a read that does not return"))),
            }
            tokio::time::sleep(self.interval.unwrap_or(INTERVAL)).await;
        }
    }

    /// Does what [`Wait::until`] does, and blocks the thread.
    ///
    /// # Errors
    /// When a read that began after the deadline is not accepted.
    pub fn until_blocking<T: Debug>(
        self,
        mut read: impl FnMut() -> T,
        mut done: impl FnMut(&T) -> bool,
    ) -> Result<T, TimedOut> {
        let began = Instant::now();
        loop {
            let is_last = began.elapsed() >= self.timeout;
            match read() {
                value if done(&value) => return Ok(value),
                value if is_last => return Err(self.timed_out(&value)),
                _ => {}
            }
            std::thread::sleep(self.interval.unwrap_or(BLOCKING_INTERVAL));
        }
    }

    fn timed_out(&self, last: &dyn Debug) -> TimedOut {
        let Self { what, timeout, .. } = self;
        TimedOut(format!("{what}: not within {timeout:?}; last seen {last:?}"))
    }
}

/// An event did not happen before its deadline.
pub struct TimedOut(String);

impl Display for TimedOut {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Prints the message without escapes, so that `unwrap` gives a readable failure.
impl Debug for TimedOut {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for TimedOut {}

/// Repeats `read` until `done` accepts its value, and returns that value.
///
/// # Panics
/// After [`TIMEOUT`].
pub async fn until<T: Debug>(what: &str, read: impl AsyncFnMut() -> T, done: impl FnMut(&T) -> bool) -> T {
    or_panic(Wait::new(what).until(read, done).await)
}

/// Repeats `read` until it finds a value, and returns that value.
///
/// # Panics
/// After [`TIMEOUT`].
pub async fn until_some<T>(what: &str, mut read: impl AsyncFnMut() -> Option<T>) -> T {
    let found = until(what, async move || Found(read().await), Found::is_some).await;
    found.0.expect("only a value ends the wait")
}

/// Repeats `holds` until it returns true. Prefer [`until`] where a value would explain a failure.
///
/// # Panics
/// After [`TIMEOUT`].
pub async fn until_true(what: &str, holds: impl AsyncFnMut() -> bool) {
    until(what, holds, |holds| *holds).await;
}

/// The same waits for tests without an async runtime.
pub mod blocking {
    use super::{Debug, Found, Wait, or_panic};

    /// Repeats `read` until `done` accepts its value, and returns that value.
    ///
    /// # Panics
    /// After [`TIMEOUT`](super::TIMEOUT).
    #[track_caller]
    pub fn until<T: Debug>(what: &str, read: impl FnMut() -> T, done: impl FnMut(&T) -> bool) -> T {
        or_panic(Wait::new(what).until_blocking(read, done))
    }

    /// Repeats `read` until it finds a value, and returns that value.
    ///
    /// # Panics
    /// After [`TIMEOUT`](super::TIMEOUT).
    #[track_caller]
    pub fn until_some<T>(what: &str, mut read: impl FnMut() -> Option<T>) -> T {
        let found = until(what, || Found(read()), Found::is_some);
        found.0.expect("only a value ends the wait")
    }

    /// Repeats `holds` until it returns true. Prefer [`until`] where a value would explain a failure.
    ///
    /// # Panics
    /// After [`TIMEOUT`](super::TIMEOUT).
    #[track_caller]
    pub fn until_true(what: &str, holds: impl FnMut() -> bool) {
        until(what, holds, |holds| *holds);
    }
}

/// An `Option` that can be printed although its value cannot.
struct Found<T>(Option<T>);

impl<T> Found<T> {
    fn is_some(&self) -> bool {
        self.0.is_some()
    }
}

impl<T> Debug for Found<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.is_some() { "a value" } else { "nothing" })
    }
}

#[track_caller]
fn or_panic<T>(result: Result<T, TimedOut>) -> T {
    match result {
        Ok(value) => value,
        Err(error) => panic!("{error}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn returns_the_first_accepted_value() {
        let mut numbers = 1..;
        let found = until("three", async || numbers.next(), |n| *n >= Some(3)).await;
        assert_eq!(found, Some(3));
        let found = blocking::until_some("six", || numbers.next().filter(|n| n % 6 == 0));
        assert_eq!(found, 6);
    }

    #[tokio::test]
    async fn failure_names_the_event_and_the_last_value() {
        let wait = || Wait::new("the tap is Active").within(Duration::from_millis(10));
        let errors = [
            wait().until(async || "Pending", |_| false).await.unwrap_err(),
            wait().until_blocking(|| "Pending", |_| false).unwrap_err(),
        ];
        for error in errors {
            let expected = "the tap is Active: not within 10ms; last seen \"Pending\"";
            assert_eq!(error.to_string(), expected);
        }
    }

    #[test]
    fn reads_once_more_after_a_stall_past_the_deadline() {
        let timeout = Duration::from_millis(500);
        let mut stalls = [timeout, Duration::ZERO].into_iter();
        let read = || stalls.next().inspect(|stall| std::thread::sleep(*stall));
        let wait = Wait::new("the second read").within(timeout);
        wait.until_blocking(read, |stall| *stall == Some(Duration::ZERO))
            .unwrap();
    }
}
