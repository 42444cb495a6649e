//! Roles and Helm values, from `deploy/`.

use anyhow::{Context, Result};
use serde_json::Value;

use crate::list::Entries;
use crate::source::{self, items, strings};

/// The keys of the chart's `values.yaml`, with their defaults.
pub fn helm_values() -> Result<Entries> {
    let mut entries = Entries::new();
    for values in source::yaml("deploy/chart/values.yaml")? {
        add_value(&mut entries, "", &values);
    }
    Ok(entries)
}

fn add_value(entries: &mut Entries, path: &str, value: &Value) {
    let Some(map) = value.as_object().filter(|map| !map.is_empty()) else {
        entries.insert(format!("{path}: default {value}"));
        return;
    };
    for (key, child) in map {
        add_value(entries, &format!("{path}.{key}"), child);
    }
}

/// The roles that each base, overlay and component ships, and each permission of those roles.
pub fn roles() -> Result<Entries> {
    let mut entries = Entries::new();
    for file in source::files("deploy", "/kustomization.yaml")? {
        let directory = file.trim_end_matches("/kustomization.yaml");
        for role in shipped_roles(directory)? {
            let kind = role["kind"].as_str().context("a kind")?;
            let name = role["metadata"]["name"].as_str().context("a name")?;
            entries.insert(format!("{kind} {name}: shipped by {directory}"));
            let permissions = items(&role["rules"]).flat_map(permissions);
            entries.extend(permissions.map(|permission| format!("{kind} {name}: {permission}")));
        }
    }
    Ok(entries)
}

fn shipped_roles(directory: &str) -> Result<Vec<Value>> {
    let kustomization = source::yaml(&format!("{directory}/kustomization.yaml"))?;
    let kustomization = kustomization.first().context("a kustomization")?;
    let mut roles = Vec::new();
    for part in strings(&kustomization["resources"]).chain(strings(&kustomization["components"])) {
        let path = format!("{directory}/{part}");
        // Overlays also list files that the user writes.
        match source::root().join(&path) {
            found if found.is_dir() => roles.extend(shipped_roles(&path)?),
            found if found.is_file() => roles.extend(source::yaml(&path)?),
            _ => {}
        }
    }
    roles.retain(|object| object["kind"] == "Role" || object["kind"] == "ClusterRole");
    Ok(roles)
}

fn permissions(rule: &Value) -> Vec<String> {
    let mut targets: Vec<_> = strings(&rule["nonResourceURLs"]).map(str::to_owned).collect();
    for group in strings(&rule["apiGroups"]) {
        let group = if group.is_empty() { "core" } else { group };
        for resource in strings(&rule["resources"]) {
            let target = format!("{group}/{resource}");
            match rule.get("resourceNames") {
                Some(names) => targets.extend(strings(names).map(|name| format!("{target} named {name}"))),
                None => targets.push(target),
            }
        }
    }
    let verbs = strings(&rule["verbs"]);
    verbs
        .flat_map(|verb| targets.iter().map(move |target| format!("may {verb} {target}")))
        .collect()
}
