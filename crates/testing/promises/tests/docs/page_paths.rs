//! The paths of pages in messages, help, manifests and scripts lead to a page, also for released versions.

use std::fs;
use std::sync::LazyLock;

use regex::Regex;

use crate::manual::{files, repository};
use crate::{links, source};

/// Recordings of released versions, and the wrong examples of this file.
const EXEMPT: [&str; 3] = [
    "crates/testing/fixtures/stored",
    "crates/testing/promises/tests/surface/released",
    file!(),
];

/// The paths that a line names, relative to `docs/`. Those in a URL or in the checkout of a commit are left out.
fn named_paths(line: &str) -> Vec<&str> {
    static PATH: LazyLock<Regex> = LazyLock::new(|| {
        source::regex(r"(://\S*|\b[0-9a-f]{7,}[/:])?docs/([\w/.-]+\.(?:md|json|png|svg)(?:#[\w-]+)?)")
    });
    let local = PATH.captures_iter(line).filter(|found| found.get(1).is_none());
    local.filter_map(|found| Some(found.get(2)?.as_str())).collect()
}

fn exists(path: &str) -> bool {
    links::resolves(&repository().join("docs/index.md"), path)
}

/// Follows a former path through the table of the index, whose rows link to a folder or to a section.
fn redirect(path: &str) -> Option<String> {
    let page = path.split('#').next()?;
    let rows = crate::table("docs/index.md", "Paths that earlier versions print");
    let row = rows
        .iter()
        .find(|row| row[0].split(", ").any(|name| name == page))?;
    let target = row[1].split_once("](")?.1.strip_suffix(')')?;
    Some(if target.ends_with('/') {
        format!("{target}{path}")
    } else {
        target.into()
    })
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
fn released_paths_exist_or_the_index_redirects_them() {
    let lines = include_str!("released-paths.txt").lines();
    let mut paths = Vec::from_iter(lines.filter(|line| !line.starts_with('#')));
    assert!(paths.len() >= 40, "only {} paths are listed", paths.len());
    paths.retain(|path| !exists(path) && !redirect(path).is_some_and(|target| exists(&target)));
    assert!(
        paths.is_empty(),
        "restore the anchor, or add the page to the table in docs/index.md: {paths:?}"
    );
}

#[test]
fn finds_paths_with_their_anchors_and_skips_foreign_ones() {
    let line = "(docs/a/b.md#c-d), https://example.org/docs/e.md $WORK/801334b0/docs/f.md $DIR/../docs/g.md.";
    assert_eq!(named_paths(line), ["a/b.md#c-d", "g.md"]);
}

#[test]
fn notices_a_missing_page_or_anchor() {
    assert!(exists("install/network.md#cilium"));
    assert!(!exists("install/network.md#missing") && !exists("missing.md"));
    assert_eq!(
        redirect("network.md#missing").as_deref(),
        Some("install/network.md#missing")
    );
    assert_eq!(redirect("missing.md"), None);
}
