//! The Helm values in examples exist in the chart.

use std::mem::discriminant;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use crate::deployed::Deployed;
use crate::manual::{self, Example, assert_refused, check_all};
use crate::{documents, shell, source};

const SET_FLAGS: [&str; 3] = ["--set", "--set-file", "--set-string"];

fn defaults() -> Result<Value> {
    source::yaml("deploy/chart/values.yaml")?
        .pop()
        .context("no values")
}

/// Checks a file of values. The chart passes some maps on unread, so those are checked as what they become.
pub fn check_values(deployed: &Deployed, values: &Value) -> Result<()> {
    check_keys(values, &defaults()?)?;
    for (object, _) in values["patches"].as_object().into_iter().flatten() {
        let (kind, name) = object.split_once('/').context("a patch needs KIND/NAME")?;
        deployed.check_object(kind, name)?;
    }
    let parts = [
        values.get("config").cloned(),
        values["store"]
            .get("s3")
            .map(|s3| json!({"store": {"backend": {"s3": s3}}})),
        values["audit"].get("s3").map(|s3| json!({"audit": {"s3": s3}})),
    ];
    parts.iter().flatten().try_for_each(documents::check_trawl_yaml)
}

/// An empty map among the defaults takes any key.
fn check_keys(values: &Value, defaults: &Value) -> Result<()> {
    ensure!(
        discriminant(values) == discriminant(defaults),
        "has another type than its default"
    );
    if let Some(known) = defaults.as_object().filter(|known| !known.is_empty()) {
        for (key, value) in values.as_object().into_iter().flatten() {
            let default = known
                .get(key)
                .with_context(|| format!("the chart has no value {key}"))?;
            check_keys(value, default).with_context(|| key.clone())?;
        }
    }
    Ok(())
}

/// Checks the keys of `--set`, also where a sentence shows the flag alone.
fn check_flags(defaults: &Value, example: &Example) -> Result<usize> {
    shell::check_commands(example, |words| {
        if words[0] != "helm" && !SET_FLAGS.contains(&&*words[0]) {
            return Ok(false);
        }
        let lists = SET_FLAGS.iter().flat_map(|flag| shell::values(words, flag));
        let settings = Vec::from_iter(
            lists
                .flat_map(|list| list.split(','))
                .filter_map(|s| s.split_once('=')),
        );
        for (path, _) in &settings {
            let mut default = defaults;
            for key in path
                .split(['.', '['])
                .take_while(|key| !shell::is_placeholder(key))
            {
                if default.is_array() || *default == json!({}) {
                    break;
                }
                default = default
                    .get(key)
                    .with_context(|| format!("the chart has no value {path}"))?;
            }
        }
        Ok(!settings.is_empty())
    })
}

#[test]
fn helm_commands_set_values_of_the_chart() -> Result<()> {
    let defaults = defaults()?;
    let check = |example: &Example| check_flags(&defaults, example);
    check_all(&manual::examples(), 3, check);
    assert_refused(
        check,
        "sh",
        "helm install x --set search.enabled=true,search.days=7",
        "no value search.days",
    );
    assert_refused(
        check,
        manual::INLINE,
        "--set history.size.max=2Gi",
        "no value history.size.max",
    );
    Ok(())
}
