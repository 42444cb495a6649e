//! A ledger in a bucket that commits nothing until the store has shown that it protects records.

use std::sync::OnceLock;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use trawl_store::LockCheck;
use trawl_util::backoff;

use super::{ObjectLedger, keys};
use crate::{Entry, Ledger, LedgerError, Record};

/// How long a caller waits for the first result. With the time of its commit, that fits the 10 s of a webhook.
const FIRST_RESULT_TIMEOUT: Duration = Duration::from_secs(3);
/// Pause after a check that the store did not answer.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// Pause after the first check that did not pass. It doubles without limit, because each check of a store that replaces
/// objects may leave versions of the probe.
const FIRST_RECHECK_DELAY: Duration = Duration::from_secs(10);

/// The last result, or why there is none.
type Outcome = Result<LockCheck, String>;
type OnPassed = Box<dyn FnOnce() + Send>;

/// An [`ObjectLedger`] that is unavailable while its store fails [`trawl_store::Store::check_object_lock`].
///
/// A check that lacks a permission leaves the ledger available, with a warning: the policy of an older release has no
/// `s3:GetObjectRetention`.
pub struct CheckedLedger {
    ledger: ObjectLedger,
    outcome: OnceLock<watch::Receiver<Option<Outcome>>>,
    on_passed: Mutex<Option<OnPassed>>,
}

impl CheckedLedger {
    /// Sends no request: the check begins with the first use. Calls `on_passed` when all of it has passed.
    pub fn new(ledger: ObjectLedger, on_passed: impl FnOnce() + Send + 'static) -> Self {
        Self {
            ledger,
            outcome: OnceLock::new(),
            on_passed: Mutex::new(Some(Box::new(on_passed))),
        }
    }

    async fn ensure_checked(&self) -> Result<(), LedgerError> {
        let outcome = self.outcome.get_or_init(|| {
            let (sender, receiver) = watch::channel(None);
            let on_passed = self.on_passed.lock().take();
            tokio::spawn(check_until_passed(self.ledger.clone(), sender, on_passed));
            receiver
        });
        let mut outcome = outcome.clone();
        drop(
            timeout(FIRST_RESULT_TIMEOUT, outcome.wait_for(Option::is_some))
                .await
                .map(drop),
        );
        let why = match &*outcome.borrow() {
            Some(Ok(LockCheck::Passed | LockCheck::Incomplete(_) | LockCheck::Denied(_))) => return Ok(()),
            Some(Ok(LockCheck::Failed(why))) => {
                format!(
                    "{why}; use a server with object lock and conditional writes (docs/install/stores.md)"
                )
            }
            Some(Err(why)) => why.clone(),
            None => "the check of its object lock has not finished".into(),
        };
        Err(LedgerError::Unavailable(why))
    }
}

#[async_trait::async_trait]
impl Ledger for CheckedLedger {
    async fn commit(&self, entry: Entry) -> Result<Record, LedgerError> {
        self.ensure_checked().await?;
        self.ledger.commit(entry).await
    }

    async fn contains(&self, stable_key: &str) -> Result<bool, LedgerError> {
        self.ledger.contains(stable_key).await
    }

    async fn health(&self) -> Result<(), LedgerError> {
        self.ensure_checked().await?;
        self.ledger.health().await
    }
}

/// Publishes each result, until one has passed or the ledger is dropped.
async fn check_until_passed(
    ledger: ObjectLedger,
    results: watch::Sender<Option<Outcome>>,
    on_passed: Option<OnPassed>,
) {
    let mut rechecks = backoff(FIRST_RECHECK_DELAY, Duration::MAX);
    while !results.is_closed() {
        let outcome = check(&ledger).await;
        match &outcome {
            Ok(LockCheck::Passed) => {
                tracing::info!("the ledger's store locks objects and refuses to replace them");
                if let Some(on_passed) = on_passed {
                    on_passed();
                }
                results.send_replace(Some(outcome));
                return;
            }
            Ok(LockCheck::Incomplete(reason) | LockCheck::Denied(reason)) => {
                tracing::warn!(
                    reason,
                    "it is not proved that the ledger's store protects records"
                );
            }
            Ok(LockCheck::Failed(reason)) => {
                tracing::error!(
                    reason,
                    "the ledger's store does not protect records; requests that must be recorded are denied"
                );
            }
            Err(_) => {}
        }
        let is_news = replaces(results.borrow().as_ref(), &outcome);
        if is_news {
            results.send_replace(Some(outcome));
        }
        if matches!(*results.borrow(), Some(Ok(_))) {
            sleep(rechecks.next_delay()).await;
        } else {
            sleep(RETRY_DELAY).await;
        }
    }
}

/// An outage undoes no result, and only a complete check undoes a failure.
fn replaces(last: Option<&Outcome>, new: &Outcome) -> bool {
    match last {
        None | Some(Err(_)) => true,
        Some(Ok(LockCheck::Failed(_))) => matches!(new, Ok(LockCheck::Passed | LockCheck::Failed(_))),
        Some(Ok(_)) => new.is_ok(),
    }
}

async fn check(ledger: &ObjectLedger) -> Outcome {
    let inner = &ledger.inner;
    // A credential that the store does not know must not pass for one that only lacks a permission.
    if let Err(LedgerError::Unavailable(why)) = inner.exists(keys::READINESS).await {
        return Err(why);
    }
    let checked = inner.bucket.store.check_object_lock((inner.now)()).await;
    checked.map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refused_request_does_not_undo_a_failed_check() {
        let [failed, incomplete, denied] = [LockCheck::Failed, LockCheck::Incomplete, LockCheck::Denied]
            .map(|check| Ok(check(String::new())));
        let outage = Err(String::new());
        for doubtful in [&incomplete, &denied, &outage] {
            assert!(!replaces(Some(&failed), doubtful), "{doubtful:?}");
            assert!(replaces(Some(doubtful), &failed), "{doubtful:?}");
        }
        assert!(replaces(Some(&failed), &Ok(LockCheck::Passed)));
        assert!(!replaces(Some(&incomplete), &outage));
    }
}
