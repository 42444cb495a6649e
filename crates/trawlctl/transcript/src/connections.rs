//! Picks the packets of a flow, and tells apart the TCP connections that have used its ports one after another.

use trawl_filter::Tcp;
use trawl_filter::decode::is_in_other_vlan;
use trawl_view::flow::FlowKey;

use crate::packet::{ACK, FIN, Packet, RST, SYN};

/// How far the data that has overtaken its SYN may be ahead of it.
const MAX_EARLY_BYTES: u32 = 1 << 16;

#[derive(Clone, Debug)]
pub struct Connections {
    pub flow: FlowKey,
    vlans: Vec<u16>,
    /// Of the connection of the latest packet, from 1.
    pub number: u64,
    pub in_other_vlans: u64,
    /// For each end, its SYN, or else its first segment.
    first: [Option<Tcp>; 2],
    is_established: bool,
    has_ended: bool,
    /// A SYN within the connection, and its sender. It begins another one only if a later segment follows it.
    unanswered: Option<(usize, Tcp)>,
    /// Whether the latest packet is such a SYN.
    pub is_stray_syn: bool,
}

impl Connections {
    pub fn new(flow: FlowKey, vlans: Vec<u16>) -> Self {
        Self {
            flow,
            vlans,
            number: 1,
            in_other_vlans: 0,
            first: [None; 2],
            is_established: false,
            has_ended: false,
            unanswered: None,
            is_stray_syn: false,
        }
    }

    /// The packet, or the one inside it, if it belongs to the flow.
    pub fn accept<'a>(&mut self, packet: &Packet<'a>) -> Option<Packet<'a>> {
        if packet.flow == self.flow && is_in_other_vlan(packet.frame.bytes, &self.vlans, None) {
            self.in_other_vlans += 1;
            return None;
        }
        let packet = packet.find(|flow| *flow == self.flow)?;
        self.is_stray_syn = false;
        if let Some(tcp) = packet.tcp() {
            self.track(usize::from(packet.sender != self.flow.low), tcp);
        }
        Some(packet)
    }

    fn track(&mut self, end: usize, tcp: Tcp) {
        if tcp.flags & RST != 0 {
            self.has_ended = true;
            return;
        }
        let confirms = |&(sender, syn): &(usize, Tcp)| {
            let number = if sender == end {
                tcp.sequence
            } else {
                tcp.acknowledgment
            };
            tcp.flags & ACK != 0 && number == syn.sequence.wrapping_add(1)
        };
        if let Some((sender, syn)) = self.unanswered.filter(confirms) {
            self.begin();
            self.first[sender] = Some(syn);
        } else if self.begins_another(end, tcp) {
            // A receiver ignores a SYN within a connection, which is a way to make an observer lose track.
            if self.is_established && !self.has_ended {
                (self.unanswered, self.is_stray_syn) = (Some((end, tcp)), true);
                return;
            }
            self.begin();
        }
        if tcp.flags & SYN != 0 || self.first[end].is_none() {
            self.first[end] = Some(tcp);
        }
        self.is_established |= tcp.flags & SYN == 0;
        self.has_ended |= tcp.flags & FIN != 0;
    }

    fn begin(&mut self) {
        (self.number, self.first, self.unanswered) = (self.number + 1, [None; 2], None);
        (self.is_established, self.has_ended) = (false, false);
    }

    fn begins_another(&self, end: usize, tcp: Tcp) -> bool {
        let answers = |peer: Tcp| {
            tcp.flags & ACK != 0
                && peer.flags & SYN != 0
                && tcp.acknowledgment == peer.sequence.wrapping_add(1)
        };
        let is_elsewhere = |known: u32| known.wrapping_sub(tcp.sequence) > MAX_EARLY_BYTES;
        match (self.first[end], self.first[1 - end]) {
            _ if tcp.flags & SYN == 0 => false,
            // With SYN cookies, each answer to a repeated SYN may have another sequence number.
            (_, Some(peer)) if answers(peer) => false,
            (Some(own), _) if own.flags & SYN != 0 => own.sequence != tcp.sequence,
            (Some(own), _) => is_elsewhere(own.sequence),
            (None, peer) => {
                peer.is_some_and(|peer| peer.flags & ACK != 0 && is_elsewhere(peer.acknowledgment))
            }
        }
    }
}
