//! Reads periods of many contexts in one pass, in bounded memory.

#[cfg(test)]
mod tests;

use std::collections::HashMap;
use std::net::IpAddr;
use std::ops::{ControlFlow, Range};
use std::time::Instant;

use trawl_control::OmissionCause;
use trawl_filter::{Endpoint, Flow, IndexKey};
use trawl_history::archive::{Gap, Records};
use trawl_history::{Keys, Packet};

use super::plan::Request;
use super::sample::Sample;
use crate::archive::REORDER_NS;
use crate::archive::namer::FlowNamer;
use crate::gaps;
use crate::host_filter::HostFilter;
use crate::past::{Limits, Past, Recorded, Selector, Stores};

/// Beyond this, the largest contexts wait for the next pass.
const MAX_BYTES: usize = 12 << 20;

/// What was read for a request.
pub(super) struct Excerpt {
    pub request: Request,
    pub records: Records,
    pub gaps: Vec<Gap>,
    /// Whether the deadline came before all of the period was read.
    pub has_timed_out: bool,
    /// Whether some of the period is stored without encryption.
    pub is_unauthenticated: bool,
}

impl Excerpt {
    fn of(sample: Sample, recorded: &Recorded) -> Self {
        let (request, records, dropped) = sample.finish();
        let period = &request.period;
        let mut gaps = gaps::explain(
            recorded.starts.missing_in(period),
            &[],
            OmissionCause::NotRecorded,
        );
        gaps.extend(recorded.gave_way_within(period));
        gaps.extend(dropped.map(|span| Gap::new(OmissionCause::NoRoomForOtherFlows, span)));
        Self {
            records,
            gaps,
            has_timed_out: period.start < recorded.unread_until_ns,
            is_unauthenticated: recorded.unauthenticated.overlaps(period),
            request,
        }
    }
}

fn may_match(request: &Request, period: &Range<u64>, keys: Keys<'_>) -> bool {
    let has = |address: IpAddr| match address {
        IpAddr::V4(plain) if keys.has(IndexKey::Address(plain.to_ipv6_mapped().into())) => true,
        _ => keys.has(IndexKey::Address(address)),
    };
    gaps::overlap(period, &request.period).is_some()
        && has(request.subject.host)
        && request.subject.peer.is_none_or(has)
}

struct Collector {
    /// `None` for a context that waits for the next pass.
    all: Vec<Option<Sample>>,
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
            all: requests.into_iter().map(Sample::new).map(Some).collect(),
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
        self.all
            .iter()
            .flatten()
            .any(|one| may_match(&one.request, period, keys))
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
                let is_wanted = |sample: &&mut Sample| {
                    let Request { subject, period, .. } = &sample.request;
                    period.contains(&packet.stamp_ns)
                        && subject.peer.is_none_or(|wanted| wanted == peer.address)
                };
                if let Some(sample) = self.all[place].as_mut().filter(is_wanted) {
                    self.bytes -= sample.memory_bytes();
                    sample.add(packet, flow, [own, peer]);
                    self.bytes += sample.memory_bytes();
                    if self.namer.is_fragment {
                        self.fragment_ns = packet.stamp_ns;
                    }
                }
            }
        }
        let memory_bytes = |one: &Option<Sample>| one.as_ref().map_or(0, Sample::memory_bytes);
        while self.bytes > MAX_BYTES
            && let Some(largest) = self.all.iter_mut().max_by_key(|one| memory_bytes(one))
        {
            self.bytes -= memory_bytes(&largest.take());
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

/// Returns an excerpt for each request that had room in this pass, and the bytes that were read. Blocks.
pub(super) fn read(past: &Past, requests: Vec<Request>, deadline: Instant) -> (Vec<Option<Excerpt>>, u64) {
    let (mut from_ns, mut until_ns) = (u64::MAX, 0);
    for Request { period, .. } in &requests {
        (from_ns, until_ns) = (from_ns.min(period.start), until_ns.max(period.end));
    }
    let mut collector = Collector::new(requests);
    let limits = Limits::until(Some(deadline));
    let recorded = past.read(from_ns..until_ns, Stores::FlowHistory, &mut collector, limits);
    let excerpts = collector
        .all
        .into_iter()
        .map(|one| Some(Excerpt::of(one?, &recorded)));
    (excerpts.collect(), recorded.read_bytes)
}
