//! Lists all CaptureJobs, of which the cache has only those that may need work.

use std::ops::ControlFlow;

use kube::api::ListParams;

use crate::cached_job::CachedJob;
use crate::context::Context;
use crate::error::{Error, Step};

const PAGE: u32 = 500;

/// Holds one page at a time. `visit` cannot wait, because the token for the next page expires within minutes.
pub(crate) async fn for_each(
    ctx: &Context,
    mut visit: impl FnMut(&CachedJob) -> ControlFlow<()>,
) -> Result<(), Error> {
    let (api, mut params) = (ctx.api::<CachedJob>(), ListParams::default().limit(PAGE));
    loop {
        let page = api.list(&params).await.step("list the CaptureJobs")?;
        let goes_on = page.iter().try_for_each(&mut visit).is_continue();
        match page
            .metadata
            .continue_
            .filter(|token| goes_on && !token.is_empty())
        {
            Some(token) => params = params.continue_token(&token),
            None => return Ok(()),
        }
    }
}
