//! What an installation contains, according to `deploy/`, `crds/` and the programs.

use std::collections::BTreeSet;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use crate::source::{self, items, regex, strings};

/// Resources of Kubernetes that the manual uses and that no manifest names. Add to them as needed.
const BUILT_IN: [&str; 1] = ["endpointslices"];
/// Objects that a program creates and that no role names.
const CREATED: [&str; 1] = ["configmaps/trawl-clock"];

pub struct Deployed {
    /// Such as `deployments` and `capturejobs/download`.
    resources: BTreeSet<String>,
    /// Such as `deployments/trawl-operator`.
    objects: BTreeSet<String>,
    /// The words of the manifests, and the string literals of the programs.
    names: BTreeSet<String>,
    definitions: Vec<Value>,
}

impl Deployed {
    pub fn read() -> Result<Self> {
        let mut deployed = Self {
            resources: BUILT_IN.map(str::to_owned).into(),
            objects: CREATED.map(str::to_owned).into(),
            names: BTreeSet::new(),
            definitions: vec![],
        };
        let word = regex(r"[\w./-]+");
        for path in [source::files("crds", ".yaml")?, source::files("deploy", ".yaml")?].concat() {
            if !path.contains("/templates/") && !path.contains("/samples/") {
                let text = source::read(&path)?;
                deployed
                    .names
                    .extend(word.find_iter(&text).map(|name| name.as_str().to_owned()));
                source::yaml(&path)?
                    .into_iter()
                    .for_each(|object| deployed.add(object));
            }
        }
        let literal = regex(r#""([\w./-]+)""#);
        for name in source::crates()?.into_keys() {
            for (_, code) in source::rust_of_crate(&name)? {
                deployed
                    .names
                    .extend(literal.captures_iter(&code).map(|found| found[1].to_owned()));
            }
        }
        Ok(deployed)
    }

    fn add(&mut self, object: Value) {
        let mut add = |resource: &str, names: Vec<&str>| {
            self.resources.insert(resource.into());
            self.objects
                .extend(names.iter().map(|name| format!("{resource}/{name}")));
        };
        if let (Some(kind), Some(name)) = (object["kind"].as_str(), object["metadata"]["name"].as_str()) {
            add(&plural(kind), vec![name]);
        }
        for (generator, resource) in [
            ("configMapGenerator", "configmaps"),
            ("secretGenerator", "secrets"),
        ] {
            add(
                resource,
                items(&object[generator])
                    .filter_map(|entry| entry["name"].as_str())
                    .collect(),
            );
        }
        // Roles name the objects that the programs or the chart create.
        for rule in items(&object["rules"]) {
            for resource in strings(&rule["resources"]) {
                add(resource, strings(&rule["resourceNames"]).collect());
            }
        }
        if object["kind"] == "CustomResourceDefinition" {
            self.definitions.push(object["spec"].clone());
        }
    }

    /// The CRD that kubectl finds by this kind, plural, short name or category.
    pub fn definition(&self, word: &str) -> Option<&Value> {
        self.definitions.iter().find(|definition| {
            let names = &definition["names"];
            let mut others = strings(&names["shortNames"]).chain(strings(&names["categories"]));
            names["plural"] == plural(word) || others.any(|name| name == word)
        })
    }

    pub fn check_resource(&self, word: &str) -> Result<()> {
        let is_known = self.resources.contains(word) || self.resources.contains(&plural(word));
        ensure!(is_known || self.definition(word).is_some(), "no resource {word}");
        Ok(())
    }

    /// Only names that begin with `trawl` must exist. The reader chooses the others.
    pub fn check_object(&self, kind: &str, name: &str) -> Result<()> {
        self.check_resource(kind)?;
        let object = format!("{}/{name}", plural(kind));
        ensure!(
            !name.starts_with("trawl") || self.objects.contains(&object),
            "no object {object}"
        );
        Ok(())
    }

    /// For a label, an annotation, a container or a key of a ConfigMap.
    pub fn check_name(&self, name: &str) -> Result<()> {
        ensure!(
            self.names.contains(name),
            "no manifest and no program has the name {name}"
        );
        Ok(())
    }
}

fn plural(kind: &str) -> String {
    let kind = kind.to_lowercase();
    match kind.strip_suffix('y') {
        Some(stem) => format!("{stem}ies"),
        None if kind.ends_with('s') => kind,
        None => kind + "s",
    }
}

/// Checks a path such as `.status.targets[0].nodeName` against a CRD, which does not describe `metadata`.
pub fn check_field(definition: &Value, path: &str) -> Result<()> {
    let mut schema = &definition["versions"][0]["schema"]["openAPIV3Schema"];
    let fields = path.split('.').filter_map(|field| field.split('[').next());
    let fields = fields.skip_while(|field| ["", "items"].contains(field));
    for field in fields.take_while(|field| *field != "metadata") {
        let object = schema.get("items").unwrap_or(schema);
        schema = object["properties"]
            .get(field)
            .with_context(|| format!("no field {field}"))?;
    }
    Ok(())
}
