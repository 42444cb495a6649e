//! Checks the two paths between Trawl and the API server. This file reads; [`diagnosis`] decides.
//!
//! Nothing is asked of the pods themselves, because a blocked path usually blocks that too. The operator's Lease shows
//! whether it reaches the API server, and a dry run shows whether the API server reaches the webhooks.

mod diagnosis;
mod policies;
#[cfg(test)]
mod tests;

use std::net::SocketAddr;
use std::time::Duration;

use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use k8s_openapi::api::networking::v1::NetworkPolicy;
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use kube::api::{ApiResource, DynamicObject, ListParams, PostParams};
use kube::{Api, Client, ResourceExt};
use serde_json::json;
use trawl_api::CaptureJob;
use trawl_api::names::REQUESTER_ANNOTATION;

use super::CheckContext;
use super::check::Check;
use crate::warnings;
use diagnosis::{API_ACCESS, DryRun, Network, OperatorPods};

const OPERATOR_PODS: &str = "app.kubernetes.io/name=trawl-operator";
const LEASE: &str = "trawl-operator";
/// The leader renews its Lease every five seconds.
const RENEW_TIME: Duration = Duration::from_secs(7);

/// Whether the operator reaches the API server, and whether the API server reaches the webhooks.
pub async fn check_all(context: &CheckContext) -> [Check; 2] {
    let pods: Api<Pod> = Api::namespaced(context.client.clone(), &context.namespace);
    let of_operator = ListParams::default().labels(OPERATOR_PODS);
    let (pods, is_renewed, dry_run) = tokio::join!(
        pods.list(&of_operator),
        is_lease_renewed(context),
        dry_run(context)
    );
    let pods = pods.map(|pods| OperatorPods::of(&pods.items, Timestamp::now()));
    let network = network(context).await;
    let api_access = match (&pods, is_renewed) {
        (Ok(pods), Ok(is_renewed)) => diagnosis::api_access(pods, is_renewed, &network),
        (Err(error), _) => Check::of_error(API_ACCESS, "the pods of the operator", error),
        (_, Err(error)) => Check::of_error(API_ACCESS, "the Lease of the operator", &error),
    };
    [
        api_access,
        diagnosis::admission(&dry_run, pods.as_ref().ok(), &network),
    ]
}

/// A Lease that looks old is read twice, because the clock of the operator's node may be wrong.
async fn is_lease_renewed(context: &CheckContext) -> kube::Result<bool> {
    let api: Api<Lease> = Api::namespaced(context.client.clone(), &context.namespace);
    let renew_time = |lease: Option<Lease>| Some(lease?.spec?.renew_time?.0);
    let Some(first) = renew_time(api.get_opt(LEASE).await?) else {
        return Ok(false);
    };
    if Timestamp::now().duration_since(first).abs() < SignedDuration::from_secs(10) {
        return Ok(true);
    }
    tokio::time::sleep(RENEW_TIME).await;
    Ok(renew_time(api.get_opt(LEASE).await?).is_some_and(|second| second != first))
}

async fn dry_run(context: &CheckContext) -> DryRun {
    let resource = ApiResource::erase::<CaptureJob>(&());
    let api: Api<DynamicObject> = Api::namespaced_with(context.client.clone(), &context.namespace, &resource);
    let spec = json!({"requestType": "Manual", "tapRef": {"name": "doctor"}, "targetNode": "doctor", "duration": "1s", "maxSize": "1Mi"});
    let mut job = DynamicObject::new("", &resource).data(json!({"spec": spec}));
    job.metadata.name = None;
    job.metadata.generate_name = Some("doctor-".into());
    let params = PostParams {
        dry_run: true,
        ..PostParams::default()
    };
    // The webhook warns that there is no such tap.
    match warnings::silenced(api.create(&params, &job)).await {
        Ok(job) if job.annotations().contains_key(REQUESTER_ANNOTATION) => DryRun::Answered,
        Ok(_) => DryRun::NotCalled,
        Err(error) => DryRun::of_error(error),
    }
}

async fn network(context: &CheckContext) -> Network {
    let client = &context.client;
    let policies: Api<NetworkPolicy> = Api::namespaced(client.clone(), &context.namespace);
    let system_pods: Api<Pod> = Api::namespaced(client.clone(), "kube-system");
    let has_agent = async |label: &str| {
        let params = ListParams::default().labels(&format!("{label}=konnectivity-agent"));
        let found = system_pods.list_metadata(&params.limit(1)).await;
        found.is_ok_and(|pods| !pods.items.is_empty())
    };
    let groups = client.list_api_groups().await.unwrap_or_default().groups;
    let has_group = |name: &str| groups.iter().any(|group| group.name == name);
    Network {
        policies: policies
            .list(&ListParams::default())
            .await
            .ok()
            .map(|list| list.items),
        api_servers: api_servers(client).await,
        has_cilium: has_group("cilium.io"),
        has_calico: has_group("crd.projectcalico.org"),
        // AKS uses the second label.
        has_konnectivity: has_agent("k8s-app").await || has_agent("app").await,
    }
}

/// The endpoints of the Service `default/kubernetes`.
async fn api_servers(client: &Client) -> Option<Vec<SocketAddr>> {
    let api: Api<EndpointSlice> = Api::namespaced(client.clone(), "default");
    let params = ListParams::default().labels("kubernetes.io/service-name=kubernetes");
    let mut found = Vec::new();
    for slice in api.list(&params).await.ok()? {
        let port = u16::try_from(slice.ports.as_ref()?.first()?.port?).ok()?;
        let addresses = slice.endpoints.iter().flat_map(|endpoint| &endpoint.addresses);
        found.extend(addresses.filter_map(|address| Some(SocketAddr::new(address.parse().ok()?, port))));
    }
    (!found.is_empty()).then_some(found)
}
