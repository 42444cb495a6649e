//! The code map names every crate, and only files that exist.

use anyhow::Result;

use crate::source;

const PAGE: &str = "docs/contributing/code-map.md";

#[test]
fn code_map_names_every_crate_under_its_folder() -> Result<()> {
    let page = source::read(PAGE)?;
    for (name, directory) in source::crates()? {
        let heading = format!("`{}/`", directory.split('/').nth(1).unwrap());
        let section = page.split("\n## ").find(|text| text.starts_with(&heading));
        let name = format!("`{}`", name.trim_start_matches("trawl-"));
        assert!(section.unwrap().contains(&name), "{heading} lacks {name}");
    }
    Ok(())
}

#[test]
fn source_paths_of_the_code_map_exist() -> Result<()> {
    let (page, pattern) = (
        source::read(PAGE)?,
        source::regex(r"`([a-z-]+)/([\w/]+(?:\.rs|/))`"),
    );
    assert!(pattern.is_match(&page));
    for (written, [name, path]) in pattern.captures_iter(&page).map(|found| found.extract()) {
        let src = source::src_of(name).or_else(|_| source::src_of(&format!("trawl-{name}")))?;
        assert!(
            source::root().join(src).join(path).exists(),
            "{written} not found"
        );
    }
    Ok(())
}
