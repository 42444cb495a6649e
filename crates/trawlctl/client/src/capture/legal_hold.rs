//! `trawlctl capture legal-hold`.

use kube::Api;
use kube::api::{Patch, PatchParams};
use serde_json::json;
use trawl_api::names::LEGAL_HOLD_ANNOTATION;
use trawl_api::{CaptureJob, LegalHold};

use crate::admission::retrying;
use crate::cli::{ClusterArgs, LegalHoldArgs};
use crate::connect::{Connected, api_failure, connect};
use crate::resource::Printable;
use crate::{Failure, output};

/// Places, changes or lifts the legal hold of a capture.
pub async fn legal_hold(cluster_args: &ClusterArgs, args: LegalHoldArgs) -> Result<(), Failure> {
    let Connected {
        client, namespace, ..
    } = connect(cluster_args).await?;
    let hold = args.reason.zip(args.until).map(|(reason, until)| LegalHold {
        by: String::new(),
        reason,
        until,
    });
    let annotation = hold.as_ref().map(LegalHold::to_annotation);
    let patch = Patch::Merge(json!({"metadata": {"annotations": {LEGAL_HOLD_ANNOTATION: annotation}}}));
    let jobs: Api<CaptureJob> = Api::namespaced(client, &namespace);
    let job = retrying(async || jobs.patch(&args.name, &PatchParams::default(), &patch).await).await;
    let job = job.map_err(|error| api_failure("the legal hold was not changed", &namespace, &error))?;
    let state = match LegalHold::of(&job.metadata) {
        Some(hold) => format!("held until {:.0}", hold.until),
        None => "not held".into(),
    };
    output::line(&format!("{}/{} {state}", CaptureJob::PREFIX, args.name))
}
