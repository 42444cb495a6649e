//! Who may do what, and what the ledger says about it: exactly one record for each act, allowed or denied.

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};
use trawl_audit::{Action, Decision, Record};

use crate::support::hooks::{ADMINISTRATORS, Hooks, named};

fn told(records: &[Record]) -> Vec<(Action, Decision, &str, &str)> {
    let told = |r: &'_ Record| (r.entry.action, r.entry.decision);
    records
        .iter()
        .map(|r| {
            (
                told(r).0,
                told(r).1,
                r.entry.reason.as_str(),
                r.entry.actor.username.as_str(),
            )
        })
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_worker_can_create_jobs_of_policies() {
    let hooks = Hooks::new().await;
    let worker = format!("system:serviceaccount:{}:trawl-worker", hooks.namespace);
    let mut object = named("by-worker/capturejob-policy", "by-policy");
    object["metadata"]["annotations"] = json!({"trawl.cloud/requester": worker});
    let spoof = hooks.user("mallory", &["system:serviceaccounts"]);
    let refusal = spoof
        .create(&object)
        .await
        .expect_err("mallory is not the worker");
    assert_eq!(
        (refusal.code, refusal.causes[0].0.as_str()),
        (403, "spec.requestType"),
        "{refusal:?}"
    );
    let elsewhere = hooks.user("system:serviceaccount:default:trawl-worker", &[]);
    elsewhere
        .create(&object)
        .await
        .expect_err("another namespace's account");
    let stored = hooks.worker().create(&object).await.expect("the worker may");
    assert_eq!(
        stored["metadata"]["annotations"]["trawl.cloud/requester"],
        worker.as_str()
    );
    let records = hooks.records_of("by-policy");
    let denied = (Action::CaptureJobPolicyCreate, Decision::Denied, "Forbidden");
    assert_eq!(
        told(&records),
        [
            (denied.0, denied.1, denied.2, "mallory"),
            (
                denied.0,
                denied.1,
                denied.2,
                "system:serviceaccount:default:trawl-worker"
            ),
            (
                Action::CaptureJobPolicyCreate,
                Decision::Allowed,
                "Accepted",
                worker.as_str()
            ),
        ]
    );
    for record in &records {
        assert_eq!(
            record.entry.stable_key,
            format!("admission/{}", record.entry.request_id)
        );
        assert_eq!(record.entry.initiated_by, "trawl-operator");
    }
    hooks.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn not_even_administrators_can_change_the_requester() {
    let hooks = Hooks::new().await;
    let stored = hooks
        .analyst()
        .create(&named("capturejob-manual", "mine"))
        .await
        .unwrap();
    let mut changed = stored.clone();
    changed["metadata"]["annotations"]["trawl.cloud/requester"] = "mallory".into();
    let refusal = hooks
        .administrator()
        .replace(&changed)
        .await
        .expect_err("immutable");
    assert!(
        refusal.code == 403 && refusal.message.contains("trawl.cloud/requester"),
        "{refusal:?}"
    );
    changed["metadata"]["annotations"] = json!({});
    let stored = hooks
        .administrator()
        .replace(&changed)
        .await
        .expect("it may be left out");
    assert_eq!(
        stored["metadata"]["annotations"]["trawl.cloud/requester"],
        "alice"
    );
    let mut owned = stored.clone();
    owned["metadata"]["ownerReferences"] =
        json!([{"apiVersion": "v1", "kind": "ConfigMap", "name": "x", "uid": "x"}]);
    let refusal = hooks.administrator().replace(&owned).await.expect_err("an owner");
    assert!(
        refusal.message.contains("metadata.ownerReferences"),
        "{}",
        refusal.message
    );
    // What controllers do is neither judged nor recorded.
    let mut labelled = stored.clone();
    labelled["metadata"]["labels"] = json!({"a": "b"});
    labelled["metadata"]["finalizers"] = json!(["trawl.cloud/capturejob-cleanup"]);
    let mut labelled = hooks
        .analyst()
        .replace(&labelled)
        .await
        .expect("labels and finalizers");
    labelled["metadata"]["finalizers"] = json!([]);
    let labelled = hooks.analyst().replace(&labelled).await.expect("and back");
    hooks
        .analyst()
        .delete(&labelled)
        .await
        .expect("RBAC decides about deletion");
    let records = hooks.records_of("mine");
    assert_eq!(
        told(&records),
        [(
            Action::CaptureJobManualCreate,
            Decision::Allowed,
            "Accepted",
            "alice"
        )]
    );
    hooks.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn retention_is_changed_by_its_administrators_before_the_deadline_only() {
    let hooks = Hooks::new().await;
    let stored = hooks
        .analyst()
        .create(&named("capturejob-manual", "kept"))
        .await
        .unwrap();
    let with = |object: &Value, retention: &str| {
        let mut object = object.clone();
        object["spec"]["retention"] = retention.into();
        object
    };
    let refusal = hooks
        .analyst()
        .replace(&with(&stored, "3d"))
        .await
        .expect_err("alice is none");
    assert_eq!(
        (refusal.code, refusal.causes[0].0.as_str()),
        (403, "spec.retention"),
        "{refusal:?}"
    );
    assert!(refusal.message.contains(ADMINISTRATORS), "{}", refusal.message);
    let changed = hooks
        .administrator()
        .replace(&with(&stored, "3d"))
        .await
        .expect("ada may");
    assert_eq!(changed["spec"]["retention"], "3d");
    let refusal = hooks
        .administrator()
        .replace(&with(&changed, "31d"))
        .await
        .expect_err("too long");
    assert!(refusal.message.contains("30d"), "{}", refusal.message);

    let now = Timestamp::now();
    let status = |deadline: Timestamp, phase: &str| {
        json!({"phase": phase, "completedAt": (now - SignedDuration::from_hours(1)).to_string(),
            "retentionDeadline": deadline.to_string()})
    };
    let ended = hooks
        .admin()
        .report(&changed, status(now - SignedDuration::from_secs(1), "Completed"))
        .await;
    let refusal = hooks
        .administrator()
        .replace(&with(&ended, "5d"))
        .await
        .expect_err("the deadline is over");
    assert!(refusal.message.contains("spec.retention"), "{}", refusal.message);
    let expired = hooks
        .admin()
        .report(&ended, status(now + SignedDuration::from_hours(1), "Expired"))
        .await;
    let refusal = hooks
        .administrator()
        .replace(&with(&expired, "5d"))
        .await
        .expect_err("Expired");
    assert!(refusal.message.contains("spec.retention"), "{}", refusal.message);

    let records = hooks.records_of("kept");
    let (change, denied) = (Action::RetentionChange, Decision::Denied);
    let wanted = [
        (Action::CaptureJobManualCreate, Decision::Allowed, "alice"),
        (change, denied, "alice"),
        (change, Decision::Allowed, "ada"),
        (change, denied, "ada"),
        (change, denied, "ada"),
    ];
    let found: Vec<_> = told(&records)
        .into_iter()
        .map(|(a, d, _, who)| (a, d, who))
        .collect();
    assert_eq!(found, wanted, "the one above the limit never got past the schema");
    assert!(
        records[2].entry.message.contains("from 7d to 3d"),
        "{}",
        records[2].entry.message
    );
    hooks.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn ledger_names_each_change_of_what_a_tap_never_records() {
    let hooks = Hooks::new().await;
    let mut stored = hooks
        .admin()
        .create(&named("networktap-mirror", "private"))
        .await
        .unwrap();
    for (filter, silence) in [
        (json!("port 445"), "5m"),
        (json!("port 445"), "6m"),
        (Value::Null, "6m"),
    ] {
        (stored["spec"]["neverRecord"], stored["spec"]["maxSilence"]) = (filter, silence.into());
        stored = hooks.admin().replace(&stored).await.unwrap();
    }
    let records = hooks.records_of("private");
    let changes = records[1..]
        .iter()
        .map(|record| record.entry.message.split_once("changed").unwrap().1);
    assert_eq!(
        Vec::from_iter(changes),
        [
            "; sets neverRecord (sha256 0d024999bcbac9a2)",
            "",
            "; removes neverRecord"
        ]
    );
    stored["spec"]["neverRecord"] = "src port 445\n".into();
    let refusal = format!("{:?}", hooks.admin().replace(&stored).await.unwrap_err());
    assert!(refusal.contains("write `port 445`"), "{refusal}");
    let message = hooks.records_of("private").pop().unwrap().entry.message;
    assert!(
        message.contains("two directions") && !message.contains("445"),
        "{message}"
    );
    hooks.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn ledger_names_the_mutes_of_a_tap_whose_sensor_reports() {
    let hooks = Hooks::new().await;
    hooks
        .admin()
        .create(&named("networktap-mirror", "working"))
        .await
        .unwrap();
    let report = json!({"analyzers": [{"name": "Suricata", "healthy": true, "unknownRules": [99]}]});
    let targets = trawl_testbed::reports::tap(report).status.unwrap().targets;
    let taps: kube::Api<trawl_api::NetworkTap> = kube::Api::namespaced(hooks.admin.clone(), &hooks.namespace);
    let status = kube::api::Patch::Merge(json!({"status": {"targets": targets}}));
    let mut stored = json!(
        taps.patch_status("working", &Default::default(), &status)
            .await
            .unwrap()
    );
    let suricata = &mut stored["spec"]["analyzers"]["suricata"];
    (suricata["mutes"], suricata["disabledRules"]) =
        (json!([{"ruleID": 7, "reason": "our scanner"}]), json!([99]));
    hooks.admin().replace(&stored).await.unwrap();
    assert_eq!(
        hooks.records_of("working")[1].entry.message,
        "this NetworkTap may be changed; mutes rule 7 for all hosts without expiry; disables rule 99; \
         sensors do not have rule 99; reason for 7: \"our scanner\""
    );
    hooks.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn arming_and_disarming_are_acts_of_their_own() {
    let hooks = Hooks::new().await;
    let mut object = named("capturepolicy-suricata", "watch");
    object["spec"]["armed"] = false.into();
    object["spec"]["archiveFlows"] = true.into();
    object["spec"]["flowHistoryOnDisk"] = false.into();
    let mut stored = hooks.analyst().create(&object).await.unwrap();
    for armed in [true, false] {
        stored["spec"]["armed"] = armed.into();
        stored = hooks.analyst().replace(&stored).await.unwrap();
    }
    stored["spec"]["rateLimit"]["cooldown"] = "2m".into();
    let stored = hooks.analyst().replace(&stored).await.unwrap();
    hooks.analyst().delete(&stored).await.unwrap();
    assert_eq!(
        hooks.records_of("watch")[1].entry.message,
        "this CapturePolicy may be armed, with archiveFlows, without flowHistoryOnDisk"
    );
    let actions: Vec<_> = hooks.records_of("watch").iter().map(|r| r.entry.action).collect();
    assert_eq!(
        actions,
        [
            Action::CapturePolicyCreate,
            Action::CapturePolicyArm,
            Action::CapturePolicyDisarm,
            Action::CapturePolicyUpdate,
            Action::CapturePolicyDelete
        ]
    );
    hooks.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn record_has_the_peer_the_generation_and_the_hash_of_the_spec() {
    use sha2::{Digest, Sha256};
    let hooks = Hooks::new().await;
    let mut stored = hooks
        .admin()
        .create(&crate::support::hooks::tap("hashed"))
        .await
        .expect("a tap");
    stored["spec"]["analyzers"]["suricata"]["resources"]["requests"]["cpu"] = "123m".into();
    let mut spec = hooks.admin().replace(&stored).await.expect("a change")["spec"].take();
    spec.sort_all_objects();
    let admission = hooks.records_of("hashed").pop().unwrap().entry.admission.unwrap();
    assert_eq!(
        (admission.peer.as_str(), admission.generation),
        ("127.0.0.1", Some(2))
    );
    assert_eq!(
        admission.spec_sha256,
        hex::encode(Sha256::digest(spec.to_string()))
    );
    hooks.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn with_a_client_authority_only_its_clients_are_heard() {
    use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let authority = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();
    let (key, mut params) = (KeyPair::generate().unwrap(), CertificateParams::default());
    params
        .distinguished_name
        .push(DnType::CommonName, "kube-apiserver");
    let identity = params.signed_by(&key, &authority).unwrap().pem() + &key.serialize_pem();

    let mut hooks = Hooks::installed().await;
    hooks.config.webhooks.client_ca_pem = Some(authority.pem());
    hooks.serve();
    trawl_fixtures::wait::until_some("the listener", async || {
        hooks.readiness.problems().is_empty().then_some(())
    })
    .await;
    let review = json!({"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "request": {
        "uid": "1", "operation": "DELETE", "namespace": hooks.namespace, "name": "forged", "userInfo": {"username": "ada"},
        "kind": {"group": "trawl.cloud", "version": "v1alpha1", "kind": "NetworkTap"},
        "resource": {"group": "trawl.cloud", "version": "v1alpha1", "resource": "networktaps"},
        "oldObject": crate::support::hooks::tap("forged")}});
    let url = format!(
        "https://{}/validate-trawl-cloud-v1alpha1-networktap",
        hooks.listen
    );
    let builder = || {
        reqwest::Client::builder()
            .no_proxy()
            .http1_only()
            .tls_danger_accept_invalid_certs(true)
    };
    let send = |builder: reqwest::ClientBuilder| builder.build().unwrap().post(&url).json(&review).send();

    send(builder()).await.expect_err("it has no certificate");
    let answer = send(builder().identity(reqwest::Identity::from_pem(identity.as_bytes()).unwrap()))
        .await
        .unwrap();
    assert_eq!(answer.headers()["connection"], "close");
    let peers: Vec<_> = hooks
        .records()
        .into_iter()
        .map(|r| r.entry.admission.unwrap().peer)
        .collect();
    assert_eq!(peers, ["127.0.0.1 CN=kube-apiserver"]);
    hooks.end().await;
}
