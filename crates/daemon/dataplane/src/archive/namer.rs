//! Names the flows of frames that are read back. A later fragment gets those of its first.

use std::collections::VecDeque;

use trawl_filter::decode::Packets;
use trawl_filter::{Datagram, Flow};

/// The fragments of a datagram follow each other closely, so few are remembered.
const MAX_DATAGRAMS: usize = 128;

#[derive(Default)]
pub(crate) struct FlowNamer {
    /// The flows of recent first fragments, from their own layer inwards.
    first_fragments: VecDeque<(Datagram, Vec<Flow>)>,
    flows: Vec<Flow>,
    /// Whether the last frame was a fragment.
    pub is_fragment: bool,
}

impl FlowNamer {
    /// The flows of the next frame, from its outermost tunnel inwards.
    pub fn flows(&mut self, frame: &[u8]) -> &[Flow] {
        self.flows.clear();
        self.is_fragment = false;
        let mut firsts = Vec::new();
        for packet in Packets::of(frame) {
            let Some(flow) = Flow::of_packet(&packet) else {
                continue;
            };
            if let Some(part) = packet.fragment_part() {
                self.is_fragment = true;
                if part.offset == 0 {
                    firsts.push((part.datagram, self.flows.len()));
                } else if let Some((_, flows)) = self
                    .first_fragments
                    .iter()
                    .rfind(|(known, _)| *known == part.datagram)
                {
                    self.flows.extend(flows);
                    break;
                }
            }
            self.flows.push(flow);
        }
        for (datagram, layer) in firsts {
            if self.first_fragments.len() == MAX_DATAGRAMS {
                self.first_fragments.pop_front();
            }
            self.first_fragments
                .push_back((datagram, self.flows[layer..].into()));
        }
        &self.flows
    }
}
