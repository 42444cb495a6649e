//! State that all controllers share.

use std::sync::Arc;

use k8s_openapi::jiff::{SignedDuration, Timestamp};
use kube::{Api, Client};
use parking_lot::Mutex;
use trawl_api::TargetStatus;
use trawl_audit::{Ledger, ObjectLedger};
use trawl_config::installation::Installation;
use trawl_kube::events::Events;
use trawl_kube::lease::{Fence, fenced};
use trawl_lifecycle::heartbeats::Heartbeats;
use trawl_lifecycle::timing::Timing;
use trawl_store::Store;

use crate::audit::ledger::ConfiguredLedger;
use crate::audit::metrics::AuditMetrics;
use crate::audit::record::{self, Act, CaptureRef};
use crate::error::Error;
use crate::metrics::Metrics;
use crate::retention::clock::SavedClock;

/// Returns the time. Tests replace it.
pub type Clock = Arc<dyn Fn() -> Timestamp + Send + Sync>;

/// State of one operator that leads.
pub struct Context {
    pub client: Client,
    pub config: Installation,
    pub store: Store,
    /// Privileged acts are committed here before they happen.
    pub ledger: Arc<dyn Ledger>,
    /// The ledger in a bucket that the leader copies to the log.
    pub replayed: Option<(ObjectLedger, AuditMetrics)>,
    pub timing: Timing,
    pub events: Events,
    pub metrics: Metrics,
    /// Whether this operator may act.
    pub fence: Fence,
    pub now: Clock,
    /// Without it, a jump of `now` counts as time that has passed.
    pub expiry_clock: Option<SavedClock>,
    /// Whether the captures of node taps ask the worker for pods.
    pub pod_names: bool,
    /// The node of a directory store, to which taps and captures are limited.
    pub store_node: Option<String>,
    heartbeats: Mutex<Heartbeats>,
}

impl Context {
    /// A context with the system clock, for an operator without replicas.
    pub fn new(
        client: Client,
        config: Installation,
        store: Store,
        ledger: Arc<dyn Ledger>,
        timing: Timing,
    ) -> Self {
        let events = Events::new(client.clone(), trawl_api::names::OPERATOR_FIELD_MANAGER);
        Self {
            client,
            config,
            store,
            ledger,
            replayed: None,
            timing,
            events,
            metrics: Metrics::default(),
            fence: Fence::open(),
            now: Arc::new(Timestamp::now),
            expiry_clock: Some(SavedClock::default()),
            pod_names: false,
            store_node: None,
            heartbeats: Mutex::default(),
        }
    }

    /// Uses registered metrics.
    pub fn with_metrics(self, metrics: Metrics) -> Self {
        Self { metrics, ..self }
    }

    pub fn with_pod_names(self, pod_names: bool) -> Self {
        Self { pod_names, ..self }
    }

    pub fn with_store_node(self, store_node: Option<String>) -> Self {
        Self { store_node, ..self }
    }

    /// Uses another clock.
    pub fn with_clock(self, now: Clock) -> Self {
        Self { now, ..self }
    }

    /// Copies the records of a ledger in a bucket to the log.
    pub fn with_replay(self, ledger: &ConfiguredLedger) -> Self {
        let metrics = ledger.metrics.clone();
        Self {
            replayed: ledger.objects.clone().map(|objects| (objects, metrics)),
            ..self
        }
    }

    /// Sends requests and commits records only while `fence` is open.
    pub fn with_fence(mut self, fence: Fence) -> Self {
        self.client = fenced(self.client, fence.clone());
        self.events = Events::new(self.client.clone(), trawl_api::names::OPERATOR_FIELD_MANAGER);
        self.fence = fence;
        self
    }

    /// Commits the record of an act.
    ///
    /// # Errors
    /// This operator does not lead, or the record may not be stored: the act must not happen.
    pub async fn record(&self, capture: CaptureRef<'_>, act: Act) -> Result<(), Error> {
        self.fence.check()?;
        let entry = record::entry(&self.config.namespace, capture, act, (self.now)());
        record::commit(&*self.ledger, entry).await?;
        Ok(())
    }

    /// Notes a heartbeat that was just read, and returns how far the clock of its sender is ahead.
    pub(crate) fn clock_skew(&self, sender: &str, heartbeat: Timestamp) -> SignedDuration {
        self.heartbeats
            .lock()
            .observe(sender, heartbeat, (self.now)(), self.timing.heartbeat_stale)
    }

    /// The same for a sensor of the tap with this UID.
    pub(crate) fn sensor_clock_skew(&self, tap: &str, report: &TargetStatus) -> SignedDuration {
        self.clock_skew(&format!("{tap}/{}", report.node_name), report.heartbeat_time.0)
    }

    /// The API of a namespaced kind in the installation's namespace.
    pub fn api<K>(&self) -> Api<K>
    where
        K: kube::Resource<Scope = k8s_openapi::NamespaceResourceScope, DynamicType = ()>,
    {
        Api::namespaced(self.client.clone(), &self.config.namespace)
    }
}
