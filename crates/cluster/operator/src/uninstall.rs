//! Detects the deletion of the namespace or of the definition of CaptureJobs. Stored captures are kept then: that is a
//! removal of Trawl or a mistake, and no request to destroy evidence.

use k8s_openapi::api::core::v1::Namespace;
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::{Api, CustomResourceExt};
use trawl_api::CaptureJob;

use crate::context::Context;
use crate::error::{Error, Step};

/// Whether the namespace or the definition of CaptureJobs is being deleted.
pub async fn is_uninstalling(ctx: &Context) -> Result<bool, Error> {
    let namespaces = Api::<Namespace>::all(ctx.client.clone());
    let definitions = Api::<CustomResourceDefinition>::all(ctx.client.clone());
    let (namespace, definition) = futures::try_join!(
        namespaces.get_metadata(&ctx.config.namespace),
        definitions.get_metadata(CaptureJob::crd_name()),
    )
    .step("read the namespace and the definition of CaptureJobs")?;
    Ok([namespace.metadata, definition.metadata]
        .iter()
        .any(|meta| meta.deletion_timestamp.is_some()))
}
