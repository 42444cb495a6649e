//! Keys of `trawl.yaml` and options of the NixOS modules, from their generated reference tables.

use std::collections::BTreeMap;

use anyhow::{Context, Result};

use crate::list::{self, Entries};
use crate::{commands, source};

/// The cells of each row of a Markdown table that begins with code, without backticks.
pub fn rows<const COLUMNS: usize>(page: &str) -> Result<Vec<[String; COLUMNS]>> {
    let rows = page.lines().filter(|line| line.starts_with("| `"));
    rows.map(|row| {
        let escaped = row.replace("\\|", "\0").replace('`', "");
        let cells = escaped.trim_matches('|').split('|');
        let cells: Vec<_> = cells.map(|cell| cell.trim().replace('\0', "|")).collect();
        cells
            .try_into()
            .ok()
            .with_context(|| format!("expected {COLUMNS} cells: {row}"))
    })
    .collect()
}

/// What `trawl-operator config reference` prints.
pub fn trawl_yaml() -> Result<Entries> {
    let mut entries = Entries::new();
    let mut required = BTreeMap::<String, Vec<String>>::new();
    for [key, kind, need, default, _] in rows(&commands::output("trawl-operator config reference")?)? {
        let key = format!("trawl.yaml .{key}");
        entries.insert(format!("{key}: type {kind}"));
        let (parent, name) = key.rsplit_once('.').context("a parent")?;
        let of_parent = required.entry(parent.trim_end().into()).or_default();
        if need == "required" {
            of_parent.push(name.into());
        } else if !["", "-"].contains(&default.as_str()) {
            entries.insert(format!("{key}: default {default}"));
        }
    }
    for (parent, names) in &required {
        entries.insert(list::requires(parent, names.iter().map(String::as_str)));
    }
    Ok(entries)
}

/// The rows of `docs/reference/nixos-options.md`, which `dev/nix-check` keeps equal to the modules.
pub fn nixos_options() -> Result<Entries> {
    let mut entries = Entries::new();
    for [name, _, kind, default, _] in rows(&source::read("docs/reference/nixos-options.md")?)? {
        let option = format!("services.trawl.{name}");
        entries.insert(format!("{option}: default {default}"));
        match kind.strip_prefix("one of ") {
            Some(values) => {
                entries.extend(values.split(", ").map(|value| format!("{option}: value {value}")));
            }
            None => entries.extend([format!("{option}: type {kind}")]),
        }
    }
    Ok(entries)
}
