use serde_json::json;

use super::*;
use crate::configuration::tests::embedded;

type Fault = fn(&mut ObservedInstallation);

/// The ID of each container is the value of its pod's label.
pub fn healthy() -> ObservedInstallation {
    let names = [OPERATOR, "trawl-gateway", WORKER, SEARCH];
    let deployment = |name| {
        json!({
            "metadata": {"name": name, "generation": 2},
            "spec": {"replicas": 1, "template": {"spec": {"containers": [{"image": "a@sha256:2"}]}}},
            "status": {"observedGeneration": 2, "replicas": 1, "updatedReplicas": 1, "availableReplicas": 1},
        })
    };
    let pod = |label: &str, value: &str| {
        json!({
            "metadata": {"labels": {label: value}},
            "spec": {"nodeName": "sensor-1"},
            "status": {"containerStatuses": [{"ready": true, "containerID": format!("containerd://{value}")}]},
        })
    };
    let object = |name, phase, sample| {
        json!({
            "metadata": {"name": name, "uid": name, "generation": 2},
            "spec": trawl_fixtures::cases::sample(sample)["spec"],
            "status": {"phase": phase, "observedGeneration": 2},
        })
    };
    let mut tap = object(TAP, "Active", "networktap-mirror");
    tap["status"]["targets"] = json!([{
        "nodeName": "sensor-1", "interface": "enp5s0", "reporterInstance": "a", "heartbeatTime": "1970-01-01T00:00:00Z",
        "packetsObserved": 1, "rejectedRecords": 0, "duplication": "Unknown", "analyzers": [], "problems": [],
    }]);
    let mut policy = object(POLICY, "Armed", "capturepolicy-suricata");
    policy["spec"]["armed"] = json!(true);
    policy["spec"]["tapRef"]["name"] = json!(TAP);
    let pods = names.into_iter().map(|name| pod(NAME_LABEL, name));
    ObservedInstallation {
        deployments: names.map(deployment).into(),
        pods: pods.chain([pod(TAP_UID_LABEL, TAP)]).collect(),
        taps: vec![tap],
        policies: vec![policy],
        notification_state: None,
        expiry_clock: None,
        manifest: "image: a@sha256:2".into(),
        node_name: "sensor-1".into(),
        running_containers: names.into_iter().chain([TAP]).map(String::from).collect(),
    }
}

fn with(fault: impl FnOnce(&mut ObservedInstallation)) -> ObservedInstallation {
    let mut objects = healthy();
    fault(&mut objects);
    objects
}

fn detect(objects: Result<&ObservedInstallation, &String>) -> Outcome {
    detection(
        &embedded(&json!({"tap": {"interface": "enp5s0"}, "policy": {}})),
        objects,
    )
}

#[test]
fn pods_of_the_previous_version_do_not_count() {
    assert!(installation(Ok(&healthy())).is_ok());
    assert!(installation(Ok(&with(|o| o.manifest = "image: a@sha256:3".into()))).is_err());
    for (field, value) in [
        ("observedGeneration", json!(1)),
        ("replicas", json!(2)),
        ("updatedReplicas", Value::Null),
        ("availableReplicas", Value::Null),
    ] {
        let objects = with(|o| o.deployments[1]["status"][field] = value);
        assert!(installation(Ok(&objects)).is_err(), "{field}");
    }
}

#[test]
fn search_is_a_problem_without_its_engine() {
    let check = |fault: Fault| {
        let mut objects = with(fault);
        objects.manifest += "\n  name: trawl-search\n";
        search(&objects).expect("a check")
    };
    assert_eq!(search(&healthy()), None);
    assert!(check(|_| ()).is_ok());
    let stopped = check(|o| assert!(o.running_containers.remove(SEARCH)));
    assert!(stopped.unwrap_err().contains("not available"));
}

#[test]
fn status_from_before_a_reboot_does_not_count() {
    let without = |id: &str| with(|o| assert!(o.running_containers.remove(id)));
    for id in [OPERATOR, "trawl-gateway", WORKER] {
        assert!(installation(Ok(&without(id))).is_err(), "{id}");
    }
    for (id, name) in [(OPERATOR, OPERATOR), (WORKER, WORKER), (TAP, "the tap mirror")] {
        let problem = detect(Ok(&without(id))).unwrap_err();
        assert!(
            problem.starts_with(&format!("the pod of {name} is not ready")),
            "{problem}"
        );
    }
}

#[test]
fn pod_of_another_node_needs_no_container_here() {
    let mut objects = with(|o| o.pods[0]["spec"]["nodeName"] = json!("other"));
    objects.running_containers.remove(OPERATOR);
    assert!(installation(Ok(&objects)).is_ok());
    objects.pods[0]["status"]["containerStatuses"][0]["ready"] = json!(false);
    assert!(installation(Ok(&objects)).is_err());
}

#[test]
fn detection_needs_a_running_tap_and_an_armed_policy() {
    for phase in ["Armed", "RateLimited"] {
        let objects = with(|o| o.policies[0]["status"]["phase"] = json!(phase));
        assert!(detect(Ok(&objects)).unwrap().ends_with(phase));
    }
    assert!(detect(Err(&"refused".into())).unwrap_err().starts_with("unknown"));
    let faults: [(Fault, &str); 4] = [
        (
            |o| o.pods[4]["metadata"]["deletionTimestamp"] = json!("2026-01-01T00:00:00Z"),
            "the pod of the tap mirror is not ready",
        ),
        (|o| o.taps.clear(), "the tap mirror is not created"),
        (|o| o.policies.clear(), "the policy alerts is not created"),
        (
            |o| o.policies[0]["spec"]["armed"] = json!(false),
            "the policy alerts is Disarmed",
        ),
    ];
    for (fault, words) in faults {
        assert!(
            detect(Ok(&with(fault))).unwrap_err().starts_with(words),
            "{words}"
        );
    }
}
