//! Collects the flows of one host in bounded memory, and decides which of them its context keeps.
//!
//! Each frame gets a *rank*: about the bytes of its service, or of its peer, that come before it. The frames of the lowest
//! ranks are kept. So all services and peers get the same room, and a flood takes none from a single login.

use std::collections::HashMap;
use std::hash::Hash;
use std::net::IpAddr;
use std::ops::Range;

use trawl_filter::{Conversation, Endpoint, Flow};
use trawl_history::archive::Records;
use trawl_history::{Packet, RecordHeader};

use super::plan::{Request, Side};

/// A host with more answered clients on one port is a server.
const MAX_CLIENTS: usize = 4;
/// A server keeps this many requests from just before the flow of each alert, which it may have begun for one of them.
const NEAREST_REQUESTS: usize = 16;
/// Probes get this fraction of the room.
const PROBE_SHARE: usize = 16;
/// An unanswered flow with more frames that speak is a conversation of which the sensor sees one direction.
const MAX_PROBE_FRAMES: u8 = 2;
/// A longer flow does not hold back the next flows of its service any further.
const MAX_LEADING_BYTES: usize = 64 << 10;
/// About the memory of a flow without its frames.
const FLOW_BYTES: usize = 160;
/// The flows are ranked each time that the memory has reached twice the room, or this.
const MIN_MEMORY_BYTES: usize = 64 << 10;
const DROPPED: usize = usize::MAX;
const SYN: u8 = 0x02;
const ACK: u8 = 0x10;

/// What the frames of a flow have shown so far.
#[derive(Clone, Copy, Debug)]
struct HostFlow {
    flow: Flow,
    /// The end of the host, and that of its peer.
    ends: [Endpoint; 2],
    /// Whether the peer began the flow, if a SYN has shown that.
    is_served: Option<bool>,
    /// The frames of the host and of the peer that [speak](Conversation::speaks).
    spoken: [u8; 2],
    /// From the event to the flow's nearest frame.
    distance_ns: u64,
    /// The least time from a frame of the peer to the next start of an alert's flow, and the place of that start.
    lead: Option<(u64, usize)>,
}

impl HostFlow {
    /// Without a SYN, the end with the lower port serves.
    fn is_served(&self) -> bool {
        let [own, peer] = self.ends.map(|end| end.port);
        self.is_served.unwrap_or(own < peer)
    }

    /// Whether the host serves, the protocol, and the port of the serving end.
    fn service(&self) -> (bool, u8, Option<u16>) {
        let is_served = self.is_served();
        (
            is_served,
            self.flow.protocol,
            self.ends[usize::from(!is_served)].port,
        )
    }

    fn peer(&self) -> IpAddr {
        self.ends[1].address
    }

    fn is_answered(&self) -> bool {
        !self.spoken.contains(&0)
    }

    fn is_probe(&self) -> bool {
        !self.is_answered() && self.spoken[0].max(self.spoken[1]) <= MAX_PROBE_FRAMES
    }
}

/// Sums for keys, which begin at 0.
struct Tally<K>(HashMap<K, usize>);

impl<K: Hash + Eq> Tally<K> {
    fn new() -> Self {
        Self(HashMap::new())
    }

    fn get(&self, key: &K) -> usize {
        self.0.get(key).copied().unwrap_or(0)
    }

    /// Returns the sum before the addition.
    fn add(&mut self, key: K, amount: usize) -> usize {
        let sum = self.0.entry(key).or_default();
        std::mem::replace(sum, *sum + amount)
    }
}

pub(super) struct Sample {
    pub request: Request,
    records: Records,
    /// For each frame, the place of its flow in `flows`.
    owners: Vec<u32>,
    flows: Vec<HostFlow>,
    places: HashMap<Flow, u32>,
    /// From the first frame that had no room to the last.
    dropped: Option<Range<u64>>,
}

impl Sample {
    pub fn new(request: Request) -> Self {
        Self {
            request,
            records: Records::default(),
            owners: Vec::new(),
            flows: Vec::new(),
            places: HashMap::new(),
            dropped: None,
        }
    }

    pub fn memory_bytes(&self) -> usize {
        self.records.bytes() + self.flows.len() * FLOW_BYTES
    }

    /// Takes a frame of the period. The first of the `ends` is that of the host.
    pub fn add(&mut self, packet: &Packet<'_>, flow: Flow, ends: [Endpoint; 2]) {
        let place = *self.places.entry(flow).or_insert(self.flows.len() as u32);
        if place as usize == self.flows.len() {
            self.flows.push(HostFlow {
                flow,
                ends,
                is_served: None,
                spoken: [0; 2],
                distance_ns: u64::MAX,
                lead: None,
            });
        }
        let (known, conversation) = (&mut self.flows[place as usize], Conversation::of(packet.bytes));
        let source = conversation.ip_addresses().map(|hosts| hosts[0].to_canonical());
        let is_from_peer = source == Some(known.peer());
        let flags = conversation
            .segment
            .and_then(|segment| segment.tcp)
            .map_or(0, |tcp| tcp.flags);
        if flags & SYN != 0 {
            known.is_served.get_or_insert(is_from_peer == (flags & ACK == 0));
        }
        let spoken = &mut known.spoken[usize::from(is_from_peer)];
        *spoken = spoken.saturating_add(conversation.speaks().into());
        known.distance_ns = known
            .distance_ns
            .min(packet.stamp_ns.abs_diff(self.request.event_ns));
        let starts = &self.request.flow_starts_ns;
        let next = starts.partition_point(|ns| *ns < packet.stamp_ns);
        if let Some(start_ns) = starts.get(next).filter(|_| is_from_peer) {
            let lead = (start_ns - packet.stamp_ns, next);
            known.lead = Some(known.lead.map_or(lead, |known| known.min(lead)));
        }
        let bytes = &packet.bytes[..packet.bytes.len().min(self.request.snaplen)];
        self.records.push(&Packet { bytes, ..*packet });
        self.owners.push(place);
        let most = (2 * self.request.own_room()).max(MIN_MEMORY_BYTES);
        if self.memory_bytes() > most {
            // The newest flows may yet be answered.
            self.shrink(most / 4);
        }
    }

    /// Returns the request with what was learnt of the host, the frames that have room, and the span of the others.
    pub fn finish(mut self) -> (Request, Records, Option<Range<u64>>) {
        self.shrink(0);
        (self.request, self.records, self.dropped)
    }

    /// Drops the frames that have no room, except the last ones, which take up to `spared_bytes` of memory.
    fn shrink(&mut self, mut spared_bytes: usize) {
        let packets = Vec::from_iter(self.records.packets());
        let size = |frame: usize| packets[frame].bytes.len() + RecordHeader::BYTES;
        let mut flow_bytes = vec![FLOW_BYTES; self.flows.len()];
        for (frame, owner) in self.owners.iter().enumerate() {
            flow_bytes[*owner as usize] += size(frame);
        }
        let busy = self.busy_services();
        self.request.is_server |= !busy.is_empty();
        let mut ranks = self.first_ranks(&flow_bytes, &busy);

        let mut nearest_first = Vec::from_iter(0..packets.len());
        nearest_first.sort_by_key(|frame| packets[*frame].stamp_ns);
        if self.request.side == Side::Before {
            nearest_first.reverse();
        }
        let (mut ranked, mut is_counted) = (Vec::new(), vec![false; self.flows.len()]);
        for frame in nearest_first {
            let owner = self.owners[frame] as usize;
            let is_first = !std::mem::replace(&mut is_counted[owner], true);
            ranks[owner] = ranks[owner].saturating_add(size(frame));
            if ranks[owner] != DROPPED {
                ranked.push((
                    ranks[owner],
                    frame,
                    size(frame) + usize::from(is_first) * FLOW_BYTES,
                ));
            }
        }
        ranked.sort_unstable();
        let (mut is_kept, mut room) = (vec![false; packets.len()], self.request.own_room());
        for (_, frame, bytes) in ranked {
            let Some(left) = room.checked_sub(bytes) else {
                break;
            };
            (is_kept[frame], room) = (true, left);
        }
        for frame in (0..packets.len()).rev() {
            let Some(left) = spared_bytes.checked_sub(size(frame) + FLOW_BYTES) else {
                break;
            };
            (is_kept[frame], spared_bytes) = (true, left);
        }

        let mut kept = Self {
            dropped: self.dropped.take(),
            ..Self::new(self.request.clone())
        };
        for ((packet, owner), is_kept) in packets.iter().zip(&self.owners).zip(is_kept) {
            match is_kept {
                true => kept.keep(packet, self.flows[*owner as usize]),
                false => kept.note_dropped(packet.stamp_ns),
            }
        }
        *self = kept;
    }

    fn keep(&mut self, packet: &Packet<'_>, known: HostFlow) {
        let place = *self.places.entry(known.flow).or_insert(self.flows.len() as u32);
        self.flows
            .extend((place as usize == self.flows.len()).then_some(known));
        self.records.push(packet);
        self.owners.push(place);
    }

    fn note_dropped(&mut self, ns: u64) {
        let span = self.dropped.get_or_insert(ns..ns);
        *span = span.start.min(ns)..span.end.max(ns + 1);
    }

    /// The services of the host that have answered many clients. The context between two hosts has none.
    fn busy_services(&self) -> Vec<(bool, u8, Option<u16>)> {
        let (mut flows, mut clients) = (Tally::new(), Tally::new());
        let mut busy = Vec::new();
        for known in self
            .flows
            .iter()
            .filter(|known| known.is_served() && known.is_answered())
        {
            let is_new_client = flows.add((known.service(), known.peer()), 1) == 0;
            if is_new_client && clients.add(known.service(), 1) == MAX_CLIENTS {
                busy.push(known.service());
            }
        }
        busy.sort_unstable();
        busy
    }

    /// For each flow, the rank before its first frame, or [`DROPPED`].
    fn first_ranks(&self, flow_bytes: &[usize], busy: &[(bool, u8, Option<u16>)]) -> Vec<usize> {
        let mut ranks = vec![DROPPED; self.flows.len()];
        let (mut service_flows, mut service_bytes, mut peer_bytes) =
            (Tally::new(), Tally::new(), Tally::new());
        let (mut probe_bytes, mut unanswered_bytes) = (0, 0);
        for place in self.in_turns() {
            let (known, bytes) = (&self.flows[place], flow_bytes[place]);
            let service = known.service();
            // The flows that a server begins may be those of its clients, so they are sampled like those that it serves.
            let is_sampled = match known.is_served() {
                true => busy.binary_search(&service).is_ok(),
                false => self.request.is_server,
            };
            if known.is_probe() {
                if (probe_bytes + bytes) * PROBE_SHARE <= self.request.own_room() {
                    ranks[place] = probe_bytes * PROBE_SHARE;
                    probe_bytes += bytes;
                }
            } else if !is_sampled || service_flows.add(service, 1) < self.request.max_service_flows() {
                ranks[place] = service_bytes.get(&service).max(peer_bytes.get(&known.peer()));
                // Anyone can forge unanswered flows, so all of them together count as one more service.
                if !known.is_answered() {
                    ranks[place] = ranks[place].max(unanswered_bytes);
                    unanswered_bytes += bytes.min(MAX_LEADING_BYTES);
                }
                service_bytes.add(service, bytes.min(MAX_LEADING_BYTES));
                peer_bytes.add(known.peer(), bytes.min(MAX_LEADING_BYTES));
            }
        }
        let requests = self
            .flows
            .iter()
            .enumerate()
            .filter(|(_, known)| known.is_served() && !known.is_probe());
        let mut requests = Vec::from_iter(requests.filter_map(|(place, known)| Some((known.lead?, place))));
        requests.sort_unstable();
        let mut of_alerts = Tally::new();
        for ((_, alert), place) in requests {
            if self.request.is_server && of_alerts.add(alert, 1) < NEAREST_REQUESTS {
                ranks[place] = 0;
            }
        }
        ranks
    }

    /// The places of the flows: first the nearest flow of each peer and service, then the second nearest, and so on.
    fn in_turns(&self) -> Vec<usize> {
        let mut places = Vec::from_iter(0..self.flows.len());
        places.sort_by_key(|place| self.flows[*place].distance_ns);
        let (mut pairs, mut probed_peers, mut probed_services) = (Tally::new(), Tally::new(), Tally::new());
        let mut turns = vec![0; self.flows.len()];
        for place in &places {
            let known = &self.flows[*place];
            turns[*place] = match known.is_probe() {
                // A scan has one probe for each pair.
                true => probed_peers
                    .add(known.peer(), 1)
                    .max(probed_services.add(known.service(), 1)),
                false => pairs.add((known.peer(), known.service()), 1),
            };
        }
        places.sort_by_key(|place| turns[*place]);
        places
    }
}
