//! Configuration and command line of Suricata.

pub mod eviction;
pub mod memory;
pub mod rule_ids;
pub mod site;
pub mod socket;
pub mod updated;

use std::path::Path;

use semver::Version;
use serde_json::json;
use trawl_config::pods::AnalyzerSpec;
use trawl_content::ContentError;
use trawl_content::rules::CheckLog;
use trawl_events::{PROTOCOL_LOGS, category, references};
use trawl_supervisor::Output;

use super::program::{GeneratedFile, loadable};
use crate::settings::{self, YAML_HEADER};

const RULE_FILES: &str = "rule-files.yaml";
/// The networks of the tap. Suricata reads it after all other files, and again when it reloads its rules.
const NETWORKS: &str = "trawl-networks.yaml";
const THRESHOLDS: &str = "threshold.config";
/// The rules that are disabled unless the content replaces this file.
const DISABLED_SIDS: &str = "disabled-sids.txt";
/// What [`logged_check_arguments`] and [`analysis_arguments`] make Suricata write.
pub const CHECK_LOG: &str = "check.log";
pub const ANALYSIS_REPORT: &str = "rules_fast_pattern.txt";
/// The EVE types that Suricata 7 and 8 both have, for `extraLogs: ["*"]`. `files` writes the type `fileinfo`.
const WILDCARD_EVE_TYPES: &str = "http dns tls files smtp ftp rdp nfs smb tftp ike dcerpc krb5 snmp rfb sip quic dhcp ssh mqtt http2 dnp3 modbus flow";
/// What `suricata-update` writes.
pub const UPDATED_RULES: &str = "suricata.rules";

/// The names in the `types` of an eve-log that write an entry of `extraLogs`. The first is required.
fn eve_types(log: &str) -> &str {
    match log {
        "*" => WILDCARD_EVE_TYPES,
        "fileinfo" => "files",
        "ftp_data" => "ftp",
        "http" => "http http2",
        "bittorrent_dht" => "bittorrent-dht",
        other => other,
    }
}

/// The generated `suricata.yaml`.
pub fn main_configuration(spec: &AnalyzerSpec) -> String {
    let extra_logs = spec.extra_logs.iter().flatten().map(String::as_str);
    let names = extra_logs
        .chain(PROTOCOL_LOGS.into_iter().filter(|_| spec.logs_protocols))
        .flat_map(|log| eve_types(log).split(' '));
    let types: std::collections::BTreeSet<_> = names
        .filter(|name| !["alert", "anomaly", "stats"].contains(name))
        .collect();
    settings::suricata(spec.threads, memory::caps(spec.memory_bytes, spec.threads), types)
}

/// Whether a configuration file has this word outside its comments.
pub fn mentions(text: &str, word: &str) -> bool {
    text.lines().any(|line| {
        line.split('#')
            .next()
            .is_some_and(|setting| setting.contains(word))
    })
}

/// The types of the protocol records that the `outputs` of this configuration file do not name.
pub fn unlisted_protocol_types(text: &str) -> Vec<&'static str> {
    let settings = text.lines().filter_map(|line| line.split('#').next());
    let mut from_outputs = settings.skip_while(|line| !line.starts_with("outputs:"));
    let Some(first) = from_outputs.next() else {
        return Vec::new();
    };
    let outputs = from_outputs.take_while(|line| !line.starts_with(char::is_alphabetic));
    let words = outputs
        .chain([first])
        .flat_map(|line| line.split(|c: char| !c.is_alphanumeric() && c != '-'));
    let words = Vec::from_iter(words);
    let types = PROTOCOL_LOGS
        .iter()
        .filter_map(|log| eve_types(log).split(' ').next());
    types.filter(|name| !words.contains(name)).collect()
}

/// The files that Trawl generates for content with these `files`.
pub fn configuration(files: &[String], spec: &AnalyzerSpec) -> Result<Vec<GeneratedFile>, ContentError> {
    let rules = files
        .iter()
        .filter(|file| file.ends_with(".rules"))
        .map(|file| loadable(file));
    let rules = json!(rules.collect::<Result<Vec<_>, _>>()?);
    Ok(vec![
        GeneratedFile::new("suricata.yaml", main_configuration(spec)),
        GeneratedFile::new(RULE_FILES, format!("{YAML_HEADER}rule-files: {rules}\n")),
        GeneratedFile::new("site.yaml", format!("{YAML_HEADER}{{}}\n")),
        GeneratedFile::new("classification.config", category::configuration()),
        GeneratedFile::new("reference.config", references::configuration()),
        GeneratedFile::new(THRESHOLDS, String::new()),
        GeneratedFile::new(
            DISABLED_SIDS,
            include_str!("../../config/disabled-sids.txt").into(),
        ),
    ])
}

/// Whether a change of this file takes a restart. For all others a reload is enough.
pub fn is_configuration(file: &Path) -> bool {
    file.extension().is_some_and(|extension| extension == "yaml")
        && ![RULE_FILES, NETWORKS].map(Path::new).contains(&file)
}

/// Without the interface of a veth feed it reads rings.
pub fn run_arguments(config: &str, logs: &str, veth: Option<&str>, threads: u32) -> Vec<String> {
    let mut arguments = paths(config, logs);
    arguments.extend([
        format!("--set=unix-command.filename={logs}/{}", socket::NAME),
        "--set=unix-command.enabled=yes".into(),
        "--set=stats.interval=2".into(),
    ]);
    match veth {
        Some(interface) => arguments.push(format!("--af-packet={interface}")),
        None => {
            let cpus = std::thread::available_parallelism().map_or(1, |cpus| cpus.get() as u32);
            arguments.extend([
                // It cannot ask this interface for its MTU. This is a mirror interface's longest frame, with two tags.
                "--set=default-packet-size=1664".into(),
                // Otherwise it starts no more threads than the node has CPUs, and leaves rings unread.
                format!("--set=threading.detect-thread-ratio={}", threads.div_ceil(cpus)),
                format!("--pcap={}", trawl_feed::INTERFACE),
            ]);
        }
    }
    arguments
}

/// Lets a load use the patterns that the check has compiled. The cache takes memory, so only versions that are known to prune
/// it get one. It is in the supervisor's scratch directory, which a new container empties.
pub fn cache_arguments(version: Option<&str>, scratch: &Path) -> Vec<String> {
    let version = version.and_then(|version| Version::parse(version).ok());
    if version < Some(Version::new(8, 0, 9)) {
        return Vec::new();
    }
    // Patterns in use are kept at any age.
    [
        "=yes".into(),
        format!("-path={}/patterns", scratch.display()),
        "-max-age=1s".into(),
    ]
    .map(|setting| format!("--set=detect.sgh-mpm-caching{setting}"))
    .into()
}

pub fn check_arguments(config: &str) -> Vec<String> {
    [vec!["-T".into()], check_paths(config)].concat()
}

/// Also writes a log for [`CheckLog`], whatever the content says about logging.
pub fn logged_check_arguments(config: &str) -> Vec<String> {
    let settings = [
        "=file".to_owned(),
        format!(".file.filename={CHECK_LOG}"),
        ".file.level=config".into(),
        format!(".file.format={}", CheckLog::FORMAT),
    ];
    let settings = settings.map(|setting| format!("--set=logging.outputs.99{setting}"));
    [check_arguments(config), settings.into()].concat()
}

/// Only parses the rules, and reports the place of each that is not loaded, also where the log does not.
pub fn analysis_arguments(config: &str) -> Vec<String> {
    let own = [
        "--engine-analysis",
        // Suricata 7 crashes unless both are on.
        "--set=engine-analysis.rules=yes",
        "--set=engine-analysis.rules-fast-pattern=yes",
        // This file is loaded last, and its absence ends Suricata before it compiles the rules.
        "--init-errors-fatal",
        "-s",
        "end-of-analysis",
    ];
    [own.map(String::from).into(), check_paths(config)].concat()
}

pub fn dump_arguments(config: &str) -> Vec<String> {
    [vec!["--dump-config".into()], check_paths(config)].concat()
}

/// Refuses settings, as `--dump-config` prints them, with which Suricata would run and the sensor read no alerts, or none
/// of a log that the tap names.
pub fn check_outputs(settings: &str, extra_logs: &[String]) -> Result<(), String> {
    let settings: Vec<(&str, &str)> = settings
        .lines()
        .filter_map(|line| line.split_once(" = "))
        .collect();
    let has = |output: &str, key: &str, values: &[&str]| {
        let prefix = format!("{output}.eve-log.{key}");
        settings
            .iter()
            .any(|(key, value)| key.starts_with(&prefix) && values.contains(value))
    };
    let is_readable = |output: &str| {
        let is_on = |key| has(output, key, &["yes", "true", "on", "1"]);
        is_on("enabled")
            && !is_on("threaded")
            && has(output, "filename", &["eve.json"])
            && has(output, "types.", &["alert"])
            && has(output, "types.", &["stats"])
    };
    let (output, _) = settings
        .iter()
        .find(|(output, kind)| *kind == "eve-log" && is_readable(output))
        .ok_or("outputs must keep an enabled eve-log with filename eve.json and the types alert and stats; correct site.yaml")?;
    let mut named = extra_logs
        .iter()
        .filter(|log| *log != "*")
        .filter_map(|log| eve_types(log).split(' ').next());
    match named.find(|name| !has(output, "types.", &[name])) {
        Some(name) => Err(format!(
            "the eve-log of site.yaml lacks the type {name}, which extraLogs asks for; add it there"
        )),
        None => Ok(()),
    }
}

pub(super) fn check_paths(config: &str) -> Vec<String> {
    paths(config, ".")
}

/// These are arguments, so that the same files serve as staged and as current content.
fn paths(config: &str, logs: &str) -> Vec<String> {
    vec![
        "-c".into(),
        format!("{config}/suricata.yaml"),
        "--include".into(),
        format!("{config}/{NETWORKS}"),
        "-l".into(),
        logs.into(),
        format!("--set=default-rule-path={config}"),
        format!("--set=classification-file={config}/classification.config"),
        format!("--set=reference-config-file={config}/reference.config"),
        format!("--set=threshold-file={config}/{THRESHOLDS}"),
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
        // With a configuration it silently disables rules for unknown variables and protocols, until the next download.
        // The check skips the same rules, names them, and loads them as soon as the settings allow it.
        "--suricata-conf=none",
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

/// What to do about an EVE type that this version of Suricata lacks, or whose protocol is disabled.
pub fn missing_eve_type(errors: &[String]) -> Option<String> {
    let (_, name) = errors
        .iter()
        .find_map(|error| error.split_once("No output module named eve-log."))?;
    Some(format!(
        "this Suricata cannot write the EVE type {}; remove it from extraLogs, or enable its protocol in site.yaml",
        trawl_api::clean(name, 64)
    ))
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn generated_configuration_has_the_default_networks_and_the_chosen_types() {
        use trawl_config::analyzers::AnalyzerSettings;
        use trawl_config::pods::Analyzer::Suricata;
        let mut spec = AnalyzerSpec::new(Suricata, AnalyzerSettings::new(Suricata));
        spec.extra_logs = Some(["ssh", "alert", "fileinfo", "http"].map(String::from).into());
        let text = main_configuration(&spec);
        assert!(text.contains(&format!(
            "HOME_NET: \"[{}]\"",
            settings::DEFAULT_HOME_NETWORKS.join(",")
        )));
        assert!(
            text.contains("- stats\n        - files: {force-hash: [sha256]}\n        - http: {extended: yes}\n        - \"http2\"\n        - \"ssh\"\nlogging"),
            "{text}"
        );
        assert!(mentions(&text, "af-packet") && !mentions("a: 1 # af-packet", "af-packet"));
    }

    #[test]
    fn protocol_logs_are_configured_once_beside_the_named_ones() {
        use trawl_config::analyzers::AnalyzerSettings;
        use trawl_config::pods::Analyzer::Suricata;
        let mut spec = AnalyzerSpec::new(Suricata, AnalyzerSettings::new(Suricata));
        assert_eq!(unlisted_protocol_types(&main_configuration(&spec)).len(), 6);
        (spec.logs_protocols, spec.extra_logs) = (true, Some(vec!["dns".into(), "ssh".into()]));
        let text = main_configuration(&spec);
        assert_eq!(unlisted_protocol_types(&text), [""; 0]);
        for type_ in ["- dhcp: {extended: yes}", "- \"dns\"", "- \"flow\"", "- \"ssh\""] {
            assert_eq!(text.matches(type_).count(), 1, "{type_}");
        }
    }

    #[test]
    fn only_own_outputs_can_lack_protocol_types() {
        assert_eq!(unlisted_protocol_types("flow: {memcap: 1gb}"), [""; 0]);
        let own = "outputs:\n- eve-log:\n    types: [alert, dhcp, dns, files, {http: {}}] # tls\n- tls-store: {}\nflow: {}";
        assert_eq!(unlisted_protocol_types(own), ["flow", "tls"]);
    }

    #[test]
    fn outputs_of_the_content_must_have_the_logs_that_the_tap_names() {
        let settings = "outputs.0 = eve-log
outputs.0.eve-log.enabled = yes
outputs.0.eve-log.filename = eve.json
outputs.0.eve-log.types.0 = alert
outputs.0.eve-log.types.1 = stats
outputs.0.eve-log.types.2 = files";
        let check = |log: &str| check_outputs(settings, &[log.into()]);
        assert_eq!((check("fileinfo"), check("*")), (Ok(()), Ok(())));
        assert!(check("ssh").unwrap_err().contains("lacks the type ssh"));
    }

    #[test]
    fn eve_type_that_suricata_lacks_is_traced_to_the_tap() {
        let advice = missing_eve_type(&["E: runmodes: No output module named eve-log.pgsql".into()]);
        assert!(advice.unwrap().contains("type pgsql; remove it from extraLogs"));
        assert_eq!(missing_eve_type(&["E: detect: other".into()]), None);
    }

    #[test]
    fn only_versions_that_prune_their_patterns_cache_them() {
        let caches = |version| !cache_arguments(Some(version), "/tmp".as_ref()).is_empty();
        assert_eq!(["", "7.0.10", "8.0.3"].map(caches), [false; 3]);
        assert_eq!(["8.0.9", "8.0.10", "9.0.0-dev"].map(caches), [true; 3]);
    }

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
