//! What the tasks of a worker share. It outlives a lost Lease, so that an outage of the API server loses no count.

use std::collections::HashMap;
use std::sync::Arc;

use jiff::Timestamp;
use parking_lot::Mutex;
use tokio::sync::mpsc;
use trawl_api::{CapturePolicy, NetworkTap};
use trawl_events::gap::Gap;
use trawl_hubble::{Cursor, RelayConfig};
use trawl_policy::sources::{Source, Sources};
use trawl_policy::status::PolicyFacts;
use trawl_policy::{Engine, Problem};
use trawl_serve::metrics::Metrics;

use crate::archive_orders::ArchiveOrders;
use crate::decisions::Batch;
use crate::drills::RunningDrill;
use crate::hunts::Hunts;
use crate::metrics::WorkerMetrics;
use crate::orders::Orders;
use crate::reports::Reports;
use crate::{Search, Timing};

/// One replica.
pub struct Worker {
    pub(crate) relay: Option<RelayConfig>,
    pub(crate) search: Option<Search>,
    pub(crate) timing: Timing,
    pub(crate) state: Mutex<State>,
    pub(crate) orders: Orders,
    pub(crate) hunts: Hunts,
    pub(crate) archive_orders: ArchiveOrders,
    pub(crate) reports: Reports,
    pub(crate) metrics: WorkerMetrics,
}

#[derive(Default)]
pub(crate) struct State {
    pub engine: Engine,
    /// The objects that the engine has.
    pub policies: Vec<Arc<CapturePolicy>>,
    /// By name.
    pub taps: HashMap<String, Arc<NetworkTap>>,
    pub sources: Sources,
    /// Why the job that is being created has to wait.
    pub dependency: Option<Problem>,
    /// The position in Hubble's stream after the last drop that was decided.
    pub cursor: Option<Cursor>,
    pub severe_alerts: trawl_notify::AlertDigest,
    /// By id.
    pub drills: HashMap<String, RunningDrill>,
    /// Open while this replica leads.
    pub batches: Option<mpsc::Sender<Batch>>,
}

impl Worker {
    pub fn new(
        relay: Option<RelayConfig>,
        search: Option<Search>,
        timing: Timing,
        metrics: &Metrics,
    ) -> Arc<Self> {
        if let Some(search) = &search {
            metrics.registry().register_collector(Box::new(search.clone()));
        }
        Arc::new(Self {
            relay,
            search,
            timing,
            state: Mutex::default(),
            orders: Orders::new(timing.order_lifetime),
            hunts: Hunts::default(),
            archive_orders: ArchiveOrders::default(),
            reports: Reports::default(),
            metrics: WorkerMetrics::register(metrics),
        })
    }

    pub(crate) fn report_gap(&self, source: Source, gap: Gap) {
        tracing::warn!(
            cause = gap.cause.as_str(),
            detail = gap.message,
            "gap in the events"
        );
        self.metrics.count_gap(&source, gap.cause);
        self.state.lock().sources.add_gap(source, gap, Timestamp::now());
    }
}

impl State {
    pub fn facts<'a>(&'a self, policy: &'a CapturePolicy, now: Timestamp) -> PolicyFacts<'a> {
        PolicyFacts {
            policy,
            tap: self.taps.get(&policy.spec.tap_ref.name).map(Arc::as_ref),
            engine: &self.engine,
            sources: &self.sources,
            dependency: self.dependency.as_ref(),
            now,
        }
    }
}
