//! The ledger of an installation: a bucket or a local file. Without one the operator runs, but denies every act that
//! must be recorded.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::Mutex;
use trawl_audit::{
    CheckedLedger, Entry, Ledger, LedgerError, LedgerHealth, LocalLedger, ObjectLedger, Record,
};
use trawl_config::installation::Installation;
use trawl_config::store::{StoreBackend, StoreConfig};
use trawl_serve::health::Readiness;
use trawl_store::{Store, StoreError};

use super::metrics::AuditMetrics;

/// Readiness component of the ledger.
pub const READY_LEDGER: &str = "audit ledger";
/// How often to check the health of the ledger.
const HEALTH_INTERVAL: Duration = Duration::from_secs(5);
/// Pause between attempts to open a local ledger, each of which reads the whole file.
const OPEN_INTERVAL: Duration = Duration::from_secs(3);

/// The ledger that the configuration names.
#[derive(Clone)]
pub struct ConfiguredLedger {
    /// Counts commits. In a bucket it is unavailable unless the store protects records.
    pub ledger: Arc<dyn Ledger>,
    /// The same ledger if it is in a bucket.
    pub objects: Option<ObjectLedger>,
    pub metrics: AuditMetrics,
}

impl ConfiguredLedger {
    /// The ledger of an installation, with the credential in the directory `credentials`. Sends no request. `replica`
    /// is the name of this operator among several.
    ///
    /// # Errors
    /// The configuration or the credential of the store is invalid.
    pub fn open(
        config: &Installation,
        credentials: &Path,
        replica: &str,
        metrics: AuditMetrics,
    ) -> Result<Self, StoreError> {
        let objects = match &config.audit.s3 {
            None => None,
            Some(s3) => {
                let at = StoreConfig {
                    profile: "audit".into(),
                    backend: StoreBackend::S3(s3.clone()),
                };
                let store = Store::open(&at, credentials)?;
                let days = config.audit.lock_days;
                Some(ObjectLedger::new(store, replica, days, jiff::Timestamp::now))
            }
        };
        let inner = match &objects {
            Some(objects) => {
                let proved = metrics.lock_proved.clone();
                Arc::new(CheckedLedger::new(objects.clone(), move || {
                    proved.set(1);
                }))
            }
            None => open_local(config),
        };
        let ledger = Arc::new(metrics.clone().counting(inner));
        Ok(Self {
            ledger,
            objects,
            metrics,
        })
    }
}

/// The local ledger of an installation.
pub fn open_local(config: &Installation) -> Arc<dyn Ledger> {
    Arc::new(ReopeningLedger::new(PathBuf::from(&config.audit.directory)))
}

/// A local ledger that is opened at its first use, and again after an error or when its file was replaced.
pub struct ReopeningLedger {
    directory: PathBuf,
    state: Mutex<State>,
    health: LedgerHealth,
}

#[derive(Default)]
struct State {
    ledger: Option<LocalLedger>,
    failed: Option<(Instant, String)>,
}

impl ReopeningLedger {
    /// The ledger in `directory`, which may not exist yet.
    pub fn new(directory: PathBuf) -> Self {
        Self {
            directory,
            state: Mutex::default(),
            health: LedgerHealth::default(),
        }
    }

    /// Returns the open ledger, or opens it.
    ///
    /// # Errors
    /// It cannot be opened.
    pub async fn open(&self) -> Result<LocalLedger, LedgerError> {
        let mut state = self.state.lock().await;
        if let Some(ledger) = &state.ledger
            && !ledger.is_closed()
        {
            return Ok(ledger.clone());
        }
        if let Some((at, why)) = &state.failed
            && at.elapsed() < OPEN_INTERVAL
        {
            return Err(LedgerError::Unavailable(why.clone()));
        }
        let directory = self.directory.clone();
        let opened = tokio::task::spawn_blocking(move || LocalLedger::open(&directory))
            .await
            .unwrap_or_else(|e| Err(LedgerError::Unavailable(e.to_string())));
        match opened {
            Ok((ledger, opened)) => {
                let (path, report) = (opened.path.display().to_string(), opened.report);
                tracing::info!(
                    path,
                    records = report.records,
                    "opened and verified the audit ledger"
                );
                if report.unfinished > 0 {
                    let bytes = report.unfinished;
                    tracing::warn!(
                        path,
                        bytes,
                        "truncated an unfinished record, which was never acknowledged"
                    );
                }
                state.failed = None;
                state.ledger = Some(ledger.clone());
                Ok(ledger)
            }
            Err(error) => {
                tracing::error!(%error, "cannot open the audit ledger; requests that must be recorded are denied");
                let why = match &error {
                    LedgerError::Unavailable(why) => why.clone(),
                    other => other.to_string(),
                };
                state.failed = Some((Instant::now(), why));
                Err(error)
            }
        }
    }
}

/// Reports the health of the ledger as readiness until the future is dropped.
pub async fn report_readiness(ledger: Arc<dyn Ledger>, readiness: Readiness) {
    loop {
        let health = ledger.health().await.map_err(|e| e.to_string());
        readiness.set(READY_LEDGER, health);
        tokio::time::sleep(HEALTH_INTERVAL).await;
    }
}

#[async_trait::async_trait]
impl Ledger for ReopeningLedger {
    async fn commit(&self, entry: Entry) -> Result<Record, LedgerError> {
        let result = self.open().await?.commit(entry).await;
        self.health.observe(result)
    }

    async fn contains(&self, stable_key: &str) -> Result<bool, LedgerError> {
        self.open().await?.contains(stable_key).await
    }

    async fn health(&self) -> Result<(), LedgerError> {
        self.open().await?;
        self.health.check()
    }
}

#[cfg(test)]
mod tests {
    use trawl_audit::{Action, Actor, Decision, Resource};

    use super::*;

    fn entry(key: &str, username: String) -> Entry {
        Entry {
            recorded_at: jiff::Timestamp::now(),
            action: Action::NetworkTapCreate,
            decision: Decision::Allowed,
            reason: "Accepted".into(),
            message: String::new(),
            actor: Actor {
                username,
                ..Actor::default()
            },
            resource: Resource::default(),
            request_id: key.into(),
            stable_key: key.into(),
            initiated_by: "test".into(),
            admission: None,
        }
    }

    #[tokio::test]
    async fn a_failed_commit_makes_the_ledger_unhealthy_until_one_succeeds() {
        let directory = tempfile::tempdir().unwrap();
        let ledger = ReopeningLedger::new(directory.path().into());
        ledger.health().await.unwrap();
        // Too long for a line, which fails without a full disk.
        let long = entry("a", "x".repeat(2 << 20));
        ledger.commit(long).await.unwrap_err();
        ledger.health().await.unwrap_err();
        ledger.commit(entry("b", "alice".into())).await.unwrap();
        ledger.health().await.unwrap();
    }
}
