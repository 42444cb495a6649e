//! Explains why the API server refuses the pods of a workload.

use k8s_openapi::api::apps::v1::DeploymentStatus;
use k8s_openapi::api::core::v1::Event;
use kube::Api;
use kube::api::ListParams;

use super::CheckContext;
use super::check::Check;

const FAILED_CREATE: &str = "FailedCreate";

/// What refuses the pods of a workload.
enum Refuser {
    PodSecurity,
    PriorityClassQuota,
    Other,
}

impl Refuser {
    /// Conditions and Events have the reason `FailedCreate` for every refusal, so only the message names the cause.
    fn of(message: &str) -> Self {
        if message.contains("violates PodSecurity") {
            Self::PodSecurity
        } else if message.contains("insufficient quota to match these scopes") {
            Self::PriorityClassQuota
        } else {
            Self::Other
        }
    }
}

/// The message with which the pods of a Deployment are refused.
pub fn of_deployment(status: &DeploymentStatus) -> Option<String> {
    let mut conditions = status.conditions.iter().flatten();
    let failure = conditions.find(|c| c.status == "True" && c.reason.as_deref() == Some(FAILED_CREATE));
    failure?.message.clone()
}

/// The last message with which a pod of a DaemonSet was refused. Only Events have it.
pub async fn of_daemon_set(context: &CheckContext, uid: &str) -> Option<String> {
    let api: Api<Event> = Api::namespaced(context.client.clone(), &context.namespace);
    let params = ListParams::default().fields(&format!("involvedObject.uid={uid},reason={FAILED_CREATE}"));
    let events = api.list(&params).await.ok()?.into_iter();
    events.max_by_key(|event| event.last_timestamp.clone())?.message
}

/// The failed check of a workload whose pods are refused with `message`.
pub fn check(name: &'static str, namespace: &str, message: &str) -> Check {
    let (refuser, advice) = match Refuser::of(message) {
        Refuser::PodSecurity => {
            let label = "pod-security.kubernetes.io/enforce=privileged";
            (
                "Pod Security",
                format!("kubectl label --overwrite namespace {namespace} {label}"),
            )
        }
        Refuser::PriorityClassQuota => {
            let advice = "the cluster admits this priority class only with a ResourceQuota for it: docs/install/platforms.md#gke";
            ("the quota for priority classes", advice.into())
        }
        Refuser::Other => (
            "the API server",
            "change the policy or quota that the message names: docs/install/platforms.md".into(),
        ),
    };
    Check::fail(name, format!("{refuser} refuses its pods: {message}"), advice)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn names_what_refuses_the_pods_and_the_remedy() {
        for (message, found, advice) in [
            (
                "pods \"a\" is forbidden: violates PodSecurity \"baseline:latest\"",
                "Pod Security refuses",
                "namespace sensors pod-security",
            ),
            (
                "insufficient quota to match these scopes: [{PriorityClass In",
                "the quota for priority classes refuses",
                "ResourceQuota",
            ),
            ("exceeded quota: pods", "the API server refuses", "quota"),
        ] {
            let condition = json!({"type": "ReplicaFailure", "status": "True", "reason": "FailedCreate", "message": message});
            let status = serde_json::from_value(json!({"conditions": [condition]})).unwrap();
            let check = check("operator", "sensors", &of_deployment(&status).unwrap());
            assert!(
                check.found.starts_with(found) && check.found.ends_with(message),
                "{check:?}"
            );
            assert!(check.advice.unwrap().contains(advice));
        }
        assert_eq!(of_deployment(&DeploymentStatus::default()), None);
    }
}
