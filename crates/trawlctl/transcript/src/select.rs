//! Chooses the flow, the connection and the trigger packet.

use std::ops::ControlFlow;

use jiff::Timestamp;
use trawl_artifact::alert_match::{AlertMatch, Direction};
use trawl_artifact::event_comment::StatedEvent;
use trawl_artifact::trigger_packet::MatchedBy;
use trawl_pcapng::ReadError;
use trawl_proof::{MAX_WAITING_SYNS, Placement, Segment};
use trawl_view::flow::{Endpoint, FlowKey, Vlans};

use crate::capture::{self, Capture, each_packet, each_packet_counting};
use crate::connections::{Accepted, Bounds, Connections};
use crate::packet::{Packet, TCP, has_ports};
use crate::rule::Contents;
use crate::{FlowPattern, Transcript, Trigger};

/// How far from its event a packet with the event's digest may be. Repeated datagrams have the same digest.
const NEAR_NS: u64 = 2_000_000_000;
const MAX_LISTED_FLOWS: usize = 10;

/// What to follow. The default is the flow of the file's trigger, or else its only flow.
#[derive(Clone, Debug, Default)]
pub struct Selection {
    pub flow: Option<FlowPattern>,
    /// Leaves out frames with other tags.
    pub vlans: Vec<u16>,
    /// Which of the connections with these ports, from 1. The default is the trigger's, or the nearest to the event.
    pub connection: Option<u64>,
    /// In place of the event that the file was made for.
    pub event: Option<Event>,
}

#[derive(Clone, Debug)]
pub struct Event {
    pub time: Timestamp,
    /// The packet that the file marks counts only if the file was made for the event with this fingerprint.
    pub fingerprint: String,
    /// Of the packet that the alert has logged.
    pub digest: Option<String>,
    /// What is known of the alert, for a file that was made for another purpose.
    pub alert: Option<AlertMatch>,
}

/// Why there is no transcript. Each message continues the name of the file.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error("has no IP packets")]
    NoPackets,
    #[error("has no packet of the flow {0}")]
    NoFlow(FlowPattern),
    #[error("has the flow {0} only in other VLANs")]
    OtherVlan(FlowPattern),
    /// With the first few.
    #[error("has several flows to choose from")]
    SeveralFlows(Vec<FlowPattern>),
    #[error("has no such connection: it has {0} with these addresses and ports")]
    NoConnection(u64),
    #[error("has no such HTTP body: the connection has {0}")]
    NoBody(u64),
}

/// What is known of the event, from the selection or the file.
struct Wanted<'a> {
    time_ns: Option<u64>,
    digest: Option<&'a str>,
    trusts_mark: bool,
    states_alert: bool,
    stated_flow: Option<FlowPattern>,
}

impl<'a> Wanted<'a> {
    fn new(event: Option<&'a Event>, comments: &[String]) -> Self {
        let stated = StatedEvent::of_file(comments).unwrap_or_default();
        let time = event.map(|event| event.time).or(stated.time);
        let stated_flow = stated.flow.and_then(|text| {
            // Analyzers have names for more protocols than a pattern knows.
            text.parse().ok().or_else(|| text.split_once(' ')?.1.parse().ok())
        });
        Self {
            time_ns: time.and_then(|time| time.as_nanosecond().try_into().ok()),
            digest: event.and_then(|event| event.digest.as_deref()),
            trusts_mark: event.is_none_or(|event| stated.fingerprint == Some(&event.fingerprint)),
            states_alert: stated.is_alert,
            stated_flow,
        }
    }

    /// The end of `flow` that the event names as its source. The address of one end may be from an HTTP header.
    fn sender(&self, flow: FlowKey) -> Option<Endpoint> {
        let ends = self.stated_flow?.ends;
        let [source, destination] = ends.map(|end| end.filter(|end| [flow.low, flow.high].contains(end)));
        source.or(destination.map(|destination| flow.peer(destination)))
    }

    /// The end of `flow` that Suricata took for the client.
    fn client(&self, alert: &AlertMatch, flow: FlowKey) -> Option<Endpoint> {
        let client = self.stated_flow?.ends[usize::from(alert.direction? == Direction::ToClient)]?;
        [flow.low, flow.high].contains(&client).then_some(client)
    }

    fn distance(&self, packet: &Packet<'_>) -> Option<u64> {
        Some(self.time_ns?.abs_diff(packet.frame.time_ns?))
    }

    fn rank(&self, packet: &Packet<'_>) -> Rank {
        match self.distance(packet) {
            _ if self.trusts_mark && packet.frame.mark.is_some() => Rank::Marked,
            Some(ns @ ..=NEAR_NS) if self.digest.is_some_and(|digest| packet.has_digest(digest)) => {
                Rank::Digest(ns)
            }
            Some(ns) => Rank::Time(ns),
            None => Rank::Unknown,
        }
    }
}

/// How well a packet fits the event, the best first; with its distance in nanoseconds.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    Marked,
    Digest(u64),
    Time(u64),
    Unknown,
}

/// What a packet adds to its connection.
#[derive(Clone, Copy)]
struct RankedPacket {
    number: u64,
    time_ns: Option<u64>,
    rank: Rank,
    is_marked_by_time: bool,
}

struct Candidate {
    number: u64,
    /// Stands in for the client if no SYN shows that.
    likely_client: Endpoint,
    bounds: Bounds,
    packets: u64,
    start_ns: Option<u64>,
    rank: Rank,
    trigger: Option<Trigger>,
    /// The latest SYNs that may still turn out to be of the next connection, and are not counted yet.
    pending: Vec<(Segment, RankedPacket)>,
    early_syns: Vec<u64>,
    next_syns: Vec<u64>,
}

impl Candidate {
    fn new(number: u64, first: &Packet<'_>) -> Self {
        Self {
            number,
            likely_client: first.likely_client(),
            bounds: Bounds::default(),
            packets: 0,
            start_ns: None,
            rank: Rank::Unknown,
            trigger: None,
            pending: Vec::new(),
            early_syns: Vec::new(),
            next_syns: Vec::new(),
        }
    }

    fn add(&mut self, Accepted { packet, tcp }: &Accepted<'_>, rank: Rank, bounds: Bounds) {
        let ranked = RankedPacket {
            number: packet.frame.number,
            time_ns: packet.frame.time_ns,
            rank,
            is_marked_by_time: rank == Rank::Marked && packet.frame.mark == Some(MatchedBy::Time),
        };
        self.bounds = bounds;
        let Some((syn, Placement::Pending)) = *tcp else {
            return self.count(ranked);
        };
        if self.pending.len() == MAX_WAITING_SYNS {
            let (_, displaced) = self.pending.remove(MAX_WAITING_SYNS / 2);
            self.count(displaced);
        }
        self.pending.push((syn, ranked));
    }

    fn count(&mut self, packet: RankedPacket) {
        self.packets += 1;
        self.start_ns = self.start_ns.into_iter().chain(packet.time_ns).min();
        if packet.rank < self.rank {
            self.rank = packet.rank;
            self.trigger = (packet.rank < Rank::Time(0)).then_some(Trigger {
                packet: packet.number,
                is_by_time: packet.is_marked_by_time,
            });
        }
    }

    /// Gives the next connection the pending SYNs with which that one has begun.
    fn hand_over(&mut self, next: &mut Self, is_of_next: impl Fn(Segment) -> bool) {
        for (_, syn) in self.pending.extract_if(.., |(syn, _)| is_of_next(*syn)) {
            next.count(syn);
            next.early_syns.push(syn.number);
        }
        self.next_syns.clone_from(&next.early_syns);
    }

    fn finish(mut self) -> Self {
        for (_, stray) in std::mem::take(&mut self.pending) {
            self.count(stray);
        }
        self
    }

    fn warnings(&self, flow: FlowKey, has_event: bool, knows_client: bool) -> Vec<String> {
        let mut warnings = Vec::new();
        if flow.protocol == TCP && self.bounds.client.is_none() {
            let guess = if knows_client {
                ""
            } else {
                ", and the lower port is taken for the server"
            };
            warnings.push(format!(
                "the file lacks the handshake, so the start may be missing{guess}"
            ));
        }
        if let (true, Rank::Time(ns @ NEAR_NS..)) = (has_event, self.rank) {
            warnings.push(format!("the nearest packet is {} s away from the event, so this may be another connection or another part of it", ns / 1_000_000_000));
        }
        warnings
    }
}

impl Transcript {
    /// Reads the file to its end, or to its first damage.
    pub fn find(capture: &dyn Capture, selection: &Selection) -> Result<Self, Error> {
        let comments = capture::comments(capture);
        let wanted = Wanted::new(selection.event.as_ref(), &comments);
        let filter = choose_flow(capture, selection, &wanted)?;
        let (flow, mut seen, mut without_ports) = (filter.flow, filter.clone(), 0);
        let hosts = FlowKey {
            low: (flow.low.0, 0),
            high: (flow.high.0, 0),
            ..flow
        };
        let better = |candidates: [Option<Candidate>; 2]| {
            let is_allowed =
                |found: &Candidate| selection.connection.is_none_or(|number| number == found.number);
            candidates
                .into_iter()
                .flatten()
                .map(Candidate::finish)
                .filter(is_allowed)
                .min_by_key(|found| found.rank)
        };
        let (mut best, mut current) = (None, None::<Candidate>);
        let mut wrong_checksums = 0;
        let damage = each_packet_counting(capture, Some(flow), &mut wrong_checksums, &mut |packet| {
            if let Some(accepted) = seen.accept(packet) {
                let ended = current.take_if(|current| current.number != seen.number);
                let current = current.get_or_insert_with(|| Candidate::new(seen.number, &accepted.packet));
                if let Some((mut ended, first)) = ended.zip(accepted.tcp.and_then(|(_, place)| place.begun()))
                {
                    ended.hand_over(current, |syn| {
                        syn.stamp_ns >= first.stamp_ns && seen.current.owns(syn)
                    });
                    best = better([best.take(), Some(ended)]);
                }
                current.add(&accepted, wanted.rank(&accepted.packet), seen.bounds());
            } else if packet.flow == hosts && has_ports(flow.protocol) {
                without_ports += 1;
            }
            ControlFlow::Continue(())
        });
        if current.is_none() {
            damage?;
            let error = if seen.in_other_vlans > 0 {
                Error::OtherVlan
            } else {
                Error::NoFlow
            };
            return Err(error(flow.into()));
        }
        let found = better([best, current]).ok_or(Error::NoConnection(seen.number))?;
        let is_stated_flow = wanted.stated_flow.is_some_and(|stated| stated.matches(&flow));
        let is_only_of_flow = seen.number == 1 && is_stated_flow;
        let is_of_alert = wanted.trusts_mark && (found.rank == Rank::Marked || is_only_of_flow);
        let alert = AlertMatch::of_file(&comments)
            .or_else(|| wanted.states_alert.then(AlertMatch::default))
            .filter(|_| is_of_alert);
        let (alert, wanted) = match (alert, &selection.event) {
            (None, Some(Event { alert, .. })) => (
                alert.clone(),
                Wanted {
                    stated_flow: selection.flow,
                    ..wanted
                },
            ),
            (alert, _) => (alert, wanted),
        };
        let client = alert
            .as_ref()
            .and_then(|alert| wanted.client(alert, flow))
            .filter(|_| found.bounds.client.is_none());
        let mut warnings = found.warnings(
            flow,
            selection.event.is_some() || selection.flow.is_none(),
            client.is_some(),
        );
        for (count, which) in [
            (
                seen.in_other_vlans,
                "with these addresses and ports in other VLANs",
            ),
            (
                without_ports,
                "of these hosts whose ports are cut off or in a missing fragment",
            ),
            (
                wrong_checksums,
                "with these addresses and ports and a wrong checksum",
            ),
        ] {
            warnings.extend((count > 0).then(|| format!("packets {which} are left out: {count}")));
        }
        let opener = found.bounds.client.map(|end| [flow.low, flow.high][end]);
        let rule = alert.as_ref().and_then(|alert| alert.rule.as_deref());
        let mut transcript = Self {
            flow,
            client: opener.or(client).unwrap_or(found.likely_client),
            connection: found.number,
            connections: seen.number,
            packets: found.packets,
            trigger: found.trigger,
            warnings,
            damage: damage.err().map(|error| error.to_string()),
            is_open: flow.protocol == TCP && !found.bounds.is_finished && !found.bounds.is_reset,
            has_event: alert.is_some() || wanted.digest.is_some() || wanted.trusts_mark && is_stated_flow,
            start_ns: found.start_ns,
            has_handshake: opener.is_some(),
            bounds: found.bounds,
            early_syns: found.early_syns,
            next_syns: found.next_syns,
            contents: rule.map(Contents::of_rule).unwrap_or_default(),
            highlight: None,
            highlight_remark: None,
            alert: None,
            filter,
        };
        if let Some(alert) = &alert {
            let found = transcript.find_highlight(capture, alert, wanted.sender(flow));
            (transcript.highlight, transcript.highlight_remark) = (found.highlight, found.remark);
        }
        Ok(Self { alert, ..transcript })
    }
}

fn choose_flow(
    capture: &dyn Capture,
    selection: &Selection,
    wanted: &Wanted<'_>,
) -> Result<Connections, Error> {
    let of_flow = |flow| Connections::new(flow, selection.vlans.clone());
    let follows_trigger = selection.flow.is_none() || selection.event.is_some();
    if let Some(flow) = selection.flow.and_then(|pattern| pattern.exact())
        && !follows_trigger
    {
        return Ok(of_flow(flow));
    }
    let pattern = selection.flow.or(wanted.stated_flow);
    let (mut flows, mut of_trigger) = (Vec::new(), None);
    let damage = each_packet(capture, &mut |packet| {
        let matching = packet.find(|flow| pattern.is_none_or(|pattern| pattern.matches(flow)));
        // An alert may state other addresses than its packet has, as for an ICMP error.
        let allowed = matching.or(follows_trigger.then_some(*packet));
        if let Some(trigger) = allowed.filter(|packet| wanted.rank(packet) < Rank::Time(0)) {
            of_trigger = Some(match selection.vlans.is_empty() {
                true => Connections::new(trigger.flow, Vlans::of(trigger.frame.bytes).ids().to_vec()),
                false => of_flow(trigger.flow),
            });
            return ControlFlow::Break(());
        }
        if let Some(Packet { flow, .. }) = matching
            && flows.len() < MAX_LISTED_FLOWS
            && !flows.contains(&flow)
        {
            flows.push(flow);
        }
        ControlFlow::Continue(())
    });
    match (of_trigger, &flows[..]) {
        (Some(chosen), _) => Ok(chosen),
        (_, [only]) => Ok(of_flow(*only)),
        (_, []) => Err(damage
            .err()
            .map(Error::Read)
            .or(pattern.map(Error::NoFlow))
            .unwrap_or(Error::NoPackets)),
        _ => Err(Error::SeveralFlows(flows.into_iter().map(Into::into).collect())),
    }
}
