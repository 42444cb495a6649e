//! Finds the rules that Suricata does not load, so that they cost no other rule and are named to the user.
//!
//! `suricata -T` fails on one invalid rule, and passes over others without a word. An [`Index`] therefore lists every rule
//! of the content, and accounts for each with the [`CheckLog`] of Suricata. Refused rules become comments, so the running
//! Suricata gets exactly the files that have passed the check.

mod index;
mod log;
mod summary;
#[cfg(test)]
mod tests;
mod text;

use std::collections::{BTreeMap, HashSet};
use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read, Write};
use std::path::Path;

use serde::{Deserialize, Serialize};
use trawl_util::{Flush, replace_file_with};

use crate::tree;
pub use index::Index;
pub use log::CheckLog;
pub use summary::summary;
pub use text::{Rule, filter, signature_id};

/// Stands for the rules that `suricata-update` could not parse, with an indented line for each.
pub const DROPPED_FILE: &str = "suricata-update-dropped.rules";

/// A rule of the content that Suricata does not load.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SkippedRule {
    pub file: String,
    /// Its first line.
    pub line: u32,
    pub sid: Option<u32>,
    /// Quotes at most the name of a keyword or a variable: rules are not for all who may read a status.
    pub cause: String,
    /// Whether it was turned into a comment, because it fails the check.
    pub is_refused: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Cause {
    /// With what is wrong.
    Invalid(String),
    /// Its addresses exclude each other, with the networks of this tap.
    NoAddresses,
    NoSid,
    Duplicate,
    /// Suricata has not said why, and its check has failed.
    Refused,
    /// Suricata passes over it, for this reason.
    Ignored(&'static str),
}

impl Cause {
    fn is_refusal(&self) -> bool {
        !matches!(self, Self::Ignored(_))
    }

    fn text(&self) -> &str {
        match self {
            Self::Invalid(text) => text,
            Self::NoAddresses => "negates all addresses",
            Self::NoSid => "no sid",
            Self::Duplicate => "duplicate sid",
            Self::Refused => "invalid",
            Self::Ignored(text) => text,
        }
    }
}

/// The files with rules: `*.rules`, and others that begin with a rule.
///
/// # Errors
/// A file cannot be read.
pub fn files(directory: &Path) -> io::Result<Vec<String>> {
    let mut found = Vec::new();
    for path in tree::files(directory)? {
        let name = path.to_string_lossy().into_owned();
        if name.ends_with(".rules") || begins_with_rule(&directory.join(path))? {
            found.push(name);
        }
    }
    Ok(found)
}

fn begins_with_rule(path: &Path) -> io::Result<bool> {
    let mut is_rule = None;
    let head = BufReader::new(File::open(path)?.take(64 << 10));
    filter(head, io::sink(), |rule| {
        is_rule.get_or_insert_with(|| rule.has_action() && rule.sid().is_some());
        true
    })?;
    Ok(is_rule == Some(true))
}

/// Replaces a file by what `write` makes of it.
///
/// # Errors
/// It cannot be read or written.
pub fn rewrite(
    path: &Path,
    write: impl FnOnce(BufReader<File>, &mut BufWriter<&mut File>) -> io::Result<()>,
) -> io::Result<()> {
    let partial = path.with_file_name(".partial");
    replace_file_with(path, &partial, 0o666, Flush::Nothing, |file| {
        let mut output = BufWriter::new(file);
        write(BufReader::new(File::open(path)?), &mut output)?;
        output.flush()
    })
}

/// Turns the refused ones among these rules into comments.
///
/// # Errors
/// A file cannot be read or written.
pub fn comment_out_refused(directory: &Path, skipped: &[SkippedRule]) -> io::Result<()> {
    let mut refused = BTreeMap::<&str, HashSet<u32>>::new();
    for rule in skipped.iter().filter(|rule| rule.is_refused) {
        refused.entry(&rule.file).or_default().insert(rule.line);
    }
    refused.iter().try_for_each(|(file, lines)| {
        rewrite(&directory.join(file), |input, output| {
            filter(input, output, |rule| !lines.contains(&rule.line))
        })
    })
}
