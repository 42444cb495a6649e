//! `trawlctl mirror diff`: the spec beside the last read-back.

use std::collections::BTreeSet;

use k8s_openapi::jiff::Timestamp;
use trawl_api::{PortMirror, PortMirrorSpec, PortMirrorStatus, sanitize};
use trawl_view::table::{age, or_dash, render};

use crate::cli::ClusterArgs;
use crate::connect::connect;
use crate::{Failure, output, resource};

/// Fails unless the switch is known to mirror what is declared.
pub async fn run(cluster_args: &ClusterArgs, name: &str) -> Result<(), Failure> {
    let mirror: PortMirror = resource::get(&connect(cluster_args).await?, name).await?;
    let (status, now) = (mirror.status.clone().unwrap_or_default(), Timestamp::now());
    if let Some(verified) = &status.last_verified_time {
        output::line(&render(
            &["PORT", "DECLARED", "ON THE SWITCH", "RESULT"],
            &rows(&mirror.spec, &status),
        ))?;
        output::line(&format!("read back {} ago", age(verified.0, now)))?;
    }
    super::problem(&mirror, now).map_or(Ok(()), |problem| Err(Failure::new(sanitize(&problem))))
}

fn rows(spec: &PortMirrorSpec, status: &PortMirrorStatus) -> Vec<Vec<String>> {
    let row = |name: &str, declared: String, observed: String| {
        let result = if declared == observed { "equal" } else { "differs" };
        vec![sanitize(name), declared, sanitize(&observed), result.into()]
    };
    // By length first, so that ether10 follows ether9.
    let ports = BTreeSet::from_iter(
        spec.sources
            .iter()
            .chain(&status.observed_sources)
            .map(|port| (port.len(), port)),
    );
    let sources = ports.into_iter().map(|(_, port)| {
        let declared = spec.sources.contains(port).then_some(spec.direction);
        row(
            port,
            or_dash(declared),
            or_dash(status.observed_directions.get(port)),
        )
    });
    sources
        .chain([row(
            "(target)",
            spec.target.clone(),
            or_dash(status.observed_target.as_ref()),
        )])
        .collect()
}
