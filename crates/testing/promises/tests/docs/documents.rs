//! Every block of YAML or JSON is valid as one of the kinds of document that Trawl reads or writes.

use anyhow::{Context, Result, anyhow, bail, ensure};
use k8s_openapi::api::rbac::v1::Role;
use serde_json::{Value, json};
use trawl_appliance::configuration::{Configuration, Mode};
use trawl_config::installation::Installation;
use trawl_events::Observation;
use trawl_fixtures::capture::PUBLIC_KEY;
use trawl_fixtures::observations;

use crate::deployed::Deployed;
use crate::helm::check_values;
use crate::manual::{self, Example, assert_refused, check_all};
use crate::resources::{check_patch, check_resource, check_rules, check_type};
use crate::source::{self, items, strings};

/// A line of each block that belongs to another program, whose schema is not in this repository. Only the syntax of
/// these blocks is checked.
const FOREIGN: [&str; 3] = [
    "kind: CiliumNetworkPolicy", // Cilium
    "kind: UserVolumeConfig",    // Talos
    "%YAML 1.1",                 // Suricata
];

const SSH_KEY: &str = "AAAAC3NzaC1lZDI1NTE5AAAAIAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA";

/// Completes the digests, keys and certificates that examples shorten with `...`.
fn complete(value: &mut Value) {
    match value {
        Value::String(text) if text.starts_with("-----BEGIN CERTIFICATE-----") => {
            let authority = rcgen::generate_simple_self_signed([]).expect("a certificate");
            *text = authority.cert.pem();
        }
        Value::String(text) => {
            let digest = format!("sha256:{}", "0".repeat(64));
            *text = text.replace("sha256:...", &digest).replace("AAAA...", SSH_KEY);
        }
        Value::Array(list) => list.iter_mut().for_each(complete),
        Value::Object(fields) => fields.values_mut().for_each(complete),
        _ => {}
    }
}

/// A part of `trawl.yaml` is valid if it leaves the example of the overlay `s3` valid.
pub fn check_trawl_yaml(part: &Value) -> Result<()> {
    let mut config = source::yaml("deploy/overlays/s3/trawl.example.yaml")?.remove(0);
    config["signing"]["publicKeys"] = json!([PUBLIC_KEY]);
    complete(&mut config);
    json_patch::merge(&mut config, part);
    Installation::from_yaml(&config.to_string())?;
    Ok(())
}

fn check_trawl_json(file: &Value) -> Result<()> {
    let mode = if file.get("server").is_some() {
        Mode::Join
    } else {
        Mode::Embedded
    };
    let result = Configuration::check(file.to_string().as_bytes(), Some(mode));
    result.map(drop).map_err(|problems| anyhow!(problems.join("; ")))
}

/// The fields that an example leaves out come from an alert.
fn check_observation(fields: &Value) -> Result<()> {
    let mut observation = observations::alert(1, "2026-08-29T11:59:30Z");
    for (name, value) in fields.as_object().context("is no object")? {
        observation[name] = value.clone();
    }
    check_type::<Observation>(&observation)?;
    let mut schemas = boon::Schemas::new();
    let mut compiler = boon::Compiler::new();
    compiler
        .add_resource("urn:observation", Observation::schema())
        .expect("a schema");
    let schema = compiler
        .compile("urn:observation", &mut schemas)
        .expect("a schema");
    schemas
        .validate(&observation, schema)
        .map_err(|error| anyhow!("{error:#}"))
}

/// Additions to the `kustomization.yaml` of an overlay.
fn check_kustomization(deployed: &Deployed, part: &Value) -> Result<()> {
    for (key, list) in part.as_object().context("is no object")? {
        match key.as_str() {
            "components" | "resources" => strings(list).try_for_each(|path| {
                let directory = source::root().join("deploy/overlays/s3").join(path);
                ensure!(directory.exists(), "{path} not found");
                Ok(())
            })?,
            "images" => items(list).try_for_each(|image| {
                deployed.check_name(image["name"].as_str().context("an image needs a name")?)
            })?,
            _ => bail!("unknown field {key}"),
        }
    }
    Ok(())
}

fn check_role(deployed: &Deployed, role: &Value) -> Result<()> {
    check_type::<Role>(role)?;
    check_rules(deployed, &role["rules"])
}

/// What a document can be, and the result of checking it as that.
struct Reading(&'static str, Result<()>);

fn yaml_readings(deployed: &Deployed, document: &Value) -> Vec<Reading> {
    if document.is_array() {
        vec![Reading("rules of a Role", check_rules(deployed, document))]
    } else if document["kind"] == "Role" {
        vec![Reading("a Role", check_role(deployed, document))]
    } else if document.get("kind").is_some() {
        vec![Reading("a resource of Trawl", check_resource(document))]
    } else if document.get("spec").is_some() {
        vec![Reading("part of a resource", check_patch(None, document))]
    } else {
        vec![
            Reading("Helm values", check_values(deployed, document)),
            Reading("part of trawl.yaml", check_trawl_yaml(document)),
            Reading("part of a spec", check_patch(None, &json!({"spec": document}))),
            Reading("part of a kustomization", check_kustomization(deployed, document)),
        ]
    }
}

fn json_readings(document: &Value) -> Vec<Reading> {
    vec![
        Reading("trawl.json", check_trawl_json(document)),
        Reading("an observation", check_observation(document)),
        Reading("a legal hold", check_type::<trawl_api::LegalHold>(document)),
        Reading(
            "a request to the daemon",
            check_type::<trawl_control::Request>(document),
        ),
        Reading(
            "a reply of the daemon",
            check_type::<trawl_control::Reply>(document),
        ),
        Reading(
            "a check of a delivery",
            check_type::<trawl_search::delivery::Check>(document),
        ),
    ]
}

fn check(deployed: &Deployed, example: &Example) -> Result<usize> {
    let mut documents: Vec<Value> = match &*example.language {
        "yaml" => serde_saphyr::from_multiple(&example.text)?,
        "json" => serde_json::Deserializer::from_str(&example.text)
            .into_iter()
            .collect::<Result<_, _>>()?,
        _ => return Ok(0),
    };
    if example.text.lines().any(|line| FOREIGN.contains(&line)) {
        return Ok(0);
    }
    for document in &mut documents {
        complete(document);
        let readings = match &*example.language {
            "yaml" => yaml_readings(deployed, document),
            _ => json_readings(document),
        };
        let problems = readings
            .into_iter()
            .map(|Reading(kind, result)| result.err().map(|error| format!("\n  as {kind}: {error:#}")));
        if let Some(problems) = problems.collect::<Option<String>>() {
            bail!("is invalid{problems}");
        }
    }
    Ok(documents.len())
}

#[test]
fn blocks_of_yaml_and_json_are_valid() -> Result<()> {
    let deployed = Deployed::read()?;
    check_all(&manual::examples(), 25, |example| check(&deployed, example));
    Ok(())
}

#[test]
fn mistakes_in_each_kind_of_document_are_noticed() -> Result<()> {
    let deployed = Deployed::read()?;
    let policy = source::read("deploy/samples/capturepolicy-suricata.yaml")?;
    for (language, text, reason) in [
        ("yaml", &*policy.replace("armed:", "active:"), "spec.active"),
        ("yaml", &policy.replace("host {{", "hots {{"), "filterTemplate"),
        ("yaml", "{apiVersion: v1, kind: Pod}", "another API group"),
        (
            "yaml",
            "spec: {analyzers: {suricata: {filter: prot 53}}}",
            "suricata.filter",
        ),
        ("yaml", "search: {enable: true}", "no value enable"),
        ("yaml", "search: {enabled: [true]}", "another type"),
        ("yaml", "store: {s3: {buckets: x}}", "buckets"),
        (
            "yaml",
            "patches: {Service/trawl-downloads: {}}",
            "no object services/",
        ),
        ("yaml", "content: {proxies: x}", "content.proxies"),
        ("yaml", "components: [../../components/mirror]", "not found"),
        (
            "yaml",
            "- {resources: [capturejobs/packets], verbs: [get]}",
            "no resource",
        ),
        (
            "yaml",
            "{apiVersion: rbac.authorization.k8s.io/v1, kind: Role, rule: [1]}",
            "unknown field rule",
        ),
        ("json", r#"{"hostname": "sensor-1"}"#, "as trawl.json"),
        ("json", r#"{"observation_type": "dns"}"#, "as an observation"),
        (
            "json",
            r#"{"type": "Progress", "value": {"packets": 1, "bytes": 1, "elapsedMs": 1, "x": 1}}"#,
            "unknown field x",
        ),
    ] {
        assert_refused(|example| check(&deployed, example), language, text, reason);
    }
    Ok(())
}
