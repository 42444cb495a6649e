//! Whether an embedded installation runs in this version, and whether the statuses of its taps and policies count.
//!
//! A status in the API server outlives a reboot, so a sensor on which no pod starts can still be `Available`, `Active`
//! and `Armed`. Its times do not tell, because the clock may have been wrong. A status therefore counts only if the
//! containers behind it run now.

use serde_json::Value;
use trawl_api::names::TAP_UID_LABEL;

use super::Outcome;
use crate::configuration::Configuration;
use crate::installation::{POLICY, TAP};
use crate::objects::ObservedInstallation;

const OPERATOR: &str = "trawl-operator";
const WORKER: &str = "trawl-worker";
const SEARCH: &str = "trawl-search";
const NAME_LABEL: &str = "app.kubernetes.io/name";
const SEE_PODS: &str = "if this lasts, see kubectl -n trawl-system get pods";

pub fn installation(objects: Result<&ObservedInstallation, &String>) -> Outcome {
    let objects = objects
        .map_err(|cause| format!("not available yet ({cause}); if this lasts, see journalctl -u k3s"))?;
    let is_available = |name| is_available(objects, name);
    match [OPERATOR, "trawl-gateway", WORKER].into_iter().all(is_available) {
        true => Ok("operator, gateway and worker are available".into()),
        false => Err(format!("not available yet; {SEE_PODS}")),
    }
}

pub fn detection(configuration: &Configuration, objects: Result<&ObservedInstallation, &String>) -> Outcome {
    let objects = objects.map_err(|_| "unknown, because the cluster does not answer")?;
    let tap = starter(&objects.taps, "tap", TAP)?;
    require_tap_pods(objects, tap)?;
    let tap = phase("tap", tap);
    if configuration.policy.is_none() {
        return Ok(tap);
    }
    let policy = starter(&objects.policies, "policy", POLICY)?;
    if policy["spec"]["armed"] != true {
        return Err(format!(
            "the policy {POLICY} is Disarmed; see trawlctl policy describe {POLICY}"
        ));
    }
    require_pod(objects, NAME_LABEL, WORKER, WORKER)?;
    Ok(format!("{tap}, and {}", phase("policy", policy)))
}

/// The taps and armed policies that [`detection`] does not cover; `None` without any.
pub fn further_objects(
    configuration: Option<&Configuration>,
    objects: &ObservedInstallation,
) -> Option<Outcome> {
    let (has_tap, has_policy) =
        configuration.map_or((false, false), |file| (file.tap.is_some(), file.policy.is_some()));
    let taps = objects
        .taps
        .iter()
        .filter(|tap| !has_tap || name(tap) != TAP)
        .map(|tap| require_tap_pods(objects, tap).map(|()| phase("tap", tap)));
    let policies = objects
        .policies
        .iter()
        .filter(|policy| policy["spec"]["armed"] == true && (!has_policy || name(policy) != POLICY))
        .map(|policy| require_pod(objects, NAME_LABEL, WORKER, WORKER).map(|()| phase("policy", policy)));
    let lines: Result<Vec<_>, _> = taps.chain(policies).collect();
    lines
        .map(|lines| (!lines.is_empty()).then(|| lines.join("\n")))
        .transpose()
}

/// `None` when the manifests of this boot have no engine.
pub fn search(objects: &ObservedInstallation) -> Option<Outcome> {
    let has_engine = objects.manifest.contains(&format!("name: {SEARCH}\n"));
    has_engine.then(|| match is_available(objects, SEARCH) {
        true => Ok("the engine is available".into()),
        false => Err(format!(
            "the engine is not available yet, or its expiry fails; {SEE_PODS}"
        )),
    })
}

fn starter<'a>(objects: &'a [Value], noun: &str, name: &str) -> Result<&'a Value, String> {
    find(objects, name).ok_or_else(|| {
        format!("the {noun} {name} is not created yet; if this lasts, see kubectl -n kube-system describe addon trawl-starter")
    })
}

fn phase(noun: &str, object: &Value) -> String {
    let phase = object["status"]["phase"].as_str().unwrap_or("Pending");
    format!("the {noun} {} is {phase}", name(object))
}

fn require_tap_pods(objects: &ObservedInstallation, tap: &Value) -> Result<(), String> {
    let uid = tap["metadata"]["uid"].as_str().unwrap_or_default();
    require_pod(objects, TAP_UID_LABEL, uid, &format!("the tap {}", name(tap)))?;
    require_pod(objects, NAME_LABEL, OPERATOR, OPERATOR)
}

fn require_pod(objects: &ObservedInstallation, label: &str, value: &str, owner: &str) -> Result<(), String> {
    match has_ready_pod(objects, label, value) {
        true => Ok(()),
        false => Err(format!("the pod of {owner} is not ready; {SEE_PODS}")),
    }
}

fn name(object: &Value) -> &str {
    object["metadata"]["name"].as_str().unwrap_or_default()
}

fn find<'a>(objects: &'a [Value], name: &str) -> Option<&'a Value> {
    objects.iter().find(|object| object["metadata"]["name"] == name)
}

fn has_current_status(object: &Value) -> bool {
    object["status"]["observedGeneration"] == object["metadata"]["generation"]
}

fn is_available(objects: &ObservedInstallation, name: &str) -> bool {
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

fn has_ready_pod(objects: &ObservedInstallation, label: &str, value: &str) -> bool {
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
