//! Compares the public surface of Trawl with the lists in `recorded/`, and those with `released/`: docs/reference/compatibility.md.

mod commands;
mod json_output;
mod list;
mod manifests;
mod released;
mod schemas;
mod serde_types;
mod servers;
mod source;
mod tables;

use anyhow::Result;

#[test]
fn commands_and_flags_only_grow() -> Result<()> {
    list::check("commands", commands::entries(&list::read("commands")?)?)
}

#[test]
fn crd_fields_only_grow() -> Result<()> {
    let found = schemas::crds()?;
    let changed = schemas::changed_types(&list::read("crds")?, &found);
    assert!(changed.is_empty(), "stored objects may not fit {changed:#?}");
    list::check("crds", found)
}

#[test]
fn keys_of_trawl_yaml_only_grow() -> Result<()> {
    list::check("trawl-yaml", tables::trawl_yaml()?)
}

#[test]
fn keys_of_trawl_json_only_grow() -> Result<()> {
    list::check("trawl-json", serde_types::trawl_json()?)
}

#[test]
fn helm_values_only_grow() -> Result<()> {
    list::check("helm-values", manifests::helm_values()?)
}

#[test]
fn nixos_options_only_grow() -> Result<()> {
    list::check("nixos-options", tables::nixos_options()?)
}

#[test]
fn roles_and_their_rules_only_grow() -> Result<()> {
    list::check("roles", manifests::roles()?)
}

#[test]
fn metrics_and_their_labels_only_grow() -> Result<()> {
    list::check("metrics", servers::metrics()?)
}

#[test]
fn http_routes_only_grow() -> Result<()> {
    list::check("routes", servers::routes()?)
}

#[test]
fn json_output_fields_only_grow() -> Result<()> {
    list::check("json-output", json_output::entries()?)
}

#[test]
fn observation_fields_only_grow() -> Result<()> {
    list::check("observations", schemas::observations()?)
}
