//! Finds stored objects that no status mentions, such as the late upload of a runner that had timed out.
//!
//! The objects of a failed CaptureJob are kept until its retention ends, and those of an expired one are deleted. Objects
//! without any CaptureJob are the evidence of a lost one, or of another installation in the same bucket: they are counted
//! and kept.

use std::collections::{HashMap, HashSet};
use std::future::Future;
use std::ops::ControlFlow;
use std::sync::Arc;

use kube::runtime::reflector::Store as Cache;
use trawl_api::conditions::Reason;
use trawl_artifact::keys::uid_in;

use crate::artifact::delete_or_fail;
use crate::audit::record::CaptureRef;
use crate::cached_job::CachedJob;
use crate::context::Context;
use crate::error::{Error, Step};
use crate::{job_list, retention};

/// Objects and CaptureJobs per list request.
const PAGE: usize = 500;

/// Sweeps at a fixed interval until `stop` resolves.
pub async fn run(ctx: Arc<Context>, cache: Cache<CachedJob>, stop: impl Future<Output = ()>) {
    let work = async {
        if cache.wait_until_ready().await.is_err() {
            return;
        }
        loop {
            if let Err(error) = sweep(&ctx, &cache).await {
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

async fn sweep(ctx: &Context, cache: &Cache<CachedJob>) -> Result<(), Error> {
    let orphans = find_orphans(ctx, cache).await?;
    if orphans.is_empty() {
        ctx.metrics.unclaimed.set(0);
        return Ok(());
    }
    let jobs = list_capture_jobs(ctx, &orphans).await?;
    let unclaimed = i64::try_from(orphans.len() - jobs.len()).unwrap_or(i64::MAX);
    ctx.metrics.unclaimed.set(unclaimed);
    for (uid, job) in jobs {
        if let Some(job) = job
            && let Err(error) = apply_retention(ctx, &job).await
        {
            tracing::warn!(uid, %error, "cannot sweep the objects of a capture that has ended");
        }
    }
    Ok(())
}

async fn apply_retention(ctx: &Context, job: &CachedJob) -> Result<(), Error> {
    if !job.has_stored_file() {
        return retention::start_retention_of_late_file(ctx, job).await;
    }
    let uid = job.capture_uid();
    let about = CaptureRef { name: "", uid };
    let why = "the stored objects arrived after their retention was over";
    delete_or_fail(ctx, about, uid, Reason::NotDownloadable, why).await?;
    ctx.metrics.swept.inc();
    tracing::info!(uid, "deleted the stored objects of an expired capture");
    Ok(())
}

/// UIDs with stored objects although the cached CaptureJobs allow none.
async fn find_orphans(ctx: &Context, cache: &Cache<CachedJob>) -> Result<HashSet<String>, Error> {
    let owners: HashSet<String> = cache
        .state_filter(|job| job.may_have_objects((ctx.now)(), &ctx.timing))
        .iter()
        .map(|job| job.capture_uid().to_owned())
        .collect();
    let prefix = format!("captures/{}", ctx.config.namespace);
    let mut found = HashSet::new();
    let mut from = prefix.clone();
    loop {
        let page = ctx.store.list_from(&prefix, &from, PAGE).await;
        let page = page.step("list the store")?;
        for object in &page {
            let uid = uid_in(&object.key, &ctx.config.namespace);
            found.extend(uid.filter(|uid| !owners.contains(*uid)).map(str::to_owned));
        }
        match page.last() {
            // The smallest key after the last one.
            Some(last) if page.len() == PAGE => from = format!("{}-", last.key),
            _ => return Ok(found),
        }
    }
}

/// The CaptureJobs of these captures by their UIDs; `None` where one may have stored objects. Asks the API server, because
/// the cache may lag behind.
async fn list_capture_jobs(
    ctx: &Context,
    orphans: &HashSet<String>,
) -> Result<HashMap<String, Option<CachedJob>>, Error> {
    let mut all = HashMap::new();
    job_list::for_each(ctx, |job| {
        let uid = job.capture_uid();
        if !orphans.contains(uid) {
            return ControlFlow::Continue(());
        }
        if job.may_have_objects((ctx.now)(), &ctx.timing) {
            all.insert(uid.to_owned(), None);
        // Ignores jobs whose adoption failed, so that the capture stays unclaimed.
        } else if !job.adopts() {
            all.entry(uid.to_owned()).or_insert_with(|| Some(job.clone()));
        }
        ControlFlow::Continue(())
    })
    .await?;
    Ok(all)
}
