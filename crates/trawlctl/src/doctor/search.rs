//! Checks that the sensors deliver their observations to the search engine.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::apps::v1::Deployment;
use kube::{Api, ResourceExt};
use trawl_api::{NetworkTap, TargetStatus};

use super::CheckContext;
use super::check::Check;
use crate::search::completeness::{delay, losses};
use crate::tap::is_stale;

const SEARCH: &str = "search";
/// An older loss is no warning, because the count stays until the sensor restarts.
const RECENT: SignedDuration = SignedDuration::from_hours(24);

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
pub fn check(taps: &[NetworkTap], has_engine: Option<bool>, now: Timestamp) -> Option<Check> {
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
            Some(false) => return Some(Check::ok(SEARCH, "off: the installation has no search engine")),
            None => {
                let found =
                    "no sensor delivers, and it is unknown whether the installation has a search engine";
                return Some(Check::skip(
                    SEARCH,
                    found,
                    "run this as an administrator to have it checked",
                ));
            }
        }
    }
    let problems = Vec::from_iter(sensors.iter().filter_map(|(tap, target)| {
        Some(format!(
            "{} on {}: {}",
            tap.name_any(),
            target.node_name,
            problem(target, now)?
        ))
    }));
    let count = sensors.len();
    Some(match problems.first() {
        None => Check::ok(
            SEARCH,
            format!("{count} of {count} sensors deliver to the search engine"),
        ),
        Some(first) => Check::warn(
            SEARCH,
            format!(
                "searches miss observations of {} of {count} sensors; {first}",
                problems.len()
            ),
            "see trawlctl tap describe NAME, the logs of trawl-worker, and docs/search-engine.md",
        ),
    })
}

fn problem(target: &TargetStatus, now: Timestamp) -> Option<String> {
    let Some(delivery) = &target.search else {
        return Some("the sensor does not deliver".into());
    };
    let is_old = delivery
        .last_loss_time
        .as_ref()
        .is_some_and(|time| now.duration_since(time.0) > RECENT);
    delay(delivery, target.heartbeat_time.0).or_else(|| losses(delivery).filter(|_| !is_old))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::search::fixture::{ago, delivery, tap};

    #[test]
    fn warns_of_failures_delays_and_losses_but_not_of_no_engine() {
        let lost = |seconds| delivery(json!({"lostObservations": 3, "lastLossTime": ago(seconds)}));
        for (search, has_engine, outcome, words) in [
            (delivery(json!({})), None, "ok", "1 of 1 sensors deliver"),
            (Value::Null, Some(false), "ok", "off"),
            (Value::Null, None, "skip", "unknown"),
            (Value::Null, Some(true), "warn", "does not deliver"),
            (
                delivery(json!({"problem": "no space"})),
                None,
                "warn",
                "north-south on sensor-01: delivery fails",
            ),
            (
                delivery(json!({"waitingSince": ago(70)})),
                None,
                "warn",
                "60s behind",
            ),
            (lost(60), None, "warn", "3 observations were lost"),
            (lost(90_000), None, "ok", "deliver"),
        ] {
            let found = check(&[tap(json!({"search": search}))], has_engine, ago(0))
                .unwrap()
                .text();
            assert!(found.starts_with(outcome) && found.contains(words), "{found}");
        }
        assert_eq!(
            check(&[tap(json!({"heartbeatTime": ago(91)}))], Some(true), ago(0)),
            None
        );
    }
}
