//! Metrics and HTTP routes, from the source of the servers.

use anyhow::{Context, Result, bail, ensure};
use trawl_gateway::request::Part;

use crate::list::Entries;
use crate::source::{self, items, regex};
use crate::tables::rows;

/// The rows of `docs/reference/metrics.md`. Fails unless the source of the program has each name and label.
///
/// The test `cluster` compares that page with the running programs. This one notices a removal without a cluster.
pub fn metrics() -> Result<Entries> {
    let mut entries = Entries::new();
    for [family, kind, labels, program, _] in rows(&source::read("docs/reference/metrics.md")?)? {
        let subject = format!("trawl-{program} {family}");
        let code = registering_code(&program, &family)?;
        entries.insert(format!("{subject}: {kind}"));
        for label in labels.split(", ").filter(|label| !label.is_empty()) {
            ensure!(
                has_argument(&code, label),
                "{subject}: the label {label} is gone from the source"
            );
            entries.insert(format!("{subject}: label {label}"));
        }
    }
    Ok(entries)
}

fn registering_code(program: &str, family: &str) -> Result<String> {
    let mut files = source::files(&source::src_of(&format!("trawl-{program}"))?, ".rs")?;
    files.retain(|file| file.contains("/metrics"));
    files.push("crates/base/serve/src/health.rs".into());
    // The registry adds the prefix `trawl_`, and the collector of the sensor adds `sensor_`.
    let name = family.trim_start_matches("trawl_");
    for file in files {
        let code = source::rust(&file)?;
        if has_argument(&code, name) || has_argument(&code, name.trim_start_matches("sensor_")) {
            return Ok(code);
        }
    }
    bail!("trawl-{program} {family}: the metric is gone from the source")
}

fn has_argument(code: &str, text: &str) -> bool {
    code.contains(&format!("\"{text}\","))
}

/// The path of each call of `Router::route`, with its method where the call names one.
pub fn routes() -> Result<Entries> {
    let call = regex(r"\.route\(\s*([^,]+),\s*(\w+)");
    let mut entries = Entries::new();
    for name in source::crates()?.keys().filter(|name| *name != "trawl-testbed") {
        let program = if name == "trawl-ui" { "trawlctl" } else { name };
        for (file, code) in source::rust_of_crate(name)? {
            for (_, [argument, handler]) in call.captures_iter(&code).map(|call| call.extract()) {
                let paths = paths(name, &code, argument).with_context(|| format!("a route in {file}"))?;
                ensure!(!paths.is_empty(), "found no path for {argument} in {file}");
                let fact = match handler {
                    "get" | "post" | "put" | "patch" | "delete" => handler.to_uppercase(),
                    _ => "route".into(),
                };
                entries.extend(paths.iter().map(|path| format!("{program} {path}: {fact}")));
            }
        }
    }
    Ok(entries)
}

/// The paths that the first argument of `route` stands for.
fn paths(server: &str, code: &str, argument: &str) -> Result<Vec<String>> {
    if argument.starts_with('"') {
        return Ok(vec![argument.trim_matches('"').into()]);
    }
    match (server, argument.split_once("::")) {
        ("trawl-gateway", None) => {
            let template = regex(r#""(/[^"]*/)\{\}""#)
                .captures(code)
                .context("no format string of a path")?;
            let prefix = template[1].replace("{{", "{").replace("}}", "}");
            Ok(Part::ALL.map(|part| format!("{prefix}{}", part.as_str())).into())
        }
        ("trawl-operator", None) if argument == "PROOF_ROUTE" => {
            constant("crates/cluster/operator/src", "/proof.rs", argument)
        }
        // Generated from the table that the operator makes its routes of.
        ("trawl-operator", None) => Ok(source::yaml("deploy/base/webhooks.yaml")?
            .iter()
            .flat_map(|configuration| items(&configuration["webhooks"]))
            .filter_map(|webhook| {
                webhook["clientConfig"]["service"]["path"]
                    .as_str()
                    .map(str::to_owned)
            })
            .collect()),
        (_, Some((module, name))) => constant("crates", &format!("/{module}.rs"), name),
        (_, None) => constant(&source::src_of(server)?, ".rs", argument),
    }
}

/// The value of a string constant in the files below a directory that have this ending.
fn constant(directory: &str, ending: &str, name: &str) -> Result<Vec<String>> {
    let definition = regex(&format!(r#"const {}: &str = "([^"]*)""#, regex::escape(name)));
    for file in source::files(directory, ending)? {
        if let Some(found) = definition.captures(&source::rust(&file)?) {
            return Ok(vec![found[1].into()]);
        }
    }
    bail!("{name} is neither a literal nor a constant; teach `paths` to resolve it")
}
