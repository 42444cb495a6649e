//! Blocks of commands are valid shell, and the scripts and files of the repository that examples name exist.

use std::process::Command;

use anyhow::{Result, ensure};

use crate::manual::{self, Example, INLINE, assert_refused, check_all};
use crate::{shell, source};

const DIRECTORIES: [&str; 6] = ["crates/", "deploy/", "dev/", "docs/", "images/", "vm-tests/"];

fn check_syntax(example: &Example) -> Result<usize> {
    if example.language != "sh" {
        return Ok(0);
    }
    let output = Command::new("bash").args(["-n", "-c", &example.text]).output()?;
    ensure!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(1)
}

/// Whether the word is a path into the repository, without a placeholder or a pattern.
fn is_path(word: &str) -> bool {
    let is_plain = word
        .chars()
        .all(|c| c.is_lowercase() || c.is_numeric() || "/._-@".contains(c));
    is_plain && DIRECTORIES.iter().any(|directory| word.starts_with(directory))
}

fn check_paths(example: &Example) -> Result<usize> {
    shell::check_commands(example, |words| {
        for path in words.iter().filter(|word| is_path(word)) {
            // The reader writes `trawl.yaml` from `trawl.example.yaml`.
            let candidates = [path.clone(), path.replace(".yaml", ".example.yaml")];
            let exists = candidates.iter().any(|path| source::root().join(path).exists());
            ensure!(exists, "{path} not found");
        }
        if is_path(&words[0]) && words.len() > 1 {
            check_arguments(&words[0], &words[1..])?;
        }
        Ok(words.iter().any(|word| is_path(word)))
    })
}

/// The script has the long flags, and the words before them, somewhere in its text. An area has a file instead.
fn check_arguments(script: &str, arguments: &[String]) -> Result<()> {
    // `dev/demo cluster` hands its flags to `dev/demo-cluster`.
    let delegate = source::read(format!("{script}-{}", arguments[0])).unwrap_or_default();
    let text = source::read(script)? + &delegate;
    let is_letter = |c: char| c.is_lowercase() || c == '-';
    let subcommands = arguments
        .iter()
        .take_while(|word| !word.contains(['.', '/']) && !word.starts_with('-'));
    let flags = arguments
        .iter()
        .filter(|word| word.starts_with("--") && *word != "--help");
    for word in subcommands
        .chain(flags)
        .filter(|word| word.chars().all(is_letter))
    {
        let is_known = text.split(|c| !is_letter(c)).any(|known| known == word);
        let is_area = matches!(script, "dev/test" | "dev/packages")
            && source::root().join(format!("dev/areas/{word}.sh")).exists();
        ensure!(is_known || is_area, "{script} has no {word}");
    }
    Ok(())
}

#[test]
fn blocks_of_commands_are_valid_shell() {
    check_all(&manual::examples(), 90, check_syntax);
    assert_refused(
        check_syntax,
        "sh",
        "for user in a b; do echo $user",
        "syntax error",
    );
}

#[test]
fn scripts_and_files_in_examples_exist() {
    check_all(&manual::examples(), 100, check_paths);
    assert_refused(
        check_paths,
        "sh",
        "kubectl apply -k deploy/overlays/gcs",
        "not found",
    );
    assert_refused(check_paths, INLINE, "dev/test kernels", "has no kernels");
    assert_refused(check_paths, "sh", "dev/release --output DIR", "has no --output");
}
