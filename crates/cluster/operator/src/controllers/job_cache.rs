//! Caches only the CaptureJobs that may still need work, so that the memory does not grow with those that have expired.

use std::sync::Arc;

use futures::{Stream, StreamExt, stream};
use kube::runtime::WatchStreamExt;
use kube::runtime::reflector::{self, Store};
use kube::runtime::watcher::{self, Event};
use trawl_kube::watch;

use crate::cached_job::CachedJob;
use crate::context::Context;

/// The cache, and the stream that fills it while it is polled, with each CaptureJob that has changed.
pub(super) fn watch(
    ctx: &Arc<Context>,
) -> (
    Store<CachedJob>,
    impl Stream<Item = watcher::Result<CachedJob>> + use<>,
) {
    let (cache, mut writer) = reflector::store();
    let interval = ctx.timing.sweep_interval;
    let ticks = stream::repeat(())
        .then(move |()| tokio::time::sleep(interval))
        .map(|()| None);
    let changes = watcher::watcher(ctx.api::<CachedJob>(), watch::config()).map(Some);
    let (ctx, known) = (Arc::clone(ctx), cache.clone());
    let events = stream::select(changes, ticks).flat_map(move |change| {
        let is_dormant = |job: &CachedJob| job.is_dormant((ctx.now)(), &ctx.timing);
        let events = match change {
            // A job that has failed becomes dormant without a change.
            None => Vec::from_iter(
                known
                    .state_filter(is_dormant)
                    .iter()
                    .map(|job| Ok(Event::Delete(CachedJob::clone(job)))),
            ),
            Some(Ok(Event::InitApply(job))) if is_dormant(&job) => Vec::new(),
            Some(Ok(Event::Apply(job))) if is_dormant(&job) => vec![Ok(Event::Delete(job))],
            Some(other) => vec![other],
        };
        events
            .iter()
            .flatten()
            .for_each(|event| writer.apply_watcher_event(event));
        stream::iter(events)
    });
    (cache, events.applied_objects())
}
