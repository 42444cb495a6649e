//! The examples of the last release's manual, which keep working unless the changelog has a step for them.

use std::path::PathBuf;
use std::{env, fs};

use crate::manual::{self, Example, examples_of};

/// A text in examples that no longer work, and words of its upgrade step.
const BROKEN: &[(&str, &str)] = &[];

/// None unless `TRAWL_OLD_RELEASE` names a checkout of that release.
pub fn examples() -> Vec<Example> {
    let Some(root) = env::var_os("TRAWL_OLD_RELEASE").map(PathBuf::from) else {
        return vec![];
    };
    let mut pages = Vec::from_iter(
        ["docs", "deploy", "images"]
            .iter()
            .flat_map(|name| manual::pages(&root.join(name))),
    );
    pages.retain(|page| !page.starts_with(root.join("docs/contributing")));
    pages.push(root.join("README.md"));
    let mut examples = vec![];
    for page in pages {
        let text = fs::read_to_string(&page).expect("a page");
        examples.extend(examples_of(&page.to_string_lossy(), &text));
    }
    for sample in manual::files(&root.join("deploy/samples")) {
        let text = fs::read_to_string(&sample).expect("a sample");
        if sample.extension().is_some_and(|extension| extension == "yaml") {
            examples.push(Example::new(&sample.to_string_lossy(), "yaml", &text));
        }
    }
    examples.retain(|example| !BROKEN.iter().any(|(text, _)| example.text.contains(text)));
    examples
}

#[test]
fn every_broken_example_has_an_upgrade_step() {
    let changelog = crate::read("CHANGELOG.md");
    let steps = changelog
        .split("\n### ")
        .find(|section| section.starts_with("Upgrade steps"));
    for (text, step) in BROKEN {
        assert!(steps.unwrap().contains(step), "{text}");
    }
}
