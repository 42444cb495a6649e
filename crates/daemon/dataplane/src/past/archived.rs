//! Offers the frames that the archive has of periods which no history has any more.
//!
//! The archive keeps only the flows and contexts of alerts, so it vouches for no period.

use std::collections::HashSet;
use std::hash::{BuildHasher, RandomState};
use std::time::Instant;

use trawl_history::Packet;
use trawl_proof::Periods;

use super::PastReader;
use crate::archive::identity;

impl PastReader {
    /// Offers frames until the deadline, those of one flow in their order. `take` returns whether it has kept one, which is
    /// then not offered again from the part of another rule with the same snaplen. Returns whether the key authenticated
    /// all that were kept. Blocks.
    pub(crate) fn read_archived(
        &self,
        periods: &Periods,
        deadline: Instant,
        mut take: impl FnMut(&Packet<'_>) -> bool,
    ) -> bool {
        let Some((target, span)) = self.archive.get().zip(periods.span()) else {
            return true;
        };
        let (mut taken, hasher, mut are_authenticated) = (HashSet::new(), RandomState::new(), true);
        target
            .archive
            .scan(target.tap, &span, deadline, |part, is_authenticated| {
                // Within one part, equal frames were on the wire twice.
                let mut own = Vec::new();
                for packet in part
                    .records
                    .packets()
                    .filter(|packet| periods.contains(packet.stamp_ns))
                {
                    let hash = hasher.hash_one((identity(packet), packet.bytes.len()));
                    if !taken.contains(&hash) && take(&packet) {
                        own.push(hash);
                    }
                }
                are_authenticated &= is_authenticated || own.is_empty();
                taken.extend(own);
            });
        are_authenticated
    }
}
