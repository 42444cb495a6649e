//! Counts frames by the EtherType that hides their IP packet.

use std::collections::BTreeMap;

use trawl_control::UndecodedFrames;

/// Further EtherTypes count only in the total, because a sender can make up any number of them.
const MAX_TYPES: usize = 16;

#[derive(Debug, Default)]
pub(super) struct EtherTypes {
    total: u64,
    by_type: BTreeMap<u16, u64>,
}

impl EtherTypes {
    pub fn count(&mut self, ether_type: Option<u16>) {
        if let Some(ether_type) = ether_type {
            self.total += 1;
            self.add_type(ether_type, 1);
        }
    }

    /// Adds the `other` counts, each changed by `scale`.
    pub fn add(&mut self, other: &Self, scale: impl Fn(u64) -> u64) {
        self.total += scale(other.total);
        for (ether_type, frames) in &other.by_type {
            self.add_type(*ether_type, scale(*frames));
        }
    }

    fn add_type(&mut self, ether_type: u16, frames: u64) {
        if self.by_type.len() < MAX_TYPES || self.by_type.contains_key(&ether_type) {
            *self.by_type.entry(ether_type).or_default() += frames;
        }
    }

    pub fn status(&self) -> Option<UndecodedFrames> {
        let (ether_type, _) = self.by_type.iter().max_by_key(|(_, frames)| **frames)?;
        Some(UndecodedFrames {
            frames: self.total,
            ether_type: *ether_type,
        })
    }
}
