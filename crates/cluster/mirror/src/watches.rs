//! Runs one task for each PortMirror, and notifies it of what the API server reports.

use std::collections::HashMap;
use std::sync::Arc;

use futures::StreamExt;
use futures::stream::BoxStream;
use kube::ResourceExt;
use kube::runtime::reflector::ObjectRef;
use kube::runtime::watcher::Event;
use tokio::task::JoinSet;
use trawl_api::names::PORT_MIRROR_ANNOTATION;
use trawl_api::{CaptureJob, MirrorPhase, PortMirror};
use trawl_kube::watch::{cache, config, events};
use trawl_lifecycle::mirror::owns_device;

use crate::Term;
use crate::task::{self, Signals};

/// The PortMirrors as their tasks were last told of them, by UID.
type TasksByUid = HashMap<String, (Arc<PortMirror>, Arc<Signals>)>;

/// Returns only if a task panics. Cancelling it cancels all tasks.
pub async fn run(term: Arc<Term>, mut tap_changes: BoxStream<'static, ()>) {
    let (mirrors, mut mirror_changes) = cache(term.api::<PortMirror>(), config());
    let mut jobs = events(term.api::<CaptureJob>(), config());
    let (mut running, mut tasks) = (TasksByUid::new(), JoinSet::new());
    loop {
        tokio::select! {
            _ = mirror_changes.next() => running = update(&term, mirrors.state(), running, &mut tasks),
            _ = tap_changes.next() => {}
            Some(event) = jobs.next() => if let Event::Apply(job) | Event::InitApply(job) = event {
                notify_of_capture(&term, &job, &running);
            },
            Some(ended) = tasks.join_next() => if ended.is_err() {
                return;
            },
        }
    }
}

fn update(
    term: &Arc<Term>,
    mirrors: Vec<Arc<PortMirror>>,
    mut before: TasksByUid,
    tasks: &mut JoinSet<()>,
) -> TasksByUid {
    let phase = |mirror: &Arc<PortMirror>| {
        mirror
            .status
            .as_ref()
            .and_then(|status| status.phase)
            .unwrap_or(MirrorPhase::Pending)
    };
    term.settings
        .metrics
        .set_phases(&Vec::from_iter(mirrors.iter().map(phase)));
    let mut running = TasksByUid::new();
    for mirror in mirrors {
        let uid = mirror.uid().unwrap_or_default();
        let (old, signals) = before.remove(&uid).unwrap_or_else(|| {
            let signals = Arc::<Signals>::default();
            tasks.spawn(task::run(term.clone(), mirror.clone(), signals.clone()));
            (mirror.clone(), signals)
        });
        if needs_reconciliation(&old, &mirror) {
            signals.changed.notify_one();
        }
        running.insert(uid, (mirror, signals));
    }
    // The task of a deleted PortMirror ends, and another may get its device.
    if !before.is_empty() {
        let waiting = running.values().filter(|(mirror, _)| !owns_device(mirror));
        before
            .values()
            .chain(waiting)
            .for_each(|(_, signals)| signals.changed.notify_one());
    }
    running
}

/// Not after a write of the task itself. A deletion raises the generation.
fn needs_reconciliation(old: &PortMirror, new: &PortMirror) -> bool {
    old.metadata.generation != new.metadata.generation
        || old.annotations() != new.annotations()
        || old
            .finalizers()
            .iter()
            .any(|finalizer| !new.finalizers().contains(finalizer))
}

/// An unfinished job changes when it is created, and when its capture begins and ends.
fn notify_of_capture(term: &Term, job: &CaptureJob, running: &TasksByUid) {
    let is_finished = job
        .status
        .as_ref()
        .is_some_and(|status| status.completed_at.is_some());
    let tap = term
        .taps
        .get(&ObjectRef::new(&job.spec.tap_ref.name).within(term.client.default_namespace()));
    let Some(tap) = tap.filter(|_| !is_finished) else {
        return;
    };
    let named = tap.annotations().get(PORT_MIRROR_ANNOTATION);
    if let Some((_, signals)) = running
        .values()
        .find(|(mirror, _)| mirror.metadata.name.as_ref() == named)
    {
        signals.capture.notify_one();
    }
}
