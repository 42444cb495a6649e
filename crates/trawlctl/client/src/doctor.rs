//! `trawlctl doctor`: checks an installation and gives advice. Changes nothing.

mod archive;
mod check;
mod cluster;
pub mod coverage;
mod gateway;
mod history;
mod local;
mod mirrors;
mod network;
mod notifications;
mod objects;
mod refused_pods;
mod reports;
mod rights;
mod search;
mod sensor_nodes;
mod stored_captures;
mod tickets;
mod versions;
mod workloads;

use kube::Client;
use serde_json::json;

use crate::cli::{ClusterArgs, DoctorArgs};
use crate::connect::{Cluster, Proxies};
use crate::{Failure, Platform, output};

pub use check::{Check, Outcome};
pub use local::check_local;

/// Client and namespace of the checks.
struct CheckContext {
    client: Client,
    namespace: String,
}

/// Runs every check.
pub async fn check_all(client: Client, namespace: String, proxies: Proxies) -> Vec<Check> {
    let context = CheckContext { client, namespace };
    let mut checks = Vec::new();
    let cluster::ApiServerChecks { reachable, clock } = cluster::check_api_server(&context).await;
    let reachable_api = reachable.outcome != Outcome::Fail;
    checks.extend([reachable, clock]);
    // Without the API server all other checks would fail for the same reason.
    if reachable_api {
        checks.push(cluster::check_definitions(&context).await);
        checks.extend(rights::check_all(&context).await);
        checks.push(sensor_nodes::check(&context).await);
        checks.extend(workloads::check_all(&context).await);
        checks.extend(network::check_all(&context).await);
        checks.extend(cluster::check_configuration(&context).await);
        checks.extend(gateway::check_all(&context, &proxies).await);
        checks.push(tickets::check(&context).await);
        checks.push(tickets::check_access(&context).await);
        checks.extend(
            objects::check_all(&context, Platform::Cluster, search::has_engine(&context).await).await,
        );
        checks.push(mirrors::check(&context).await);
        checks.extend(notifications::check(&context).await);
    }
    checks
}

/// Runs every check and prints one line for each; fails when one failed.
pub async fn run(cluster_args: &ClusterArgs, args: &DoctorArgs) -> Result<(), Failure> {
    let cluster = Cluster::load(cluster_args)?;
    let checks = match cluster.local() {
        Some(local) => check_local(local).await,
        None => {
            check_all(
                cluster.client().await?,
                cluster.namespace.clone(),
                cluster.proxies.clone(),
            )
            .await
        }
    };
    let count = |outcome: Outcome| checks.iter().filter(|check| check.outcome == outcome).count();
    let failed = count(Outcome::Fail);
    if args.output.is_some() {
        output::json(&json!({
            "namespace": cluster.namespace,
            "checks": checks,
            "failed": failed,
        }))?;
    } else {
        for check in &checks {
            output::line(&check.text())?;
        }
        output::line(&format!(
            "{} ok, {} warnings, {failed} failed, {} skipped",
            count(Outcome::Ok),
            count(Outcome::Warn),
            count(Outcome::Skip)
        ))?;
    }
    match failed {
        0 => Ok(()),
        1 => Err(Failure::new("one check failed")),
        many => Err(Failure::new(format!("{many} checks failed"))),
    }
}
