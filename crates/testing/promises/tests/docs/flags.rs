//! Each flag that a shipped program shows in `--help` is in a user page.
//!
//! A flag that only Trawl's own programs, manifests or tests pass has `hide = true` instead.

use std::collections::BTreeSet;

use anyhow::Result;

use crate::{manual, programs, shell, source};

const TEST_PROGRAMS: [&str; 2] = ["trawl-testbed", "trawl-traffic"];

/// Flags that mean the same in every program.
const COMMON_FLAGS: [&str; 3] = ["--help", "--log-level", "--version"];

/// The flags that a page documents, each as `PROGRAM --FLAG`.
///
/// A flag in a command line belongs to the program of that line. A flag that stands alone as code belongs to the
/// program in the page's title, and to the programs that its section names as code.
fn documented_flags(page: &str) -> BTreeSet<String> {
    let title = page.lines().next().and_then(|line| line.strip_prefix("# "));
    let mut documented = BTreeSet::new();
    for section in page.split("\n## ") {
        let commands = Vec::from_iter(manual::examples_of("", section).iter().flat_map(shell::commands));
        let (alone, lines): (Vec<_>, Vec<_>) = commands.iter().partition(|words| words[0].starts_with("--"));
        for words in &lines {
            documented.extend(flags_of(&words[0], words));
        }
        for program in lines.iter().map(|words| words[0].as_str()).chain(title) {
            documented.extend(alone.iter().flat_map(|words| flags_of(program, words)));
        }
    }
    documented
}

/// The long flags before a `--`, each as `PROGRAM --FLAG`.
fn flags_of(program: &str, words: &[String]) -> Vec<String> {
    let own = words.iter().take_while(|word| *word != "--");
    own.filter_map(|word| word.split('=').next())
        .filter(|word| word.starts_with("--"))
        .map(|flag| format!("{program} {flag}"))
        .collect()
}

#[test]
fn every_visible_flag_is_in_a_user_page() -> Result<()> {
    let mut pages = source::files("docs", ".md")?;
    pages.retain(|page| !page.starts_with("docs/contributing/"));
    pages.extend(["README.md".into(), "images/README.md".into()]);
    let documented = BTreeSet::from_iter(pages.iter().flat_map(|page| documented_flags(&crate::read(page))));

    let mut visible = BTreeSet::new();
    for program in programs::names()? {
        if !TEST_PROGRAMS.contains(&program.as_str()) {
            let flags = programs::commands(&program)?.into_values().flatten();
            let flags = flags.filter(|flag| !COMMON_FLAGS.contains(&flag.as_str()));
            visible.extend(flags.map(|flag| format!("{program} {flag}")));
        }
    }
    assert!(visible.len() >= 150, "only {} flags were found", visible.len());
    let missing = Vec::from_iter(visible.difference(&documented));
    assert!(
        missing.is_empty(),
        "delete, hide or document these flags: {missing:#?}"
    );
    Ok(())
}

#[test]
fn flag_counts_only_for_its_own_program() {
    let page = "# titled\n\n`named` takes `--near=1`, and --prose.\n\n\
                ## Other\n\n`--far`\n```sh\nsudo run --own -- inner --foreign\n```\n";
    assert_eq!(
        Vec::from_iter(documented_flags(page)),
        [
            "named --near",
            "run --far",
            "run --own",
            "titled --far",
            "titled --near"
        ]
    );
}
