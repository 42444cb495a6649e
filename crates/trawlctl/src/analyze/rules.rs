//! Finds and counts the rules of an analysis, and repairs files that Suricata would misread without a word.

use std::collections::{BTreeSet, HashSet};
use std::fs;
use std::io::{self, Read};
use std::path::{Component, Path, PathBuf};

use sha2::{Digest, Sha256};

use super::unreadable;
use trawl_account::Account;
use trawl_client::Failure;
use trawl_client::search::describe::visible;
use trawl_client::text_file;

/// Several times the largest public rule set.
const MAX_FILE_BYTES: u64 = 512 << 20;

pub struct RuleFile {
    /// As the user named it.
    pub name: String,
    /// What Suricata is told to load: the file itself, so that it finds the datasets beside it, or the name of `copy`.
    pub path: PathBuf,
    /// The text to load from the working directory, when Suricata cannot read the file itself.
    pub copy: Option<Vec<u8>>,
    /// The hash of the text.
    pub digest: [u8; 32],
    /// The datasets, scripts and lists of hashes, which a copy of the rules needs: each file, and its name in the rules.
    pub companions: Vec<(PathBuf, PathBuf)>,
    /// The files that its rules name in other directories.
    pub distant: Vec<PathBuf>,
    pub rules: u64,
    /// The numbers of the lines with a rule that is not UTF-8. Suricata's JSON log drops the message that would name them.
    pub non_utf8_lines: Vec<usize>,
    /// What would keep a sensor from loading the file as it is.
    pub flaw: Option<&'static str>,
}

impl RuleFile {
    /// For a `text` with one rule on each line, which names no file.
    pub fn of_text(name: &str, text: String) -> Self {
        Self {
            name: name.into(),
            path: format!("./{name}").into(),
            digest: Sha256::digest(&text).into(),
            companions: Vec::new(),
            distant: Vec::new(),
            rules: text.lines().count() as u64,
            copy: Some(text.into()),
            non_utf8_lines: Vec::new(),
            flaw: None,
        }
    }
}

/// Reads files, and the `*.rules` at any depth of directories. Fails if they hold no rule.
pub fn load(paths: &[PathBuf]) -> Result<Vec<RuleFile>, Failure> {
    let (mut found, mut visited) = (Vec::new(), HashSet::new());
    for path in paths {
        if collect(path, &mut visited, &mut found)? == 0 {
            return Err(unreadable(path.display(), "the directory has no file *.rules"));
        }
    }
    let read = |(number, path): (usize, &PathBuf)| {
        read(number, path).map_err(|error| unreadable(path.display(), error))
    };
    let files: Vec<RuleFile> = found.iter().enumerate().map(read).collect::<Result<_, _>>()?;
    if files.iter().all(|file| file.rules == 0) {
        let names = Vec::from_iter(paths.iter().map(|path| path.to_string_lossy())).join(", ");
        return Err(Failure::usage(visible(&format!("there is no rule in {names}")))
            .hint("lines that begin with # are comments"));
    }
    Ok(files)
}

/// Adds each file once, because Suricata rejects a rule that it has already. Returns 0 for a directory without rules.
fn collect(path: &Path, visited: &mut HashSet<PathBuf>, found: &mut Vec<PathBuf>) -> Result<usize, Failure> {
    if !visited.insert(path.canonicalize().unwrap_or_else(|_| path.into())) {
        return Ok(1);
    }
    if !path.is_dir() {
        found.push(path.into());
        return Ok(1);
    }
    let entries = fs::read_dir(path).and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
    let mut entries: Vec<PathBuf> = entries.map_err(|error| unreadable(path.display(), error))?;
    entries.retain(|entry| entry.is_dir() || entry.extension().is_some_and(|end| end == "rules"));
    entries.sort();
    entries.iter().map(|entry| collect(entry, visited, found)).sum()
}

fn read(number: usize, path: &Path) -> io::Result<RuleFile> {
    let stored = read_bounded(fs::File::open(path)?)?;
    let decoded = read_bounded(text_file::open(&stored[..])?)?;
    if decoded.contains(&0) {
        return Err(io::Error::other("it is not text; unpack an archive first"));
    }
    let mut text = Text::of(&decoded);
    if decoded != stored {
        text.flaw = Some("is compressed, is UTF-16, or begins with a byte order mark");
    }
    // Suricata takes the name of a file for a pattern, and could not read a pipe a second time.
    let is_literal = |name: &str| name.chars().all(|c| c.is_alphanumeric() || " /._-+@".contains(c));
    let (own, account) = (path.canonicalize().ok(), Account::unprivileged());
    let (companions, distant) = named_files(own.as_deref().unwrap_or(path), &text.repaired);
    let own = own.filter(|own| {
        text.flaw.is_none()
            && !account.is_locked_out(own)
            && !companions.iter().any(|(file, _)| account.is_locked_out(file))
            && own.is_file()
            && own.to_str().is_some_and(is_literal)
            && !own.starts_with("/dev/fd")
    });
    Ok(RuleFile {
        name: path.display().to_string(),
        digest: Sha256::digest(&stored).into(),
        companions,
        distant,
        copy: own.is_none().then_some(text.repaired),
        path: own.unwrap_or_else(|| format!("./{number}.rules").into()),
        rules: text.rules,
        non_utf8_lines: text.non_utf8_lines,
        flaw: text.flaw,
    })
}

/// The files that the rules of a file name: first the files in or below its directory, with their names, then the others.
fn named_files(path: &Path, text: &[u8]) -> (Vec<(PathBuf, PathBuf)>, Vec<PathBuf>) {
    const KEYWORDS: [&str; 6] = ["dataset", "datarep", "lua", "filemd5", "filesha1", "filesha256"];
    let text = String::from_utf8_lossy(text);
    let options = text.split([';', '(']).filter_map(|option| option.split_once(':'));
    let values = options.filter_map(|(keyword, value)| KEYWORDS.contains(&keyword.trim()).then_some(value));
    let names = BTreeSet::<&str>::from_iter(values.flat_map(|value| value.split([' ', ',', '!'])));
    let is_below = |(_, name): &(PathBuf, PathBuf)| {
        name.components()
            .all(|part| matches!(part, Component::Normal(_) | Component::CurDir))
    };
    let files = names
        .into_iter()
        .map(|name| (path.with_file_name(name), name.into()));
    let (below, distant): (Vec<_>, Vec<_>) = files.filter(|(file, _)| file.is_file()).partition(is_below);
    (below, distant.into_iter().map(|(file, _)| file).collect())
}

fn read_bounded(reader: impl Read) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    match reader.take(MAX_FILE_BYTES).read_to_end(&mut bytes)? as u64 {
        MAX_FILE_BYTES => Err(io::Error::other("it is 512 MiB or larger")),
        _ => Ok(bytes),
    }
}

/// The text of a file as Suricata needs it, with the same line numbers.
#[derive(Default)]
struct Text {
    repaired: Vec<u8>,
    rules: u64,
    non_utf8_lines: Vec<usize>,
    flaw: Option<&'static str>,
}

impl Text {
    fn of(bytes: &[u8]) -> Self {
        let (mut text, mut is_continued, mut line_end) = (Self::default(), false, b'\n');
        if bytes.contains(&b'\r') && !bytes.contains(&b'\n') {
            (line_end, text.flaw) = (b'\r', Some("ends its lines with CR alone"));
        }
        for (index, mut line) in bytes.split(|byte| *byte == line_end).enumerate() {
            let trimmed = line.trim_ascii();
            let is_comment = trimmed.starts_with(b"#");
            if !is_continued && !is_comment && !trimmed.is_empty() {
                text.rules += 1;
                if line[0].is_ascii_whitespace() {
                    (line, text.flaw) = (
                        trimmed,
                        Some("has indented rules, which Suricata takes for comments"),
                    );
                }
            }
            let is_rule = is_continued || !is_comment;
            if is_rule && str::from_utf8(line).is_err() {
                text.non_utf8_lines.push(index + 1);
            }
            is_continued = is_rule && trimmed.ends_with(b"\\");
            text.repaired.extend_from_slice(line);
            text.repaired.push(b'\n');
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rule_over_several_lines_counts_once_and_keeps_its_blanks() {
        let text = Text::of(b"# a \\\nalert \\\r\n  (b)\n\n  # c\nalert d");
        assert_eq!((text.rules, text.flaw), (2, None));
        assert_eq!(text.repaired, b"# a \\\nalert \\\r\n  (b)\n\n  # c\nalert d\n");
    }

    #[test]
    fn indented_rules_and_old_line_ends_are_repaired() {
        for bytes in [&b"#\n\talert a"[..], b"#\ralert a"] {
            let text = Text::of(bytes);
            assert_eq!((text.rules, &text.repaired[..]), (1, &b"#\nalert a\n"[..]));
            assert!(text.flaw.is_some());
        }
    }
}
