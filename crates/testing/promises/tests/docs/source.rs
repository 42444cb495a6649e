//! Files of the repository.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{env, fs};

use anyhow::{Context, Result};
use regex::Regex;
use serde_json::Value;

/// The root of the repository.
pub fn root() -> PathBuf {
    let package = env::var_os("CARGO_MANIFEST_DIR").unwrap_or_else(|| env!("CARGO_MANIFEST_DIR").into());
    Path::new(&package).join("../../..")
}

/// Reads a file; a relative path begins at the root.
pub fn read(path: impl AsRef<Path>) -> Result<String> {
    let path = path.as_ref();
    fs::read_to_string(root().join(path)).with_context(|| format!("cannot read {}", path.display()))
}

/// The documents of a YAML file.
pub fn yaml(path: &str) -> Result<Vec<Value>> {
    serde_saphyr::from_multiple(&read(path)?).with_context(|| format!("cannot parse {path}"))
}

/// Sorted paths of the files below a directory whose names have this ending.
pub fn files(directory: &str, ending: &str) -> Result<Vec<String>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(root().join(directory)).with_context(|| format!("cannot list {directory}"))? {
        let entry = entry?;
        let path = format!("{directory}/{}", entry.file_name().display());
        if entry.file_type()?.is_dir() {
            found.extend(files(&path, ending)?);
        } else if path.ends_with(ending) {
            found.push(path);
        }
    }
    found.sort();
    Ok(found)
}

/// The directory of each crate that has a library or a program, by its name.
pub fn crates() -> Result<BTreeMap<String, String>> {
    let mut crates = BTreeMap::from([("trawlctl".into(), "crates/trawlctl".into())]);
    for folder in fs::read_dir(root().join("crates"))? {
        let folder = folder?;
        for entry in fs::read_dir(folder.path())? {
            let name = entry?.file_name().display().to_string();
            let directory = format!("crates/{}/{name}", folder.file_name().display());
            if root().join(&directory).join("src").is_dir() {
                crates.insert(format!("trawl-{name}"), directory);
            }
        }
    }
    Ok(crates)
}

/// The directory `src` of the crate with this name.
pub fn src_of(name: &str) -> Result<String> {
    let directory = crates()?
        .remove(name)
        .with_context(|| format!("no crate {name}"))?;
    Ok(format!("{directory}/src"))
}

/// A Rust file without its comment lines and its module of tests.
pub fn rust(path: &str) -> Result<String> {
    let text = read(path)?;
    let code = text
        .split("\n#[cfg(test)]\nmod tests {")
        .next()
        .unwrap_or_default();
    let lines = code.lines().filter(|line| !line.trim_start().starts_with("//"));
    Ok(lines.map(|line| format!("{line}\n")).collect())
}

/// Path and code of each source file of a crate, without tests.
pub fn rust_of_crate(name: &str) -> Result<Vec<(String, String)>> {
    let paths = files(&src_of(name)?, ".rs")?.into_iter();
    let paths = paths.filter(|path| !path.ends_with("tests.rs") && !path.contains("/tests/"));
    paths.map(|path| rust(&path).map(|code| (path, code))).collect()
}

/// Compiles a pattern that is known to be valid.
pub fn regex(pattern: &str) -> Regex {
    Regex::new(pattern).expect("a valid pattern")
}

/// The items of a JSON array; none for any other value.
pub fn items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

/// The strings of a JSON array.
pub fn strings(value: &Value) -> impl Iterator<Item = &str> {
    items(value).filter_map(Value::as_str)
}
