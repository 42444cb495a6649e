//! The paths of pages in messages, help, manifests and scripts lead to a page.

use std::fs;
use std::sync::LazyLock;

use regex::Regex;

use crate::manual::{files, repository};
use crate::{links, source};

/// Recordings of released versions, and the wrong examples of this file.
const EXEMPT: [&str; 2] = ["crates/testing/fixtures/stored", file!()];

/// The paths that a line names, relative to `docs/`. Those in a URL are left out.
fn named_paths(line: &str) -> Vec<&str> {
    static PATH: LazyLock<Regex> =
        LazyLock::new(|| source::regex(r"(://\S*)?docs/([\w/.-]+\.(?:md|json|png|svg)(?:#[\w-]+)?)"));
    let local = PATH.captures_iter(line).filter(|found| found.get(1).is_none());
    local.filter_map(|found| Some(found.get(2)?.as_str())).collect()
}

fn exists(path: &str) -> bool {
    links::resolves(&repository().join("docs/index.md"), path)
}

#[test]
fn paths_in_programs_manifests_and_scripts_exist() {
    let repository = repository();
    let (mut sources, mut broken) = (vec![], vec![]);
    for file in files(&repository) {
        let name = file.strip_prefix(&repository).expect("a file of the repository");
        if EXEMPT.iter().any(|exempt| name.starts_with(exempt)) {
            continue;
        }
        // Binary files name no page.
        let text = fs::read_to_string(&file).unwrap_or_default();
        for path in text
            .lines()
            .filter(|line| line.contains("docs/"))
            .flat_map(named_paths)
        {
            sources.push(name.to_owned());
            if !exists(path) {
                broken.push(format!("{}: docs/{path}", name.display()));
            }
        }
    }
    assert!(broken.is_empty(), "not found:\n{}", broken.join("\n"));
    for folder in [
        "crates/daemon",
        "crates/trawlctl",
        "deploy/chart",
        "dev",
        "nixos-modules",
    ] {
        assert!(
            sources.iter().any(|name| name.starts_with(folder)),
            "no path was found in {folder}"
        );
    }
}

#[test]
fn finds_paths_with_their_anchors_and_skips_foreign_ones() {
    let line = "(docs/a/b.md#c-d), https://example.org/docs/e.md $DIR/../docs/g.md.";
    assert_eq!(named_paths(line), ["a/b.md#c-d", "g.md"]);
}

#[test]
fn notices_a_missing_page_or_anchor() {
    assert!(exists("install/network.md#cilium"));
    assert!(!exists("install/network.md#missing") && !exists("missing.md"));
}
