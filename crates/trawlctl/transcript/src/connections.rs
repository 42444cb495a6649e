//! Picks the packets of a flow, and numbers the TCP connections that [`Connection`] finds on its ports.

use trawl_filter::decode::is_in_other_vlan;
use trawl_proof::{Connection, ConnectionState, Placement, Segment};
use trawl_view::flow::FlowKey;

use crate::packet::Packet;

#[derive(Clone, Debug)]
pub struct Connections {
    pub flow: FlowKey,
    vlans: Vec<u16>,
    /// The number of the current connection, from 1.
    pub number: u64,
    pub in_other_vlans: u64,
    pub current: Connection,
    /// Resets alone get no number.
    has_more_than_resets: bool,
}

/// A packet of the flow.
pub struct Accepted<'a> {
    pub packet: Packet<'a>,
    pub tcp: Option<(Segment, Placement)>,
}

/// How a TCP connection begins and ends. Index 0 is the lower endpoint.
#[derive(Clone, Copy, Debug, Default)]
pub struct Bounds {
    pub client: Option<usize>,
    pub initial_numbers: [Option<u32>; 2],
    pub is_attempt: bool,
    pub is_finished: bool,
    /// Whether each end has sent a valid reset.
    pub has_reset: [bool; 2],
    pub is_reset: bool,
    pub numbers_at_reset: [Option<u32>; 2],
}

impl Connections {
    pub fn new(flow: FlowKey, vlans: Vec<u16>) -> Self {
        Self {
            flow,
            vlans,
            number: 1,
            in_other_vlans: 0,
            current: Connection::default(),
            has_more_than_resets: false,
        }
    }

    /// The packet, or the one inside it, if that belongs to the flow.
    pub fn accept<'a>(&mut self, packet: &Packet<'a>) -> Option<Accepted<'a>> {
        if packet.flow == self.flow && is_in_other_vlan(packet.frame.bytes, &self.vlans, None) {
            self.in_other_vlans += 1;
            return None;
        }
        let packet = packet.find(|flow| *flow == self.flow)?;
        let tcp = packet.segment().map(|segment| (segment, self.add(segment)));
        Some(Accepted { packet, tcp })
    }

    fn add(&mut self, segment: Segment) -> Placement {
        let placement = self.current.add(segment);
        self.current.forget_old_holes();
        self.number += u64::from(placement.begun().is_some() && self.has_more_than_resets);
        self.has_more_than_resets |= !segment.is_reset();
        placement
    }

    /// The bounds of the current connection so far.
    pub fn bounds(&self) -> Bounds {
        let (connection, state) = (&self.current, self.current.state());
        Bounds {
            client: connection.client(),
            initial_numbers: [0, 1].map(|end| connection.initial_number(end)),
            is_attempt: connection.is_attempt(),
            is_finished: state == ConnectionState::Finished,
            has_reset: [0, 1].map(|end| {
                connection
                    .numbers_at_reset(end)
                    .any(|(_, reset)| reset.direction == end)
            }),
            is_reset: state == ConnectionState::Reset,
            numbers_at_reset: [0, 1].map(|end| Some(connection.numbers_at_reset(end).last()?.0)),
        }
    }
}
