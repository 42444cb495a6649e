//! Crashes an operator at its n-th step: a write to the API server or a commit to the ledger, before it is sent or
//! before its response arrives.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use http::{Method, Request};
use kube::Client;
use kube::client::Body;
use tokio_util::sync::CancellationToken;
use trawl_audit::{Entry, Ledger, LedgerError, Record};

/// The step at which the operator crashes. Later steps never return.
#[derive(Clone)]
pub struct CrashPoint {
    step: usize,
    /// Whether the step itself is completed.
    after: bool,
    count: Arc<AtomicUsize>,
    crashed: CancellationToken,
}

impl CrashPoint {
    pub fn new(step: usize, after: bool) -> Self {
        Self {
            step,
            after,
            count: Arc::default(),
            crashed: CancellationToken::new(),
        }
    }

    pub async fn crashed(&self) {
        self.crashed.cancelled().await;
    }

    pub fn has_crashed(&self) -> bool {
        self.crashed.is_cancelled()
    }

    async fn step<T>(&self, work: impl Future<Output = T>) -> T {
        let n = self.count.fetch_add(1, Ordering::SeqCst) + 1;
        if n < self.step {
            return work.await;
        }
        if n == self.step && self.after {
            work.await;
        }
        self.crashed.cancel();
        std::future::pending().await
    }

    /// Counts the writes for captures, and not those for taps.
    pub fn client(&self, client: Client) -> Client {
        let (namespace, crash) = (client.default_namespace().to_owned(), self.clone());
        let service = tower::service_fn(move |request: Request<Body>| {
            let (client, crash) = (client.clone(), crash.clone());
            async move {
                let path = request.uri().path().to_owned();
                let made = request.method() == Method::POST
                    && ["/serviceaccounts", "/roles", "/rolebindings", "/jobs"]
                        .iter()
                        .any(|kind| path.ends_with(kind));
                let counts = request.method() != Method::GET && (made || path.contains("/capturejobs/"));
                let sent = client.send(request);
                let answer = if counts {
                    crash.step(sent).await
                } else {
                    sent.await
                };
                Ok::<_, tower::BoxError>(answer?)
            }
        });
        Client::new(service, namespace)
    }

    pub fn ledger(&self, ledger: Arc<dyn Ledger>) -> Arc<dyn Ledger> {
        Arc::new(CrashingLedger {
            ledger,
            crash: self.clone(),
        })
    }
}

struct CrashingLedger {
    ledger: Arc<dyn Ledger>,
    crash: CrashPoint,
}

#[async_trait::async_trait]
impl Ledger for CrashingLedger {
    async fn commit(&self, entry: Entry) -> Result<Record, LedgerError> {
        self.crash.step(self.ledger.commit(entry)).await
    }

    async fn contains(&self, stable_key: &str) -> Result<bool, LedgerError> {
        self.ledger.contains(stable_key).await
    }

    async fn health(&self) -> Result<(), LedgerError> {
        self.ledger.health().await
    }
}
