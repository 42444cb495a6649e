//! Finds the frame of an event that lacks the ports, one address, or both.
//!
//! An analyzer logs no ports for fragments and broken headers, no addresses for a broken IP header, and may log a forwarded
//! address. But it logs the time, and the flow history has headers of every flow in every second.

use std::ops::RangeInclusive;

use trawl_control::{ArchiveEvent, FlowIdentity};
use trawl_filter::decode::{self, Packet, Packets};
use trawl_filter::{Flow, names_transport};
use trawl_proof::FRAGMENT_SPREAD_NS;

use super::{REORDER_NS, SAME_STAMP_NS, STAMP_DELAY_NS, logged_frame};
use crate::ring::flow_history::{PinnedChunks, Record};
use crate::ring::queue::Frame;

const TCP: u8 = 6;
const UDP: u8 = 17;
const SCTP: u8 = 132;
/// How far back a search goes when no frame has the event's time. A mark of bulk can be a second old.
const WIDE_SEARCH_NS: u64 = STAMP_DELAY_NS + 1_000_000_000;
/// Searches of that whole time in one tick. Each can take milliseconds.
const MAX_WIDE_SEARCHES: usize = 32;

pub(super) fn has_no_flow(event: &ArchiveEvent) -> bool {
    event.hints.unknown_addresses == [true; 2]
}

pub(super) fn is_needed(ArchiveEvent { flow, hints, .. }: &ArchiveEvent) -> bool {
    hints.unknown_addresses.contains(&true)
        || !names_transport(flow.protocol)
        || (matches!(flow.protocol, TCP | UDP | SCTP) && ports(flow).is_none())
}

fn ports(flow: &FlowIdentity) -> Option<[u16; 2]> {
    flow.ports.filter(|ports| *ports != [0; 2])
}

pub(super) struct Resolver<'a> {
    history: &'a PinnedChunks,
    /// The result of each search of the whole time.
    wide_results: Vec<Option<Record<'a>>>,
}

impl<'a> Resolver<'a> {
    pub fn new(history: &'a PinnedChunks) -> Self {
        Self {
            history,
            wide_results: Vec::new(),
        }
    }

    /// The result with the lowest rank, and then the one that is nearest to this time. It looks within `near_ns` first.
    fn nearest<T>(
        &mut self,
        ns: u64,
        near_ns: u64,
        rank: impl Fn(Record<'a>) -> Option<(bool, T)>,
    ) -> Option<T> {
        let history = self.history;
        let best = |records: &mut dyn Iterator<Item = Record<'a>>, period: &RangeInclusive<u64>| {
            records
                .filter(|record| period.contains(&record.frame.stamp_ns))
                .filter_map(|record| Some((record, rank(record)?)))
                .min_by_key(|(record, (rank, _))| (*rank, record.frame.stamp_ns.abs_diff(ns)))
                .map(|(record, (_, found))| (record, found))
        };
        let search = |period: &RangeInclusive<u64>| {
            let chunks = history
                .chunks
                .iter()
                .filter(|(_, chunk)| chunk.last_ns >= *period.start() && chunk.first_ns <= *period.end());
            best(&mut chunks.flat_map(|(_, chunk)| chunk.records()), period)
        };
        let wide = ns.saturating_sub(WIDE_SEARCH_NS)..=ns.saturating_add(REORDER_NS);
        let found = search(&(ns.saturating_sub(near_ns)..=ns.saturating_add(near_ns))).or_else(|| {
            if self.wide_results.len() == MAX_WIDE_SEARCHES {
                // The alerts of a storm are mostly on a few flows, whose marks the earlier searches have found.
                return best(&mut self.wide_results.iter().flatten().copied(), &wide);
            }
            let found = search(&wide);
            self.wide_results.push(found.as_ref().map(|(record, _)| *record));
            found
        });
        found.map(|(_, found)| found)
    }

    /// The frame of an event without a flow.
    pub fn frame(&mut self, event: &ArchiveEvent) -> Option<Frame<'a>> {
        let logged = &event.hints.logged_frame;
        self.nearest(
            event.time_ns,
            SAME_STAMP_NS,
            |Record {
                 frame, marks_bulk, ..
             }| {
                let age_ns = (event.time_ns + SAME_STAMP_NS).checked_sub(frame.stamp_ns)?;
                let fits = match logged.is_empty() {
                    true => {
                        age_ns <= 2 * SAME_STAMP_NS
                            && decode::may_hide_addresses(frame.bytes, frame.wire_length)
                    }
                    false => age_ns <= STAMP_DELAY_NS && logged_frame::is_copy(logged, frame.bytes),
                };
                (fits && !marks_bulk).then_some((false, frame))
            },
        )
    }

    /// The flow of the event as its frames have it.
    pub fn flow(&mut self, event: &ArchiveEvent) -> Option<FlowIdentity> {
        let fitting = |record: Record<'a>| {
            let packet = Packets::of(record.frame.bytes).find(|packet| fits(event, packet))?;
            let is_unlikely = ports(&event.flow).is_none() && !hides_ports(&packet);
            let may_stand_for_it =
                record.marks_bulk || record.frame.stamp_ns.abs_diff(event.time_ns) <= SAME_STAMP_NS;
            let is_in_other_vlan = decode::is_in_other_vlan(record.frame.bytes, &event.flow.vlans, None);
            ((!is_unlikely || may_stand_for_it) && !is_in_other_vlan).then_some((is_unlikely, packet))
        };
        let mut times = (!event.is_late)
            .then_some(event.time_ns)
            .into_iter()
            .chain(event.flow.start_ns);
        let mut packet = Packets::of(&event.hints.logged_frame)
            .find(|packet| fits(event, packet))
            .or_else(|| times.find_map(|ns| self.nearest(ns, SAME_STAMP_NS, fitting)))?;
        if let Some(later) = packet.fragment_part().filter(|part| part.offset > 0) {
            let is_first = |packet: &Packet<'_>| {
                packet
                    .fragment_part()
                    .is_some_and(|part| (part.datagram, part.offset) == (later.datagram, 0))
            };
            // In bulk the flow history lacks that first fragment, and has others of the same flow.
            let first = self.nearest(event.time_ns, FRAGMENT_SPREAD_NS, |record| {
                let found = Packets::of(record.frame.bytes).find(|packet| {
                    is_first(packet) || (record.marks_bulk && packet.ports().is_some() && fits(event, packet))
                })?;
                Some((!is_first(&found), found))
            });
            packet = first.unwrap_or(packet);
        }
        let Flow {
            protocol,
            endpoints: [one, other],
        } = Flow::of_packet(&packet)?;
        Some(FlowIdentity {
            addresses: [one.address, other.address],
            protocol,
            ports: one.port.zip(other.port).map(Into::into),
            // An analyzer keeps no flow for such a packet, so no earlier datagram has raised the event.
            start_ns: event
                .flow
                .start_ns
                .or((protocol != TCP && !event.is_late).then_some(event.time_ns)),
            vlans: event.flow.vlans.clone(),
        })
    }
}

/// Whether a packet has all that the event states, in either direction.
fn fits(ArchiveEvent { flow, hints, .. }: &ArchiveEvent, packet: &Packet<'_>) -> bool {
    let Some(addresses) = packet.addresses() else {
        return false;
    };
    let is_end = |stated: usize, own: usize| {
        (hints.unknown_addresses[stated] || flow.addresses[stated] == addresses[own])
            && ports(flow).is_none_or(|ports| packet.ports().is_some_and(|found| found[own] == ports[stated]))
    };
    (!names_transport(flow.protocol) || packet.protocol() == Some(flow.protocol))
        && ((is_end(0, 0) && is_end(1, 1)) || (is_end(0, 1) && is_end(1, 0)))
}

/// Whether an analyzer has a reason to log port 0 for it.
fn hides_ports(packet: &Packet<'_>) -> bool {
    let has_sound_header = packet
        .payload()
        .is_some_and(|payload| match (packet.protocol(), payload.bytes) {
            (Some(UDP), [_, _, _, _, high, low, ..]) => {
                usize::from(u16::from_be_bytes([*high, *low])) == payload.length
            }
            (Some(TCP), header) => header
                .get(12)
                .is_some_and(|offset| (20..=payload.length).contains(&(4 * usize::from(offset >> 4)))),
            _ => payload.length >= 12,
        });
    !has_sound_header
        || packet.fragment_part().is_some()
        || packet.ports().is_none_or(|ports| ports.contains(&0))
}
