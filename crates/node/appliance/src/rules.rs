//! Rules from a file, for a sensor without the internet.

use std::fs::{self, Permissions};
use std::io::{Read, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use trawl_content::layer::{LayerWriter, is_archive};
use trawl_content::rules::Index;
use trawl_content::tree;

use crate::configuration::site::RuleSource;
use crate::settings::Settings;
use crate::{applied, files};

pub const DIRECTORY: &str = "/var/lib/trawl/rules";

/// The default of `content.maxMiB`, above which a sensor would refuse them.
const MAX_BYTES: u64 = 256 << 20;
const MAX_WARNINGS: usize = 20;
const ACTIONS: [&str; 4] = ["alert", "drop", "pass", "reject"];

pub fn run(settings: &Settings, file: &Path) -> Result<()> {
    let count = replace(files::open(file)?, Path::new(DIRECTORY)).context("the rules are unchanged")?;
    println!("{DIRECTORY} has {count} rules now");
    for warning in warnings(Path::new(DIRECTORY))? {
        eprintln!("warning: {warning}");
    }
    let source = applied::configuration(settings).and_then(|file| Some(file.ok()?.rules?.source));
    match (settings.is_embedded(), source) {
        (true, Some(RuleSource::File)) => println!("Suricata checks and loads them within five minutes"),
        (true, _) => {
            println!("to use them, put \"rules\": {{\"source\": \"file\"}} into trawl.json, and reboot");
        }
        (false, _) => {
            println!("they are used if analyzers.suricata.upstream of the installation names that directory");
        }
    }
    Ok(())
}

/// Replaces the files of `directory`, which pods have mounted, by those of an archive or by one file. Returns how many
/// rules they have.
fn replace(input: impl Read, directory: &Path) -> Result<usize> {
    let mut bytes = Vec::new();
    input
        .take(MAX_BYTES + 1)
        .read_to_end(&mut bytes)
        .context("cannot read the file")?;
    fs::create_dir_all(directory)?;
    let staged = tempfile::Builder::new().prefix(".new").tempdir_in(directory)?;
    let mut layer = LayerWriter::new(staged.path(), MAX_BYTES);
    if is_archive(&bytes) {
        layer.unpack(&bytes[..])?;
    } else {
        layer
            .create(Path::new("local.rules"), bytes.len() as u64)?
            .write_all(&bytes)?;
    }
    let new = tree::files(staged.path())?;
    let count = count_rules(staged.path(), &new)?;
    ensure!(
        count > 0,
        "the file has no rules; give a file of Suricata rules, or a tar or tar.gz with *.rules in it"
    );

    rustix::fs::sync();
    for old in tree::files(directory)?.iter().filter(|old| !new.contains(old)) {
        files::remove(&directory.join(old))?;
    }
    for name in &new {
        let path = directory.join(name);
        if path.is_dir() {
            files::remove(&path)?;
        }
        files::rename(&staged.path().join(name), &path)?;
        // The sensor is another user.
        for made in path.ancestors().take_while(|made| made.starts_with(directory)) {
            fs::set_permissions(
                made,
                Permissions::from_mode(if made == path { 0o644 } else { 0o755 }),
            )?;
        }
    }
    rustix::fs::sync();
    Ok(count)
}

/// Names the rules that Suricata skips because of their form, such as indented ones.
fn warnings(directory: &Path) -> Result<Vec<String>> {
    let skipped = Index::read(directory)
        .context("cannot read the new rules")?
        .skipped();
    let named = skipped
        .iter()
        .take(MAX_WARNINGS)
        .map(|rule| format!("Suricata will skip {rule}"));
    let rest =
        (skipped.len() > MAX_WARNINGS).then(|| format!("Suricata will skip {} rules in all", skipped.len()));
    Ok(named.chain(rest).collect())
}

fn count_rules(root: &Path, names: &[PathBuf]) -> Result<usize> {
    let is_rule = |line: &&str| {
        ACTIONS.iter().any(|action| line.trim_start().starts_with(action)) && line.contains('(')
    };
    let names = names
        .iter()
        .filter(|name| name.extension().is_some_and(|extension| extension == "rules"));
    names
        .map(|name| {
            Ok(String::from_utf8_lossy(&fs::read(root.join(name))?)
                .lines()
                .filter(is_rule)
                .count())
        })
        .sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    const RULE: &str = "alert ip any any -> any any (msg:\"a\"; sid:1;)\n";

    fn archive(names: &[&str]) -> Vec<u8> {
        let mut archive = tar::Builder::new(Vec::new());
        for name in names {
            let mut header = tar::Header::new_ustar();
            header.set_size(RULE.len() as u64);
            archive.append_data(&mut header, name, RULE.as_bytes()).unwrap();
        }
        archive.into_inner().unwrap()
    }

    #[test]
    fn warns_of_indented_rules() {
        let directory = tempfile::tempdir().unwrap();
        let with_indented = |count| {
            let text = format!("{RULE}{}", format!("  {RULE}").repeat(count));
            replace(text.as_bytes(), directory.path()).unwrap();
            warnings(directory.path()).unwrap()
        };
        assert_eq!(with_indented(0), [""; 0]);
        assert_eq!(
            with_indented(1),
            ["Suricata will skip sid 1 in local.rules line 2 (indented)"]
        );
        assert_eq!(
            with_indented(50)[MAX_WARNINGS..],
            ["Suricata will skip 50 rules in all"]
        );
    }

    #[test]
    fn new_rules_replace_the_old_ones_and_bad_input_keeps_them() {
        let directory = tempfile::tempdir().unwrap();
        let listed = || tree::files(directory.path()).unwrap();
        assert_eq!(
            replace(format!("# {RULE}{RULE}").as_bytes(), directory.path()).unwrap(),
            1
        );
        let two = archive(&["rules/a.rules", "rules/b.rules", "LICENSE"]);
        assert_eq!(replace(&two[..], directory.path()).unwrap(), 2);
        let wanted = ["LICENSE", "rules/a.rules", "rules/b.rules"].map(PathBuf::from);
        assert_eq!(listed(), wanted);

        for (input, words) in [
            (&b""[..], "has no rules"),
            (b"<html>403</html>", "has no rules"),
            (&archive(&["a.txt"]), "has no rules"),
            (&two[..520], "truncated"),
            (b"\x1f\x8bbroken", "not a valid tar"),
        ] {
            let error = replace(input, directory.path()).unwrap_err().to_string();
            assert!(error.contains(words), "{words}: {error}");
            assert_eq!(listed(), wanted);
            assert_eq!(files::entries(directory.path()).unwrap().len(), 2);
        }
    }
}
