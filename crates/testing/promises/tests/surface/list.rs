//! The recorded lists: reading, comparing and adding to them.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::{env, fs};

use anyhow::{Result, bail, ensure};

use crate::source;

/// Lines of the form `subject: fact`. Each has one fact, so that an addition changes no line.
pub type Entries = BTreeSet<String>;

const RECORD: &str = "TRAWL_RECORD_SURFACE=1 cargo test --workspace --test surface";

fn path(kind: &str) -> PathBuf {
    source::root().join(format!(
        "crates/testing/promises/tests/surface/recorded/{kind}.txt"
    ))
}

/// The recorded entries of a kind.
pub fn read(kind: &str) -> Result<Entries> {
    Ok(source::read(path(kind))?.lines().map(str::to_owned).collect())
}

/// The entry for all that a subject requires. It is one line, so that a new requirement is a change and not an addition.
pub fn requires<'a>(subject: &str, names: impl IntoIterator<Item = &'a str>) -> String {
    let names = Vec::from_iter(BTreeSet::from_iter(names));
    match names[..] {
        [] => format!("{subject}: requires nothing"),
        _ => format!("{subject}: requires {}", names.join(" ")),
    }
}

/// Fails unless `found` is the recorded list. With `TRAWL_RECORD_SURFACE`, it adds new entries if none is gone.
pub fn check(kind: &str, found: Entries) -> Result<()> {
    let is_recording = env::var_os("TRAWL_RECORD_SURFACE").is_some();
    if let Some(text) = compare(kind, &read(kind)?, &found, is_recording)? {
        fs::write(path(kind), text)?;
    }
    Ok(())
}

/// The new text of the list, if there is something to record.
fn compare(kind: &str, recorded: &Entries, found: &Entries, is_recording: bool) -> Result<Option<String>> {
    ensure!(
        !found.is_empty(),
        "found no entry for {kind}.txt; mend its extractor"
    );
    let lines = |sign: char, of: &Entries, without: &Entries| -> String {
        of.difference(without)
            .map(|entry| format!("  {sign} {entry}\n"))
            .collect()
    };
    let (gone, new) = (lines('-', recorded, found), lines('+', found, recorded));
    if !gone.is_empty() {
        bail!(
            "entries of {kind}.txt are gone or have changed:\n{gone}{new}\
             Restore them, or keep the old name as an alias: docs/reference/compatibility.md"
        );
    }
    if new.is_empty() {
        return Ok(None);
    }
    ensure!(
        is_recording,
        "entries are not yet in {kind}.txt:\n{new}Record them with `{RECORD}`"
    );
    Ok(Some(found.iter().map(|entry| format!("{entry}\n")).collect()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn outcome(recorded: &[&str], found: &[&str], is_recording: bool) -> Result<Option<String>, String> {
        let entries = |lines: &[&str]| lines.iter().map(|line| (*line).to_owned()).collect();
        compare("kind", &entries(recorded), &entries(found), is_recording).map_err(|error| error.to_string())
    }

    #[test]
    fn recording_cannot_hide_a_removal_or_a_change() {
        for is_recording in [false, true] {
            for found in [&["a: flag"][..], &["a: flag", "b: default 2"]] {
                let error = outcome(&["a: flag", "b: default 1"], found, is_recording).unwrap_err();
                assert!(error.contains("- b: default 1"), "{error}");
            }
        }
    }

    #[test]
    fn a_new_entry_fails_until_it_is_recorded() {
        let error = outcome(&["b"], &["a", "b"], false).unwrap_err();
        assert!(error.contains("+ a") && error.contains(RECORD), "{error}");
        assert_eq!(outcome(&["b"], &["a", "b"], true), Ok(Some("a\nb\n".into())));
        assert_eq!(outcome(&["a", "b"], &["a", "b"], false), Ok(None));
    }

    #[test]
    fn an_extractor_that_finds_nothing_fails() {
        assert!(outcome(&[], &[], true).unwrap_err().contains("found no entry"));
    }
}
