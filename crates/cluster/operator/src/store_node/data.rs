//! Finds out whether the directories of this node have the installation's data.

use std::path::Path;

use kube::api::ListParams;
use kube::{Api, Client};
use trawl_api::{CaptureJob, JobPhase, NetworkTap};
use trawl_config::installation::Installation;
use trawl_store::{Store, StoreError};

use crate::error::{Error, Step};

const PAGE: u32 = 100;

/// Names the data that the installation has and this node lacks. Captures decide before the ledger, which may be on a volume.
pub(super) async fn missing(
    client: &Client,
    config: &Installation,
    store: &Store,
) -> Result<Option<&'static str>, Error> {
    // Other files prove nothing, because a capture pod of 0.4.0 writes to the directory of any sensor node.
    let jobs = Api::<CaptureJob>::namespaced(client.clone(), &config.namespace);
    let (mut params, mut has_captures) = (ListParams::default().limit(PAGE), false);
    loop {
        let page = jobs.list(&params).await.step("list the CaptureJobs")?;
        let statuses = page.items.into_iter().filter_map(|job| job.status);
        let completed = statuses.filter(|status| status.phase == Some(JobPhase::Completed));
        for artifact in Vec::from_iter(completed.filter_map(|status| status.artifact)) {
            match store.head(&artifact.key).await {
                Err(StoreError::NotFound { .. }) => has_captures = true,
                found => return found.map(|_| None).step("look for a capture"),
            }
        }
        match page.metadata.continue_.filter(|token| !token.is_empty()) {
            Some(token) => params = params.continue_token(&token),
            None => break,
        }
    }
    if has_captures {
        return Ok(Some("completed captures"));
    }
    let ledger = Path::new(&config.audit.directory).join("ledger.jsonl");
    if config.audit.s3.is_some() || ledger.metadata().is_ok_and(|file| file.len() > 0) {
        return Ok(None);
    }
    // The webhook admits a tap only with a record in the ledger.
    let taps = Api::<NetworkTap>::namespaced(client.clone(), &config.namespace);
    let taps = taps.list_metadata(&ListParams::default().limit(1)).await;
    Ok((!taps.step("list the NetworkTaps")?.items.is_empty()).then_some("audit records"))
}
