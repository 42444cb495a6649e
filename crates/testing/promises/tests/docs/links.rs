//! Every relative link and every anchor in the Markdown files of the repository resolves.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use crate::manual::{pages, repository};

/// The index lists this folder instead of its pages.
const DECISION_RECORDS: &str = "contributing/adr";

/// The lines of a page without code blocks.
fn lines(page: &Path) -> Vec<String> {
    let text = fs::read_to_string(page).unwrap_or_else(|e| panic!("{}: {e}", page.display()));
    let mut in_code = false;
    let mut outside = |line: &&str| {
        let fence = line.trim_start().starts_with("```");
        in_code ^= fence;
        !in_code && !fence
    };
    text.lines().filter(&mut outside).map(str::to_owned).collect()
}

/// The anchors of a page, as GitHub derives them from headings, and those of `<a id>`.
fn anchors(page: &Path) -> BTreeSet<String> {
    let (mut anchors, mut seen) = (BTreeSet::new(), BTreeMap::new());
    for line in lines(page) {
        if let Some(id) = line.strip_prefix("<a id=\"") {
            anchors.extend(id.split('"').next().map(str::to_owned));
        }
        let Some((_, heading)) = line
            .split_once("# ")
            .filter(|(marks, _)| marks.chars().all(|c| c == '#'))
        else {
            continue;
        };
        let kept = |c: &char| c.is_alphanumeric() || " -_".contains(*c);
        let slug: String = heading.to_lowercase().chars().filter(kept).collect();
        let slug = slug.replace(' ', "-");
        let count = seen.entry(slug.clone()).or_insert(0);
        anchors.insert(if *count == 0 {
            slug
        } else {
            format!("{slug}-{count}")
        });
        *count += 1;
    }
    anchors
}

/// The targets of all links and images of a page, except those of other sites.
fn links(page: &Path) -> Vec<String> {
    let mut links = vec![];
    for line in lines(page) {
        // Inline code has no links; its text is every second piece.
        let text: String = line.split('`').step_by(2).collect();
        for (start, end) in [("](", ')'), ("src=\"", '"'), ("href=\"", '"')] {
            let targets = text
                .split(start)
                .skip(1)
                .filter_map(|rest| rest.split(end).next());
            links.extend(targets.filter(|t| !t.contains("://")).map(str::to_owned));
        }
    }
    links
}

/// Whether the file and the anchor of a link on `page` exist.
pub fn resolves(page: &Path, link: &str) -> bool {
    let (path, anchor) = link.split_once('#').unwrap_or((link, ""));
    let target = if path.is_empty() {
        page.to_owned()
    } else {
        page.with_file_name("").join(path)
    };
    target.exists() && (anchor.is_empty() || anchors(&target).contains(anchor))
}

#[test]
fn every_link_and_anchor_in_markdown_files_resolves() {
    let repository = repository();
    let (mut count, mut broken) = (0, vec![]);
    for page in pages(&repository) {
        for link in links(&page) {
            count += 1;
            if !resolves(&page, &link) {
                let name = page.strip_prefix(&repository).unwrap_or(&page).display();
                broken.push(format!("{name}: {link}"));
            }
        }
    }
    assert!(count > 150, "only {count} links were found");
    assert!(broken.is_empty(), "broken links:\n{}", broken.join("\n"));
}

#[test]
fn the_index_lists_every_page_exactly_once() {
    let docs = repository().join("docs");
    let index = docs.join("index.md");
    let listed = links(&index);
    for page in pages(&docs).into_iter().filter(|page| *page != index) {
        let name = page
            .strip_prefix(&docs)
            .expect("a page of docs")
            .to_string_lossy();
        let entry = if name.starts_with(DECISION_RECORDS) {
            DECISION_RECORDS
        } else {
            &*name
        };
        let times = listed.iter().filter(|link| *link == entry).count();
        assert_eq!(times, 1, "docs/index.md lists {entry} {times} times");
    }
}
