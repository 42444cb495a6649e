//! Collects the frames of many flows from one read, in bounded memory.

use std::ops::{ControlFlow, Range};

use trawl_filter::IndexKey;
use trawl_filter::flow_table::flow_hash;
use trawl_history::{Keys, Packet};

use super::{FlowQuery, FoundFlow};
use crate::archive::namer::FlowNamer;
use crate::archive::{REORDER_NS, limit};
use crate::flow_tag::{FlowTag, TagMap};
use crate::gaps;
use crate::host_filter::HostFilter;
use crate::past::{Recorded, Selector};
use crate::ring::flow_history::whole_second;

/// Beyond this, the largest flows keep only their starts and the frames around their events.
const MAX_BYTES: usize = 16 << 20;
const MIN_FLOW_BYTES: usize = 16 << 10;

struct WantedFlow<'a> {
    query: &'a FlowQuery,
    period: Range<u64>,
    found: &'a mut FoundFlow,
    /// The flows inside this flow, if this flow is a tunnel.
    inner: TagMap<()>,
}

impl WantedFlow<'_> {
    fn may_match(&self, period: &Range<u64>, keys: Keys<'_>) -> bool {
        let flow = self.query.flow;
        let mut ports = flow.endpoints.iter().filter_map(|end| end.port);
        period.start < self.period.end
            && period.end > self.period.start
            // The mark of a flow inside a tunnel may have taken another tunnel.
            && (!self.inner.is_empty()
                || (ports.all(|port| keys.has(IndexKey::Port(port)))
                    && self.query.addresses().iter().all(|address| keys.has(IndexKey::Address(*address)))))
    }

    fn add_bulk(&mut self, ns: u64) {
        let bulk = &mut self.found.bulk;
        match bulk.last_mut() {
            // Memory has the later marks, and knows their queues.
            _ if ns >= self.query.starts_until_ns => {}
            Some(last) if (last.start..=last.end).contains(&ns) => {
                last.end = last.end.max(whole_second(ns).end);
            }
            _ => bulk.push(ns..whole_second(ns).end),
        }
    }

    /// Returns the bytes that were freed.
    fn shrink(&mut self, max_bytes: usize) -> usize {
        let FoundFlow { records, cuts, .. } = &mut *self.found;
        let (mut packets, before) = (records.sorted(), records.bytes());
        let gaps = limit::apply(&mut packets, self.query.event_ns, max_bytes, |packet| {
            packet.bytes.len()
        });
        cuts.extend(gaps.into_iter().map(|gap| gap.period));
        *records = packets[..].into();
        before - records.bytes()
    }
}

pub(super) struct FlowCollector<'a> {
    flows: Vec<WantedFlow<'a>>,
    places: TagMap<Vec<usize>>,
    /// The places of the flows that have turned out to be tunnels.
    tunnels: Vec<usize>,
    /// Has one host of each flow.
    hosts: HostFilter,
    namer: FlowNamer,
    /// The stamp of the last fragment that was taken.
    fragment_ns: u64,
    bytes: usize,
    max_flow_bytes: usize,
}

impl<'a> FlowCollector<'a> {
    pub fn new(wanted: Vec<(&'a FlowQuery, Range<u64>, &'a mut FoundFlow)>) -> Self {
        let flows = Vec::from_iter(wanted.into_iter().map(|(query, period, found)| WantedFlow {
            query,
            period,
            found,
            inner: TagMap::default(),
        }));
        let mut places = TagMap::<Vec<usize>>::default();
        for (place, wanted) in flows.iter().enumerate() {
            places
                .entry(FlowTag::of(flow_hash(&wanted.query.flow)))
                .or_default()
                .push(place);
        }
        // The end with the higher port is mostly the client, which has fewer other flows.
        let clients = flows
            .iter()
            .filter_map(|wanted| wanted.query.flow.endpoints.into_iter().max_by_key(|end| end.port));
        Self {
            hosts: HostFilter::of(clients.map(|end| end.address)),
            bytes: flows.iter().map(|flow| flow.found.records.bytes()).sum(),
            flows,
            places,
            tunnels: Vec::new(),
            namer: FlowNamer::default(),
            fragment_ns: 0,
            max_flow_bytes: MAX_BYTES,
        }
    }

    pub fn finish(self, recorded: &Recorded) {
        for flow in self.flows {
            flow.found.recorded.add(recorded, &flow.period);
        }
    }

    fn add_record(&mut self, packet: &Packet<'_>, marks_bulk: bool) {
        let may_concern_tunnel = marks_bulk && !self.tunnels.is_empty();
        if !may_concern_tunnel && !self.hosts.may_match(packet.bytes) {
            return;
        }
        let flows = self.namer.flows(packet.bytes);
        let Some(innermost) = flows.last().map(|flow| FlowTag::of(flow_hash(flow))) else {
            return;
        };
        let outer = flows[..flows.len() - 1]
            .iter()
            .map(|flow| FlowTag::of(flow_hash(flow)));
        let (mut is_taken, ns) = (false, packet.stamp_ns);
        for tag in outer.filter(|tag| *tag != innermost).chain([innermost]) {
            for &place in self.places.get(&tag).into_iter().flatten() {
                let flow = &mut self.flows[place];
                if !flow.period.contains(&ns) {
                    continue;
                }
                is_taken = true;
                if tag != innermost && flow.inner.insert(innermost, ()).is_none() && flow.inner.len() == 1 {
                    self.tunnels.push(place);
                }
                if marks_bulk {
                    flow.add_bulk(ns);
                    continue;
                }
                let (records, kept) = (
                    &mut flow.found.records,
                    packet.bytes.len().min(flow.query.snaplen),
                );
                let before = records.bytes();
                records.push(&Packet {
                    bytes: &packet.bytes[..kept],
                    ..*packet
                });
                self.bytes += records.bytes() - before;
                let max_bytes = flow.query.max_bytes.min(self.max_flow_bytes);
                if records.bytes() > 2 * max_bytes {
                    self.bytes -= flow.shrink(max_bytes);
                }
            }
        }
        if is_taken && self.namer.is_fragment {
            self.fragment_ns = ns;
        }
        for &place in self.tunnels.iter().filter(|_| marks_bulk) {
            let tunnel = &mut self.flows[place];
            if tunnel.inner.contains_key(&innermost) && tunnel.period.contains(&ns) {
                tunnel.add_bulk(ns);
            }
        }
        while self.bytes > MAX_BYTES && self.max_flow_bytes > MIN_FLOW_BYTES {
            self.max_flow_bytes /= 2;
            let large = self
                .flows
                .iter_mut()
                .filter(|flow| flow.found.records.bytes() > self.max_flow_bytes);
            self.bytes -= large.map(|flow| flow.shrink(self.max_flow_bytes)).sum::<usize>();
        }
    }
}

impl Selector for FlowCollector<'_> {
    fn may_match(&self, period: &Range<u64>, keys: Keys<'_>) -> bool {
        self.flows.iter().any(|flow| flow.may_match(period, keys))
            || (self.fragment_ns + REORDER_NS >= period.start && keys.has(IndexKey::Fragment))
            || keys.hides_tunnels()
    }

    fn may_want(&self, packet: &Packet<'_>) -> bool {
        self.hosts.may_match(packet.bytes)
    }

    fn add(&mut self, packet: &Packet<'_>) -> ControlFlow<()> {
        self.add_record(packet, false);
        ControlFlow::Continue(())
    }

    fn add_mark(&mut self, mark: &Packet<'_>) {
        self.add_record(mark, true);
    }

    fn note_gave_way(&mut self, period: &Range<u64>, keys: Keys<'_>) {
        for flow in &mut self.flows {
            let own = gaps::overlap(period, &flow.period);
            let own = own.filter(|_| keys.names_cut_host(flow.query.addresses()));
            flow.found.recorded.gave_way.extend(own);
        }
    }
}
