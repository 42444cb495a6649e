//! Validates Kubernetes resources, and parts of them.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use k8s_openapi::api::rbac::v1::PolicyRule;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use trawl_admission::{Rules, lint};
use trawl_api::{Kind, MirrorProvider, names};

use crate::deployed::Deployed;
use crate::source::{self, items, strings};

/// Applies the CRD's schema and the rules of admission, as `trawlctl lint` does.
pub fn check_resource(object: &Value) -> Result<()> {
    let rules = Rules {
        namespace: names::DEFAULT_NAMESPACE.into(),
        worker: "worker".into(),
        retention_administrators: vec![],
        retention_ceiling: Duration::from_hours(30 * 24),
        providers: MirrorProvider::ALL.into(),
    };
    let report = lint::document(&rules, object);
    if let Some(problem) = report.problems.first() {
        bail!("{}: {}", problem.field, problem.message);
    }
    ensure!(report.kind.is_some(), "belongs to another API group");
    Ok(())
}

/// A part of a resource is valid if it leaves one of the samples valid, of this kind or of any.
pub fn check_patch(kind: Option<&str>, patch: &Value) -> Result<()> {
    let mut problems = BTreeSet::new();
    for path in source::files("deploy/samples", ".yaml")? {
        for mut sample in source::yaml(&path)? {
            let own = sample["kind"].as_str().and_then(Kind::from_name);
            if let Some(own) = own
                .map(Kind::as_str)
                .filter(|own| kind.is_none_or(|kind| kind == *own))
            {
                json_patch::merge(&mut sample, patch);
                match check_resource(&sample) {
                    Ok(()) => return Ok(()),
                    Err(error) => problems.insert(format!("\n    {own}: {error}")),
                };
            }
        }
    }
    bail!("fits no sample{}", String::from_iter(problems))
}

/// The rules of a Role name resources and objects that exist.
pub fn check_rules(deployed: &Deployed, rules: &Value) -> Result<()> {
    check_type::<Vec<PolicyRule>>(rules)?;
    for rule in items(rules) {
        for resource in strings(&rule["resources"]) {
            deployed.check_resource(resource)?;
            strings(&rule["resourceNames"]).try_for_each(|name| deployed.check_object(resource, name))?;
        }
    }
    Ok(())
}

/// Deserializes the value, and also refuses the fields that a tolerant type would drop.
pub fn check_type<T: DeserializeOwned + Serialize>(value: &Value) -> Result<()> {
    let kept = serde_json::to_value(T::deserialize(value)?)?;
    match dropped_field(value, &kept) {
        Some(field) => bail!("unknown field {field}"),
        None => Ok(()),
    }
}

fn dropped_field<'a>(given: &'a Value, kept: &Value) -> Option<&'a str> {
    let is_default =
        |value: &Value| value.is_null() || value == false || value.as_array().is_some_and(Vec::is_empty);
    match given {
        Value::Object(fields) => fields.iter().find_map(|(name, value)| match kept.get(name) {
            Some(kept) => dropped_field(value, kept),
            // Types leave out their defaults.
            None => (!is_default(value)).then_some(name.as_str()),
        }),
        Value::Array(list) => list
            .iter()
            .zip(items(kept))
            .find_map(|(item, kept)| dropped_field(item, kept)),
        _ => None,
    }
}
