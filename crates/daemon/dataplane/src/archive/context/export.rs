//! Joins the stored context of an event with what the flow history still has of the rest.

use std::collections::HashSet;
use std::net::IpAddr;
use std::ops::Range;
use std::time::{Duration, Instant};

use trawl_control::{ContextDescription, ContextGap, ContextPart, ContextRequest, OmissionCause};
use trawl_filter::Exclusion;
use trawl_history::Packet;
use trawl_history::archive::{Archive, FlowPart, Gap, LookupError, TapKey};
use trawl_pcapng::write;
use trawl_proof::Periods;

use super::plan::{PlannedEvent, REACH_NS, SubjectPlan};
use super::{Subject, collector};
use crate::archive::assembly::distinct_packets;
use crate::gaps;
use crate::past::{Past, identity};

/// Less than a client waits for an export.
const READ_TIME: Duration = Duration::from_secs(10);
/// The queues have passed on their frames after this time.
const FLUSH_NS: u64 = 500_000_000;
/// Time after an event by which the archive has finished storing the event's context.
const STORED_AFTER_NS: u64 = 3 * REACH_NS;
/// For each host. Beyond this, the gaps that are closest to each other become one.
const MAX_GAPS: usize = 16;

/// The context of an event.
#[derive(Debug)]
pub struct ExportedContext {
    hosts: Vec<IpAddr>,
    event_ns: u64,
    window: Range<u64>,
    /// Those of each host, and then those between both.
    parts: Vec<Vec<FlowPart>>,
    /// For each host, the times at which the archive has evicted contexts, and has none of this host.
    evicted: Vec<Periods>,
    pub(in crate::archive) is_authenticated: bool,
    is_unstored: bool,
    exclusion: Option<Exclusion>,
}

/// `flow_from_ns` is where the event's flow begins. `past` is `None` if the tap is not attached and has no flow history
/// on disk. Blocks.
///
/// # Errors
/// The archive is not open.
pub fn read_context(
    archive: &Archive,
    tap: TapKey,
    ContextRequest { hosts, time_ns }: &ContextRequest,
    flow_from_ns: u64,
    past: Option<&Past>,
    now_ns: u64,
) -> Result<ExportedContext, LookupError> {
    let from_ns = time_ns.saturating_sub(REACH_NS);
    let window = from_ns
        ..(time_ns + REACH_NS)
            .min(now_ns.saturating_sub(FLUSH_NS))
            .max(from_ns);
    let mut subjects = Vec::from_iter(hosts.iter().copied().map(Subject::of_host));
    subjects.extend(
        hosts
            .first_chunk()
            .map(|[one, other]| Subject::between(*one, *other)),
    );
    let (mut parts, mut plans, mut is_authenticated) = (Vec::new(), Vec::new(), true);
    let mut evicted = Vec::new();
    let event = PlannedEvent {
        time_ns: *time_ns,
        flow_from_ns,
    };
    for subject in subjects {
        // A part is indexed by its beginning, and is a little longer than one side at most.
        let stored = archive.context_of(
            tap,
            subject.key(),
            &(from_ns.saturating_sub(2 * REACH_NS)..window.end),
            *time_ns,
        )?;
        is_authenticated &= stored.is_authenticated;
        plans.push(SubjectPlan::beside(subject, event, &stored.parts));
        let kept = Periods::from_iter(stored.parts.iter().map(|part| part.period.clone()));
        let gone = stored
            .evicted
            .iter()
            .map(|begun| begun.start..begun.end + 2 * REACH_NS);
        evicted.push(Periods::from_iter(kept.cut_from(gone)));
        parts.push(stored.parts);
    }
    plans.truncate(hosts.len());
    let is_unstored = now_ns > time_ns + STORED_AFTER_NS && plans.iter().any(|plan| !plan.is_done());
    let deadline = Instant::now() + READ_TIME;
    while let Some(past) = past.filter(|_| Instant::now() < deadline) {
        let due = plans
            .iter()
            .enumerate()
            .filter_map(|(place, plan)| Some((place, plan.nearest(window.end)?)));
        let (places, requests): (Vec<_>, Vec<_>) = due.unzip();
        if places.is_empty() {
            break;
        }
        for (place, excerpt) in places
            .into_iter()
            .zip(collector::read(past, requests, deadline).0)
        {
            parts[place].extend(
                excerpt
                    .into_iter()
                    .flat_map(|excerpt| plans[place].add_excerpt(excerpt, &past.outages(&window))),
            );
        }
    }
    is_authenticated &= !parts.iter().flatten().any(|part| part.has_unauthenticated_source);
    Ok(ExportedContext {
        hosts: hosts.clone(),
        event_ns: *time_ns,
        window,
        parts,
        evicted,
        is_authenticated,
        is_unstored,
        exclusion: None,
    })
}

impl ExportedContext {
    /// Leaves out the packets that `exclusion` matches, or cannot test.
    #[must_use]
    pub fn without(self, exclusion: Option<Exclusion>) -> Self {
        Self { exclusion, ..self }
    }

    /// Sorts the packets by time, because a later fragment gets the verdict on its first. Returns how many it has removed.
    fn sort_and_exclude(&self, packets: &mut Vec<Packet<'_>>) -> Option<u64> {
        packets.sort_by_key(|packet| packet.stamp_ns);
        let (mut exclusion, before) = (self.exclusion.clone()?, packets.len());
        packets.retain(|packet| !exclusion.excludes(packet.bytes, packet.wire_length));
        Some((before - packets.len()) as u64)
    }

    /// What a file with room for all of it would state.
    pub fn describe(&self) -> ContextDescription {
        ContextDescription {
            part: self.select(&[], self.event_ns, usize::MAX, usize::MAX).1,
            is_unstored: self.is_unstored,
        }
    }

    /// The packets that the flow lacks, the nearest to the event as far as they have `room`, and what the file states of them.
    pub(in crate::archive) fn select(
        &self,
        flow: &[Packet<'_>],
        flow_from_ns: u64,
        snaplen: usize,
        mut room: usize,
    ) -> (Vec<Packet<'_>>, ContextPart) {
        let own: HashSet<_> = flow.iter().copied().map(identity).collect();
        let mut packets = distinct_packets(&Vec::from_iter(self.parts.iter().flatten()));
        packets.retain(|packet| self.window.contains(&packet.stamp_ns) && !own.contains(&identity(*packet)));
        let excluded = self.sort_and_exclude(&mut packets);
        packets.sort_by_key(|packet| packet.stamp_ns.abs_diff(self.event_ns));
        let mut kept = self.window.clone();
        for packet in &mut packets {
            packet.bytes = &packet.bytes[..packet.bytes.len().min(snaplen)];
            let Some(left) = room
                .checked_sub(write::packet_length(packet.bytes.len(), None) + write::CONTEXT_COMMENT_BYTES)
            else {
                let distance_ns = packet.stamp_ns.abs_diff(self.event_ns);
                kept = (self.event_ns + 1).saturating_sub(distance_ns)..self.event_ns + distance_ns;
                break;
            };
            room = left;
        }
        packets.retain(|packet| kept.contains(&packet.stamp_ns));
        // The limits may have cut a header or removed a first fragment, and a reader must be able to test every packet.
        let untestable = self.sort_and_exclude(&mut packets).unwrap_or(0);
        let gaps = self.hosts.iter().enumerate().flat_map(|(place, host)| {
            self.gaps(place, &kept).into_iter().map(|gap| ContextGap {
                host: *host,
                cause: gap.cause,
                from_ns: gap.period.start,
                until_ns: gap.period.end,
            })
        });
        let part = ContextPart {
            hosts: self.hosts.clone(),
            from_ns: self.window.start,
            until_ns: self.window.end,
            requested_until_ns: self.event_ns + REACH_NS,
            flow_from_ns,
            packets: packets.len() as u64,
            gaps: gaps.collect(),
            excluded_packets: excluded.map(|count| count + untestable),
        };
        (packets, part)
    }

    /// The gaps of the host at this place. A time counts as complete only if a part says so.
    fn gaps(&self, place: usize, kept: &Range<u64>) -> Vec<Gap> {
        let parts = &self.parts[place];
        let complete = parts
            .iter()
            .flat_map(|part| gaps::periods(&part.gaps).missing_in(&part.period));
        let complete = Periods::from_iter(complete.filter_map(|period| gaps::overlap(&period, kept)));
        let stated = |cause: OmissionCause| {
            let gaps = parts.iter().flat_map(|part| &part.gaps);
            gaps.filter(move |gap| gap.cause == cause)
                .map(|gap| gap.period.clone())
        };
        let without_room = stated(OmissionCause::NoRoomForOtherFlows);
        let without_room = Periods::from_iter(without_room.chain([0..kept.start, kept.end..u64::MAX]));
        let shunted = Periods::from_iter(stated(OmissionCause::Shunted));
        let gave_way = Periods::from_iter(stated(OmissionCause::GaveWay));
        let causes = [
            (OmissionCause::NoRoomForOtherFlows, &without_room),
            (OmissionCause::Shunted, &shunted),
            (OmissionCause::GaveWay, &gave_way),
            (OmissionCause::Evicted, &self.evicted[place]),
        ];
        let gaps = gaps::explain(
            complete.missing_in(&self.window),
            &causes,
            OmissionCause::NotRecorded,
        );
        gaps::at_most(gaps, MAX_GAPS)
    }
}
