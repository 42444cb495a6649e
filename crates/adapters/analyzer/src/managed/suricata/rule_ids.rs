//! Finds the IDs that the settings of a tap name, and that no rule has.

use std::collections::{BTreeSet, HashSet};
use std::path::Path;
use std::{fs, io};

use trawl_api::limits::MAX_UNKNOWN_RULES;
use trawl_api::rule_of_threshold;

use crate::managed::site::settings_in;

/// Lists the IDs in order. The rule files cannot tell them later, because disabled rules become comments.
const FILE: &str = "trawl-sids.json";

#[derive(Debug)]
pub struct RuleIds {
    /// Sorted.
    known: Vec<i64>,
    /// From `thresholds` and `disabledRules`.
    unknown: Vec<i64>,
}

pub(super) fn write(directory: &Path, ids: &BTreeSet<u32>) -> io::Result<()> {
    fs::write(directory.join(FILE), serde_json::to_vec(ids)?)
}

impl RuleIds {
    /// Reads the IDs of merged content.
    pub fn read(directory: &Path) -> Option<Self> {
        let known: Vec<i64> = serde_json::from_slice(&fs::read(directory.join(FILE)).ok()?).ok()?;
        let site = settings_in(directory).ok()?;
        let named = site
            .thresholds
            .iter()
            .filter_map(|line| rule_of_threshold(line))
            .chain(site.disabled_rules);
        let unknown = named.filter(|id| known.binary_search(id).is_err()).collect();
        Some(Self { known, unknown })
    }

    /// As many as a status holds, beginning with the muted ones.
    pub fn unknown(&self, muted: impl Iterator<Item = i64>) -> Vec<i64> {
        let mut listed = HashSet::new();
        muted
            .filter(|id| self.known.binary_search(id).is_err())
            .chain(self.unknown.iter().copied())
            .filter(|id| listed.insert(*id))
            .take(MAX_UNKNOWN_RULES)
            .collect()
    }
}
