//! Changes several entries of `status.targets` of a NetworkTap with one request, whichever field manager owns them.
//!
//! An apply can neither remove the entry of another manager nor leave out one of its own. A JSON patch can, but addresses
//! entries by their index, so it tests each index. A resource version would conflict with every heartbeat.

use k8s_openapi::jiff::Timestamp;
use kube::api::{Patch, PatchParams};
use kube::{Api, ResourceExt};
use serde_json::{Value, json};
use trawl_api::{NetworkTap, TargetStatus};

/// Replaces or adds the entries of these reports, and returns the stored tap.
///
/// # Errors
/// Code 422 if a report is invalid, or if the tap was re-created or its entries have moved since `tap` was read.
pub async fn replace(
    api: &Api<NetworkTap>,
    manager: &str,
    tap: &NetworkTap,
    reports: &[&TargetStatus],
) -> kube::Result<NetworkTap> {
    let mut operations = Vec::new();
    if targets(tap).is_empty() {
        operations.push(test("/metadata/resourceVersion", json!(tap.resource_version())));
        operations.push(json!({"op": "add", "path": "/status/targets", "value": []}));
    }
    for report in reports {
        match targets(tap)
            .iter()
            .position(|old| old.node_name == report.node_name)
        {
            Some(index) => operations.extend([
                test(
                    &format!("/status/targets/{index}/nodeName"),
                    json!(report.node_name),
                ),
                json!({"op": "replace", "path": format!("/status/targets/{index}"), "value": report}),
            ]),
            None => operations.push(json!({"op": "add", "path": "/status/targets/-", "value": report})),
        }
    }
    patch(api, manager, tap, operations).await
}

/// Removes the entries of these nodes.
///
/// # Errors
/// Code 422 if the tap was re-created or its entries have moved since `tap` was read.
pub async fn remove(
    api: &Api<NetworkTap>,
    manager: &str,
    tap: &NetworkTap,
    nodes: &[String],
) -> kube::Result<()> {
    let mut operations = Vec::new();
    for (index, target) in targets(tap).iter().enumerate().rev() {
        if nodes.contains(&target.node_name) {
            operations.extend([
                test(
                    &format!("/status/targets/{index}/nodeName"),
                    json!(target.node_name),
                ),
                json!({"op": "remove", "path": format!("/status/targets/{index}")}),
            ]);
        }
    }
    patch(api, manager, tap, operations).await.map(drop)
}

/// When `manager` last changed the tap, by the clock of the API server.
pub fn written_at(tap: &NetworkTap, manager: &str) -> Option<Timestamp> {
    let mut entries = tap.managed_fields().iter();
    let own = entries.find(|entry| entry.manager.as_deref() == Some(manager))?;
    Some(own.time.as_ref()?.0)
}

fn targets(tap: &NetworkTap) -> &[TargetStatus] {
    tap.status.as_ref().map_or(&[], |status| &status.targets)
}

fn test(path: &str, value: Value) -> Value {
    json!({"op": "test", "path": path, "value": value})
}

async fn patch(
    api: &Api<NetworkTap>,
    manager: &str,
    tap: &NetworkTap,
    mut operations: Vec<Value>,
) -> kube::Result<NetworkTap> {
    operations.insert(0, test("/metadata/uid", json!(tap.uid())));
    let operations = serde_json::from_value(operations.into()).map_err(kube::Error::SerdeError)?;
    let params = PatchParams {
        field_manager: Some(manager.into()),
        ..PatchParams::default()
    };
    api.patch_status(&tap.name_any(), &params, &Patch::Json::<()>(operations))
        .await
}
