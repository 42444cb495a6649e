//! Gives the later fragments of a tunnel's packet the verdicts of its first fragment.
//!
//! A tunnel makes a full packet too long for its link, so the outer packet is fragmented. Only the first fragment has the
//! inner headers. Judged by itself, the rest would be missing from the capture, and with it the end of every full segment.

use std::collections::VecDeque;

use crate::decode::{Packets, may_carry_packet};
use crate::view::{FrameStart, IP4};
use crate::{Datagram, Filter, Fragment};

/// The fragments of a datagram follow each other closely, so few are remembered.
const MAX_DATAGRAMS: usize = 64;

#[derive(Debug)]
pub(super) struct TunnelFragments {
    /// One bit for each filter that opens tunnels.
    mask: Vec<u64>,
    /// Datagrams whose first fragment one of those filters has kept, the oldest first.
    kept: VecDeque<(Datagram, Vec<u64>)>,
}

impl TunnelFragments {
    /// `None` when no filter opens tunnels.
    pub(super) fn of(filters: &[Filter]) -> Option<Self> {
        let word = |filters: &[Filter]| {
            let last_first = filters.iter().rev();
            last_first.fold(0, |word, filter| word << 1 | u64::from(filter.opens_tunnels()))
        };
        filters.iter().any(Filter::opens_tunnels).then(|| Self {
            mask: filters.chunks(64).map(word).collect(),
            kept: VecDeque::new(),
        })
    }

    /// Whether any IP header of the frame is that of a fragment.
    #[inline]
    pub(super) fn is_fragment(frame: &[u8]) -> bool {
        let is_plain = FrameStart::of(frame).is_some_and(|start| {
            !(may_carry_packet(frame, &start) || (start.payload == IP4 && start.is_fragment()))
        });
        !is_plain && Packets::of(frame).any(|packet| packet.fragment_id().is_some())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.kept.is_empty()
    }

    /// Adds to the verdicts of a later fragment, and remembers those of a first one.
    pub(super) fn follow(&mut self, frame: &[u8], verdicts: &mut [u64]) {
        let mut packets = Packets::of(frame).peekable();
        while let Some(packet) = packets.next() {
            let Some(Fragment { datagram, is_first }) = Fragment::of(&packet) else {
                continue;
            };
            if !is_first {
                let found = self.kept.iter().rfind(|(known, _)| *known == datagram);
                for (word, first) in verdicts
                    .iter_mut()
                    .zip(found.into_iter().flat_map(|(_, words)| words))
                {
                    *word |= first;
                }
                continue;
            }
            // Senders use an identification again.
            self.kept.retain(|(known, _)| *known != datagram);
            let words = verdicts.iter().zip(&self.mask).map(|(word, mask)| word & mask);
            if packets.peek().is_some() && words.clone().any(|word| word != 0) {
                if self.kept.len() == MAX_DATAGRAMS {
                    self.kept.pop_front();
                }
                self.kept.push_back((datagram, words.collect()));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use trawl_fixtures::encapsulations::{Conversation, Encapsulation, fragments};

    use crate::{FilterSet, Options, compile_with};

    #[test]
    fn later_fragments_of_a_tunnel_follow_their_first() {
        let filter = |text| {
            compile_with(
                text,
                &Options {
                    literal: false,
                    tunnels: true,
                },
            )
            .unwrap()
            .filter
        };
        for tunnel in [
            Encapsulation::Gre,
            Encapsulation::Vxlan,
            Encapsulation::Erspan,
            Encapsulation::Gtp,
        ] {
            let of_port = |port| fragments(&Conversation::IP4.with_client_port(port).frames(&[tunnel])[3]);
            let mut alone = FilterSet::of_one(filter("tcp port 1"));
            let mut set = FilterSet::new(vec![filter("tcp port 2"), filter("tcp port 1")], 1 << 20);
            // All have the same identification.
            for (port, expected) in [(1, vec![1]), (3, vec![]), (2, vec![0])] {
                for frame in of_port(port) {
                    let length = frame.len() as u32;
                    assert_eq!(
                        set.matches(&frame, length).collect::<Vec<_>>(),
                        expected,
                        "{tunnel:?}"
                    );
                    assert_eq!(alone.keeps(&frame, length), port == 1, "{tunnel:?}");
                }
            }
        }
    }
}
