//! Retries requests to the store with backoff until one common deadline.

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};
use trawl_artifact::outcome::FailureReason;
use trawl_store::StoreError;
use trawl_util::backoff;

use crate::{Failure, SigtermTime};

const FIRST_DELAY: Duration = Duration::from_millis(500);
const MAX_DELAY: Duration = Duration::from_secs(30);
/// Time left for requests after SIGTERM. The kubelet kills after 120 s; the rest is for aborting an upload and for the
/// last progress record.
const TIME_AFTER_SIGTERM: Duration = Duration::from_secs(90);
/// How long a refused credential is retried: a rotated Secret reaches a running pod up to 90 s later.
const CREDENTIAL_LAG: Duration = Duration::from_secs(150);

/// The failure that an error of the store causes.
pub(crate) fn upload_failed(error: StoreError) -> Failure {
    Failure::new(FailureReason::UploadFailed, error.to_string())
}

/// Deadline and backoff of all requests to the store.
pub(crate) struct StoreRetry {
    deadline: Instant,
    sigterm: watch::Receiver<SigtermTime>,
    time_after_sigterm: Duration,
    /// Failed attempts of the current request.
    attempts: u32,
    /// When the store first refused the credential.
    denied_since: Option<Instant>,
    credential_lag: Duration,
}

impl StoreRetry {
    pub(crate) fn new(budget: Duration, sigterm: watch::Receiver<SigtermTime>) -> Self {
        Self {
            deadline: Instant::now() + budget,
            sigterm,
            time_after_sigterm: TIME_AFTER_SIGTERM,
            attempts: 0,
            denied_since: None,
            credential_lag: CREDENTIAL_LAG,
        }
    }

    /// Repeats `attempt` until it succeeds, fails for good, or the deadline passes. `what` names it in the log.
    pub(crate) async fn run<T>(
        &mut self,
        what: &str,
        mut attempt: impl AsyncFnMut() -> Result<T, StoreError>,
    ) -> Result<T, Failure> {
        loop {
            let outcome = self.until_deadline(attempt()).await;
            if let Some(result) = self.conclude(what, outcome).await {
                return result;
            }
        }
    }

    /// Output of `work`, or `None` when the deadline passes first. SIGTERM brings the deadline forward.
    pub(crate) async fn until_deadline<T>(&mut self, work: impl Future<Output = T>) -> Option<T> {
        tokio::pin!(work);
        loop {
            let sigterm = *self.sigterm.borrow();
            if let Some(sigterm) = sigterm {
                self.deadline = self.deadline.min(sigterm + self.time_after_sigterm);
            }
            tokio::select! {
                done = &mut work => return Some(done),
                () = sleep_until(self.deadline) => return None,
                Ok(_) = self.sigterm.wait_for(Option::is_some), if sigterm.is_none() => {}
            }
        }
    }

    /// The final result after this outcome of an attempt, or `None` for another attempt, once its delay has passed.
    async fn conclude<T>(
        &mut self,
        what: &str,
        outcome: Option<Result<T, StoreError>>,
    ) -> Option<Result<T, Failure>> {
        self.attempts += 1;
        let error = match outcome {
            Some(Ok(value)) => {
                self.attempts = 0;
                self.denied_since = None;
                return Some(Ok(value));
            }
            Some(Err(error)) if error.is_retryable() || self.awaits_new_credential(&error) => error,
            Some(Err(error)) => return Some(Err(upload_failed(error))),
            None => return Some(Err(self.budget_spent("the store is too slow"))),
        };
        let left = self.deadline.saturating_duration_since(Instant::now());
        let delay = delay_after(self.attempts, left);
        let delay_seconds = delay.map(|d| d.as_secs_f64());
        tracing::warn!(%error, attempts = self.attempts, what, delay_seconds, "request to the store failed");
        match delay {
            Some(delay) if self.until_deadline(sleep(delay)).await.is_some() => None,
            _ => Some(Err(self.budget_spent(&error.to_string()))),
        }
    }

    fn awaits_new_credential(&mut self, error: &StoreError) -> bool {
        matches!(error, StoreError::Denied { .. })
            && self.denied_since.get_or_insert_with(Instant::now).elapsed() < self.credential_lag
    }

    fn budget_spent(&self, problem: &str) -> Failure {
        let message = format!(
            "{problem}; the upload budget is spent after {} attempts",
            self.attempts
        );
        Failure::new(FailureReason::UploadFailed, message)
    }
}

/// Delay after this many failed attempts, or `None` when it would pass the deadline.
fn delay_after(attempts: u32, left: Duration) -> Option<Duration> {
    let delay = backoff(FIRST_DELAY, MAX_DELAY).nth(attempts.saturating_sub(1) as usize)?;
    (delay < left).then_some(delay)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_double_and_end_before_the_deadline() {
        let hour = Duration::from_secs(3600);
        let delays: Vec<_> = (1..9)
            .map(|n| delay_after(n, hour).unwrap().as_millis())
            .collect();
        assert_eq!(delays, [500, 1_000, 2_000, 4_000, 8_000, 16_000, 30_000, 30_000]);
        assert_eq!(delay_after(1000, hour), Some(MAX_DELAY));
        assert_eq!(delay_after(1, Duration::from_millis(500)), None);
        assert_eq!(delay_after(1, Duration::ZERO), None);
    }

    fn retry(budget_ms: u64) -> (StoreRetry, watch::Sender<SigtermTime>) {
        let (signal, sigterm) = watch::channel(None);
        (StoreRetry::new(Duration::from_millis(budget_ms), sigterm), signal)
    }

    fn unreachable() -> Result<(), StoreError> {
        Err(StoreError::Unreachable {
            problem: "connection refused".into(),
        })
    }

    /// Runs an attempt that always has this outcome, and counts.
    async fn count_attempts(
        retry: &mut StoreRetry,
        outcome: Result<(), StoreError>,
    ) -> (u32, Result<(), Failure>) {
        let mut attempts = 0;
        let result = retry
            .run("x", async || {
                attempts += 1;
                outcome.clone()
            })
            .await;
        (attempts, result)
    }

    #[tokio::test(start_paused = true)]
    async fn retries_only_retryable_errors_until_the_budget_is_spent() {
        let (mut retry, _signal) = retry(1_700);
        let begun = Instant::now();
        let (attempts, failure) = count_attempts(&mut retry, unreachable()).await;
        let failure = failure.unwrap_err();
        assert_eq!((attempts, failure.reason), (3, FailureReason::UploadFailed));
        assert!(
            failure.message.contains("connection refused") && failure.message.contains("after 3"),
            "{failure}"
        );
        assert!(begun.elapsed() < Duration::from_millis(1_700));
        let invalid = Err(StoreError::Invalid {
            what: "x".into(),
            problem: "y".into(),
        });
        let (attempts, failure) = count_attempts(&mut self::retry(1_700).0, invalid).await;
        assert_eq!((attempts, failure.is_err()), (1, true));
    }

    #[tokio::test(start_paused = true)]
    async fn retries_a_refused_credential_for_a_while() {
        let denied = || Err(StoreError::Denied { what: "x".into() });
        let (mut retry, _signal) = retry(60_000);
        retry.credential_lag = Duration::from_millis(1_000);
        let (attempts, failure) = count_attempts(&mut retry, denied()).await;
        assert_eq!((attempts, failure.is_err()), (3, true));
        retry.denied_since = None;
        assert!(retry.conclude("x", Some(denied())).await.is_none());
        assert!(retry.conclude("x", Some(Ok(()))).await.unwrap().is_ok());
        assert_eq!(retry.denied_since, None);
    }

    #[tokio::test(start_paused = true)]
    async fn deadline_ends_an_attempt_that_never_completes() {
        let (mut retry, _signal) = retry(300);
        let begun = Instant::now();
        let failure = retry.run::<()>("x", std::future::pending).await.unwrap_err();
        assert!(failure.message.contains("too slow"), "{failure}");
        assert!(begun.elapsed() >= Duration::from_millis(300));
    }

    #[tokio::test(start_paused = true)]
    async fn sigterm_brings_the_deadline_forward() {
        let (mut retry, signal) = retry(60_000);
        retry.time_after_sigterm = Duration::from_millis(900);
        let begun = Instant::now();
        tokio::spawn(async move {
            sleep(Duration::from_millis(100)).await;
            signal.send(Some(Instant::now())).unwrap();
            std::future::pending::<()>().await;
        });
        let finished = retry.until_deadline(sleep(Duration::from_millis(300))).await;
        assert_eq!(finished, Some(()), "an upload under way is finished");
        assert_eq!(retry.until_deadline(std::future::pending::<()>()).await, None);
        let took = begun.elapsed().as_millis();
        assert!(
            (1_000..1_200).contains(&took),
            "0.1 s, then 0.9 s for all that was left: {took} ms"
        );
    }

    #[tokio::test(start_paused = true)]
    async fn time_after_sigterm_counts_from_the_signal() {
        let (mut retry, signal) = retry(60_000);
        retry.time_after_sigterm = Duration::from_millis(500);
        signal.send(Some(Instant::now())).unwrap();
        sleep(Duration::from_millis(300)).await;
        let begun = Instant::now();
        assert_eq!(retry.until_deadline(std::future::pending::<()>()).await, None);
        let took = begun.elapsed().as_millis();
        assert!((100..400).contains(&took), "{took} ms");
    }
}
