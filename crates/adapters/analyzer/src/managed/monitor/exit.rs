//! Words why an analyzer has exited. Its last output may quote traffic, and so only selects a fixed phrase.

use trawl_events::Location;
use trawl_supervisor::{Exit, Output};

use crate::logs::content_file;

/// Zeek ends a failed start with this summary, which names no cause.
const FAILED_START: &str = "errors occurred while";
/// Words in the last error, and the phrase for them.
const PHRASES: [(&str, &str); 9] = [
    (FAILED_START, "a script failed at the start"),
    ("No space left on device", "no space left on device"),
    ("Cannot allocate memory", "out of memory"),
    ("out of memory", "out of memory"),
    ("Too many open files", "too many open files"),
    ("Permission denied", "permission denied"),
    ("Operation not permitted", "operation not permitted"),
    ("problem with interface", "cannot read its feed"),
    ("internal error", "internal error"),
];

/// Continues "it ...". `has_file` tells whether the content has a file.
pub fn cause(exit: Exit, output: &Output, has_file: impl Fn(&str) -> bool) -> String {
    // Whatever it wrote before did not kill it.
    let Some(last) = output.errors.last().filter(|_| exit != Exit::Signal(9)) else {
        return exit.to_string();
    };
    let known = PHRASES.iter().find(|(words, _)| last.contains(words));
    let phrase = known.map(|(_, phrase)| format!(": {phrase}")).unwrap_or_default();
    let error = output.errors.iter().rfind(|line| !line.contains(FAILED_START));
    let place = error.and_then(|line| {
        let location = Location::parse(line.split_once("error in ")?.1)?;
        let file = content_file(&location).filter(|file| has_file(file))?;
        Some(format!(" in {file}, line {}", location.line))
    });
    format!(
        "{exit}{}{phrase}; see the log of its container or service",
        place.unwrap_or_default()
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cause_has_only_fixed_phrases_and_files_of_the_content() {
        let cases: [(&[&str], &str); 5] = [
            (&["error: error in decoding string alice:s3cr3t"], ""),
            (&["E: app-layer: s3cr3t"], ""),
            (&["error in /etc/zeek/current/s3cr3t, line 1: x"], ""),
            (
                &["safe_write error: 28 (No space left on device) s3cr3t"],
                ": no space left on device",
            ),
            (
                &[
                    "expression error in /etc/zeek/current/./a.zeek, line 3: no such index (t[s3cr3t])",
                    "fatal error: errors occurred while initializing",
                ],
                " in a.zeek, line 3: a script failed at the start",
            ),
        ];
        for (errors, expected) in cases {
            let output = Output {
                last_line: "s3cr3t".into(),
                errors: errors.iter().map(ToString::to_string).collect(),
            };
            let cause = |exit| cause(exit, &output, |file| file == "a.zeek");
            assert_eq!(
                cause(Exit::Code(1)),
                format!("exited with code 1{expected}; see the log of its container or service")
            );
            assert_eq!(cause(Exit::Signal(9)), Exit::Signal(9).to_string());
        }
    }
}
