//! Turns the versions of pods into assignments of addresses.
//!
//! A pod's status does not say when it got its address. But a container runs in one sandbox, so the pod has had the
//! address at least since that container started.

use std::collections::HashMap;
use std::net::IpAddr;

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::{ContainerStatus, Pod, PodStatus};
use kube::ResourceExt;
use trawl_pods::Assignment;

/// The times in a status are rounded down to this.
const PRECISION: SignedDuration = SignedDuration::from_secs(1);

/// The addresses that pods have now, by `namespace/name`, and since when.
#[derive(Default)]
pub struct Addresses(HashMap<String, Vec<(IpAddr, Timestamp)>>);

impl Addresses {
    /// The assignments that this version of a pod begins or ends.
    pub fn update(&mut self, object: &Pod, is_deleted: bool, now: Timestamp) -> Vec<Assignment> {
        let uses_host = object.spec.as_ref().and_then(|spec| spec.host_network) == Some(true);
        let pod = trawl_pods::Pod::new(
            &object.namespace().unwrap_or_default(),
            &object.name_any(),
            workload(object),
        );
        let (Some(pod), Some(status), false) = (pod, &object.status, uses_host) else {
            return Vec::new();
        };
        let assignment = |(address, from), until| Assignment {
            address,
            pod: pod.clone(),
            from,
            until,
        };
        let listed = Vec::from_iter(
            status
                .pod_ips
                .iter()
                .flatten()
                .filter_map(|own| own.ip.parse::<IpAddr>().ok()),
        );
        let mut open = self.0.remove(&pod.to_string()).unwrap_or_default();
        // A finished pod keeps its addresses in its status, while other pods already use them.
        if matches!(status.phase.as_deref(), Some("Succeeded" | "Failed")) {
            let end = finished_at(status);
            if let (Some(from), Some(_), true) = (started_at(status), end, open.is_empty()) {
                open.extend(listed.iter().map(|address| (*address, from)));
            }
            let until = end.map_or(now, |end| end.min(now));
            return open.into_iter().map(|own| assignment(own, Some(until))).collect();
        }
        let present = if is_deleted || has_lost_sandbox(status) {
            Vec::new()
        } else {
            listed
        };
        let ended = open.extract_if(.., |(address, _)| !present.contains(address));
        let mut changes = Vec::from_iter(ended.map(|own| assignment(own, Some(now))));
        // After a change of address, the status may still list the containers of the old sandbox.
        let from = started_at(status)
            .filter(|_| changes.is_empty())
            .map_or(now, |start| start.min(now));
        for address in present {
            if open.iter().all(|(known, _)| *known != address) {
                open.push((address, from));
                changes.push(assignment((address, from), None));
            }
        }
        if !open.is_empty() {
            self.0.insert(pod.to_string(), open);
        }
        changes
    }
}

fn containers(status: &PodStatus) -> impl Iterator<Item = &ContainerStatus> {
    status
        .container_statuses
        .iter()
        .chain(&status.init_container_statuses)
        .flatten()
}

/// The earliest start of a container that is known to have run in the pod's latest sandbox.
fn started_at(status: &PodStatus) -> Option<Timestamp> {
    let states = || containers(status).filter_map(|own| own.state.as_ref());
    let running = states().filter_map(|state| Some(state.running.as_ref()?.started_at.as_ref()?.0));
    // A container that could not start has the start 1970.
    let ended = states()
        .filter_map(|state| Some(state.terminated.as_ref()?.started_at.as_ref()?.0))
        .filter(|start| *start > Timestamp::UNIX_EPOCH);
    // A new sandbox restarts the containers.
    match containers(status).all(|own| own.restart_count == 0) {
        true => running.chain(ended).min(),
        false => running.min().or(finished_at(status).and(ended.max())),
    }
}

/// `None` unless every container states its end, which those of an evicted pod or a lost node do not.
fn finished_at(status: &PodStatus) -> Option<Timestamp> {
    let ends =
        containers(status).map(|own| Some(own.state.as_ref()?.terminated.as_ref()?.finished_at.as_ref()?.0));
    ends.collect::<Option<Vec<_>>>()?
        .into_iter()
        .max()?
        .checked_add(PRECISION)
        .ok()
}

fn has_lost_sandbox(status: &PodStatus) -> bool {
    let mut conditions = status.conditions.iter().flatten();
    conditions.any(|own| own.type_ == "PodReadyToStartContainers" && own.status == "False")
}

/// The kind and the name of the controller. A Deployment names its ReplicaSets after itself and a hash.
fn workload(pod: &Pod) -> Option<(&str, &str)> {
    let owner = pod
        .owner_references()
        .iter()
        .find(|owner| owner.controller == Some(true))?;
    let hash = pod
        .labels()
        .get("pod-template-hash")
        .filter(|_| owner.kind == "ReplicaSet");
    match hash.and_then(|hash| owner.name.strip_suffix(hash)?.strip_suffix('-')) {
        Some(name) => Some(("Deployment", name)),
        None => Some((&owner.kind, &owner.name)),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    fn running() -> Value {
        let owner = json!({"kind": "ReplicaSet", "name": "web-5d8f", "controller": true});
        json!({
            "metadata": {"namespace": "shop", "name": "a", "labels": {"pod-template-hash": "5d8f"}, "ownerReferences": [owner]},
            "status": {"phase": "Running", "podIPs": [{"ip": "10.0.0.1"}],
                "containerStatuses": [{"state": {"running": {"startedAt": at(10)}}}]},
        })
    }

    fn update(addresses: &mut Addresses, pod: &Value, is_deleted: bool, second: i64) -> String {
        let changes = addresses.update(
            &serde_json::from_value(pod.clone()).unwrap(),
            is_deleted,
            at(second),
        );
        let texts = changes.iter().map(|own| {
            assert_eq!(own.pod.with_workload(), "shop/a (Deployment/web)");
            let until = own.until.map(|until| until.as_second().to_string());
            format!(
                "{} {}..{}",
                own.address,
                own.from.as_second(),
                until.unwrap_or_default()
            )
        });
        Vec::from_iter(texts).join(", ")
    }

    #[test]
    fn follows_both_addresses_until_they_change_or_the_pod_goes() {
        let (all, mut pod) = (&mut Addresses::default(), running());
        pod["status"]["podIPs"] = json!([{"ip": "10.0.0.1"}, {"ip": "fd00::1"}]);
        assert_eq!(update(all, &pod, false, 20), "10.0.0.1 10.., fd00::1 10..");
        assert_eq!(update(all, &pod, false, 25), "");
        pod["status"]["podIPs"][0]["ip"] = "10.0.0.2".into();
        assert_eq!(update(all, &pod, false, 30), "10.0.0.1 10..30, 10.0.0.2 30..");
        assert_eq!(update(all, &pod, true, 40), "fd00::1 10..40, 10.0.0.2 30..40");
        assert!(all.0.is_empty());
    }

    #[test]
    fn finished_pod_had_its_address_only_while_it_ran() {
        let (all, mut pod) = (&mut Addresses::default(), running());
        update(all, &pod, false, 20);
        pod["status"]["phase"] = "Succeeded".into();
        for (start, expected) in [(15, "10.0.0.1 10..31"), (15, "10.0.0.1 15..31"), (0, "")] {
            pod["status"]["containerStatuses"][0]["state"] =
                json!({"terminated": {"startedAt": at(start), "finishedAt": at(30)}});
            assert_eq!(update(all, &pod, false, 90), expected);
        }
    }

    #[test]
    fn init_container_begins_an_assignment_but_does_not_end_it() {
        for (restarts, from) in [(0, 5), (1, 10)] {
            let (all, mut pod) = (&mut Addresses::default(), running());
            let run = json!({"startedAt": at(5), "finishedAt": at(7)});
            pod["status"]["initContainerStatuses"] = json!([{"state": {"terminated": run}}]);
            pod["status"]["containerStatuses"][0]["restartCount"] = restarts.into();
            assert_eq!(update(all, &pod, false, 20), format!("10.0.0.1 {from}.."));
            pod["status"]["phase"] = "Failed".into();
            pod["status"]["containerStatuses"][0]["state"] = json!({"terminated": {"exitCode": 137}});
            assert_eq!(update(all, &pod, false, 90), format!("10.0.0.1 {from}..90"));
            assert_eq!(update(all, &pod, true, 99), "");
        }
    }

    #[test]
    fn host_network_and_a_lost_sandbox_name_no_address() {
        let (mut on_host, mut lost) = (running(), running());
        on_host["spec"] = json!({"hostNetwork": true});
        lost["status"]["conditions"] = json!([{"type": "PodReadyToStartContainers", "status": "False"}]);
        for pod in [on_host, lost] {
            assert_eq!(update(&mut Addresses::default(), &pod, false, 20), "");
        }
    }
}
