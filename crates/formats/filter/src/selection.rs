//! Applies a filter to frames in their order, and gives the later fragments of a tunnel's packet the verdict of its first.
//!
//! A tunnel or a remote mirror makes a full packet too long for its link, so the outer packet is fragmented. Only the first
//! fragment has the inner headers. Judged by itself, the rest would be missing from the capture, and with it the
//! end of every full segment.

use std::collections::VecDeque;

use crate::decode::{Packets, may_carry_packet, mirrored_frame};
use crate::program::SkippedLayers;
use crate::view::{FrameStart, IP4, IP6};
use crate::{Datagram, Filter, Fragment};

/// The fragments of a datagram follow each other closely, so few are remembered.
const MAX_DATAGRAMS: usize = 64;

/// A filter, and what it remembers of earlier frames.
#[derive(Clone, Debug)]
pub struct Selection {
    filter: Filter,
    /// Datagrams of tunnels whose first fragment has matched, the oldest first.
    matched_datagrams: VecDeque<Datagram>,
    /// The last datagram of a remote mirror whose first fragment has not matched.
    refused_carrier: Option<Datagram>,
}

impl From<Filter> for Selection {
    fn from(filter: Filter) -> Self {
        Self {
            filter,
            matched_datagrams: VecDeque::new(),
            refused_carrier: None,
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
        let Some(program) = self.filter.program() else {
            return matches;
        };
        let (skipped, port) = (program.skipped_layers(), program.tunnel_port);
        if is_fragment(frame, skipped.tunnels, port.as_slice()) {
            return self.keeps_fragment(frame, matches, skipped, port);
        }
        matches
    }

    /// False if [`Self::keeps`] would neither keep this frame nor learn from it, whichever frames come first.
    #[inline]
    #[must_use]
    pub fn may_keep(&self, frame: &[u8], wire_length: u32) -> bool {
        self.filter.matches(frame, wire_length)
            || self.filter.program().is_some_and(|program| {
                is_fragment(
                    frame,
                    program.skipped_layers().tunnels,
                    program.tunnel_port.as_slice(),
                )
            })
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
    fn keeps_fragment(
        &mut self,
        frame: &[u8],
        matches: bool,
        skipped: SkippedLayers,
        port: Option<u16>,
    ) -> bool {
        let depth = if skipped.tunnels { usize::MAX } else { 1 };
        let packets = Packets::of(frame).with_tunnel_port(port).take(depth);
        let fragment = |packet| Fragment::of(&packet);
        let is_kept = match packets
            .clone()
            .last()
            .and_then(fragment)
            .filter(|last| !last.is_first)
        {
            Some(later) if self.matched_datagrams.contains(&later.datagram) => true,
            Some(later) if self.refused_carrier == Some(later.datagram) => false,
            _ => matches,
        };
        let mut is_carrier = skipped.erspan && mirrored_frame(frame).is_some();
        let mut packets = packets.peekable();
        while let Some(packet) = packets.next() {
            if let Some(first) = fragment(packet).filter(|fragment| fragment.is_first) {
                self.record_verdict(
                    first.datagram,
                    is_kept && (is_carrier || packets.peek().is_some()),
                );
                if is_carrier && !is_kept {
                    self.refused_carrier = Some(first.datagram);
                }
            }
            is_carrier = false;
        }
        is_kept
    }

    fn record_verdict(&mut self, datagram: Datagram, is_kept: bool) {
        // Senders use an identification again.
        self.refused_carrier.take_if(|known| *known == datagram);
        self.matched_datagrams.retain(|known| *known != datagram);
        if is_kept {
            if self.matched_datagrams.len() == MAX_DATAGRAMS {
                self.matched_datagrams.pop_front();
            }
            self.matched_datagrams.push_back(datagram);
        }
    }
}

/// Whether an IP header of a frame may be that of a fragment. Other frames are judged by the filter alone. Without
/// `tunnels`, only the outermost header counts.
#[inline(always)]
pub(crate) fn is_fragment(frame: &[u8], tunnels: bool, tunnel_ports: &[u16]) -> bool {
    let Some(start) = FrameStart::of(frame) else {
        return false;
    };
    if start.payload == IP4 && start.is_fragment() {
        return true;
    }
    let needs_decoder = match tunnels {
        true => may_carry_packet(frame, &start, tunnel_ports),
        false => start.payload == IP6 && start.is_extended(),
    };
    let has_fragment = |port| {
        Packets::of(frame)
            .with_tunnel_port(port)
            .any(|packet| packet.fragment_id().is_some())
    };
    needs_decoder && (has_fragment(None) || tunnel_ports.iter().any(|port| has_fragment(Some(*port))))
}

#[cfg(test)]
mod tests {
    use trawl_fixtures::encapsulations::Encapsulation::{Erspan, Gre, Gtp, Tzsp, Vxlan};
    use trawl_fixtures::encapsulations::{Conversation, fragments};

    use super::*;
    use crate::{Options, compile_with};

    fn selection() -> Selection {
        let options = Options {
            literal: false,
            tunnels: true,
            tunnel_port: None,
        };
        compile_with("host 192.0.2.1 and tcp port 1", &options)
            .unwrap()
            .filter
            .into()
    }

    #[test]
    fn later_fragments_of_a_tunnel_follow_their_first() {
        for tunnel in [Gre, Vxlan, Erspan, Gtp, Tzsp] {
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
    fn later_fragments_of_a_mirror_follow_their_first_without_tunnels() {
        for (text, mirror) in [
            ("tcp port 1", Tzsp),
            ("not tcp port 2", Tzsp),
            ("tcp port 1", Erspan),
        ] {
            let mut selection = Selection::from(crate::compile(text).unwrap());
            let set = crate::FilterSet::new(vec![selection.filter().clone()]);
            for port in [2, 1, 2, 1] {
                for frame in fragments(&Conversation::IP4.with_client_port(port).frames(&[mirror])[3]) {
                    assert!(set.needs_selection(&frame));
                    assert_eq!(selection.keeps(&frame, 100), port == 1, "{text} in {mirror:?}");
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
