//! Lists what a file holds and states, without any wording of the product, so that `diff -r` compares two builds.

use std::fs;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::Path;

use serde_json::{Value, json};

use crate::export::ExportedFile;
use crate::run::Report;

/// The fields of a manifest that say what its file holds and lacks.
const FIELDS: [&str; 14] = [
    "requestedFrom",
    "coveredFrom",
    "startedAt",
    "endedAt",
    "stopReason",
    "packetCount",
    "truncated",
    "truncatedPackets",
    "lossBalance",
    "disk",
    "archive",
    "context",
    "unauthenticated",
    "omissions",
];

/// One line for each element of a list, and for each field of an object that has a list.
fn push_lines(name: &str, value: &Value, lines: &mut Vec<String>) {
    match value {
        Value::Null => {}
        Value::Array(elements) => elements
            .iter()
            .for_each(|element| push_lines(name, element, lines)),
        Value::Object(fields) if fields.values().any(Value::is_array) => {
            for (field, value) in fields {
                push_lines(&format!("{name}.{field}"), value, lines);
            }
        }
        _ => lines.push(format!("{name} {value}\n")),
    }
}

pub fn listing(file: &ExportedFile) -> String {
    let (manifest, mut lines) = (json!(file.manifest), vec![]);
    for field in FIELDS {
        push_lines(field, &manifest[field], &mut lines);
    }
    for (stamp_ns, bytes) in &file.frames {
        let mut hasher = DefaultHasher::new();
        bytes.hash(&mut hasher);
        lines.push(format!(
            "frame {stamp_ns} {} {:016x}\n",
            bytes.len(),
            hasher.finish()
        ));
    }
    lines.concat()
}

/// The name and the listing of each file of a run.
pub fn listings(report: &Report) -> Vec<(String, String)> {
    let all = [&report.files, &report.files_with_context, &report.captures];
    Vec::from_iter(
        all.into_iter()
            .flatten()
            .map(|file| (file.name.clone(), listing(file))),
    )
}

pub fn write(directory: &Path, report: &Report) {
    fs::create_dir_all(directory).unwrap();
    for (name, text) in listings(report) {
        fs::write(directory.join(name + ".txt"), text).unwrap();
    }
}
