//! Configuration, command line and command socket of Suricata.

use std::io;
use std::path::Path;
use std::time::Duration;

use serde_json::{Value, json};
use trawl_content::ContentError;
use trawl_events::category::CATEGORIES;
use trawl_supervisor::{Output, connect_untrusted, receive, send};

use super::program::loadable;

const CONFIGURATION: &str = include_str!("../../config/suricata.yaml");
const YAML_HEADER: &str = "%YAML 1.1\n---\n";
const RULE_FILES: &str = "rule-files.yaml";
/// Suricata warns of each key of `reference` that it does not know. Observations do not use them.
const REFERENCE_KEYS: &str = "arachnids bid bugtraq cve mcafee md5 nessus secunia url";
const COMMAND_SOCKET: &str = ".suricata.sock";
/// Reloading a large rule set on a fraction of a CPU takes minutes.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(900);
/// What `suricata-update` writes.
pub const UPDATED_RULES: &str = "suricata.rules";

/// The files that Trawl generates for content with these `files`.
pub fn configuration(files: &[String], threads: u32) -> Result<Vec<(&'static str, String)>, ContentError> {
    let rules = files
        .iter()
        .filter(|file| file.ends_with(".rules"))
        .map(|file| loadable(file));
    let rules = json!(rules.collect::<Result<Vec<_>, _>>()?);
    let categories = CATEGORIES.iter().map(|c| {
        format!(
            "config classification: {},{},{}\n",
            c.short_name, c.description, c.severity
        )
    });
    Ok(vec![
        (
            "suricata.yaml",
            CONFIGURATION.replace("{threads}", &threads.to_string()),
        ),
        (RULE_FILES, format!("{YAML_HEADER}rule-files: {rules}\n")),
        ("site.yaml", format!("{YAML_HEADER}{{}}\n")),
        ("classification.config", categories.collect()),
        (
            "reference.config",
            REFERENCE_KEYS
                .split(' ')
                .map(|key| format!("config reference: {key} https://\n"))
                .collect(),
        ),
        ("threshold.config", String::new()),
    ])
}

/// Whether a change of this file takes a restart. For all others a reload is enough.
pub fn is_configuration(file: &Path) -> bool {
    file.extension().is_some_and(|extension| extension == "yaml") && file != Path::new(RULE_FILES)
}

pub fn run_arguments(config: &str, logs: &str, interface: &str) -> Vec<String> {
    let mut arguments = paths(config, logs);
    arguments.extend([
        format!("--set=unix-command.filename={logs}/{COMMAND_SOCKET}"),
        "--set=unix-command.enabled=yes".into(),
        "--set=stats.interval=2".into(),
        format!("--af-packet={interface}"),
    ]);
    arguments
}

pub fn check_arguments(config: &str) -> Vec<String> {
    [vec!["-T".into()], paths(config, ".")].concat()
}

pub fn dump_arguments(config: &str) -> Vec<String> {
    [vec!["--dump-config".into()], paths(config, ".")].concat()
}

/// Refuses settings, as `--dump-config` prints them, with which Suricata would run and the sensor read no alerts.
pub fn check_outputs(settings: &str) -> Result<(), String> {
    let settings: Vec<(&str, &str)> = settings
        .lines()
        .filter_map(|line| line.split_once(" = "))
        .collect();
    let is_readable = |output: &str| {
        let has = |key: &str, values: &[&str]| {
            let prefix = format!("{output}.eve-log.{key}");
            settings
                .iter()
                .any(|(key, value)| key.starts_with(&prefix) && values.contains(value))
        };
        let is_on = |key| has(key, &["yes", "true", "on", "1"]);
        is_on("enabled")
            && !is_on("threaded")
            && has("filename", &["eve.json"])
            && has("types.", &["alert"])
            && has("types.", &["stats"])
    };
    match settings.iter().any(|(output, kind)| *kind == "eve-log" && is_readable(output)) {
        true => Ok(()),
        false => Err("outputs must keep an enabled eve-log with filename eve.json and the types alert and stats; correct site.yaml".into()),
    }
}

/// These are arguments, so that the same files serve as staged and as current content.
fn paths(config: &str, logs: &str) -> Vec<String> {
    vec![
        "-c".into(),
        format!("{config}/suricata.yaml"),
        "-l".into(),
        logs.into(),
        format!("--set=default-rule-path={config}"),
        format!("--set=classification-file={config}/classification.config"),
        format!("--set=reference-config-file={config}/reference.config"),
        format!("--set=threshold-file={config}/threshold.config"),
    ]
}

/// Without `--fail`, or with a cache in its data directory, it succeeds although no source has answered.
pub fn update_command(arguments: &[String]) -> Vec<String> {
    let own = [
        "suricata-update",
        "--quiet",
        "--fail",
        "--no-test",
        "--no-reload",
        "--data-dir=data",
        "--output=.",
    ];
    own.map(String::from)
        .into_iter()
        .chain(arguments.iter().cloned())
        .collect()
}

/// The cause at the end of its last error, after the URL, which can contain a licence key.
pub fn update_error(output: &Output) -> String {
    let line = output.errors.last().unwrap_or(&output.last_line);
    let cause = line.rsplit_once("://").map_or(line.as_str(), |(_, rest)| {
        rest.split_once(' ').unwrap_or_default().1
    });
    format!("suricata-update: {cause}")
}

/// File and line of the first invalid rule. Most errors quote the rule, which is not for all who may read a status.
pub fn invalid_rule(errors: &[String]) -> Option<String> {
    const FROM_FILE: &str = "\" from file ";
    let at = errors.iter().position(|error| error.contains(FROM_FILE))?;
    let (file, line) = errors[at].rsplit_once(FROM_FILE)?.1.rsplit_once(" at line ")?;
    let cause = errors[..at].iter().find_map(|error| {
        let start = error
            .find("unknown rule keyword")
            .or_else(|| error.find("Variable \""))?;
        Some(format!(" ({})", error[start..].split('.').next()?))
    });
    Some(format!(
        "invalid rule in {file}, line {line}{}",
        cause.unwrap_or_default()
    ))
}

/// Sends a command to the socket in `logs`, and waits until it is done.
pub async fn command(logs: &Path, name: &str) -> io::Result<()> {
    let exchange = async {
        let mut socket = connect_untrusted(&logs.join(COMMAND_SOCKET)).await?;
        for message in [json!({"version": "0.2"}), json!({"command": name})] {
            send(&mut socket, &message).await?;
            if receive::<Value>(&mut socket).await?["return"] != "OK" {
                return Err(io::Error::other("refused"));
            }
        }
        Ok(())
    };
    tokio::time::timeout(COMMAND_TIMEOUT, exchange).await?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_quote_neither_rules_nor_urls() {
        let error = r#"E: detect: error parsing signature "alert ip secret" from file a.rules at line 3"#;
        assert_eq!(
            invalid_rule(&["bad secret".into(), error.into()]).unwrap(),
            "invalid rule in a.rules, line 3"
        );
        let typo = invalid_rule(&[
            "E: detect-parse: unknown rule keyword 'contnet'.".into(),
            error.into(),
        ]);
        assert!(typo.unwrap().ends_with("line 3 (unknown rule keyword 'contnet')"));
        let last_line =
            "<Error> -- Failed to fetch https://rules.example/secret/a.tar.gz: HTTP Error 403".into();
        assert_eq!(
            update_error(&Output {
                last_line,
                errors: Vec::new()
            }),
            "suricata-update: HTTP Error 403"
        );
    }
}
