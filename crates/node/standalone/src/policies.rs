//! Loads the policy file, and runs the checks of `trawlctl lint` on it.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{anyhow, bail, ensure};
use serde_json::Value;
use trawl_admission::{Rules, lint};
use trawl_coverage::{Kind, Problem};
use trawl_policy::{Engine, ResolvedTap, file};

/// Findings about these fields matter only in a cluster. The reach of `preTrigger` is measured instead.
const IGNORED_FIELDS: [&str; 5] = [
    "metadata",
    "status",
    "spec.armed",
    "spec.tapRef",
    "spec.capture.preTrigger",
];

/// Also returns what is suspect in the file, which does not prevent the start.
pub fn load(path: &Path, tap: &ResolvedTap) -> anyhow::Result<(Engine, Vec<Problem>)> {
    let documents = file::documents(&std::fs::read_to_string(path)?).map_err(|problem| anyhow!(problem))?;
    let policies = file::policies(documents.clone(), tap).map_err(|problem| anyhow!(problem))?;
    if let Some(policy) = policies
        .iter()
        .find(|policy| policy.spec.trigger.hubble_drop.is_some())
    {
        bail!(
            "policy {}: spec.trigger.type: HubbleDrop needs a cluster; use SuricataAlert",
            policy.reference.name
        );
    }
    ensure!(
        policies.iter().any(|policy| policy.spec.armed),
        "no policy is armed; set spec.armed: true"
    );
    let mut engine = Engine::default();
    engine.set_policies(policies);
    Ok((engine, suspects(&documents)))
}

/// A finding that may keep alerts from matching is a problem. Mere advice is logged once.
fn suspects(documents: &[Value]) -> Vec<Problem> {
    let mut by_name: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for object in file::objects(documents) {
        let report = lint::document(&rules(object), object);
        if report
            .kind
            .is_some_and(|kind| kind != trawl_api::Kind::CapturePolicy)
        {
            continue;
        }
        let policy = object["metadata"]["name"].as_str().unwrap_or("--policy");
        let mut errors = Vec::from_iter(
            report
                .problems
                .iter()
                .map(|one| format!("{}: {}", one.field, one.message)),
        );
        if errors.is_empty() {
            errors.extend(file::misspelled_kind(std::slice::from_ref(object)));
        }
        let applies = |finding: &&String| !IGNORED_FIELDS.iter().any(|field| finding.starts_with(field));
        for finding in errors.iter().chain(&report.warnings).filter(applies) {
            if errors.contains(finding)
                || finding.starts_with("spec.trigger") && object["spec"]["armed"] == true
            {
                by_name.entry(policy).or_default().push(finding.clone());
            } else {
                tracing::warn!(policy, "{finding}");
            }
        }
    }
    let suspects = by_name.into_iter();
    suspects
        .map(|(name, findings)| Problem::new(Kind::PolicySuspect, findings.join("; ")).about(name))
        .collect()
}

/// One machine restricts neither the namespace nor the retention.
pub fn rules(object: &Value) -> Rules {
    let namespace = object["metadata"]["namespace"].as_str();
    Rules {
        namespace: namespace.unwrap_or(trawl_api::names::DEFAULT_NAMESPACE).into(),
        worker: String::new(),
        retention_administrators: Vec::new(),
        retention_ceiling: trawl_api::limits::RETENTION.max,
        providers: Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shipped_policies_are_not_suspect_in_any_namespace() {
        for text in [
            include_str!("../../../../deploy/samples/capturepolicy-suricata.yaml"),
            include_str!("../../../../deploy/samples/capturepolicy-low-severity.yaml"),
            include_str!("../../../../deploy/samples/capturepolicy-categories.yaml"),
        ] {
            assert_eq!(
                suspects(&file::documents(&text.replace("trawl-system", "other")).unwrap()),
                []
            );
        }
    }
}
