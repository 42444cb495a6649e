//! Restarts the programs whose ConfigMaps or Secrets were restored, because they read keys only when they start.

use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::api::ListParams;
use kube::{Api, ResourceExt};
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::apply::Applier;
use crate::backup::object::Object;
use crate::backup::select::references;
use crate::backup::snapshot::Snapshot;
use crate::connect::{Connected, api_failure};
use crate::{Failure, output};

/// When a ConfigMap or Secret was restored. It is copied to the pod templates that use the object, so an interrupted
/// restore still restarts them, and a repeated one does not.
pub const RESTORED_AT: &str = "trawl.cloud/restored-at";
const OPERATOR: &str = "trawl-operator";
const TIMEOUT: Duration = Duration::from_secs(300);

/// Returns when no operator runs with the earlier keys.
pub async fn restart_workloads(applier: &mut Applier<'_>) -> Result<(), Failure> {
    let mut operator_restored_at = None;
    for workload in Vec::from_iter(applier.live.workloads().cloned()) {
        let Some(time) = restored_at(&workload, &applier.live) else {
            continue;
        };
        if workload.fields["spec"]["template"]["metadata"]["annotations"][RESTORED_AT] != time {
            let patch = json!({"spec": {"template": {"metadata": {"annotations": {RESTORED_AT: time}}}}});
            applier.patch(&workload.id(), patch, "restarted").await?;
        }
        if workload.name() == OPERATOR {
            operator_restored_at = Some(time);
        }
    }
    match operator_restored_at {
        Some(time) if !applier.dry_run => wait_for_operator(applier.cluster, &time).await,
        _ => Ok(()),
    }
}

fn restored_at(workload: &Object, live: &Snapshot) -> Option<String> {
    let used = references(&workload.fields["spec"]);
    let times = used.iter().filter_map(|id| {
        live.objects
            .get(id)?
            .annotation(RESTORED_AT)?
            .parse::<Timestamp>()
            .ok()
    });
    times.max().map(|time| time.to_string())
}

/// Looks at the pods, because a Deployment reports a finished rollout while the old leader is still terminating.
async fn wait_for_operator(cluster: &Connected, restored_at: &str) -> Result<(), Failure> {
    output::note("Waiting for the operator.");
    let api = Api::<Pod>::namespaced(cluster.client.clone(), &cluster.namespace);
    let params = ListParams::default()
        .labels(&format!("app.kubernetes.io/name={OPERATOR}"))
        .fields("status.phase=Running");
    let is_new = |pod: &Pod| {
        pod.annotations()
            .get(RESTORED_AT)
            .is_some_and(|time| time == restored_at)
    };
    let is_ready = |pod: &Pod| {
        let mut conditions = pod
            .status
            .iter()
            .flat_map(|status| status.conditions.iter().flatten());
        conditions.any(|condition| condition.type_ == "Ready" && condition.status == "True")
    };
    let deadline = Instant::now() + TIMEOUT;
    while Instant::now() < deadline {
        let pods = api.list(&params).await;
        let pods = pods.map_err(|error| api_failure("cannot list pods", &cluster.namespace, &error))?;
        if pods.iter().all(is_new) && pods.iter().any(is_ready) {
            return Ok(());
        }
        sleep(Duration::from_secs(1)).await;
    }
    Err(
        Failure::new(format!("the operator did not restart within {TIMEOUT:?}"))
            .hint("`trawlctl doctor` shows why; then run the command again"),
    )
}
