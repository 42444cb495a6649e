//! `trawlctl mirror check`: asks a device, read-only, whether it can do what a manifest wants.

use std::path::PathBuf;
use std::time::Duration;

use k8s_openapi::api::core::v1::Secret;
use kube::{Api, ResourceExt};
use serde::Deserialize;
use serde_json::Value;
use trawl_api::{Kind, PortMirror, PortMirrorSpec, sanitize};
use trawl_lifecycle::mirror::{Problem, plan};
use trawl_routeros::{Credential, DEFAULT_TIMEOUT};

use crate::cli::ClusterArgs;
use crate::connect::{Connected, api_failure, connect};
use crate::lint::{self, manifests};
use crate::{Failure, output};

/// Checks every PortMirror of the files; fails if one cannot be applied.
pub async fn run(cluster_args: &ClusterArgs, files: &[PathBuf]) -> Result<(), Failure> {
    let mut objects = Vec::new();
    for path in manifests::files(files)? {
        let documents = manifests::read(&path)?
            .map_err(|problem| Failure::usage(format!("{} {problem}", path.display())))?;
        objects.extend(documents.iter().flat_map(lint::objects).cloned());
    }
    let mirrors = objects
        .iter()
        .filter(|object| object["kind"] == Kind::PortMirror.as_str());
    let mirrors: Vec<_> = mirrors
        .map(|object| parse(cluster_args, object))
        .collect::<Result<_, _>>()?;
    if mirrors.is_empty() {
        return Err(Failure::usage("the files contain no PortMirror")
            .hint("for an example see deploy/samples/portmirror.yaml"));
    }
    let mut failed = 0;
    for mirror in &mirrors {
        field("PortMirror", &mirror.name_any())?;
        let checked = async { check(&mirror.spec, secret(cluster_args, mirror, &objects).await?).await };
        if let Err(failure) = checked.await {
            if mirrors.len() == 1 {
                return Err(failure);
            }
            failure.report();
            failed += 1;
        }
    }
    match failed {
        0 => Ok(()),
        _ => Err(Failure::new(format!(
            "{failed} of {} cannot be applied",
            mirrors.len()
        ))),
    }
}

/// Validates as admission does, so that a misspelled `direction` does not pass for the default.
fn parse(cluster_args: &ClusterArgs, object: &Value) -> Result<PortMirror, Failure> {
    let mut rules = lint::rules(cluster_args, Duration::MAX);
    rules.namespace = object["metadata"]["namespace"]
        .as_str()
        .map_or(rules.namespace, str::to_owned);
    let report = trawl_admission::lint::document(&rules, object);
    let invalid =
        |problem: String| Failure::usage(sanitize(&format!("PortMirror {}: {problem}", report.name)));
    match report.problems.first() {
        Some(problem) => Err(invalid(problem.to_string())),
        None => PortMirror::deserialize(object).map_err(|error| invalid(error.to_string())),
    }
}

async fn secret(
    cluster_args: &ClusterArgs,
    mirror: &PortMirror,
    objects: &[Value],
) -> Result<Secret, Failure> {
    let name = &mirror.spec.device_ref.name;
    let is_elsewhere = |object: &Value| {
        let namespaces = object["metadata"]["namespace"]
            .as_str()
            .zip(mirror.metadata.namespace.as_deref());
        namespaces.is_some_and(|(of_secret, of_mirror)| of_secret != of_mirror)
    };
    if let Some(object) = objects.iter().rfind(|object| {
        object["kind"] == "Secret" && object["metadata"]["name"] == *name && !is_elsewhere(object)
    }) {
        // The error of the decoder would quote the value.
        return Secret::deserialize(object).map_err(|_| {
            Failure::usage(format!("the Secret {name} is malformed")).hint(
                "values of data are base64; those of stringData are strings, so quote \"true\" and numbers",
            )
        });
    }
    let read = async {
        let Connected {
            client, namespace, ..
        } = connect(cluster_args).await?;
        let namespace = mirror.namespace().unwrap_or(namespace);
        Api::namespaced(client, &namespace)
            .get(name)
            .await
            .map_err(|error| api_failure("cannot read it", &namespace, &error))
    };
    read.await.map_err(|failure| {
        Failure::new(format!(
            "the Secret {name} is not in the files, in the namespace of the PortMirror; {failure}"
        ))
        .hint("add its manifest with another -f")
    })
}

async fn check(spec: &PortMirrorSpec, secret: Secret) -> Result<(), Failure> {
    let data = secret
        .data
        .into_iter()
        .flatten()
        .map(|(key, value)| (key, value.0));
    let string_data = secret
        .string_data
        .into_iter()
        .flatten()
        .map(|(key, value)| (key, value.into_bytes()));
    let credential = Credential::parse(spec.provider, &spec.device_ref.name, data.chain(string_data))?;
    let mut driver = trawl_routeros::driver(credential, DEFAULT_TIMEOUT, || false);
    let identity = driver.identify().await?;
    field("Device", &identity.to_string())?;
    let switch = driver.observe(&identity).await?;
    field("Chip", &switch.chip)?;
    field("Mirrors now", &switch.to_string())?;
    switch.check_ports(spec)?;
    let writes = plan::configure(&switch, spec);
    for (number, write) in (1..).zip(&writes) {
        field(
            if number == 1 { "Would write" } else { "" },
            &format!("{number}. {write}"),
        )?;
    }
    let foreign = switch
        .foreign_settings()
        .map(|settings| format!("it would be Degraded, because Trawl does not change these: {settings}"));
    for warning in switch.target_warnings(&spec.target).into_iter().chain(foreign) {
        field("Warning", &warning)?;
    }
    field(
        "Result",
        if writes.is_empty() {
            "the device has this mirror already"
        } else {
            "the device can do this; nothing was changed"
        },
    )
}

fn field(name: &str, value: &str) -> Result<(), Failure> {
    output::line(&format!("{name:<13}{}", sanitize(value)))
}

impl From<Problem> for Failure {
    fn from(problem: Problem) -> Self {
        Self::new(sanitize(&problem.to_string()))
    }
}
