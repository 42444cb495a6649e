//! Deletes CaptureJobs a month after their retention has ended, and temporary ones at once. The ledger remains as their
//! record.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::api::core::v1::ConfigMap;
use kube::ResourceExt;
use kube::api::{DeleteParams, ListParams, PostParams, Preconditions};

use crate::cached_job::CachedJob;
use crate::context::Context;
use crate::error::{Error, Step};
use crate::{config_map, job_list};

const KEPT_FOR: Duration = Duration::from_secs(30 * 86_400);
/// Remembers the default of `retention.deleteExpiredJobs`, which the first start decides.
const CONFIG_MAP: &str = "trawl-defaults";
const ENTRY: &str = "deleteExpiredJobs";
/// So many names are held at a time.
const MAX_DUE: usize = 10_000;
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// Deletes at the interval of the sweep until `stop` resolves.
pub async fn run(ctx: Arc<Context>, stop: impl Future<Output = ()>) {
    let work = async {
        let deletes_all = is_wanted(&ctx).await;
        if !deletes_all {
            tracing::info!(
                "expired CaptureJobs are kept; set retention.deleteExpiredJobs to delete them after 30 days"
            );
        }
        loop {
            if let Err(error) = delete_due(&ctx, deletes_all).await {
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
async fn delete_due(ctx: &Context, deletes_all: bool) -> Result<(), Error> {
    loop {
        let (due, mut result, mut has_deleted) = (list_due(ctx, deletes_all).await?, Ok(()), false);
        let is_all = due.len() < MAX_DUE;
        for (name, preconditions) in due {
            let params = DeleteParams::default().preconditions(preconditions);
            let deleted = ctx.api::<CachedJob>().delete(&name, &params).await;
            has_deleted |= deleted.is_ok();
            result = result.and(deleted.map(drop).step("delete a CaptureJob"));
        }
        if is_all || !has_deleted {
            return result;
        }
    }
}

async fn list_due(ctx: &Context, deletes_all: bool) -> Result<Vec<(String, Preconditions)>, Error> {
    let ((now, clock), mut due) = (super::expiry_time(ctx).await?, Vec::new());
    job_list::for_each(ctx, |job| {
        let has_expired_for = |time: Duration| {
            let due_at = |expiry: jiff::Timestamp| {
                expiry
                    .checked_add(time.saturating_add(clock.skipped_since(expiry.into())))
                    .ok()
            };
            job.expiry().and_then(due_at).is_some_and(|at| at <= now)
        };
        let is_due = match job.is_temporary() {
            true => job.is_settled() && has_expired_for(Duration::ZERO),
            false => deletes_all && job.is_dormant(now, &ctx.timing) && has_expired_for(KEPT_FOR),
        };
        if is_due {
            let preconditions = Preconditions {
                uid: job.uid(),
                resource_version: job.resource_version(),
            };
            due.push((job.name_any(), preconditions));
        }
        if due.len() < MAX_DUE {
            ControlFlow::Continue(())
        } else {
            ControlFlow::Break(())
        }
    })
    .await?;
    Ok(due)
}

#[cfg(test)]
mod stored {
    use super::*;

    #[test]
    fn saved_default_keeps_its_name_and_entry() {
        let released = trawl_fixtures::stored::document("0.4.0/trawl-defaults.json");
        let map: ConfigMap = serde_json::from_value(released).unwrap();
        assert_eq!(map.name_any(), CONFIG_MAP);
        assert_eq!(config_map::entry(&map, ENTRY), "true");
    }
}
