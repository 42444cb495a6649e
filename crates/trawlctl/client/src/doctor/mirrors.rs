//! Checks the PortMirrors, and names all that must be deleted before the component is removed.

use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::jiff::Timestamp;
use kube::{Api, ResourceExt};
use trawl_api::PortMirror;

use super::CheckContext;
use super::check::Check;
use crate::{mirror, resource};

const MIRRORS: &str = "port mirrors";

pub async fn check(context: &CheckContext) -> Check {
    let mirrors = match resource::all::<PortMirror>(&context.client, &context.namespace).await {
        Ok(mirrors) => mirrors,
        Err(error) => return Check::of_error(MIRRORS, "the port mirrors", &error),
    };
    let deployments: Api<Deployment> = Api::namespaced(context.client.clone(), &context.namespace);
    // A user who may not read the Deployment notices its absence by the age of the read-backs.
    let deployment = deployments.get_opt("trawl-mirror").await;
    let is_down =
        deployment.is_ok_and(|found| found.and_then(|found| found.status?.ready_replicas).unwrap_or(0) == 0);
    evaluate(&mirrors, is_down, Timestamp::now())
}

fn evaluate(mirrors: &[PortMirror], is_down: bool, now: Timestamp) -> Check {
    if mirrors.is_empty() {
        return Check::ok(MIRRORS, "none");
    }
    // In the advice, which is never shortened.
    let all = Vec::from_iter(mirrors.iter().map(ResourceExt::name_any)).join(", ");
    let removal = format!(
        "before removing the component port-mirror, delete these, or their switches keep mirroring: {all}"
    );
    let failing = Vec::from_iter(
        mirrors
            .iter()
            .filter(|found| mirror::problem(found, now).is_some())
            .map(ResourceExt::name_any),
    );
    if is_down {
        Check::fail(
            MIRRORS,
            "trawl-mirror does not run, so no switch is verified or reverted",
            format!("restore it; {removal}"),
        )
    } else if failing.is_empty() {
        Check::ok(MIRRORS, format!("{} Active", mirrors.len())).advise(removal)
    } else {
        Check::warn(
            MIRRORS,
            format!("not Active, or stale: {}", failing.join(", ")),
            format!("see why: trawlctl mirror diff NAME; {removal}"),
        )
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use serde_json::json;

    use super::*;
    use crate::doctor::check::Outcome;

    #[test]
    fn names_every_mirror_whatever_the_outcome() {
        let now = Timestamp::UNIX_EPOCH;
        let active = |number| {
            json!({
                "metadata": {"name": format!("span-{number:03}")},
                "spec": {"provider": "MikroTikRouterOS7", "deviceRef": {"name": "s"}, "sources": ["a"], "target": "b"},
                "status": {"phase": "Active", "lastVerifiedTime": now},
            })
        };
        let mirrors: Vec<PortMirror> =
            serde_json::from_value((0..200).map(active).collect()).expect("mirrors");
        for (is_down, age, outcome) in [
            (false, 600, Outcome::Ok),
            (false, 900, Outcome::Warn),
            (true, 0, Outcome::Fail),
        ] {
            let check = evaluate(&mirrors, is_down, now + Duration::from_secs(age));
            assert_eq!(check.outcome, outcome);
            assert!(
                mirrors
                    .iter()
                    .all(|mirror| check.text().contains(&mirror.name_any()))
            );
        }
        assert_eq!(evaluate(&[], true, now).outcome, Outcome::Ok);
    }
}
