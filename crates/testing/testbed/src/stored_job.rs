//! A CaptureJob as it looks when all is done, for measurements with many of them.

use kube::Api;
use kube::api::{Patch, PatchParams, PostParams};
use serde_json::json;
use trawl_api::CaptureJob;

/// Creates `stored-N`.
pub async fn create_stored_job(api: &Api<CaptureJob>, n: usize) -> anyhow::Result<()> {
    let name = format!("stored-{n}");
    let job = json!({"apiVersion": "trawl.cloud/v1alpha1", "kind": "CaptureJob",
        "metadata": {"name": name, "annotations": {"trawl.cloud/requester": "alice@example.org"}},
        "spec": {"requestType": "Manual", "tapRef": {"name": "mirror"}, "targetNode": "sensor-1",
            "filter": "host 10.0.0.50 and tcp port 443", "duration": "2m", "snaplen": 0, "maxSize": "50Mi",
            "retention": "30d"}});
    let made = api
        .create(&PostParams::default(), &serde_json::from_value(job)?)
        .await?;
    let now = jiff::Timestamp::now();
    let completed: jiff::Timestamp = format!("{now:.0}").parse()?;
    let deadline = completed + jiff::SignedDuration::from_hours(30 * 24);
    let condition = |type_: &str, status: &str, reason: &str, message: &str| {
        json!({"type": type_, "status": status, "reason": reason, "message": message, "observedGeneration": 1,
            "lastTransitionTime": completed})
    };
    let kept = format!("kept until {deadline:.0}");
    let status = json!({"observedGeneration": 1, "phase": "Completed", "requestedAt": completed,
        "completedAt": completed, "startedAt": completed, "captureEndedAt": completed, "packetCount": 52_000,
        "sizeBytes": 48_000_000, "sha256": "ab".repeat(32), "retentionDeadline": deadline,
        "runnerJobRef": {"name": format!("trawl-capture-{}", made.metadata.uid.clone().unwrap_or_default())},
        "resolvedInterface": "enp5s0", "resolvedTapUID": "11111111-2222-3333-4444-555555555555",
        "artifact": {"profile": "s3", "verifiedAt": completed, "etag": "\"0123456789abcdef\"",
            "key": format!("captures/x/{}/capture.pcapng", made.metadata.uid.clone().unwrap_or_default())},
        "runnerResult": {"outcome": "Succeeded", "stopReason": "Duration", "packetCount": 52_000,
            "sizeBytes": 48_000_000, "sha256": "ab".repeat(32), "exitCode": 0},
        "conditions": [condition("Accepted", "True", "Accepted", ""),
            condition("TargetReady", "True", "TargetReady", ""),
            condition("FilterValid", "True", "FilterValid", ""),
            condition("CaptureStarted", "True", "CaptureStarted", ""),
            condition("ArtifactVerified", "True", "ArtifactVerified", "52000 packets, read back and re-hashed"),
            condition("Downloadable", "True", "Downloadable", ""),
            condition("RetentionEnforced", "True", "RetentionEnforced", &kept)]});
    let object = json!({"apiVersion": "trawl.cloud/v1alpha1", "kind": "CaptureJob", "status": status});
    api.patch_status(
        &name,
        &PatchParams::apply("trawl-operator"),
        &Patch::Apply(object),
    )
    .await?;
    Ok(())
}
