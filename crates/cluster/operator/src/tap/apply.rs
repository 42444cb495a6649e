//! Applies a decision about one NetworkTap.

use k8s_openapi::api::apps::v1::{DaemonSet, Deployment};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{DeleteParams, Patch, PatchParams};
use kube::{Resource, ResourceExt};
use serde_json::{Map, Value, json};
use trawl_api::conditions::{ConditionType, Reason};
use trawl_api::names::OPERATOR_FIELD_MANAGER;
use trawl_api::{NetworkTap, NetworkTapStatus, TapPhase, TapType};
use trawl_config::pods::tap_objects_name;
use trawl_kube::apply::{apply_status, is_not_found};
use trawl_kube::status::is_unchanged;
use trawl_kube::targets;
use trawl_lifecycle::tap::WorkloadFact;

use super::applied::AppliedGenerations;
use super::gather::ObservedTap;
use super::workload::{Workload, WorkloadBuilder};
use crate::context::Context;
use crate::dependents::{apply_dependent, apply_identity, identity};
use crate::error::{Error, Step};

/// Top-level status fields that the operator owns.
const OPERATOR_FIELDS: [&str; 6] = [
    "observedGeneration",
    "phase",
    "matchedTargets",
    "readyTargets",
    "lastPacketTime",
    "conditions",
];

/// Reasons of conditions whose Events are warnings.
const WARNINGS: [Reason; 6] = [
    Reason::InterfaceMissing,
    Reason::WorkloadUnavailable,
    Reason::CaptureModeDegraded,
    Reason::AnalyzerFailed,
    Reason::AnalyzerDegraded,
    Reason::ContentStale,
];

/// Applies the workload of a tap and all that it needs, unless this generation was applied recently.
pub(super) async fn apply_workload(
    ctx: &Context,
    observed: &ObservedTap,
    applied: &AppliedGenerations,
) -> Result<(), Error> {
    let (Some(source), Some(owner)) = (observed.tap.spec.source(), observed.tap.controller_owner_ref(&()))
    else {
        return Ok(());
    };
    let generation = observed.tap.metadata.generation.unwrap_or(0);
    if observed.has_revision && applied.is_current(&observed.uid, generation) {
        return Ok(());
    }
    let builder = WorkloadBuilder {
        config: &ctx.config,
        name: &observed.name,
        uid: &observed.uid,
        revision: &observed.revision,
        owner,
        spec: &observed.tap.spec,
        source,
        store_node: ctx.store_node.as_deref(),
    };
    let sensor = identity(&builder.metadata(), builder.sensor_rules());
    let notes = builder.notes();
    let uid = &observed.uid;
    futures::try_join!(
        apply_identity(ctx, uid, &sensor),
        apply_dependent(ctx, uid, &notes)
    )?;
    if let Some(notes) = builder.node_notes() {
        apply_dependent(ctx, uid, &notes).await?;
    }
    match builder.workload().map_err(|source| Error::Encode {
        what: "the sensor's instructions",
        source,
    })? {
        Workload::Deployment(deployment) => apply_dependent(ctx, uid, &*deployment).await?,
        Workload::DaemonSet(daemon_set) => apply_dependent(ctx, uid, &*daemon_set).await?,
    }
    applied.set(uid, generation);
    tracing::info!(
        tap = observed.name,
        uid,
        generation,
        "applied the workload of a tap"
    );
    Ok(())
}

/// Deletes the workload of a tap that is in Error.
pub(super) async fn remove_workload(
    ctx: &Context,
    observed: &ObservedTap,
    applied: &AppliedGenerations,
) -> Result<(), Error> {
    applied.forget(&observed.uid);
    if !matches!(observed.workload, WorkloadFact::Exists { .. }) {
        return Ok(());
    }
    let (name, params) = (tap_objects_name(&observed.uid), DeleteParams::default());
    let removed = match observed.tap.spec.type_ {
        TapType::MirrorInterface => ctx.api::<Deployment>().delete(&name, &params).await.map(drop),
        TapType::NodeInterface => ctx.api::<DaemonSet>().delete(&name, &params).await.map(drop),
    };
    match removed {
        Err(error) if !is_not_found(&error) => Err(error).step("delete the workload"),
        _ => Ok(()),
    }
}

/// Removes the notes and reports of the sensors on these nodes.
pub(super) async fn remove_reports(
    ctx: &Context,
    observed: &ObservedTap,
    nodes: &[String],
) -> Result<(), Error> {
    if nodes.is_empty() {
        return Ok(());
    }
    let removed = Map::from_iter(nodes.iter().map(|node| (node.clone(), Value::Null)));
    let patch = Patch::Merge(json!({"data": removed}));
    for notes in &observed.notes {
        ctx.api::<ConfigMap>()
            .patch(&notes.name_any(), &PatchParams::default(), &patch)
            .await
            .step("remove the notes of departed nodes")?;
    }
    targets::remove(&ctx.api(), OPERATOR_FIELD_MANAGER, &observed.tap, nodes)
        .await
        .step("remove the reports of departed nodes")
}

/// Writes the operator's part of the status if it has changed, and reports the changes.
pub(super) async fn write_status(
    ctx: &Context,
    observed: &ObservedTap,
    status: &NetworkTapStatus,
) -> Result<(), Error> {
    if is_unchanged(&observed.status, status, &OPERATOR_FIELDS) {
        return Ok(());
    }
    let api = ctx.api::<NetworkTap>();
    apply_status(
        &api,
        OPERATOR_FIELD_MANAGER,
        &observed.name,
        Some(&observed.uid),
        status,
    )
    .await
    .step("write the status")?;
    announce(ctx, observed, status).await;
    Ok(())
}

/// Publishes Events for a new phase, and for changes of the workload, which includes the capture mode, and of the analyzers.
async fn announce(ctx: &Context, observed: &ObservedTap, status: &NetworkTapStatus) {
    let publish = async |is_warning, reason: &str, action, message: &str| {
        ctx.events
            .publish(&observed.tap, is_warning, reason, action, message)
            .await;
    };
    if let Some(phase) = status.phase.filter(|p| Some(*p) != observed.status.phase) {
        let cause = status
            .conditions
            .iter()
            .find(|c| c.status != "True" && phase != TapPhase::Active);
        let message = cause.map_or("all targets and analyzers are healthy".into(), |c| {
            format!("{}: {}", c.reason, c.message)
        });
        tracing::info!(tap = observed.name, uid = observed.uid, %phase, detail = message, "a tap has a new phase");
        publish(
            matches!(phase, TapPhase::Error | TapPhase::Degraded),
            phase.as_str(),
            "Tap",
            &message,
        )
        .await;
    }
    for new in &status.conditions {
        let old = observed
            .status
            .conditions
            .iter()
            .find(|old| old.type_ == new.type_);
        let has_new_reason = old.is_none_or(|old| old.reason != new.reason);
        let is_warning = WARNINGS.iter().any(|reason| reason.as_str() == new.reason);
        if new.type_ == ConditionType::WorkloadReady.as_str() {
            if has_new_reason || old.is_some_and(|old| old.message != new.message) {
                publish(is_warning, &new.reason, "Workload", &new.message).await;
            }
        } else if is_warning && has_new_reason {
            publish(true, &new.reason, "Analyzers", &new.message).await;
        }
    }
}
