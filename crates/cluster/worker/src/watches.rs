//! Tells the engine of policies, taps and jobs.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use futures::{StreamExt, stream};
use jiff::Timestamp;
use kube::ResourceExt;
use kube::runtime::watcher::Event;
use tokio::sync::{Notify, oneshot};
use trawl_api::{CaptureJob, CapturePolicy, NetworkTap, adopted_uid};
use trawl_kube::watch::{cache, config, events};
use trawl_policy::orders::Order;
use trawl_policy::{Policy, ResolvedTap};

use crate::leader::Term;
use crate::state::State;

/// Never returns. Reports to `listed` once the engine has all objects.
pub async fn run(term: &Term, listed: oneshot::Sender<()>) {
    let (policies, policy_changes) = cache(term.api::<CapturePolicy>(), config());
    let (taps, tap_changes) = cache(term.api::<NetworkTap>(), config());
    let (changed, jobs_listed) = (Notify::new(), Notify::new());
    let mut changes = stream::select(policy_changes, tap_changes);
    let watch = async {
        while changes.next().await.is_some() {
            changed.notify_one();
        }
    };
    let update = async {
        let _ = tokio::join!(
            policies.wait_until_ready(),
            taps.wait_until_ready(),
            jobs_listed.notified()
        );
        let update = || set_objects(&mut term.worker.state.lock(), policies.state(), taps.state());
        update();
        let _ = listed.send(());
        loop {
            changed.notified().await;
            update();
            tokio::time::sleep(term.worker.timing.debounce).await;
        }
    };
    tokio::join!(watch, update, watch_jobs(term, &jobs_listed));
}

fn set_objects(state: &mut State, policies: Vec<Arc<CapturePolicy>>, taps: Vec<Arc<NetworkTap>>) {
    state.taps = taps.into_iter().map(|tap| (tap.name_any(), tap)).collect();
    let mut resolved = HashMap::new();
    // An invalid policy decides nothing, and its status says why.
    state.engine.set_policies(policies.iter().filter_map(|policy| {
        let name = &policy.spec.tap_ref.name;
        let tap = resolved
            .entry(name)
            .or_insert_with(|| ResolvedTap::resolve(name, state.taps.get(name).map(Arc::as_ref)));
        Policy::new(policy, tap.clone()).ok()
    }));
    for policy in &policies {
        if let (Some(uid), Some(status)) = (&policy.metadata.uid, &policy.status) {
            state.engine.restore(uid, status, Timestamp::now());
        }
    }
    state.policies = policies;
}

/// Jobs are many, so only what the engine takes from them stays in memory.
async fn watch_jobs(term: &Term, listed: &Notify) {
    let mut changes = events(term.api::<CaptureJob>(), config());
    let mut unlisted = BTreeSet::new();
    while let Some(change) = changes.next().await {
        if let Event::Apply(job) | Event::InitApply(job) = &change {
            order_manual_reservation(term, job);
        }
        let engine = &mut term.worker.state.lock().engine;
        match change {
            Event::Init => unlisted = engine.history.job_names(),
            Event::InitApply(job) | Event::Apply(job) => {
                unlisted.remove(&job.name_any());
                engine.add_job(&job, Timestamp::now());
            }
            Event::Delete(job) => engine.history.remove_job(&job.name_any()),
            Event::InitDone => {
                std::mem::take(&mut unlisted)
                    .iter()
                    .for_each(|name| engine.history.remove_job(name));
                listed.notify_one();
            }
        }
    }
}

/// Orders the sensor to save the packets of a new manual capture while its pod starts.
fn order_manual_reservation(term: &Term, job: &CaptureJob) {
    let is_new = job.status.is_none() && job.metadata.deletion_timestamp.is_none();
    if !is_new
        || job.spec.trigger.is_some()
        || job.spec.is_from_archive()
        || adopted_uid(&job.metadata).is_some()
    {
        return;
    }
    let tap = term.worker.state.lock().taps.get(&job.spec.tap_ref.name).cloned();
    if let (Some(uid), Some(node)) = (tap.and_then(|tap| tap.uid()), &job.spec.target_node) {
        term.worker
            .orders
            .add(&uid, node, Order::Reserve(Box::new(job.clone())));
    }
}
