//! Reads periods of many contexts in one pass, in bounded memory.
//!
//! The flows of a resolver or a proxy are those of the whole site. So a host that serves many others keeps only the flows
//! that it begins itself, and only the nearest of those.

#[cfg(test)]
mod tests;

use std::collections::{HashMap, HashSet};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::net::IpAddr;
use std::ops::{ControlFlow, Range};
use std::time::Instant;

use trawl_control::OmissionCause;
use trawl_filter::{Endpoint, Flow, IndexKey};
use trawl_history::archive::{Gap, Records};
use trawl_history::{Keys, Packet};

use super::plan::{MAX_SERVER_FLOWS, Request, Side};
use crate::archive::REORDER_NS;
use crate::archive::namer::FlowNamer;
use crate::gaps;
use crate::host_filter::HostFilter;
use crate::past::{Limits, Past, Recorded, Selector, Stores};

/// A host with more clients on one port is a server.
const MAX_CLIENTS: usize = 4;
/// The most ports of a host whose clients are counted.
const MAX_PORTS: usize = 1024;
/// About the memory of a watched port, or of a counted flow.
const ENTRY_BYTES: usize = 128;
/// Beyond this, the largest contexts wait for the next pass.
const MAX_BYTES: usize = 12 << 20;

/// A hash of a flow that outlasts a restart, unlike that of the flow table. If an upgrade changes it, a flow counts twice.
pub(super) type FlowHash = u32;

fn hash_flow(flow: &Flow) -> FlowHash {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(flow) as FlowHash
}

/// What was read for a request.
pub(super) struct Excerpt {
    pub request: Request,
    pub records: Records,
    /// The further flows that the host has begun in it, up to one more than a server keeps.
    pub initiated_flows: Vec<FlowHash>,
    /// The part of the period that had room.
    pub kept: Range<u64>,
    /// Those within it.
    pub gaps: Vec<Gap>,
    /// Whether the deadline came before all of that part was read.
    pub has_timed_out: bool,
    /// Whether some of the period is stored without encryption.
    pub is_unauthenticated: bool,
}

struct Collected {
    request: Request,
    /// The frames of the flows that the host serves, and those of its others.
    served: Records,
    own: Records,
    kept: Range<u64>,
    clients: HashMap<u16, Vec<IpAddr>>,
    /// The nearest of the other flows, each with its stamp that is nearest to the event.
    initiated_flows: HashMap<Flow, u64>,
    is_deferred: bool,
}

impl Collected {
    fn new(request: Request) -> Self {
        Self {
            kept: request.period.clone(),
            request,
            served: Records::default(),
            own: Records::default(),
            clients: HashMap::new(),
            initiated_flows: HashMap::new(),
            is_deferred: false,
        }
    }

    fn bytes(&self) -> usize {
        self.served.bytes() + self.own.bytes()
    }

    fn memory_bytes(&self) -> usize {
        self.bytes() + (self.clients.len() + self.initiated_flows.len()) * ENTRY_BYTES
    }

    fn may_match(&self, period: &Range<u64>, keys: Keys<'_>) -> bool {
        let has = |address: IpAddr| match address {
            IpAddr::V4(plain) if keys.has(IndexKey::Address(plain.to_ipv6_mapped().into())) => true,
            _ => keys.has(IndexKey::Address(address)),
        };
        let subject = self.request.subject;
        period.start < self.kept.end
            && period.end > self.kept.start
            && !self.is_deferred
            && has(subject.host)
            && subject.peer.is_none_or(has)
    }

    fn add(&mut self, packet: &Packet<'_>, flow: Flow, [own, peer]: [Endpoint; 2]) {
        if !self.kept.contains(&packet.stamp_ns) || self.is_deferred {
            return;
        }
        let served_port = served_port([own, peer]).filter(|_| self.request.subject.peer.is_none());
        if let Some(port) = served_port
            && !self.request.is_server
            && (self.clients.len() < MAX_PORTS || self.clients.contains_key(&port))
        {
            let clients = self.clients.entry(port).or_default();
            if !clients.contains(&peer.address) {
                clients.push(peer.address);
            }
            self.request.is_server = clients.len() > MAX_CLIENTS;
        }
        let known = &self.request.initiated_flows;
        if served_port.is_none()
            && self.request.subject.peer.is_none()
            && (known.is_empty() || !known.contains(&hash_flow(&flow)))
        {
            let nearest_ns = self.initiated_flows.entry(flow).or_insert(packet.stamp_ns);
            *nearest_ns = match self.request.side {
                Side::Before => packet.stamp_ns.max(*nearest_ns),
                Side::After => packet.stamp_ns.min(*nearest_ns),
            };
        }
        let bytes = &packet.bytes[..packet.bytes.len().min(self.request.snaplen)];
        let records = if served_port.is_some() {
            &mut self.served
        } else {
            &mut self.own
        };
        records.push(&Packet { bytes, ..*packet });
        if self.request.is_server {
            self.served = Records::default();
        }
        if self.initiated_flows.len() > 2 * MAX_SERVER_FLOWS {
            self.drop_server_flows_far_from_event();
        }
        if self.bytes() > self.request.room * 3 / 2 + packet.bytes.len() {
            self.shrink();
        }
    }

    /// `None` if the context had no room in this pass.
    fn finish(mut self, recorded: &Recorded) -> Option<Excerpt> {
        if self.is_deferred {
            return None;
        }
        self.drop_server_flows_far_from_event();
        self.shrink();
        let (kept, mut records) = (self.kept, self.own);
        self.served.packets().for_each(|packet| records.push(&packet));
        let mut gaps = gaps::explain(recorded.starts.missing_in(&kept), &[], OmissionCause::NotRecorded);
        if self.request.is_server {
            gaps.push(Gap::new(OmissionCause::NoRoomForOtherFlows, kept.clone()));
        }
        Some(Excerpt {
            is_unauthenticated: recorded.unauthenticated.overlaps(&self.request.period),
            request: self.request,
            records,
            initiated_flows: self.initiated_flows.keys().map(hash_flow).collect(),
            has_timed_out: kept.start < recorded.unread_until_ns,
            kept,
            gaps,
        })
    }

    /// Forgets all but the nearest flows, and ends the period of a server there. Any other host may yet prove to be a server.
    fn drop_server_flows_far_from_event(&mut self) {
        let mut flows = Vec::from_iter(self.initiated_flows.drain());
        flows.sort_unstable_by_key(|(_, ns)| ns.abs_diff(self.request.event_ns));
        flows.truncate(self.request.server_flows_left() + 1);
        if let Some((_, ns)) = flows
            .get(self.request.server_flows_left())
            .filter(|_| self.request.is_server)
        {
            self.cut_at(*ns);
        }
        self.initiated_flows.extend(flows);
    }

    /// Keeps the frames that are nearest to the event, as far as they have room.
    fn shrink(&mut self) {
        let mut sizes = Vec::from_iter(self.served.packets().chain(self.own.packets()).map(|packet| {
            (
                packet.stamp_ns,
                packet.bytes.len() + trawl_history::RecordHeader::BYTES,
            )
        }));
        sizes.sort_unstable_by_key(|(ns, _)| ns.abs_diff(self.request.event_ns));
        let mut bytes = 0;
        if let Some((ns, _)) = sizes.into_iter().find(|(_, size)| {
            bytes += size;
            bytes > self.request.room
        }) {
            self.cut_at(ns);
        }
    }

    /// Drops the frames of this time, and those further from the event.
    fn cut_at(&mut self, ns: u64) {
        match self.request.side {
            Side::Before => self.kept.start = self.kept.start.max(ns + 1),
            Side::After => self.kept.end = self.kept.end.min(ns),
        }
        for records in [&mut self.served, &mut self.own] {
            *records = Vec::from_iter(
                records
                    .packets()
                    .filter(|packet| self.kept.contains(&packet.stamp_ns)),
            )[..]
                .into();
        }
    }
}

struct Collector {
    all: Vec<Collected>,
    places: HashMap<IpAddr, Vec<usize>>,
    hosts: HostFilter,
    namer: FlowNamer,
    /// The stamp of the last fragment that was taken.
    fragment_ns: u64,
    bytes: usize,
}

impl Collector {
    fn new(requests: Vec<Request>) -> Self {
        let mut places = HashMap::<_, Vec<_>>::new();
        for (place, request) in requests.iter().enumerate() {
            places.entry(request.subject.host).or_default().push(place);
        }
        Self {
            all: requests.into_iter().map(Collected::new).collect(),
            hosts: HostFilter::of(places.keys().copied()),
            places,
            namer: FlowNamer::default(),
            fragment_ns: 0,
            bytes: 0,
        }
    }
}

impl Selector for Collector {
    fn may_match(&self, period: &Range<u64>, keys: Keys<'_>) -> bool {
        self.all.iter().any(|one| one.may_match(period, keys))
            || ((period.start.saturating_sub(REORDER_NS)..period.end).contains(&self.fragment_ns)
                && keys.has(IndexKey::Fragment))
            || keys.hides_tunnels()
    }

    fn may_want(&self, packet: &Packet<'_>) -> bool {
        self.hosts.may_match(packet.bytes)
    }

    fn add(&mut self, packet: &Packet<'_>) -> ControlFlow<()> {
        // Only the innermost flow counts, because the ends of a tunnel would bring all flows inside the tunnel.
        let flows = self.may_want(packet).then(|| self.namer.flows(packet.bytes));
        let Some(&flow) = flows.and_then(<[Flow]>::last) else {
            return ControlFlow::Continue(());
        };
        for [own, peer] in ends_by_host(flow) {
            for &place in self.places.get(&own.address).into_iter().flatten() {
                let collected = &mut self.all[place];
                if collected
                    .request
                    .subject
                    .peer
                    .is_none_or(|wanted| wanted == peer.address)
                {
                    self.bytes -= collected.memory_bytes();
                    collected.add(packet, flow, [own, peer]);
                    self.bytes += collected.memory_bytes();
                    if self.namer.is_fragment {
                        self.fragment_ns = packet.stamp_ns;
                    }
                }
            }
        }
        while self.bytes > MAX_BYTES
            && let Some(largest) = self.all.iter_mut().max_by_key(|one| one.memory_bytes())
        {
            self.bytes -= largest.memory_bytes();
            *largest = Collected {
                is_deferred: true,
                ..Collected::new(largest.request.clone())
            };
        }
        ControlFlow::Continue(())
    }
}

/// The ends of a flow once for each of its hosts, with the end of that host first.
fn ends_by_host(flow: Flow) -> impl Iterator<Item = [Endpoint; 2]> {
    let [one, other] = flow.endpoints.map(|end| Endpoint {
        address: end.address.to_canonical(),
        ..end
    });
    let hosts = if one.address == other.address { 1 } else { 2 };
    [[one, other], [other, one]].into_iter().take(hosts)
}

/// The end with the lower port counts as the one that serves.
fn served_port([own, peer]: [Endpoint; 2]) -> Option<u16> {
    own.port.filter(|_| own.port < peer.port)
}

/// The flows that a host has begun among these packets, up to as many as a server keeps.
pub(super) fn initiated_flows<'a>(host: IpAddr, packets: impl Iterator<Item = Packet<'a>>) -> Vec<FlowHash> {
    let mut namer = FlowNamer::default();
    let flows = packets.filter_map(|packet| namer.flows(packet.bytes).last().copied());
    let is_initiator = |ends: [Endpoint; 2]| ends[0].address == host && served_port(ends).is_none();
    let initiated: HashSet<Flow> = flows
        .filter(|flow| ends_by_host(*flow).any(is_initiator))
        .collect();
    initiated.iter().take(MAX_SERVER_FLOWS).map(hash_flow).collect()
}

/// Returns an excerpt for each request that had room in this pass, and the bytes that were read. Blocks.
pub(super) fn read(past: &Past, requests: Vec<Request>, deadline: Instant) -> (Vec<Option<Excerpt>>, u64) {
    let (mut from_ns, mut until_ns) = (u64::MAX, 0);
    for Request { period, .. } in &requests {
        (from_ns, until_ns) = (from_ns.min(period.start), until_ns.max(period.end));
    }
    let mut collector = Collector::new(requests);
    let limits = Limits::until(Some(deadline));
    let recorded = past.read(from_ns..until_ns, Stores::FlowHistory, &mut collector, limits);
    let excerpts = collector.all.into_iter().map(|one| one.finish(&recorded));
    (excerpts.collect(), recorded.read_bytes)
}
