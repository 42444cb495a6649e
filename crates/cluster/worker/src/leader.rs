//! Leader election: of several replicas one decides and writes.

use std::sync::Arc;

use futures::FutureExt;
use kube::runtime::events::EventType;
use kube::{Api, Client, Resource};
use tokio::sync::{mpsc, oneshot};
use trawl_api::CapturePolicy;
use trawl_api::names::WORKER_FIELD_MANAGER;
use trawl_kube::events::Events;
use trawl_kube::lease::{Candidate, fenced};

use crate::{Worker, decisions, drills, hubble, reports, severe_alerts, status, watches};

/// Name of the Lease of the election.
pub const LEASE: &str = "trawl-worker";

/// Reasons of Events, beside those of conditions.
pub(crate) mod reason {
    pub const ARMED: &str = "Armed";
    pub const CAPTURE_CREATED: &str = "CaptureCreated";
    pub const DRILL_PASSED: &str = "DrillPassed";
    pub const DRILL_FAILED: &str = "DrillFailed";
}

/// One period in which this replica leads.
pub(crate) struct Term {
    pub worker: Arc<Worker>,
    pub identity: String,
    /// Writes only while the Lease is held.
    client: Client,
    events: Events,
}

impl Term {
    pub fn api<K: Resource<Scope = k8s_openapi::NamespaceResourceScope, DynamicType = ()>>(&self) -> Api<K> {
        Api::default_namespaced(self.client.clone())
    }

    /// Publishes an Event on a policy, without waiting for it.
    pub fn publish_event(&self, policy: Arc<CapturePolicy>, type_: EventType, reason: &str, note: String) {
        let (events, reason) = (self.events.clone(), reason.to_owned());
        // Events with the same action are merged into a series that shows the first note only.
        let action = trawl_api::clean(&note, 128);
        tokio::spawn(async move {
            events
                .publish(&*policy, type_ == EventType::Warning, &reason, &action, &note)
                .await;
        });
    }

    async fn run(&self) {
        let (report_listed, listed) = oneshot::channel();
        let work = async {
            // A decision without all jobs could repeat one.
            let _ = tokio::join!(listed, severe_alerts::resume(self));
            let (send_batch, batches) = mpsc::channel(8);
            let (send_update, updates) = mpsc::channel(1024);
            self.worker.state.lock().batches = Some(send_batch.clone());
            let report = async {
                tokio::time::sleep(self.worker.timing.source_grace).await;
                tokio::join!(status::run(self), drills::run(self, &send_batch))
            };
            tokio::join!(
                decisions::run(self, batches, updates),
                hubble::follow(self, send_update),
                reports::run(self),
                severe_alerts::run(self),
                report
            )
        };
        tokio::join!(watches::run(self, report_listed), work);
    }
}

/// Works whenever this replica leads, until `stop`. `identity` is unique among the replicas.
pub async fn run(worker: Arc<Worker>, client: Client, identity: String, stop: impl Future<Output = ()>) {
    let stop = stop.shared();
    let term = |fence| {
        let (client, stop) = (fenced(client.clone(), fence), stop.clone());
        let term = Term {
            worker: worker.clone(),
            identity: identity.clone(),
            events: Events::new(client.clone(), WORKER_FIELD_MANAGER),
            client,
        };
        worker.metrics.set_leading(true);
        async move {
            tokio::select! {
                () = term.run() => {}
                () = stop => {}
            }
            let has_decided = term.worker.state.lock().batches.take().is_some();
            if has_decided {
                tokio::join!(
                    status::flush(&term, status::Changes::All),
                    severe_alerts::publish(&term)
                );
            }
        }
    };
    let following = || {
        worker.metrics.set_leading(false);
        let mut state = worker.state.lock();
        state.batches = None;
        state.dependency = None;
        state.cursor = None;
        state.drills.clear();
    };
    let candidate = Candidate {
        identity: identity.clone(),
        lease_timing: worker.timing.lease,
    };
    candidate
        .run(
            &client,
            client.default_namespace(),
            LEASE,
            term,
            following,
            stop.clone(),
        )
        .await;
}
