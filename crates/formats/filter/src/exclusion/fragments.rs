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

#[derive(Clone, Debug)]
struct FirstFragment {
    datagram: Datagram,
    path: u64,
    is_excluded: bool,
    has_ended: bool,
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
            if self.0.len() == MAX_DATAGRAMS {
                self.0.pop_front();
            }
            self.0.push_back(FirstFragment {
                datagram: first.datagram,
                path: path_of(frame, depth),
                is_excluded,
                has_ended: false,
            });
        }
    }

    /// Whether to exclude a later fragment that lies so deep in its frame. `None` if nothing shows that.
    ///
    /// It follows the first fragments on its path that still wait for their last, of which one excluded copy counts for
    /// all. So a later datagram with the same ID has its own verdict.
    pub fn verdict_on(&mut self, later: &FragmentPart<'_>, frame: &[u8], depth: usize) -> Option<bool> {
        let path = path_of(frame, depth);
        let is_copy = |first: &FirstFragment| first.datagram == later.datagram;
        let is_own = |first: &FirstFragment| is_copy(first) && first.path == path;
        let is_waiting = |first: &FirstFragment| is_own(first) && !first.has_ended;
        let first = (self.0.iter().find(|first| is_waiting(first) && first.is_excluded))
            .or_else(|| self.0.iter().rfind(|first| is_own(first)))
            .or_else(|| self.0.iter().find(|first| is_copy(first) && first.is_excluded));
        let verdict = first.map(|first| first.is_excluded);
        let waiting = self
            .0
            .iter_mut()
            .filter(|first| later.is_last && is_waiting(first));
        if let Some(ended) = waiting.min_by_key(|first| first.is_excluded) {
            ended.has_ended = true;
        }
        verdict
    }
}

/// A hash of the MAC addresses, VLAN tags and tunnel ends around the packet at this depth.
fn path_of(frame: &[u8], depth: usize) -> u64 {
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
