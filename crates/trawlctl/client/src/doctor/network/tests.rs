use k8s_openapi::jiff::{SignedDuration, Timestamp};
use kube::core::Status;
use serde_json::{Value, json};

use super::diagnosis::{DryRun, Network, OperatorPods, admission, api_access};
use crate::doctor::check::{Check, Outcome};

const TIMED_OUT: &str = "Internal error occurred: failed calling webhook \"capturejobs.mutate.trawl.cloud\": failed to call \
    webhook: Post \"https://trawl-webhook.trawl-system.svc:443/mutate?timeout=10s\": context deadline exceeded";

fn operator(is_ready: bool, seconds: i64) -> OperatorPods {
    OperatorPods {
        is_ready,
        uptime: Some(SignedDuration::from_secs(seconds)),
        labels: [("app".into(), "operator".into())].into(),
    }
}

/// The operator has these rules, and another program may do everything.
fn network(egress: Value, ingress: Value) -> Network {
    let policy = |app: &str, egress: Value, ingress: Value| {
        json!({"spec": {"podSelector": {"matchLabels": {"app": app}}, "policyTypes": ["Ingress", "Egress"],
            "egress": egress, "ingress": ingress}})
    };
    let policies = json!([
        policy("operator", egress, ingress),
        policy("other", json!([{}]), json!([{}]))
    ]);
    Network {
        policies: serde_json::from_value(policies).unwrap(),
        api_servers: Some(vec!["192.0.2.10:6443".parse().unwrap()]),
        ..Network::default()
    }
}

fn refusal(code: u16, message: &str) -> DryRun {
    DryRun::of_error(kube::Error::Api(
        Status::failure(message, "").with_code(code).boxed(),
    ))
}

#[track_caller]
fn assert_says(check: &Check, outcome: Outcome, words: &[&str]) {
    assert_eq!(check.outcome, outcome, "{check:?}");
    for words in words {
        assert!(check.text().contains(words), "{words}: {check:?}");
    }
}

#[test]
fn names_the_endpoint_that_no_policy_allows() {
    let to = |block: Value, port: Value| json!([{"to": [{"ipBlock": block}], "ports": [port]}]);
    let (right, port) = (json!({"cidr": "192.0.2.0/24"}), json!({"port": 6443}));
    for (egress, is_allowed) in [
        (json!([]), false),
        (to(json!({"cidr": "192.0.2.11/32"}), port.clone()), false),
        (to(json!({"cidr": "::/0"}), port.clone()), false),
        (
            to(
                json!({"cidr": "0.0.0.0/0", "except": ["192.0.2.8/29"]}),
                port.clone(),
            ),
            false,
        ),
        (to(right.clone(), json!({"port": 443})), false),
        (to(right.clone(), json!({"port": 6443, "protocol": "UDP"})), false),
        (to(right.clone(), json!({"port": 6000, "endPort": 7000})), true),
        (to(right, port.clone()), true),
        (json!([{"ports": [port]}]), true),
    ] {
        let check = api_access(&operator(false, 60), false, &network(egress, json!([])));
        let cause = match is_allowed {
            true => "the NetworkPolicies allow its endpoints",
            false => "no NetworkPolicy allows its endpoint 192.0.2.10:6443",
        };
        assert_says(
            &check,
            Outcome::Fail,
            &["does not reach the API server", cause, "network.apiServer"],
        );
    }
}

#[test]
fn names_an_endpoint_that_only_taps_may_not_reach() {
    for (cidr, outcome, words) in [
        ("192.0.2.10/32", Outcome::Ok, "reaches the API server"),
        (
            "192.0.2.11/32",
            Outcome::Warn,
            "allows taps its endpoint 192.0.2.10:6443",
        ),
    ] {
        let mut network = network(json!([{}]), json!([]));
        let of_taps = json!({"spec": {"podSelector": {"matchLabels": {"app.kubernetes.io/name": "trawl-tap"}},
            "policyTypes": ["Egress"], "egress": [{"to": [{"ipBlock": {"cidr": cidr}}]}]}});
        let policies = network.policies.as_mut().unwrap();
        policies.push(serde_json::from_value(of_taps).unwrap());
        assert_says(
            &api_access(&operator(true, 60), true, &network),
            outcome,
            &[words],
        );
    }
}

#[test]
fn blames_cilium_only_for_rules_with_addresses() {
    for (egress, words) in [
        (
            json!([{"to": [{"ipBlock": {"cidr": "192.0.2.10/32"}}]}]),
            "on Cilium",
        ),
        (json!([{"ports": [{"port": 6443}]}]), "allow its endpoints"),
    ] {
        let network = Network {
            has_cilium: true,
            ..network(egress, json!([]))
        };
        assert_says(
            &api_access(&operator(false, 60), false, &network),
            Outcome::Fail,
            &[words],
        );
    }
}

#[test]
fn api_access_is_judged_only_when_an_operator_runs() {
    let closed = network(json!([]), json!([]));
    assert_says(
        &api_access(&OperatorPods::default(), true, &closed),
        Outcome::Skip,
        &["no operator runs"],
    );
    assert_says(
        &api_access(&operator(false, 5), false, &closed),
        Outcome::Skip,
        &["just started"],
    );
    assert_says(&api_access(&operator(true, 60), true, &closed), Outcome::Ok, &[]);
    let unknown = api_access(&operator(true, 60), false, &Network::default());
    assert_says(&unknown, Outcome::Fail, &["the cause was not checked"]);
}

#[test]
fn tells_an_unreachable_operator_from_one_that_is_down() {
    let (failed, closed) = (refusal(500, TIMED_OUT), network(json!([]), json!([])));
    let down = admission(&failed, Some(&operator(false, 60)), &closed);
    assert_says(
        &down,
        Outcome::Fail,
        &["the operator is down", "says: context deadline exceeded"],
    );
    let ready = admission(&failed, Some(&operator(true, 60)), &closed);
    assert_says(
        &ready,
        Outcome::Fail,
        &[
            "the operator is ready, but",
            "no NetworkPolicy allows port 9443",
            "network.webhooks",
        ],
    );
    assert_says(
        &admission(&failed, None, &closed),
        Outcome::Fail,
        &["the cause was not checked"],
    );
}

#[test]
fn names_where_the_calls_of_the_api_server_come_from() {
    let narrowed =
        json!([{"from": [{"ipBlock": {"cidr": "192.0.2.10/32"}}], "ports": [{"port": "webhook"}]}]);
    let open = json!([{"ports": [{"port": 9443}]}]);
    for (ingress, plugin, words) in [
        (
            &narrowed,
            "",
            "only from 192.0.2.10/32, and the calls may come from another address",
        ),
        (&narrowed, "calico", "on Calico"),
        (&narrowed, "cilium", "on Cilium"),
        (&narrowed, "konnectivity", "the pod of an agent"),
        (&open, "calico", "firewall"),
        (&open, "konnectivity", "check the konnectivity agents"),
    ] {
        let network = Network {
            has_calico: plugin == "calico",
            has_cilium: plugin == "cilium",
            has_konnectivity: plugin == "konnectivity",
            ..network(json!([]), ingress.clone())
        };
        let check = admission(&refusal(500, TIMED_OUT), Some(&operator(true, 60)), &network);
        assert_says(&check, Outcome::Fail, &[words]);
    }
}

#[test]
fn other_refusals_are_not_taken_for_a_blocked_path() {
    let failed = |reason: &str| TIMED_OUT.replace("context deadline exceeded", reason);
    for (code, message, outcome, words) in [
        (
            403,
            "admission webhook \"capturejobs.validate.trawl.cloud\" denied the request: x".into(),
            Outcome::Ok,
            "reaches",
        ),
        (
            403,
            "capturejobs.trawl.cloud is forbidden".into(),
            Outcome::Skip,
            "not checked",
        ),
        (
            500,
            failed("tls: x509: unknown authority"),
            Outcome::Fail,
            "does not trust",
        ),
        (
            500,
            failed("no proof that this call came"),
            Outcome::Fail,
            "gets no proof",
        ),
        (
            500,
            TIMED_OUT.replace("mutate.trawl.cloud", "example.org"),
            Outcome::Fail,
            "a dry run of a CaptureJob",
        ),
    ] {
        let check = admission(
            &refusal(code, &message),
            Some(&operator(true, 60)),
            &Network::default(),
        );
        assert_says(&check, outcome, &[words]);
    }
}

#[test]
fn deleted_and_waiting_pods_do_not_count_as_running() {
    let running = json!({"conditions": [{"type": "Ready", "status": "True"}],
        "containerStatuses": [{"state": {"running": {"startedAt": "1970-01-01T00:00:10Z"}}}]});
    let of = |pod: Value| {
        let pods = OperatorPods::of(
            &[serde_json::from_value(pod).unwrap()],
            Timestamp::from_second(70).unwrap(),
        );
        (pods.is_ready, pods.uptime.map(|uptime| uptime.as_secs()))
    };
    assert_eq!(of(json!({"status": running})), (true, Some(60)));
    let deleted = json!({"deletionTimestamp": "1970-01-01T00:01:00Z"});
    assert_eq!(of(json!({"metadata": deleted, "status": running})), (false, None));
    assert_eq!(
        of(json!({"status": {"containerStatuses": [{"state": {"waiting": {}}}]}})),
        (false, None)
    );
}
