//! Fields of JSON output, from the source that prints them: many commands need a cluster, a bucket or a daemon to run.
//!
//! The tables say where the output of a command is made. The fields are read from there.

use anyhow::{Result, ensure};

use crate::list::{self, Entries};
use crate::serde_types::Types;
use crate::source::{self, regex};

/// Output that is a serialized type: command with JSON path, file below `crates/`, type.
#[rustfmt::skip]
const TYPES: [(&str, &str, &str); 21] = [
    ("trawl-captured check ", "daemon/captured/src/commands/check.rs", "Report"),
    ("trawl-captured history find ", "daemon/captured/src/commands/history/find.rs", "Report"),
    ("trawl-captured history list []", "daemon/captured/src/commands/history/list.rs", "Row"),
    ("trawl-captured selftest ", "daemon/captured/src/commands/selftest/report.rs", "Report"),
    ("trawl-captured status ", "formats/control/src/client.rs", "DaemonStatus"),
    ("trawl-captured watch ", "daemon/captured/src/commands/view.rs", "Row"),
    ("trawl-gateway error ", "cluster/gateway/src/error.rs", "ErrorBody"),
    ("trawl-standalone status .instances[].problems[]", "node/standalone/src/views.rs", "ProblemEntry"),
    ("trawl-traffic send ", "daemon/traffic/src/cli/send.rs", "Report"),
    ("trawl-traffic verify ", "daemon/traffic/src/verify/report.rs", "Report"),
    // What trawl-standalone writes beside a capture, and the gateway serves.
    ("manifest ", "formats/artifact/src/manifest.rs", "Manifest"),
    ("notification ", "adapters/notify/src/format.rs", "WebhookBody"),
    ("annex ", "formats/artifact/src/annex.rs", "Annex"),
    ("trawlctl alerts --by-rule ", "formats/search/src/answer.rs", "RuleCount"),
    ("trawlctl audit list ", "adapters/audit/src/record.rs", "Record"),
    ("trawlctl doctor .checks[]", "trawlctl/client/src/doctor/check.rs", "Check"),
    ("trawlctl filter explain .expansion", "formats/filter/src/expansion.rs", "Expansion"),
    ("trawlctl lint .documents[]", "trawlctl/client/src/lint.rs", "DocumentReport"),
    ("trawlctl policy test ", "trawlctl/client/src/policy/dry_run.rs", "Finding"),
    // Without --id, `search` and `alerts` print observations, which have a list of their own.
    ("trawlctl search --id ", "formats/search/src/answer.rs", "Context"),
    ("trawlctl timeline ", "formats/search/src/timeline.rs", "HostTimeline"),
];

/// Output that is made by `json!({..})`: file below `crates/`, command, and the JSON path of each call in the file.
#[rustfmt::skip]
const LITERALS: [(&str, &str, &[&str]); 10] = [
    ("node/standalone/src/status.rs", "trawl-standalone status", &[""]),
    ("node/standalone/src/views.rs", "trawl-standalone status", &[".instances[]"]),
    ("trawlctl/view/src/report.rs", "trawlctl capture view", &[".flows[]", ".protocols[]", "", ".compressed", ".verdict", ".packetComments[]", ".linkTypes[]", ".timeline"]),
    ("trawlctl/client/src/audit.rs", "trawlctl audit verify", &["(file) ", "(bucket) .findings[]", "(bucket) "]),
    ("trawlctl/client/src/doctor.rs", "trawlctl doctor", &[""]),
    ("trawlctl/src/filter/explain.rs", "trawlctl filter explain", &[""]),
    ("trawlctl/src/filter/test.rs", "trawlctl filter test", &["", ".shown[].tests[]", ".shown[]"]),
    ("trawlctl/client/src/lint.rs", "trawlctl lint", &[""]),
    ("trawlctl/client/src/output.rs", "trawlctl KIND list", &[""]),
    ("trawlctl/client/src/verify.rs", "trawlctl capture verify", &[""]),
];

/// The fields of all outputs in the tables.
pub fn entries() -> Result<Entries> {
    let mut types = Types::load("Serialize")?;
    for (path, file, name) in TYPES {
        types.add(path, &format!("crates/{file}"), name)?;
    }
    let mut entries = types.entries;
    for (file, command, paths) in LITERALS {
        let code = source::rust(&format!("crates/{file}"))?;
        let calls: Vec<_> = code.match_indices("json!({").map(|(at, _)| &code[at..]).collect();
        ensure!(
            calls.len() == paths.len(),
            "{file} has {} calls of json!; give each its path in LITERALS",
            calls.len()
        );
        for (call, path) in calls.into_iter().zip(paths) {
            entries.extend(
                keys(call)
                    .iter()
                    .map(|key| format!("{command} {path}{key}: field")),
            );
        }
    }
    Ok(entries)
}

/// The paths of the keys of the `json!` call that `code` begins with, without those of calls inside it.
fn keys(code: &str) -> Vec<String> {
    let token = regex(r#""(\w+)":\s*(\{)?|"(?:[^"\\]|\\.)*"|[{}]"#);
    // For each open brace, the path of its object; `None` for a block of Rust.
    let mut open = Vec::<Option<String>>::new();
    let mut keys = Vec::new();
    for token in token.captures_iter(code) {
        match (token.get(1), &token[0]) {
            (Some(name), _) => {
                let key = open
                    .last()
                    .and_then(Option::as_ref)
                    .map(|path| format!("{path}.{}", name.as_str()));
                keys.extend(key.clone());
                open.extend(token.get(2).map(|_| key));
            }
            (_, "{") => open.push(open.is_empty().then(String::new)),
            (_, "}") if open.len() == 1 => break,
            (_, "}") => open.truncate(open.len() - 1),
            _ => {}
        }
    }
    keys
}

#[test]
fn every_command_with_json_output_has_recorded_fields() -> Result<()> {
    // These print resources or observations, which have their own lists, or are former names of commands in the tables.
    let listed_elsewhere = regex(
        r"^trawlctl (alerts|capture (analyze|create)|(capture|tap|policy|mirror) (list|describe))$|^trawl-testbed (traffic|verify)$",
    );
    let fields = entries()?;
    let mut commands = 0;
    for entry in list::read("commands")? {
        let command = [" --json: flag", " --output: value json"]
            .iter()
            .find_map(|flag| entry.strip_suffix(flag));
        if let Some(command) = command.filter(|command| !listed_elsewhere.is_match(command)) {
            commands += 1;
            ensure!(
                fields
                    .iter()
                    .any(|field| field.starts_with(&format!("{command} "))),
                "{command} prints JSON; add its source to TYPES or LITERALS"
            );
        }
    }
    ensure!(commands > 0, "found no command with JSON output");
    Ok(())
}
