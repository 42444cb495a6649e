//! The finalizer of a CaptureJob: it keeps the object until its Job and its stored capture are deleted.

use trawl_api::names::{CAPTURE_JOB_FINALIZER, OPERATOR_FIELD_MANAGER};
use trawl_kube::finalizer;

use super::gather::ObservedCapture;
use crate::context::Context;
use crate::error::{Error, Step};

pub(super) async fn add_finalizer(ctx: &Context, capture: &ObservedCapture) -> Result<(), Error> {
    finalizer::add(
        &ctx.api(),
        OPERATOR_FIELD_MANAGER,
        &capture.job,
        CAPTURE_JOB_FINALIZER,
    )
    .await
    .map(drop)
    .step("add the finalizer")
}

pub(super) async fn remove_finalizer(ctx: &Context, capture: &ObservedCapture) -> Result<(), Error> {
    finalizer::remove(
        &ctx.api(),
        OPERATOR_FIELD_MANAGER,
        &capture.job,
        CAPTURE_JOB_FINALIZER,
    )
    .await
    .step("remove the finalizer")
}
