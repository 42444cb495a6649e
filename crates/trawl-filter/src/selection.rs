//! Applies a filter to frames in their order, and gives the later fragments of a tunnel's packet the verdict of its first.
//!
//! A tunnel makes a full packet too long for its link, so the outer packet is fragmented. Only the first fragment has the
//! inner headers. Judged by itself, the rest would be missing from the capture, and with it the end of every full segment.

use std::collections::VecDeque;

use crate::decode::{Packets, may_carry_packet};
use crate::view::{FrameStart, IP4};
use crate::{Datagram, Filter, Fragment};

/// The fragments of a datagram follow each other closely, so few are remembered.
const MAX_DATAGRAMS: usize = 64;

/// A filter, and what it remembers of earlier frames.
#[derive(Clone, Debug)]
pub struct Selection {
    filter: Filter,
    /// Datagrams of tunnels whose first fragment has matched, the oldest first.
    matched_datagrams: VecDeque<Datagram>,
}

impl From<Filter> for Selection {
    fn from(filter: Filter) -> Self {
        Self {
            filter,
            matched_datagrams: VecDeque::new(),
        }
    }
}

impl Selection {
    #[must_use]
    pub fn filter(&self) -> &Filter {
        &self.filter
    }

    /// Whether the next frame is kept.
    #[inline]
    pub fn keeps(&mut self, frame: &[u8], wire_length: u32) -> bool {
        let matches = self.filter.matches(frame, wire_length);
        if self.filter.opens_tunnels() && Self::is_fragment(frame) {
            return self.keeps_fragment(frame, matches);
        }
        matches
    }

    /// Whether any IP header of a frame is that of a fragment. Other frames are judged by the filter alone.
    #[must_use]
    #[inline]
    pub fn is_fragment(frame: &[u8]) -> bool {
        let is_plain = FrameStart::of(frame).is_some_and(|start| {
            !(may_carry_packet(frame, &start) || (start.payload == IP4 && start.is_fragment()))
        });
        !is_plain && Packets::of(frame).any(|packet| packet.fragment_id().is_some())
    }

    /// Whether a later fragment may be kept that the filter does not match.
    #[must_use]
    pub fn follows_fragments(&self) -> bool {
        !self.matched_datagrams.is_empty()
    }

    /// Takes over what another selection with the same filter remembers.
    pub fn merge(&mut self, other: Self) {
        for datagram in other.matched_datagrams {
            self.record_verdict(datagram, true);
        }
    }

    #[cold]
    fn keeps_fragment(&mut self, frame: &[u8], matches: bool) -> bool {
        let fragment = |packet| Fragment::of(&packet);
        let later = Packets::of(frame)
            .last()
            .and_then(fragment)
            .filter(|last| !last.is_first);
        let is_kept = matches || later.is_some_and(|later| self.matched_datagrams.contains(&later.datagram));
        let mut packets = Packets::of(frame).peekable();
        while let Some(packet) = packets.next() {
            if let Some(first) = fragment(packet).filter(|fragment| fragment.is_first) {
                self.record_verdict(first.datagram, is_kept && packets.peek().is_some());
            }
        }
        is_kept
    }

    fn record_verdict(&mut self, datagram: Datagram, is_kept: bool) {
        // Senders use an identification again.
        self.matched_datagrams.retain(|known| *known != datagram);
        if is_kept {
            if self.matched_datagrams.len() == MAX_DATAGRAMS {
                self.matched_datagrams.pop_front();
            }
            self.matched_datagrams.push_back(datagram);
        }
    }
}

#[cfg(test)]
mod tests {
    use trawl_fixtures::encapsulations::Encapsulation::{Erspan, Gre, Gtp, Vxlan};
    use trawl_fixtures::encapsulations::{Conversation, fragments};

    use super::*;
    use crate::{Options, compile_with};

    fn selection() -> Selection {
        let options = Options {
            literal: false,
            tunnels: true,
        };
        compile_with("host 192.0.2.1 and tcp port 1", &options)
            .unwrap()
            .filter
            .into()
    }

    #[test]
    fn later_fragments_of_a_tunnel_follow_their_first() {
        for tunnel in [Gre, Vxlan, Erspan, Gtp] {
            let mut selection = selection();
            // All have the same identification.
            for port in [2, 1, 3, 1] {
                for frame in fragments(&Conversation::IP4.with_client_port(port).frames(&[tunnel])[3]) {
                    assert_eq!(
                        selection.keeps(&frame, frame.len() as u32),
                        port == 1,
                        "{tunnel:?}"
                    );
                }
            }
        }
    }

    #[test]
    fn merged_selection_follows_the_fragments_of_both() {
        let [first, later] = fragments(&Conversation::IP4.with_client_port(1).frames(&[Gre])[3]);
        let (mut one, mut other) = (selection(), selection());
        assert!(other.keeps(&first, 100) && !one.keeps(&later, 100));
        one.merge(other);
        assert!(one.keeps(&later, 100));
    }
}
