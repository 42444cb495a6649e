//! Tells calls of the API server from direct calls to the port of the webhooks.
//!
//! An API server presents no credential unless it is configured to, so the only secret that it can show is the path of
//! a webhook. But it prints the URL of a failed call to the requester, unless the `failurePolicy` is `Ignore`. So the
//! operator adds a webhook with that policy and a secret path. The API server sends each request to it and to the
//! validating webhook at the same time, and the validating webhook decides only on a request that arrived both ways.
//! See docs/contributing/adr/0028-proof-of-the-caller.md.

mod fingerprint;
mod registration;
mod sharing;
mod table;
mod tokens;

use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, interval_at, timeout};

use super::metrics::WebhookMetrics;
pub use fingerprint::Fingerprint;
pub use registration::{READY_PROOFS, Registration};
pub use sharing::share;
use table::ProofTable;
use tokens::Tokens;

/// Route of the webhook with the secret path.
pub const PROOF_ROUTE: &str = "/proof/{token}";
/// Time in which both calls usually reach the same replica. After it, replicas exchange their proofs.
const LOCAL_DELAY: Duration = Duration::from_millis(20);
/// How long a call waits for its proof before the operator checks the webhook configuration.
const CHECK_DELAY: Duration = Duration::from_secs(1);
/// How long it waits after that. The API server times out after ten seconds.
const PROOF_TIMEOUT: Duration = Duration::from_secs(7);
/// How long a call with an unknown token waits for this replica to read the token that another replica has set.
const TOKEN_TIMEOUT: Duration = Duration::from_secs(2);

/// The proofs and tokens that this replica knows.
pub struct Proofs {
    table: Mutex<ProofTable>,
    tokens: watch::Sender<Tokens>,
    metrics: WebhookMetrics,
    table_changed: Notify,
    proof_received: Notify,
    proof_missing: Notify,
    /// Makes [`Registration`] read the webhook configuration.
    check_requested: Notify,
}

impl Proofs {
    pub fn new(metrics: WebhookMetrics) -> Self {
        Self {
            table: Mutex::default(),
            tokens: watch::Sender::default(),
            metrics,
            table_changed: Notify::new(),
            proof_received: Notify::new(),
            proof_missing: Notify::new(),
            check_requested: Notify::new(),
        }
    }

    /// Whether `token` is that of the secret path.
    pub async fn accepts_token(&self, token: &str) -> bool {
        let mut tokens = self.tokens.subscribe();
        let accepts = |tokens: &Tokens| tokens.accepts(token, Instant::now());
        if accepts(&tokens.borrow()) {
            return true;
        }
        self.check_requested.notify_one();
        let is_accepted = timeout(TOKEN_TIMEOUT, tokens.wait_for(accepts)).await.is_ok();
        if !is_accepted {
            self.metrics.count_refused();
        }
        is_accepted
    }

    /// Stores a request that arrived at the secret path.
    pub fn add(&self, request: &Fingerprint) {
        self.table.lock().add(request, Instant::now());
        self.table_changed.notify_waiters();
        self.proof_received.notify_one();
    }

    /// Waits for the proof of a call to a validating webhook, and uses it up. Returns whether it came.
    pub async fn prove(&self, body: &[u8]) -> bool {
        if let Some(request) = Fingerprint::of(body) {
            for longest in [CHECK_DELAY, PROOF_TIMEOUT] {
                if timeout(longest, self.take(&request)).await.is_ok() {
                    return true;
                }
                // The webhook may have been removed while the watch of its configuration was failing.
                self.check_requested.notify_one();
            }
        }
        self.metrics.count_refused();
        false
    }

    async fn take(&self, request: &Fingerprint) {
        let mut polls = interval_at(Instant::now() + LOCAL_DELAY, LOCAL_DELAY);
        loop {
            let changed = self.table_changed.notified();
            if self.table.lock().take(request, Instant::now()) {
                return;
            }
            tokio::select! {
                () = changed => {}
                _ = polls.tick() => self.proof_missing.notify_one(),
            }
        }
    }
}
