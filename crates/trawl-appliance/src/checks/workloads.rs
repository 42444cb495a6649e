//! Whether an embedded installation runs in this version, and whether the tap and the policy of `trawl.json` work.
//!
//! A status in the API server outlives a reboot, so a sensor on which no pod starts can still be `Available`, `Active`
//! and `Armed`. Its times do not tell, because the clock may have been wrong. A status therefore counts only if the
//! containers behind it run now.

use serde_json::Value;

use super::Outcome;
use crate::configuration::Configuration;
use crate::installation::{POLICY, TAP};
use crate::objects::Objects;

const OPERATOR: &str = "trawl-operator";
const WORKER: &str = "trawl-worker";
const SEARCH: &str = "trawl-search";
const NAME_LABEL: &str = "app.kubernetes.io/name";
const TAP_UID_LABEL: &str = "trawl.cloud/tap-uid";
const SEE_PODS: &str = "if this lasts, see kubectl -n trawl-system get pods";

pub fn installation(objects: Result<&Objects, &String>) -> Outcome {
    let objects = objects
        .map_err(|cause| format!("not available yet ({cause}); if this lasts, see journalctl -u k3s"))?;
    let is_available = |name| is_available(objects, name);
    match [OPERATOR, "trawl-gateway", WORKER].into_iter().all(is_available) {
        true => Ok("operator, gateway and worker are available".into()),
        false => Err(format!("not available yet; {SEE_PODS}")),
    }
}

pub fn detection(configuration: &Configuration, objects: Result<&Objects, &String>) -> Outcome {
    let objects = objects.map_err(|_| "unknown, because the cluster does not answer")?;
    let require_pod = |label: &str, value: &str, name: &str| match has_ready_pod(objects, label, value) {
        true => Ok(()),
        false => Err(format!("the pod of {name} is not ready; {SEE_PODS}")),
    };
    let tap = phase(&objects.taps, "tap", TAP, "Active")?;
    let uid = find(&objects.taps, TAP).and_then(|tap| tap["metadata"]["uid"].as_str());
    require_pod(TAP_UID_LABEL, uid.unwrap_or_default(), "the tap")?;
    require_pod(NAME_LABEL, OPERATOR, OPERATOR)?;
    if configuration.policy.is_none() {
        return Ok(tap);
    }
    let policy = phase(&objects.policies, "policy", POLICY, "Armed")?;
    require_pod(NAME_LABEL, WORKER, WORKER)?;
    Ok(format!("{tap}, and {policy}"))
}

/// A line for each armed policy that has reached its hourly limit, or the share of a rule or source.
pub fn reached_limits(objects: &Objects) -> Option<String> {
    let armed = objects
        .policies
        .iter()
        .filter(|policy| policy["spec"]["armed"] == true && has_current_status(policy));
    let lines = Vec::from_iter(armed.filter_map(|policy| {
        let mut conditions = policy["status"]["conditions"].as_array()?.iter();
        let condition = conditions.find(|condition| condition["type"] == "WithinRateLimit")?;
        let effect = match condition["reason"].as_str()? {
            "RateLimited" => "is at its hourly limit, and starts no capture",
            "ShareLimited" => "skips a rule or source that has used up its share",
            _ => return None,
        };
        let name = policy["metadata"]["name"].as_str()?;
        Some(format!(
            "the policy {name} {effect}; see trawlctl policy describe {name}"
        ))
    }));
    (!lines.is_empty()).then(|| lines.join("\n"))
}

/// Names the first tap whose archive reports a problem. All taps of a node share one archive.
pub fn archive_problem(objects: &Objects) -> Option<String> {
    let tap = objects.taps.iter().find(|tap| {
        let mut targets = tap["status"]["targets"].as_array().into_iter().flatten();
        targets.any(|target| target["archive"]["problem"].is_string())
    })?;
    let name = tap["metadata"]["name"].as_str()?;
    Some(format!(
        "cannot store, read or delete some flows; see trawlctl tap describe {name}"
    ))
}

/// `None` when the manifests of this boot have no engine. One that lacks disk space is ready, and only sensors notice.
pub fn search(objects: &Objects) -> Option<Outcome> {
    let targets = (objects.taps.iter()).filter_map(|tap| tap["status"]["targets"].as_array());
    let is_failing = targets
        .flatten()
        .any(|target| target["search"]["problem"].is_string());
    objects
        .manifest
        .contains(&format!("name: {SEARCH}\n"))
        .then(|| match () {
            () if !is_available(objects, SEARCH) => {
                Err(format!("the engine is not available yet; {SEE_PODS}"))
            }
            () if is_failing => {
                Err("observations are not stored; if this lasts, see trawlctl tap describe".into())
            }
            () => Ok("the engine is available".into()),
        })
}

fn phase(objects: &[Value], noun: &str, name: &str, wanted: &str) -> Outcome {
    let object = find(objects, name).ok_or_else(|| {
        format!("the {noun} {name} is not created yet; if this lasts, see kubectl -n kube-system describe addon trawl-starter")
    })?;
    let phase = object["status"]["phase"]
        .as_str()
        .filter(|_| has_current_status(object));
    match phase.unwrap_or("Pending") {
        // A policy at its hourly limit works, and must not fail the trial of a new version.
        phase if phase == wanted || phase == "RateLimited" => Ok(format!("the {noun} {name} is {phase}")),
        "Degraded" if is_degraded_by_archive(object) => Ok(format!(
            "the {noun} {name} starts captures, but may not archive flows; see trawlctl {noun} describe {name}"
        )),
        phase => Err(format!(
            "the {noun} {name} is {phase}; see trawlctl {noun} describe {name}"
        )),
    }
}

/// `Ready` has a reason of the archive only if the policy has no other fault.
fn is_degraded_by_archive(policy: &Value) -> bool {
    let mut conditions = policy["status"]["conditions"].as_array().into_iter().flatten();
    let ready = conditions.find(|condition| condition["type"] == "Ready");
    matches!(
        ready.and_then(|ready| ready["reason"].as_str()),
        Some("ArchiveFailing" | "FlowsMissed" | "ArchiveUnknown")
    )
}

fn find<'a>(objects: &'a [Value], name: &str) -> Option<&'a Value> {
    objects.iter().find(|object| object["metadata"]["name"] == name)
}

fn has_current_status(object: &Value) -> bool {
    object["status"]["observedGeneration"] == object["metadata"]["generation"]
}

fn is_available(objects: &Objects, name: &str) -> bool {
    find(&objects.deployments, name).is_some_and(|deployment| is_rolled_out(deployment, &objects.manifest))
        && has_ready_pod(objects, NAME_LABEL, name)
}

/// The condition `Available` would also count the pods of the previous version.
fn is_rolled_out(deployment: &Value, manifest: &str) -> bool {
    let (spec, status) = (&deployment["spec"], &deployment["status"]);
    let image = spec["template"]["spec"]["containers"][0]["image"].as_str();
    image.is_some_and(|image| manifest.contains(image))
        && has_current_status(deployment)
        && ["replicas", "updatedReplicas", "availableReplicas"]
            .iter()
            .all(|count| status[count] == spec["replicas"])
}

fn has_ready_pod(objects: &Objects, label: &str, value: &str) -> bool {
    let is_running = |container: &Value| {
        let id = container["containerID"].as_str().unwrap_or_default();
        objects
            .running_containers
            .contains(id.trim_start_matches("containerd://"))
    };
    objects.pods.iter().any(|pod| {
        let is_remote = pod["spec"]["nodeName"] != *objects.node_name;
        let is_ready = |container: &Value| container["ready"] == true && (is_remote || is_running(container));
        let containers = pod["status"]["containerStatuses"].as_array();
        pod["metadata"]["labels"][label] == value
            && pod["metadata"]["deletionTimestamp"].is_null()
            && containers.is_some_and(|all| all.iter().all(is_ready))
    })
}

#[cfg(test)]
pub(super) mod tests;
