//! Packets by link type.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fmt;

use super::name;

/// Most link types that a message names.
const MAX_NAMED: usize = 6;

/// Packets by link type, of which there are at most 65,536.
#[derive(Debug, Default)]
pub struct LinkCounts(BTreeMap<u16, u64>);

impl LinkCounts {
    pub fn add(&mut self, link_type: u16) {
        *self.0.entry(link_type).or_default() += 1;
    }

    pub fn of(&self, link_type: u16) -> u64 {
        self.0.get(&link_type).copied().unwrap_or(0)
    }

    pub fn total(&self) -> u64 {
        self.0.values().sum()
    }

    /// Each link type with its packets.
    pub fn largest_first(&self) -> Vec<(u16, u64)> {
        let mut all = Vec::from_iter(self.0.clone());
        all.sort_by_key(|(_, packets)| Reverse(*packets));
        all
    }
}

/// For example `8 of Ethernet, 2 of link type 147`.
impl fmt::Display for LinkCounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let all = self.largest_first();
        let (named, others) = all.split_at(all.len().min(MAX_NAMED));
        let named = named
            .iter()
            .map(|(link_type, packets)| format!("{packets} of {}", name(*link_type)));
        f.write_str(&Vec::from_iter(named).join(", "))?;
        match others.iter().map(|(_, packets)| packets).sum::<u64>() {
            0 => Ok(()),
            packets => write!(f, ", {packets} of others"),
        }
    }
}
