//! Legal holds, from admission to retention.

use std::sync::atomic::Ordering;

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::rbac::v1::{Role, RoleBinding};
use trawl_api::LegalHold;
use trawl_api::names::LEGAL_HOLD_ANNOTATION;
use trawl_audit::{Action, Decision};

use crate::support::hooks::{EVERYBODY, Hooks};
use crate::support::prelude::*;

#[tokio::test(flavor = "multi_thread")]
async fn held_capture_outlives_its_retention_until_the_hold_is_lifted() {
    let mut cluster = TestCluster::new().await;
    cluster.timing.clock_check = Duration::from_millis(200);
    cluster.restart_operator().await;
    let hooks = Hooks::around(&cluster).await;
    cluster.live_tap("mirror").await;
    let job = cluster.complete_capture("kept").await;
    let (uid, mut object) = (job.uid().unwrap(), json!(job));
    let until =
        Timestamp::from_second((Timestamp::now() + SignedDuration::from_hours(24)).as_second()).unwrap();
    object["metadata"]["annotations"][LEGAL_HOLD_ANNOTATION] =
        json!({"reason": "case 17", "until": until}).to_string().into();

    let bindings: Api<RoleBinding> = Api::namespaced(cluster.client.clone(), &cluster.namespace);
    bindings
        .delete(EVERYBODY, &DeleteParams::default())
        .await
        .unwrap();
    let shipped: Role =
        serde_saphyr::from_str(include_str!("../../../../../../deploy/rbac/legal-hold.yaml")).unwrap();
    let admin: Role =
        serde_saphyr::from_str(include_str!("../../../../../../deploy/rbac/admin.yaml")).unwrap();
    for (role, user) in [(shipped, "counsel"), (admin, "carol")] {
        Api::namespaced(cluster.client.clone(), &cluster.namespace)
            .create(&PostParams::default(), &role)
            .await
            .unwrap();
        let binding = json!({"metadata": {"name": user}, "subjects": [{"kind": "User", "name": user}],
            "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": role.name_any()}});
        bindings
            .create(&PostParams::default(), &serde_json::from_value(binding).unwrap())
            .await
            .unwrap();
    }
    let (counsel, carol) = (hooks.user("counsel", &[]), hooks.user("carol", &[]));
    wait::until_some("the roles to count", async || carol.get(&object).await.ok()).await;

    let refusal = carol.replace(&object).await.unwrap_err();
    assert!(
        refusal.code == 403 && refusal.message.contains("capturejobs/legalhold"),
        "{refusal:?}"
    );
    let held = counsel.replace(&object).await.unwrap();
    let hold = LegalHold::parse(
        held["metadata"]["annotations"][LEGAL_HOLD_ANNOTATION]
            .as_str()
            .unwrap(),
    );
    assert_eq!(hold.unwrap().by, "counsel");
    cluster
        .until("kept", "the deadline of the hold", |s| {
            s.retention_deadline == Some(until.into())
        })
        .await;
    assert_eq!(carol.delete(&object).await.unwrap_err().code, 403);

    cluster.clock.store(2 * 3600, Ordering::SeqCst);
    cluster.wait_for_new_round(Rounds::Retention).await;
    let status = cluster.until_phase("kept", JobPhase::Completed).await;
    assert!(is_true(&status.conditions, ConditionType::Downloadable, 1));
    assert_eq!(cluster.objects(&uid).await, 2);

    let mut lifted = counsel.get(&object).await.unwrap();
    lifted["metadata"]["annotations"]
        .as_object_mut()
        .unwrap()
        .remove(LEGAL_HOLD_ANNOTATION);
    counsel.replace(&lifted).await.unwrap();
    cluster.until_phase("kept", JobPhase::Expired).await;
    assert_eq!(cluster.objects(&uid).await, 0);

    let records = hooks.records_of("kept");
    let changes = records
        .iter()
        .map(|r| &r.entry)
        .filter(|e| (e.action, e.decision) == (Action::RetentionChange, Decision::Allowed));
    let told: Vec<_> = changes
        .map(|e| format!("{}: {}", e.actor.username, e.message))
        .collect();
    assert_eq!(
        told,
        [
            format!("counsel: it may be under a legal hold until {until}: case 17"),
            "counsel: its legal hold may be lifted".into()
        ]
    );
    cluster.end().await;
    hooks.end().await;
}
