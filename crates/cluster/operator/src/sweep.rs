//! Deletes stored objects that belong to no capture, such as the late upload of a runner that had timed out.
//!
//! Below `captures/<namespace>/<uid>/` only a CaptureJob that exists, and that runs or keeps an artifact, may have
//! objects. Other objects are deleted when they still belong to none after a grace period. A capture with a manifest
//! but without any CaptureJob is complete evidence, of a lost CaptureJob or of another installation in the same
//! bucket: it is counted and kept.

use std::collections::{HashMap, HashSet};
use std::future::Future;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Instant;

use kube::runtime::reflector::Store as Cache;
use trawl_api::conditions::Reason;
use trawl_artifact::keys::{manifest_key, uid_in};

use crate::artifact::delete_or_fail;
use crate::audit::record::CaptureRef;
use crate::cached_job::CachedJob;
use crate::context::Context;
use crate::error::{Error, Step};
use crate::job_list;

/// Objects and CaptureJobs per list request.
const PAGE: usize = 500;
/// Late uploads are few. More orphans than this mean lost CaptureJobs, or another installation in the bucket.
const MAX_DELETED: usize = 50;
const TOO_MANY: &str = "the store contains too many captures without a CaptureJob, so none is deleted: restore the CaptureJobs, \
    give each installation a bucket of its own, or delete the captures by hand";
/// Orphans that are remembered between two sweeps; more are found again by the next one.
const MAX_REMEMBERED: usize = 10_000;

/// When each orphan was first seen, by UID.
type FirstSeen = HashMap<String, Instant>;

/// Sweeps at a fixed interval until `stop` resolves.
pub async fn run(ctx: Arc<Context>, cache: Cache<CachedJob>, stop: impl Future<Output = ()>) {
    let work = async {
        if cache.wait_until_ready().await.is_err() {
            return;
        }
        let mut first_seen = FirstSeen::new();
        loop {
            if let Err(error) = sweep(&ctx, &cache, &mut first_seen).await {
                tracing::warn!(%error, "cannot sweep the store");
            }
            tokio::time::sleep(ctx.timing.sweep_interval).await;
        }
    };
    tokio::select! {
        () = work => {}
        () = stop => {}
    }
}

async fn sweep(ctx: &Context, cache: &Cache<CachedJob>, first_seen: &mut FirstSeen) -> Result<(), Error> {
    let orphans = find_orphans(ctx, cache).await?;
    first_seen.retain(|uid, _| orphans.contains_key(uid));
    if orphans.is_empty() {
        ctx.metrics.unclaimed.set(0);
        return Ok(());
    }
    let Selected { delete, unclaimed } = select(ctx, orphans, first_seen).await?;
    let unclaimed = i64::try_from(unclaimed).unwrap_or(i64::MAX);
    ctx.metrics.unclaimed.set(unclaimed);
    for uid in delete {
        let about = CaptureRef { name: "", uid: &uid };
        let why = "the stored objects belong to no CaptureJob";
        match delete_or_fail(ctx, about, &uid, Reason::NotDownloadable, why).await {
            Ok(()) => {
                ctx.metrics.swept.inc();
                tracing::info!(uid, "deleted stored objects that belong to no capture");
            }
            Err(error) => {
                tracing::warn!(uid, %error, "cannot delete stored objects that belong to no capture");
            }
        }
    }
    Ok(())
}

struct Selected {
    /// UIDs whose objects are deleted.
    delete: Vec<String>,
    /// Number of captures without a CaptureJob that are kept.
    unclaimed: usize,
}

/// Chooses what to delete. Asks the API server, because the cache may lag behind.
async fn select(
    ctx: &Context,
    orphans: HashMap<String, bool>,
    first_seen: &mut FirstSeen,
) -> Result<Selected, Error> {
    let existing = list_capture_jobs(ctx, &orphans).await?;
    let (mut ended, mut unknown, mut unclaimed) = (Vec::new(), Vec::new(), 0usize);
    let now = Instant::now();
    for (uid, has_manifest) in orphans {
        match existing.get(&uid) {
            Some(true) => {}
            Some(false) => ended.push(uid),
            None if has_manifest => unclaimed += 1,
            None if first_seen.len() < MAX_REMEMBERED || first_seen.contains_key(&uid) => {
                let since = *first_seen.entry(uid.clone()).or_insert(now);
                if now.duration_since(since) >= ctx.timing.sweep_grace {
                    unknown.push(uid);
                }
            }
            None => {}
        }
    }
    if unknown.len() > MAX_DELETED {
        tracing::error!(captures = unknown.len(), "{TOO_MANY}");
        unclaimed += unknown.len();
        unknown.clear();
    }
    ended.append(&mut unknown);
    Ok(Selected {
        delete: ended,
        unclaimed,
    })
}

/// UIDs with stored objects although the cached CaptureJobs allow none, and whether there is a manifest.
async fn find_orphans(ctx: &Context, cache: &Cache<CachedJob>) -> Result<HashMap<String, bool>, Error> {
    let owners: HashSet<String> = cache
        .state_filter(|job| job.may_have_objects((ctx.now)(), &ctx.timing))
        .iter()
        .map(|job| job.capture_uid().to_owned())
        .collect();
    let prefix = format!("captures/{}", ctx.config.namespace);
    let mut found = HashMap::new();
    let mut from = prefix.clone();
    loop {
        let page = ctx.store.list_from(&prefix, &from, PAGE).await;
        let page = page.step("list the store")?;
        for object in &page {
            let uid = uid_in(&object.key, &ctx.config.namespace);
            if let Some(uid) = uid.filter(|uid| !owners.contains(*uid)) {
                let is_manifest = object.key == manifest_key(&ctx.config.namespace, uid);
                *found.entry(uid.to_owned()).or_default() |= is_manifest;
            }
        }
        match page.last() {
            // The smallest key after the last one.
            Some(last) if page.len() == PAGE => from = format!("{}-", last.key),
            _ => return Ok(found),
        }
    }
}

/// The CaptureJobs of these captures by their UIDs, and whether each may have stored objects.
async fn list_capture_jobs(
    ctx: &Context,
    orphans: &HashMap<String, bool>,
) -> Result<HashMap<String, bool>, Error> {
    let mut all = HashMap::new();
    job_list::for_each(ctx, |job| {
        let may_have_objects = job.may_have_objects((ctx.now)(), &ctx.timing);
        // Ignores jobs whose adoption failed, so that the capture stays unclaimed.
        if orphans.contains_key(job.capture_uid()) && (may_have_objects || !job.adopts()) {
            *all.entry(job.capture_uid().to_owned()).or_default() |= may_have_objects;
        }
        ControlFlow::Continue(())
    })
    .await?;
    Ok(all)
}
