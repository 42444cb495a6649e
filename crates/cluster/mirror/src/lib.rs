//! The controller of PortMirrors: the only program of an installation that holds switch credentials.
//!
//! | module | what it does |
//! |---|---|
//! | `watches` | starts a task for each PortMirror, and tells it of changes and of captures |
//! | `task` | decides when to reconcile and when to sample, so that a device gets one command at a time |
//! | `reconcile` | takes the steps that [`trawl_lifecycle::mirror::decide`] returns |
//! | `audit` | commits intent and outcome of each change |
//! | `sampler` | reads the frame counters, and publishes them around captures |
#![forbid(unsafe_code)]

mod audit;
pub mod cli;
mod metrics;
mod reconcile;
mod sampler;
mod task;
mod timing;
mod watches;

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::FutureExt;
use kube::runtime::reflector::Store;
use kube::{Api, Client, Resource};
use tokio::sync::Mutex;
use trawl_api::names::MIRROR_FIELD_MANAGER;
use trawl_api::{NetworkTap, PortMirror};
use trawl_audit::Ledger;
use trawl_kube::events::Events;
use trawl_kube::lease::{Candidate, Fence, fenced};
use trawl_text::short_digest;

pub use metrics::MirrorMetrics;
pub use timing::Timing;

/// Name of the Lease of the election.
const LEASE: &str = "trawl-mirror";

/// What a replica is started with.
#[derive(Clone)]
pub struct Settings {
    pub ledger: Arc<dyn Ledger>,
    pub metrics: MirrorMetrics,
    pub timing: Timing,
}

/// One period in which this replica leads.
struct Term {
    settings: Settings,
    /// Writes only while the fence is open.
    client: Client,
    fence: Fence,
    events: Events,
    taps: Store<NetworkTap>,
    /// Held from the last check for contention until the status says that a PortMirror owns its device.
    claim_lock: Mutex<()>,
    /// The data of the ConfigMap with the counters.
    published: Mutex<BTreeMap<String, String>>,
}

impl Term {
    fn api<K: Resource<Scope = k8s_openapi::NamespaceResourceScope, DynamicType = ()>>(&self) -> Api<K> {
        Api::default_namespaced(self.client.clone())
    }

    /// Logs and publishes an Event.
    async fn announce(&self, mirror: &PortMirror, is_warning: bool, reason: &str, note: &str) {
        let note = trawl_api::sanitize(note);
        tracing::info!(portmirror = mirror.metadata.name, reason, "{note}");
        // Events with the same action are merged into a series that shows the first note only.
        let action = format!("Mirror-{}", short_digest(&note));
        self.events
            .publish(mirror, is_warning, reason, &action, &note)
            .await;
    }
}

/// Reconciles the PortMirrors in the namespace of `client` whenever this replica leads, until `stop`. The next leader
/// finishes a change that is under way. `identity` is unique among the replicas.
pub async fn run(client: Client, identity: String, settings: Settings, stop: impl Future<Output = ()>) {
    let stop = stop.shared();
    let term = |fence: Fence| {
        let (client, stop) = (fenced(client.clone(), fence.clone()), stop.clone());
        let (taps, tap_changes) = trawl_kube::watch::cache(
            Api::default_namespaced(client.clone()),
            trawl_kube::watch::config(),
        );
        let term = Arc::new(Term {
            settings: settings.clone(),
            events: Events::new(client.clone(), MIRROR_FIELD_MANAGER),
            client,
            fence,
            taps,
            claim_lock: Mutex::default(),
            published: Mutex::default(),
        });
        settings.metrics.set_leading(true);
        async move {
            tokio::select! {
                () = watches::run(term, tap_changes) => {}
                () = stop => {}
            }
        }
    };
    let following = || settings.metrics.set_leading(false);
    let candidate = Candidate {
        identity,
        lease_timing: settings.timing.lease,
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
