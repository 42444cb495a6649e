//! Checks the programs of an installation, and the webhook configurations.

use k8s_openapi::api::admissionregistration::v1::{
    MutatingWebhookConfiguration, ValidatingWebhookConfiguration, WebhookClientConfig,
};
use k8s_openapi::api::apps::v1::{DaemonSet, Deployment, DeploymentStatus};
use k8s_openapi::api::core::v1::Node;
use kube::api::ListParams;
use kube::{Api, ResourceExt};
use trawl_api::names::APPLIANCE_LABEL;

use super::check::Check;
use super::{CheckContext, refused_pods};

const WEBHOOKS: &str = "webhooks";
/// Name of both webhook configurations in `deploy/`.
const NAME: &str = "trawl-cloud";

/// The operator, the gateway, the worker, captured, the webhooks, and the search engine.
pub async fn check_all(context: &CheckContext) -> Vec<Check> {
    let mut checks = vec![
        check_deployment(
            context,
            "operator",
            "trawl-operator",
            "nothing is admitted, captured or recorded without it",
        )
        .await,
        check_deployment(
            context,
            "gateway",
            "trawl-gateway",
            "nothing can be downloaded without it",
        )
        .await,
        check_deployment(
            context,
            "worker",
            "trawl-worker",
            "alerts wait on the sensors without it",
        )
        .await,
        check_captured(context).await,
        check_webhooks(context).await,
    ];
    let api: Api<Deployment> = Api::namespaced(context.client.clone(), &context.namespace);
    let engine = api.get_opt("trawl-search").await.ok().flatten();
    checks.extend(engine.and_then(|engine| stopped_engine(&engine.status?, &context.namespace)));
    checks
}

/// Only a warning, because detection and captures go on.
fn stopped_engine(status: &DeploymentStatus, namespace: &str) -> Option<Check> {
    (status.ready_replicas.unwrap_or(0) == 0).then(|| {
        let advice = format!(
            "see kubectl -n {namespace} logs deployment/trawl-search -c expiry; on a full node, taps and captures preempt the pod: kubectl -n {namespace} describe pods -l app.kubernetes.io/name=trawl-search"
        );
        let found = "no pod of trawl-search is ready, so searches fail or expired observations are not deleted";
        Check::warn("search engine", found, advice)
    })
}

async fn check_deployment(context: &CheckContext, name: &'static str, object: &str, meaning: &str) -> Check {
    let api: Api<Deployment> = Api::namespaced(context.client.clone(), &context.namespace);
    let found = match api.get_opt(object).await {
        Ok(Some(found)) => found,
        Ok(None) => return missing_deployment(name, object, &context.namespace),
        Err(error) => return Check::of_error(name, &format!("the Deployment {object}"), &error),
    };
    let wanted = found.spec.and_then(|spec| spec.replicas).unwrap_or(1);
    let status = found.status.unwrap_or_default();
    if let Some(message) = refused_pods::of_deployment(&status) {
        return refused_pods::check(name, &context.namespace, &message);
    }
    if let Some(found) = unfinished_rollout(&status, wanted) {
        let advice = format!(
            "if this lasts, the new pod crashes or cannot start; see why: kubectl -n {} get pods -l app.kubernetes.io/name={object}",
            context.namespace
        );
        return Check::warn(name, found, advice);
    }
    let ready = status.ready_replicas.unwrap_or(0);
    check_replicas(context, name, object, ready, wanted, meaning)
}

/// The old pods stay ready for as long as their replacement fails.
fn unfinished_rollout(status: &DeploymentStatus, wanted: i32) -> Option<String> {
    let (all, ready) = (status.replicas?, status.ready_replicas?);
    (wanted > 0 && ready >= wanted && all > ready)
        .then(|| format!("{ready} of {wanted} ready, but a new pod is not"))
}

async fn check_captured(context: &CheckContext) -> Check {
    let (name, object) = ("captured", "trawl-captured");
    let api: Api<DaemonSet> = Api::namespaced(context.client.clone(), &context.namespace);
    let (uid, status) = match api.get_opt(object).await {
        Ok(Some(found)) => (found.uid().unwrap_or_default(), found.status.unwrap_or_default()),
        Ok(None) => {
            return Check::warn(
                name,
                format!(
                    "there is no DaemonSet {object} in namespace {}",
                    context.namespace
                ),
                "this is expected only if trawl-captured runs as a systemd service on the nodes",
            );
        }
        Err(error) => return Check::of_error(name, &format!("the DaemonSet {object}"), &error),
    };
    if status.current_number_scheduled < status.desired_number_scheduled
        && let Some(message) = refused_pods::of_daemon_set(context, &uid).await
    {
        return refused_pods::check(name, &context.namespace, &message);
    }
    if status.desired_number_scheduled == 0 {
        return check_appliances(context, name).await;
    }
    let meaning = "nothing is captured on a node without it";
    let wanted = status.desired_number_scheduled;
    check_replicas(context, name, object, status.number_ready, wanted, meaning)
}

/// For a DaemonSet that is scheduled on no node.
async fn check_appliances(context: &CheckContext, name: &'static str) -> Check {
    let appliances = ListParams::default()
        .labels(&format!("{APPLIANCE_LABEL}=true"))
        .limit(1);
    match Api::<Node>::all(context.client.clone())
        .list_metadata(&appliances)
        .await
    {
        Ok(found) if found.items.is_empty() => Check::fail(
            name,
            "scheduled on no node",
            "label the sensors: kubectl label node NODE trawl.cloud/sensor=true",
        ),
        Ok(_) => Check::skip(
            name,
            "runs as a service of the appliances",
            "the check of the taps shows whether it answers",
        ),
        Err(error) => Check::of_error(name, "the nodes, none of which has its DaemonSet", &error),
    }
}

fn missing_deployment(name: &'static str, object: &str, namespace: &str) -> Check {
    Check::fail(
        name,
        format!("there is no Deployment {object} in namespace {namespace}"),
        "install Trawl, or choose its namespace with -n NAME",
    )
}

fn check_replicas(
    context: &CheckContext,
    name: &'static str,
    object: &str,
    ready: i32,
    wanted: i32,
    meaning: &str,
) -> Check {
    let found = format!("{ready} of {wanted} ready");
    let advice = format!(
        "{meaning}; see why: kubectl -n {} get pods -l app.kubernetes.io/name={object}",
        context.namespace
    );
    match ready {
        ready if wanted > 0 && ready >= wanted => Check::ok(name, found),
        ready if ready > 0 => Check::warn(name, found, advice),
        _ => Check::fail(name, found, advice),
    }
}

async fn check_webhooks(context: &CheckContext) -> Check {
    let validating: Api<ValidatingWebhookConfiguration> = Api::all(context.client.clone());
    let mutating: Api<MutatingWebhookConfiguration> = Api::all(context.client.clone());
    let mut configs: Vec<WebhookClientConfig> = Vec::new();
    let mut seen = 0;
    match validating.get_opt(NAME).await {
        Ok(found) => {
            seen += u32::from(found.is_some());
            let hooks = found.and_then(|found| found.webhooks).unwrap_or_default();
            configs.extend(hooks.into_iter().map(|hook| hook.client_config));
        }
        Err(error) => return Check::of_error(WEBHOOKS, "the webhook configurations", &error),
    }
    match mutating.get_opt(NAME).await {
        Ok(found) => {
            seen += u32::from(found.is_some());
            let hooks = found.and_then(|found| found.webhooks).unwrap_or_default();
            configs.extend(hooks.into_iter().map(|hook| hook.client_config));
        }
        Err(error) => return Check::of_error(WEBHOOKS, "the webhook configurations", &error),
    }
    if seen < 2 {
        return Check::fail(
            WEBHOOKS,
            format!("{seen} of 2 configurations named {NAME} are there"),
            "without them nothing is checked or recorded: apply your overlay again, or run helm upgrade",
        );
    }
    let without = configs
        .iter()
        .filter(|config| config.ca_bundle.as_ref().is_none_or(|ca| ca.0.is_empty()))
        .count();
    if without > 0 {
        return Check::fail(
            WEBHOOKS,
            format!("{without} of {} have no CA bundle", configs.len()),
            "the API server refuses every change until the operator has written it: see the operator's log",
        );
    }
    Check::ok(WEBHOOKS, format!("all {} have a CA bundle", configs.len()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_a_search_engine_without_a_ready_pod() {
        let mut status = DeploymentStatus::default();
        assert!(stopped_engine(&status, "n").unwrap().text().contains("preempt"));
        status.ready_replicas = Some(1);
        assert_eq!(stopped_engine(&status, "n"), None);
    }

    #[test]
    fn warns_when_a_new_pod_fails_beside_the_old_one() {
        for (all, ready, warns) in [(2, 1, true), (1, 1, false), (2, 2, false), (2, 0, false)] {
            let status = DeploymentStatus {
                replicas: Some(all),
                ready_replicas: Some(ready),
                ..DeploymentStatus::default()
            };
            assert_eq!(
                unfinished_rollout(&status, 1).is_some(),
                warns,
                "{ready} of {all}"
            );
        }
    }
}
