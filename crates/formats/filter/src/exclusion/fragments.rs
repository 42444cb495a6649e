//! Remembers the verdicts on first fragments, because later fragments have no ports.
//!
//! A mirror may show a datagram twice, as before and after a router, and a filter may exclude only one of the copies.

use std::collections::VecDeque;
use std::hash::{DefaultHasher, Hash, Hasher};

use super::MAC_ADDRESSES;
use crate::decode::{FragmentPart, Packets};
use crate::view::{be16, is_tag};
use crate::{Datagram, Fragment};

/// The fragments of a datagram follow each other closely, so few are remembered.
const MAX_DATAGRAMS: usize = 128;

/// The copies of a first fragment that cannot be told apart.
#[derive(Clone, Debug)]
struct FirstFragment {
    datagram: Datagram,
    encapsulation_hash: u64,
    /// Whether the filter excludes any of the copies.
    is_excluded: bool,
    /// At 0, the next first fragment begins a new datagram.
    copies_without_last_fragment: usize,
}

/// The oldest first.
#[derive(Clone, Debug, Default)]
pub(super) struct FirstFragments(VecDeque<FirstFragment>);

impl FirstFragments {
    /// Notes the verdict on all first fragments in a frame.
    pub fn remember(&mut self, frame: &[u8], is_excluded: bool) {
        for (depth, packet) in Packets::of(frame).enumerate() {
            let Some(first) = Fragment::of(&packet).filter(|fragment| fragment.is_first) else {
                continue;
            };
            let first = FirstFragment {
                datagram: first.datagram,
                encapsulation_hash: hash_encapsulation(frame, depth),
                is_excluded,
                copies_without_last_fragment: 1,
            };
            let place = self.position_of_newest(first.datagram, first.encapsulation_hash);
            let earlier = place.map(|place| &mut self.0[place]);
            // It keeps its place, so that it ages although a last fragment was lost.
            if let Some(copies) = earlier.filter(|earlier| earlier.copies_without_last_fragment > 0) {
                copies.is_excluded |= is_excluded;
                copies.copies_without_last_fragment += 1;
                continue;
            }
            if self.0.len() == MAX_DATAGRAMS {
                self.0.pop_front();
            }
            self.0.push_back(first);
        }
    }

    /// Whether to exclude a later fragment that lies so deep in its frame. `None` if nothing shows that.
    ///
    /// It gets the verdict on the first fragment in the same encapsulation. Without one, it is excluded if a first fragment
    /// in another encapsulation was.
    pub fn verdict_on(&mut self, later: &FragmentPart<'_>, frame: &[u8], depth: usize) -> Option<bool> {
        let Some(place) = self.position_of_newest(later.datagram, hash_encapsulation(frame, depth)) else {
            let mut copies = self.0.iter().filter(|first| first.datagram == later.datagram);
            return copies.any(|first| first.is_excluded).then_some(true);
        };
        let first = &mut self.0[place];
        first.copies_without_last_fragment = first
            .copies_without_last_fragment
            .saturating_sub(later.is_last.into());
        Some(first.is_excluded)
    }

    fn position_of_newest(&self, datagram: Datagram, encapsulation_hash: u64) -> Option<usize> {
        (self.0.iter())
            .rposition(|first| first.encapsulation_hash == encapsulation_hash && first.datagram == datagram)
    }
}

/// A hash of the MAC addresses, VLAN tags and tunnel ends around the packet at this depth.
fn hash_encapsulation(frame: &[u8], depth: usize) -> u64 {
    let mut hasher = DefaultHasher::new();
    for packet in Packets::of(frame).take(depth + 1) {
        let ethernet = packet.ethernet().unwrap_or_default();
        let mut end = MAC_ADDRESSES;
        while be16(ethernet, end).is_some_and(is_tag) {
            end += 4;
        }
        (ethernet.get(..end), packet.address_bytes()).hash(&mut hasher);
    }
    hasher.finish()
}
