//! Deletes CaptureJobs a month after their retention has ended. The ledger remains as their record.

use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::api::core::v1::ConfigMap;
use kube::ResourceExt;
use kube::api::{DeleteParams, ListParams, PostParams, Preconditions};

use crate::cached_job::CachedJob;
use crate::config_map;
use crate::context::Context;
use crate::error::{Error, Step};

const KEPT_FOR: Duration = Duration::from_secs(30 * 86_400);
/// Remembers the default of `retention.deleteExpiredJobs`, which the first start decides.
const CONFIG_MAP: &str = "trawl-defaults";
const ENTRY: &str = "deleteExpiredJobs";
const PAGE: u32 = 500;
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// Deletes at the interval of the sweep until `stop` resolves.
pub async fn run(ctx: Arc<Context>, stop: impl Future<Output = ()>) {
    let work = async {
        if !is_wanted(&ctx).await {
            return tracing::info!(
                "expired CaptureJobs are kept; set retention.deleteExpiredJobs to delete them after 30 days"
            );
        }
        loop {
            if let Err(error) = delete_due(&ctx).await {
                tracing::warn!(%error, "cannot delete expired CaptureJobs");
            }
            tokio::time::sleep(ctx.timing.sweep_interval).await;
        }
    };
    tokio::select! {
        () = work => {}
        () = stop => {}
    }
}

async fn is_wanted(ctx: &Context) -> bool {
    if let Some(is_wanted) = ctx.config.retention.delete_expired_jobs {
        return is_wanted;
    }
    loop {
        match default_of_installation(ctx).await {
            Ok(is_wanted) => return is_wanted,
            Err(error) => tracing::warn!(%error, "cannot use the ConfigMap {CONFIG_MAP}; retrying"),
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
}

/// True unless the installation had CaptureJobs at the first start, whose users may rely on finding them.
async fn default_of_installation(ctx: &Context) -> Result<bool, Error> {
    let maps = ctx.api::<ConfigMap>();
    if let Some(map) = maps.get_opt(CONFIG_MAP).await.step("read the defaults")? {
        return Ok(config_map::entry(&map, ENTRY) == "true");
    }
    let jobs = ctx.api::<CachedJob>().list(&ListParams::default().limit(1)).await;
    let is_new = jobs.step("list the CaptureJobs")?.items.is_empty();
    let mut map = ConfigMap::default();
    map.metadata.name = Some(CONFIG_MAP.into());
    map.data = Some([(ENTRY.into(), is_new.to_string())].into());
    maps.create(&PostParams::default(), &map)
        .await
        .step("save the defaults")?;
    Ok(is_new)
}

/// One after the other, because each deletion is written to the ledger. A refusal spares only its own CaptureJob.
async fn delete_due(ctx: &Context) -> Result<(), Error> {
    let (api, mut params, mut result) = (ctx.api::<CachedJob>(), ListParams::default().limit(PAGE), Ok(()));
    loop {
        let page = api.list(&params).await.step("list the CaptureJobs")?;
        let (now, clock) = super::expiry_time(ctx).await?;
        let is_due = |job: &&CachedJob| {
            let kept = |expiry: jiff::Timestamp| KEPT_FOR.saturating_add(clock.skipped_since(expiry.into()));
            let due_at = job
                .expiry()
                .and_then(|expiry| expiry.checked_add(kept(expiry)).ok());
            job.is_dormant(now, &ctx.timing) && due_at.is_some_and(|at| at <= now)
        };
        for job in page.items.iter().filter(is_due) {
            let preconditions = Preconditions {
                uid: job.uid(),
                resource_version: job.resource_version(),
            };
            let deleted = api
                .delete(
                    &job.name_any(),
                    &DeleteParams::default().preconditions(preconditions),
                )
                .await;
            result = result.and(deleted.map(drop).step("delete a CaptureJob"));
        }
        match page.metadata.continue_.filter(|token| !token.is_empty()) {
            Some(token) => params = params.continue_token(&token),
            None => return result,
        }
    }
}
