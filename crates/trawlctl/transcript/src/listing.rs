//! Lists all connections of a capture, in bounded memory.

use std::collections::HashMap;
use std::ops::ControlFlow;

use trawl_pcapng::ReadError;
use trawl_proof::{Connection, ConnectionState};
use trawl_view::flow::{Endpoint, FlowKey, Vlans};

use crate::capture::{Capture, each_packet};
use crate::packet::Packet;

/// Most connections in memory. Beyond that, the half that has been idle longest ends.
const MAX_OPEN: usize = 100_000;
/// After this time without a packet, a flow that is not TCP has ended. Suricata has the same default.
const IDLE_NS: u64 = 300_000_000_000;

/// A TCP connection, or the packets of another protocol between two endpoints.
#[derive(Clone, Debug)]
pub struct ListedConnection {
    pub flow: FlowKey,
    pub client: Endpoint,
    /// The VLANs of the first packet.
    pub vlans: Vlans,
    pub first_ns: u64,
    pub last_ns: u64,
    /// Of the client, and of the server.
    pub packets: [u64; 2],
    pub payload_bytes: [u64; 2],
    /// `None` unless the protocol is TCP.
    pub state: Option<ConnectionState>,
}

struct OpenConnection {
    /// The client is a guess, and the counts are in the order of the lower and the higher endpoint.
    listed: ListedConnection,
    tcp: Option<Connection>,
}

impl OpenConnection {
    fn new(packet: &Packet<'_>, time_ns: u64) -> Self {
        let listed = ListedConnection {
            flow: packet.flow,
            client: packet.likely_client(),
            vlans: Vlans::of(packet.frame.bytes),
            first_ns: time_ns,
            last_ns: time_ns,
            packets: [0; 2],
            payload_bytes: [0; 2],
            state: None,
        };
        Self { listed, tcp: None }
    }

    /// Returns the connection that the packet has ended by beginning another.
    fn add(&mut self, packet: &Packet<'_>, time_ns: u64) -> Option<ListedConnection> {
        let (flow, segment) = (packet.flow, packet.segment());
        let is_next = match segment {
            Some(segment) => self.tcp.get_or_insert_default().add(segment).begun().is_some(),
            None => self.tcp.is_none() && time_ns.saturating_sub(self.listed.last_ns) > IDLE_NS,
        };
        let ended = (is_next && self.listed.packets != [0; 2]).then(|| {
            by_role(std::mem::replace(
                &mut self.listed,
                Self::new(packet, time_ns).listed,
            ))
        });
        let (listed, end) = (&mut self.listed, usize::from(packet.sender != flow.low));
        if let Some(tcp) = &mut self.tcp {
            tcp.forget_old_holes();
            listed.state = Some(tcp.state());
            listed.client = tcp
                .client()
                .map_or(listed.client, |end| [flow.low, flow.high][end]);
        }
        (listed.first_ns, listed.last_ns) = (listed.first_ns.min(time_ns), listed.last_ns.max(time_ns));
        listed.packets[end] += 1;
        listed.payload_bytes[end] += packet.payload().map_or(0, |payload| payload.length as u64);
        ended
    }
}

fn by_role(mut listed: ListedConnection) -> ListedConnection {
    if listed.client != listed.flow.low {
        listed.packets.reverse();
        listed.payload_bytes.reverse();
    }
    listed
}

/// Passes each connection to `sink` until `sink` breaks. An error comes after the connections that precede the damage.
pub fn list_connections(
    capture: &dyn Capture,
    sink: &mut dyn FnMut(ListedConnection) -> ControlFlow<()>,
) -> Result<(), ReadError> {
    let (mut open, mut time_ns, mut state) = (
        HashMap::<FlowKey, OpenConnection>::new(),
        0,
        ControlFlow::Continue(()),
    );
    let result = each_packet(capture, &mut |packet| {
        time_ns = packet.frame.time_ns.unwrap_or(time_ns);
        let connection = open
            .entry(packet.flow)
            .or_insert_with(|| OpenConnection::new(packet, time_ns));
        let mut ended = Vec::from_iter(connection.add(packet, time_ns));
        if open.len() > MAX_OPEN {
            ended.extend(take_oldest(&mut open, MAX_OPEN / 2));
        }
        state = ended.into_iter().try_for_each(&mut *sink);
        state
    });
    if state.is_continue() {
        let _ = take_oldest(&mut open, usize::MAX).into_iter().try_for_each(sink);
    }
    result
}

fn take_oldest(open: &mut HashMap<FlowKey, OpenConnection>, count: usize) -> Vec<ListedConnection> {
    let mut by_age = Vec::from_iter(open.iter().map(|(flow, found)| (found.listed.last_ns, *flow)));
    by_age.sort_unstable();
    let oldest = by_age
        .iter()
        .take(count)
        .filter_map(|(_, flow)| open.remove(flow));
    oldest.map(|found| by_role(found.listed)).collect()
}
