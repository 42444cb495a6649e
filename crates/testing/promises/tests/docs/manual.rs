//! The pages of the manual, and the examples on them.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Result;

/// Pages that record the past, whose examples need not work today.
const HISTORY: [&str; 2] = ["CHANGELOG.md", "docs/contributing/adr"];

/// The language of code within a sentence or a table.
pub const INLINE: &str = "inline";

/// A block of code, or inline code.
pub struct Example {
    /// The page and the line.
    pub place: String,
    pub language: String,
    pub text: String,
}

impl Example {
    pub fn new(place: &str, language: &str, text: &str) -> Self {
        Self {
            place: place.into(),
            language: language.into(),
            text: text.into(),
        }
    }
}

pub fn repository() -> PathBuf {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..");
    path.canonicalize().expect("the repository exists")
}

/// The files below `directory`, without build output and the hidden directories of local tools.
pub fn files(directory: &Path) -> Vec<PathBuf> {
    let mut files = vec![];
    for entry in fs::read_dir(directory).expect("a directory") {
        let entry = entry.expect("an entry");
        let (name, kind) = (
            entry.file_name().display().to_string(),
            entry.file_type().expect("a file type"),
        );
        let is_hidden = name.starts_with('.') && ![".ci", ".config", ".github"].contains(&&*name);
        if kind.is_file() {
            files.push(entry.path());
        } else if kind.is_dir() && !is_hidden && !["target", "release"].contains(&&*name) {
            files.extend(self::files(&entry.path()));
        }
    }
    files
}

/// The Markdown files below `directory`.
pub fn pages(directory: &Path) -> Vec<PathBuf> {
    let mut pages = files(directory);
    pages.retain(|path| path.extension().is_some_and(|extension| extension == "md"));
    pages
}

/// The examples of all pages, and those of the last release.
pub fn examples() -> Vec<Example> {
    let repository = repository();
    let mut examples = crate::old_release::examples();
    for page in pages(&repository) {
        let name = page.strip_prefix(&repository).expect("a page of the repository");
        if !HISTORY.iter().any(|past| name.starts_with(past)) {
            let name = name.to_string_lossy();
            examples.extend(examples_of(&name, &crate::read(&name)));
        }
    }
    examples
}

/// The examples in the text of one page.
pub fn examples_of(name: &str, page: &str) -> Vec<Example> {
    let mut examples = vec![];
    let mut lines = page.lines().zip(1..);
    while let Some((line, number)) = lines.next() {
        let place = format!("{name}:{number}");
        if let Some(language) = line.trim_start().strip_prefix("```") {
            let indent = line.len() - line.trim_start().len();
            let block = lines.by_ref().take_while(|(line, _)| line.trim() != "```");
            let text = Vec::from_iter(block.map(|(line, _)| line.get(indent..).unwrap_or_default()));
            examples.push(Example::new(&place, language, &(text.join("\n") + "\n")));
        } else {
            // A table needs its pipes escaped, also in code.
            let spans = line.split('`').skip(1).step_by(2);
            examples.extend(spans.map(|code| Example::new(&place, INLINE, &code.replace("\\|", "|"))));
        }
    }
    examples
}

/// Checks each example and reports all mistakes together. `check` returns how many things it has checked, and fewer
/// than `at_least` in all means that it no longer finds them.
pub fn check_all(examples: &[Example], at_least: usize, check: impl Fn(&Example) -> Result<usize>) {
    let (mut count, mut mistakes) = (0, vec![]);
    for example in examples {
        match check(example) {
            Ok(checked) => count += checked,
            Err(error) => mistakes.push(format!("{}: {error:#}", example.place)),
        }
    }
    assert!(mistakes.is_empty(), "wrong examples:\n{}", mistakes.join("\n"));
    assert!(count >= at_least, "only {count} examples were found");
    println!("checked {count}");
}

/// Asserts that `check` refuses this example, with a message that contains `reason`.
#[track_caller]
pub fn assert_refused(check: impl Fn(&Example) -> Result<usize>, language: &str, text: &str, reason: &str) {
    let error = check(&Example::new("", language, text)).expect_err(text);
    assert!(format!("{error:#}").contains(reason), "{text}: {error:#}");
}

#[test]
fn every_block_has_a_known_language() {
    // No test reads the second list: output, diagrams, commands of a switch, and lines for other programs.
    let known = [
        &[INLINE, "sh", "console", "yaml", "json"][..],
        &["", "text", "ini", "nix", "python"],
    ]
    .concat();
    let check = |example: &Example| {
        anyhow::ensure!(
            known.contains(&&*example.language),
            "use one of the languages {known:?}"
        );
        Ok(usize::from(example.language != INLINE))
    };
    check_all(&examples(), 120, check);
    assert_refused(check, "yml", "a: 1", "use one of");
}

#[test]
fn finds_indented_blocks_and_inline_code() {
    let found = examples_of(
        "page",
        "1. Run `a \\| b`:\n   ```yaml\n   c:\n\n     d: `e`\n   ```\n`f`",
    );
    let found = found
        .iter()
        .map(|e| format!("{} {} {}", e.place, e.language, e.text));
    assert_eq!(
        Vec::from_iter(found),
        [
            "page:1 inline a | b",
            "page:2 yaml c:\n\n  d: `e`\n",
            "page:7 inline f"
        ]
    );
}
