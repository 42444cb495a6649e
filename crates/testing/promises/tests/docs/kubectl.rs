//! The resources, objects, labels and fields in kubectl commands exist. The flags of kubectl are not checked.

use std::sync::LazyLock;

use anyhow::Result;
use regex::Regex;
use serde_json::Value;

use crate::deployed::{Deployed, check_field};
use crate::manual::{self, Example, assert_refused, check_all};
use crate::resources;
use crate::shell::{self, is_placeholder, values};
use crate::source::regex;

/// The flags whose value is the next word.
const WITH_VALUE: [&str; 9] = [
    "-c",
    "-f",
    "-k",
    "-l",
    "-n",
    "-o",
    "-p",
    "--field-manager",
    "--namespace",
];

/// The arguments that are neither flags nor their values.
fn operands(words: &[String]) -> Vec<&str> {
    let pairs = words.windows(2).take_while(|pair| pair[1] != "--");
    let pairs = pairs.filter(|pair| !WITH_VALUE.contains(&&*pair[0]) && !pair[1].starts_with('-'));
    pairs.map(|pair| pair[1].as_str()).collect()
}

/// Checks `KIND,KIND NAME` or `KIND/NAME KIND/NAME`, and returns the first kind.
fn check_objects<'a>(deployed: &Deployed, operands: &[&'a str]) -> Result<Option<&'a str>> {
    let Some(first) = operands.first().filter(|word| !is_placeholder(word)) else {
        return Ok(None);
    };
    let names = operands.iter().filter(|word| !word.contains('='));
    if first.contains('/') {
        for (kind, name) in names.filter_map(|word| word.split_once('/')) {
            deployed.check_object(kind, name)?;
        }
    } else {
        for kind in first.split(',') {
            deployed.check_resource(kind)?;
            names
                .clone()
                .skip(1)
                .try_for_each(|name| deployed.check_object(kind, name))?;
        }
    }
    Ok(first.split([',', '/']).next())
}

/// Checks what the verb applies to, and returns its kind.
fn check_operands<'a>(deployed: &Deployed, operands: &[&'a str]) -> Result<Option<&'a str>> {
    match operands {
        [
            "annotate" | "delete" | "describe" | "edit" | "get" | "label" | "patch" | "scale" | "top"
            | "wait",
            objects @ ..,
        ]
        | ["rollout", _, objects @ ..]
        | ["auth", "can-i", _, objects @ ..] => check_objects(deployed, objects),
        ["exec" | "logs" | "port-forward", object, ..] if object.contains('/') => {
            check_objects(deployed, &[object])
        }
        ["explain", path] => {
            let (kind, fields) = path.split_once('.').unwrap_or((path, ""));
            deployed
                .definition(kind)
                .map_or(Ok(()), |definition| check_field(definition, fields))?;
            check_objects(deployed, &[kind])
        }
        _ => Ok(None),
    }
}

fn check_names(deployed: &Deployed, words: &[String]) -> Result<()> {
    static NAME: LazyLock<Regex> = LazyLock::new(|| regex(r"trawl\.cloud/[a-z0-9-]+"));
    let keys = words
        .iter()
        .flat_map(|word| NAME.find_iter(word))
        .map(|key| key.as_str());
    let labels = values(words, "-l").flat_map(|selector| selector.split([',', '=']));
    let others = ["-c", "--audience"]
        .into_iter()
        .flat_map(|flag| values(words, flag));
    for name in keys
        .chain(labels)
        .chain(others)
        .filter(|name| !is_placeholder(name))
    {
        deployed.check_name(name)?;
    }
    values(words, "--role").try_for_each(|role| deployed.check_object("role", role))
}

fn check_fields(deployed: &Deployed, kind: &str, words: &[String]) -> Result<()> {
    static PATH: LazyLock<Regex> = LazyLock::new(|| regex(r"jsonpath=\{([^}?]*)"));
    let definition = deployed.definition(kind);
    for path in words.iter().filter_map(|word| PATH.captures(word)) {
        if let Some(definition) = definition {
            check_field(definition, &path[1])?;
        } else if let Some(key) = path[1].strip_prefix(".data.") {
            deployed.check_name(&key.replace('\\', ""))?;
        }
    }
    for patch in values(words, "-p") {
        let patch: Value = serde_json::from_str(patch)?;
        if let Some(definition) = definition.filter(|_| patch.is_object()) {
            resources::check_patch(definition["names"]["kind"].as_str(), &patch)?;
        }
    }
    Ok(())
}

fn check(deployed: &Deployed, example: &Example) -> Result<usize> {
    shell::check_commands(example, |words| {
        if words[0] != "kubectl" {
            return Ok(false);
        }
        let kind = check_operands(deployed, &operands(words))?;
        check_names(deployed, words)?;
        check_fields(deployed, kind.unwrap_or_default(), words)?;
        Ok(true)
    })
}

#[test]
fn kubectl_commands_name_what_an_installation_has() -> Result<()> {
    let deployed = Deployed::read()?;
    check_all(&manual::examples(), 80, |example| check(&deployed, example));
    Ok(())
}

#[test]
fn wrong_resources_objects_labels_and_fields_are_noticed() -> Result<()> {
    let deployed = Deployed::read()?;
    for (arguments, reason) in [
        ("get networktaps,capturetasks", "no resource capturetasks"),
        (
            "rollout status deployment/trawl-captured",
            "no object deployments/",
        ),
        ("-n trawl-system get secret trawl-config", "no object secrets/"),
        ("create rolebinding x --role=trawl-reader", "no object roles/"),
        ("logs -l app.kubernetes.io/name=trawl-taps", "the name trawl-taps"),
        ("logs POD -c snort3", "the name snort3"),
        (
            "label node NODE trawl.cloud/sensors=true",
            "the name trawl.cloud/sensors",
        ),
        (
            "get configmap trawl-config -o 'jsonpath={.data.pub-keys}'",
            "the name pub-keys",
        ),
        (
            "wait tap/x --for='jsonpath={.status.targets[0].host}'",
            "no field host",
        ),
        ("explain capturejob.specs", "no field specs"),
        (
            r#"patch tap x -p '{"spec": {"homeNetworks": []}}'"#,
            "homeNetworks",
        ),
    ] {
        assert_refused(
            |example| check(&deployed, example),
            "sh",
            &format!("kubectl {arguments}"),
            reason,
        );
    }
    Ok(())
}
