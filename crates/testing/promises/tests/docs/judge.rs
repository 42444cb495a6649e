//! Only `artifact/shortfall.rs` decides what a file lacks, and the manual lists its classes.

use anyhow::Result;
use trawl_artifact::shortfall::Class;

use crate::source::{crates, read, regex, rust_of_crate, strings};

/// The judge, the definition of the stored fields, the code that fills them in, and the check of their claims.
const MAY_READ_CAUSES: [&str; 9] = [
    "crates/formats/artifact/src/shortfall",
    "crates/formats/artifact/src/omission.rs",
    "crates/formats/artifact/src/context.rs",
    "crates/formats/control/",
    "crates/daemon/",
    "crates/node/recorder/src/manifest.rs",
    "crates/node/recorder/src/capture.rs",
    "crates/trawlctl/view/src/claims.rs",
    "crates/testing/",
];

#[test]
fn no_other_code_judges_the_fields_of_a_manifest() -> Result<()> {
    let fields = regex(
        r"OmissionCause|shortfall::.*\bCause\b|\.omissions\b|(archive|part)\.cut_bytes >|manifest\.unauthenticated|covered_from [<>] .*requested_from",
    );
    let mut judges = Vec::new();
    for name in crates()?.keys() {
        for (path, code) in rust_of_crate(name)? {
            if !MAY_READ_CAUSES.iter().any(|allowed| path.starts_with(allowed)) {
                judges.extend(
                    fields
                        .find(&code)
                        .map(|found| format!("{path}: {}", found.as_str())),
                );
            }
        }
    }
    assert_eq!(judges, [""; 0], "use Manifest::shortfalls()");
    Ok(())
}

#[test]
fn manual_lists_every_class_of_shortfall() -> Result<()> {
    let (page, schema) = (
        read("docs/investigate/verdicts.md")?,
        schemars::schema_for!(Class),
    );
    let classes = Vec::from_iter(strings(&schema.as_value()["enum"]));
    assert!(!classes.is_empty());
    for class in classes {
        assert!(page.contains(&format!("| `{class}` |")), "{class}");
    }
    Ok(())
}
