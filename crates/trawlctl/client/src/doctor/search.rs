//! Says whether the sensors deliver their observations to the search engine.

use jiff::Timestamp;
use k8s_openapi::api::apps::v1::Deployment;
use kube::{Api, ResourceExt};
use trawl_api::NetworkTap;
use trawl_coverage::is_stale;

use super::CheckContext;
use super::check::Check;
use crate::Platform;

pub const NAME: &str = "search";

/// Whether the worker is given an engine. `None` when its Deployment cannot be read.
pub async fn has_engine(context: &CheckContext) -> Option<bool> {
    let deployments: Api<Deployment> = Api::namespaced(context.client.clone(), &context.namespace);
    let pod = deployments.get("trawl-worker").await.ok()?.spec?.template.spec?;
    let mut variables = pod
        .containers
        .iter()
        .flat_map(|container| container.env.iter().flatten());
    Some(variables.any(|variable| variable.name == "TRAWL_SEARCH_URL"))
}

/// `None` when no node has a fresh report.
pub fn summary(
    taps: &[NetworkTap],
    platform: Platform,
    has_engine: Option<bool>,
    now: Timestamp,
) -> Option<Check> {
    let mut sensors = Vec::new();
    for tap in taps {
        let targets = tap.status.iter().flat_map(|status| &status.targets);
        sensors.extend(
            targets
                .filter(|target| !is_stale(target, now))
                .map(|target| (tap, target)),
        );
    }
    if sensors.is_empty() {
        return None;
    }
    if sensors.iter().all(|(_, target)| target.search.is_none()) {
        match has_engine {
            Some(true) => {}
            Some(false) => return Some(Check::ok(NAME, "off: the installation has no search engine")),
            None => {
                let found =
                    "no sensor delivers, and it is unknown whether the installation has a search engine";
                return Some(Check::skip(
                    NAME,
                    found,
                    "run this as an administrator to have it checked",
                ));
            }
        }
    }
    let undelivered = sensors.iter().filter(|(_, target)| target.search.is_none());
    let problems = Vec::from_iter(undelivered.map(|(tap, target)| {
        format!(
            "{} on {}: the sensor does not deliver",
            tap.name_any(),
            target.node_name
        )
    }));
    let count = sensors.len();
    Some(match problems.first() {
        None => Check::ok(NAME, format!("{count} of {count} sensors store their records")),
        Some(first) => Check::warn(
            NAME,
            format!(
                "searches miss observations of {} of {count} sensors; {first}",
                problems.len()
            ),
            match platform {
                Platform::Cluster => {
                    "see trawlctl tap describe NAME, the logs of trawl-worker, and docs/install/search-engine.md"
                }
                Platform::Machine => "see trawlctl tap describe NAME, and the log of the sensor",
            },
        ),
    })
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use trawl_testbed::reports::{ago, delivery, tap};

    #[test]
    fn warns_of_failures_delays_and_losses_but_not_of_no_engine() {
        let lost = |seconds| delivery(json!({"lostObservations": 3, "lastLossTime": ago(seconds)}));
        for (search, has_engine, outcome, words) in [
            (delivery(json!({})), None, "ok", "1 of 1 sensors store"),
            (Value::Null, Some(false), "ok", "off"),
            (Value::Null, None, "skip", "unknown"),
            (Value::Null, Some(true), "warn", "does not deliver"),
            (
                delivery(json!({"problem": "no space"})),
                None,
                "warn",
                "sensor-01: SearchDelayed: delivery fails",
            ),
            (
                delivery(json!({"waitingSince": ago(70)})),
                None,
                "warn",
                "is behind",
            ),
            (lost(60), None, "warn", "3 observations were lost"),
            (lost(90_000), None, "ok", "store their records"),
        ] {
            let found = crate::doctor::coverage::check_taps(
                &[tap(json!({"search": search}))],
                Platform::Cluster,
                has_engine,
                ago(0),
            )[2]
            .text();
            assert!(found.starts_with(outcome) && found.contains(words), "{found}");
        }
        assert_eq!(
            summary(
                &[tap(json!({"heartbeatTime": ago(91)}))],
                Platform::Cluster,
                Some(true),
                ago(0)
            ),
            None
        );
    }
}
