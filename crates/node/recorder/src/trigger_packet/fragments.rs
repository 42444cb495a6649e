//! Tells which fragments in a file belong to a flow. Only a first fragment has ports, so a filter accepts all later ones.

use std::collections::HashSet;

use trawl_filter::{Datagram, Fragment};

/// Bounds the memory for each kind of datagram.
const MAX_DATAGRAMS: usize = 1 << 16;

#[derive(Default)]
pub(super) struct Fragments {
    /// Datagrams whose first fragment belongs to the flow.
    of_flow: HashSet<Datagram>,
    with_later_fragment: HashSet<Datagram>,
}

impl Fragments {
    /// Returns whether a frame belongs to the flow. `matches` is the verdict of the flow's filter.
    pub fn add(&mut self, frame: &[u8], matches: bool) -> bool {
        if self.is_full() {
            return matches;
        }
        let mut belongs = matches;
        Fragment::visit(frame, |Fragment { datagram, is_first }| {
            if is_first {
                self.of_flow.extend(matches.then_some(datagram));
            } else {
                self.with_later_fragment.insert(datagram);
                belongs &= self.of_flow.contains(&datagram);
            }
        });
        belongs
    }

    /// Whether the file has only the first fragment of a packet of the flow.
    pub fn has_lone_first(&self) -> bool {
        !self.is_full() && !self.of_flow.is_subset(&self.with_later_fragment)
    }

    fn is_full(&self) -> bool {
        self.of_flow.len().max(self.with_later_fragment.len()) >= MAX_DATAGRAMS
    }
}
