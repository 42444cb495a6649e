//! No line that was released leaves the recorded lists, not even together with the code that it describes.

use std::fs;

use anyhow::{Result, ensure};
use sha2::{Digest, Sha256};

use crate::list::{self, Entries};
use crate::source;

/// The newest release. `released/` has its lists, which continue those of the releases before it.
const RELEASE: &str = "d7bf8c57";
/// What `cat released/*.txt | sha256sum` prints in the locale C. It changes only with [`RELEASE`].
const SHA256: &str = "1c0735c6700825857c8912a2fe34fa4ad55ecb864e7e3bf3f0678aa71c87e299";
/// Released lines on which no user can depend, each below a comment with the reason.
const WITHDRAWN: &[&str] = &[];

/// The name and the text of each released list, in the order of the file names.
fn released_lists() -> Result<Vec<(String, String)>> {
    let directory = source::root().join("crates/testing/promises/tests/surface/released");
    let mut lists = Vec::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        lists.push((
            entry.file_name().display().to_string(),
            source::read(entry.path())?,
        ));
    }
    lists.sort();
    Ok(lists)
}

fn dropped<'a>(released: &'a str, recorded: &Entries, withdrawn: &[&str]) -> Vec<&'a str> {
    let is_dropped = |line: &&str| !recorded.contains(*line) && !withdrawn.contains(line);
    released.lines().filter(is_dropped).collect()
}

#[test]
fn every_released_line_is_still_recorded() -> Result<()> {
    for (name, text) in released_lists()? {
        let dropped = dropped(&text, &list::read(name.trim_end_matches(".txt"))?, WITHDRAWN);
        ensure!(
            dropped.is_empty(),
            "recorded/{name} has lost lines that {RELEASE} has released:\n  {}\n\
             Restore them: docs/contributing/surface.md",
            dropped.join("\n  ")
        );
    }
    Ok(())
}

#[test]
fn released_lists_are_unchanged() -> Result<()> {
    let all = String::from_iter(released_lists()?.into_iter().map(|(_, text)| text));
    ensure!(
        trawl_text::hex(&Sha256::digest(all)) == SHA256,
        "the files in released/ differ from the lists of {RELEASE}; restore them"
    );
    Ok(())
}

#[test]
fn only_a_withdrawn_line_may_be_missing() {
    let recorded = Entries::from(["a".into(), "new".into()]);
    assert_eq!(dropped("a\nb\nc\n", &recorded, &["c"]), ["b"]);
}
