//! Tells which fragments in a file belong to a flow. Only a first fragment has ports, so a filter accepts all later ones.

use std::collections::HashSet;

use trawl_config::pods::TriggerFlow;
use trawl_filter::Datagram;
use trawl_filter::decode::{Packet, Packets};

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
    pub fn add(&mut self, frame: &[u8], flow: Option<TriggerFlow>, matches: bool) -> bool {
        if self.is_full() {
            return matches;
        }
        let mut belongs = matches;
        for part in Packets::of(frame).filter_map(|packet| packet.fragment_part()) {
            let (datagram, is_first) = (part.datagram, part.offset == 0);
            // An atomic fragment of IPv6 is a whole packet.
            if (is_first && part.is_last) || flow.is_some_and(|flow| is_payload_of(flow, frame, datagram)) {
                continue;
            }
            if is_first {
                self.of_flow.extend(matches.then_some(datagram));
            } else {
                self.with_later_fragment.insert(datagram);
                belongs &= self.of_flow.contains(&datagram);
            }
        }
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

/// Whether `flow` is a tunnel, and the fragment is inside it.
fn is_payload_of(flow: TriggerFlow, frame: &[u8], datagram: Datagram) -> bool {
    let is_named = |packet: &Packet<'_>| {
        [flow, flow.reversed()].iter().any(|flow| {
            packet.addresses() == Some(flow.addresses)
                && packet.protocol() == Some(flow.protocol)
                && (flow.ports.is_none() || packet.ports() == flow.ports)
        })
    };
    let mut inside = Packets::of(frame).skip_while(|packet| !is_named(packet)).skip(1);
    inside.any(|packet| {
        packet
            .fragment_part()
            .is_some_and(|part| part.datagram == datagram)
    })
}
