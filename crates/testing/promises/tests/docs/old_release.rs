//! The examples of the last release's manual, which must keep working.

use std::path::PathBuf;
use std::{env, fs};

use crate::manual::{self, Example, examples_of};

/// Empty unless `TRAWL_OLD_RELEASE` names a checkout of that release.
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
        if text.contains("apiVersion: trawl.cloud/") {
            examples.push(Example::new(&sample.to_string_lossy(), "yaml", &text));
        }
    }
    examples
}
