//! Joins the stored parts of a flow. A time counts as complete only if a part that was read says so, and thus a part that
//! has expired, given way or been damaged is a gap without any record of its own.

use std::ops::Range;

use trawl_control::{OmissionCause, Unfollowed};
use trawl_filter::{Conversation, Flow, timeouts};
use trawl_history::archive::{FlowPart, Gap, StoredEvent, StoredFlow};
use trawl_history::{Packet, RingAndNic};
use trawl_proof::{FlowEnd, FlowKind, Periods, prove};

use super::{SAME_STAMP_NS, STAMP_DELAY_NS, logged_frame, proof_frame, start};
use crate::gaps;
use crate::past::distinct;

pub(super) struct AssembledFlow<'a> {
    pub window: Range<u64>,
    /// In the order of their stamps.
    pub packets: Vec<Packet<'a>>,
    pub gaps: Vec<Gap>,
    pub lost: RingAndNic<Option<u64>>,
    /// Whether the packets show the close of the connection.
    pub has_ended: bool,
    pub unfollowed: Option<Unfollowed>,
}

/// Whether these packets of TCP show the close of their connection. A reset before `reset_from_ns` does not count.
pub(super) fn has_close(packets: &[Packet<'_>], reset_from_ns: u64) -> bool {
    prove(
        FlowKind::Tcp,
        packets.iter().map(proof_frame),
        &(0..reset_from_ns),
        &Periods::default(),
    )
    .end == FlowEnd::Closed
}

/// The innermost flow of the first packet that shows it. A snaplen or a fragment can hide the innermost headers.
fn innermost_flow(packets: &[Packet<'_>]) -> Option<Flow> {
    let whole = packets.iter().find(|packet| {
        packet.bytes.len() == packet.wire_length as usize && !Conversation::of(packet.bytes).is_fragment
    });
    Some(Flow::of(whole?.bytes)?.0)
}

/// Reads the kind from the keys of the parts, or from the packets where no key is marked.
fn flow_kind(parts: &[&FlowPart], packets: &[Packet<'_>]) -> FlowKind {
    if parts.iter().any(|part| part.flow.is_connectionless()) {
        return FlowKind::Connectionless;
    }
    let flow = innermost_flow(packets).or_else(|| Some(Flow::of(packets.first()?.bytes)?.0));
    flow.map_or(FlowKind::Tcp, |flow| FlowKind::of_protocol(flow.protocol))
}

/// Whether 0.3.0, which marked no key, has stored a tunnel. That release left out the frames that carried IP, and stated no gap.
fn is_tunnel_without_payload(parts: &[&FlowPart], packets: &[Packet<'_>]) -> bool {
    !parts.iter().all(|part| part.flow.is_connectionless())
        && innermost_flow(packets).is_some_and(|flow| flow.may_be_tunnel())
}

pub(super) fn assemble(flow: &StoredFlow) -> AssembledFlow<'_> {
    let mut parts = Vec::from_iter(
        flow.parts
            .iter()
            .filter(|part| !part.period.is_empty() || part.records.bytes() > 0)
            .filter(|part| !logged_frame::is_stored_in(part)),
    );
    parts.sort_by_key(|part| part.period.start);
    let (mut packets, stated_ns) = (distinct_packets(&parts), flow.event.flow_from_ns);
    let kind = flow_kind(&parts, &packets);
    let last_packet_ns = packets.last().map(|last| last.stamp_ns);
    let cuts = parts
        .iter()
        .flat_map(|part| &part.gaps)
        .filter(|gap| gap.packets > 0);
    let last_cut_ns = cuts.map(|gap| gap.period.end.saturating_sub(1)).max();
    // If the alert came much later, the analyzer has not taken the reset for the end.
    let reset_from_ns = flow
        .event
        .time_ns
        .saturating_sub(timeouts::CLOSED_CONNECTION.as_nanos() as u64);
    let may_follow_end = flow.event.is_late && kind == FlowKind::Tcp && has_close(&packets, reset_from_ns);
    let last_ns = last_packet_ns
        .max(last_cut_ns)
        .unwrap_or(0)
        .max(if may_follow_end { 0 } else { flow.event.time_ns });
    let is_final = |part: &&FlowPart| part.has_ended && part.period.end > last_ns;
    let ended_ns = flow
        .parts
        .iter()
        .filter(is_final)
        .map(|part| part.period.end)
        .min()
        .filter(|_| !flow.is_cut);
    // An event that was read again after a restart has parts that know nothing of its flow, and those must not lengthen the flow.
    let until_ns = ended_ns
        .or(parts.iter().map(|part| part.period.end).max())
        .unwrap_or(0);
    let from_ns = packets
        .first()
        .map_or(stated_ns, |first| first.stamp_ns.min(stated_ns));
    let mut window = from_ns..until_ns.max(from_ns.saturating_add(1));
    parts.retain(|part| part.period.start < window.end);

    let mut gaps = gaps::within(&remaining_gaps(&parts, &packets), &window);
    let cause = if flow.is_cut {
        OmissionCause::FlowLimit
    } else {
        OmissionCause::NotArchived
    };
    let stored = Periods::from_iter(parts.iter().map(|part| part.period.clone()));
    let needed =
        from_ns..ended_ns.unwrap_or(window.end.max(flow.event.time_ns.saturating_add(SAME_STAMP_NS)));
    gaps.extend(
        stored
            .missing_in(&needed)
            .into_iter()
            .map(|period| Gap::new(cause, period)),
    );
    if is_tunnel_without_payload(&parts, &packets) {
        gaps.push(Gap::new(OmissionCause::NotArchived, window.clone()));
    }
    gaps.extend(missing_silence(&parts, &packets, &gaps));
    let has_own_packets = has_own_packets(&flow.event, &packets, &gaps);
    gaps.extend(logged_frame::insert(flow, &mut packets, &mut window));
    let end = add_proved_gaps(kind, &packets, has_own_packets, &window, &mut gaps);
    let unfollowed = match end {
        FlowEnd::Idle if ended_ns.is_some() => Some(Unfollowed::Idle),
        FlowEnd::Open if ended_ns.is_some() || last_cut_ns > last_packet_ns => Some(Unfollowed::Unclosed),
        _ => None,
    };
    // The counts of a deposit are in its first part, which may be the one that is gone.
    let has_all = stored.missing_in(&window).is_empty();
    let sum = |count| lost(&parts, count).filter(|sum| *sum > 0 || has_all);
    let lost = RingAndNic {
        ring: sum(|part| part.lost_ring),
        nic: sum(|part| part.lost_nic),
    };
    AssembledFlow {
        window,
        packets,
        gaps,
        lost,
        has_ended: ended_ns.is_some() && end == FlowEnd::Closed,
        unfollowed,
    }
}

/// The gap before a connectionless flow, unless a part with the first packet has recorded enough silence before that packet.
/// A part without a record of its silence had all that can be needed, or is of a release that did not look.
fn missing_silence(parts: &[&FlowPart], packets: &[Packet<'_>], gaps: &[Gap]) -> Option<Gap> {
    let first_ns = packets.first()?.stamp_ns;
    let is_first = |packet: Packet<'_>| packet.stamp_ns == first_ns;
    let since_ns = |part: &&FlowPart| {
        let unknown = part
            .gaps
            .iter()
            .find(|gap| gap.cause == OmissionCause::OpeningMissing);
        unknown.map_or(0, |gap| gap.period.end)
    };
    let firsts = parts
        .iter()
        .filter(|part| part.records.packets().next().is_some_and(is_first));
    let since_ns = firsts.map(since_ns).min().filter(|ns| *ns > 0)?;
    (start::silent_from_ns(packets, &gaps::periods(gaps))? < since_ns)
        .then(|| Gap::new(OmissionCause::OpeningMissing, 0..first_ns))
}

/// Whether the packets begin with the connection of the event. The connection may be a later one if all packets follow the event, or
/// if the start of a flow that was alerted at its timeout lies in a gap.
fn has_own_packets(event: &StoredEvent, packets: &[Packet<'_>], gaps: &[Gap]) -> bool {
    packets.first().is_some_and(|first| {
        let after_start = event.flow_from_ns.saturating_add(STAMP_DELAY_NS + SAME_STAMP_NS)..first.stamp_ns;
        first.stamp_ns <= event.time_ns.saturating_add(SAME_STAMP_NS)
            && !(event.is_late && gaps::periods(gaps).overlaps(&after_start))
    })
}

/// Adds what the packets show to be missing, and returns their end. The packets of a later connection prove neither an
/// opening nor a close.
fn add_proved_gaps(
    kind: FlowKind,
    packets: &[Packet<'_>],
    has_own_packets: bool,
    window: &Range<u64>,
    gaps: &mut Vec<Gap>,
) -> FlowEnd {
    // An outage says nothing about this flow, and a logged copy nothing about the captured frames, so they explain no hole.
    let own_gaps = gaps.iter().filter(|gap| {
        gap.interface.is_none() && (gap.cause != OmissionCause::OnlyLoggedPacket || packets.len() == 1)
    });
    let recorded = gaps::periods(own_gaps).missing_in(window);
    let mut proof = prove(
        kind,
        packets.iter().map(proof_frame),
        window,
        &Periods::from_iter(recorded),
    );
    if kind == FlowKind::Tcp && !has_own_packets {
        (proof.missing_opening_ns, proof.end) = (packets.first().map(|first| first.stamp_ns), FlowEnd::Open);
    }
    let holes = proof.holes.iter().filter_map(|hole| gaps::overlap(hole, window));
    gaps.extend(holes.map(|hole| Gap::new(OmissionCause::SequenceGap, hole)));
    gaps.extend(
        proof
            .missing_opening_ns
            .map(|ns| Gap::new(OmissionCause::OpeningMissing, 0..ns)),
    );
    proof.end
}

/// The packets of all parts. A packet that several parts have is taken once, from the part that kept most of it.
pub(super) fn distinct_packets<'a>(parts: &[&'a FlowPart]) -> Vec<Packet<'a>> {
    let numbered = parts
        .iter()
        .enumerate()
        .flat_map(|(number, part)| part.records.packets().map(move |packet| (number, packet)));
    distinct(numbered).into_iter().map(|(_, packet)| packet).collect()
}

/// The gaps of the parts that no other part fills. Counts stay only where they cannot be too high.
fn remaining_gaps(parts: &[&FlowPart], packets: &[Packet<'_>]) -> Vec<Gap> {
    let complete = Periods::from_iter(
        parts
            .iter()
            .flat_map(|part| gaps::periods(&part.gaps).missing_in(&part.period)),
    );
    let mut stated = Vec::from_iter(
        parts
            .iter()
            .flat_map(|part| part.gaps.iter().map(move |gap| (part, gap)))
            .filter(|(_, gap)| gap.cause != OmissionCause::OpeningMissing),
    );
    stated.sort_by_key(|(_, gap)| gap.period.start);
    let (mut remaining, mut counted_until_ns) = (Vec::new(), 0);
    for (part, gap) in stated {
        if gap.packets > 0 && gap.period.start >= counted_until_ns && !complete.overlaps(&gap.period) {
            counted_until_ns = gap.period.end;
            remaining.push(without_found(gap, part, packets));
        } else {
            let periods = complete.missing_in(&gap.period).into_iter();
            remaining.extend(periods.map(|period| Gap {
                period,
                packets: 0,
                bytes: 0,
                ..gap.clone()
            }));
        }
    }
    remaining
}

/// Takes off the counts of a gap what other parts have in its period, such as the packets of one queue.
fn without_found(gap: &Gap, part: &FlowPart, packets: &[Packet<'_>]) -> Gap {
    let add =
        |(count, bytes): (u64, u64), packet: Packet<'_>| (count + 1, bytes + u64::from(packet.wire_length));
    let later = &packets[packets.partition_point(|packet| packet.stamp_ns < gap.period.start)..];
    let is_within = |packet: &Packet<'_>| gap.period.contains(&packet.stamp_ns);
    let all = later.iter().copied().take_while(is_within).fold((0, 0), add);
    let own = part.records.packets().filter(is_within).fold((0, 0), add);
    Gap {
        packets: gap.packets.saturating_sub(all.0 - own.0),
        bytes: gap.bytes.saturating_sub(all.1 - own.1),
        ..gap.clone()
    }
}

/// The sum of a loss counter, which is too high where parts overlap. 0 only if every part has measured that.
fn lost(parts: &[&FlowPart], count: fn(&FlowPart) -> Option<u64>) -> Option<u64> {
    let known = parts
        .iter()
        .filter_map(|part| count(part))
        .reduce(u64::saturating_add)?;
    (known > 0 || parts.iter().all(|part| count(part).is_some())).then_some(known)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn packet_that_another_part_has_does_not_count_as_cut() {
        let cut = Gap {
            packets: 2,
            bytes: 120,
            ..Gap::new(OmissionCause::FlowLimit, 10..30)
        };
        let found = [Packet {
            stamp_ns: 25,
            wire_length: 60,
            queue: None,
            bytes: &[],
        }];
        let first = FlowPart {
            period: 0..20,
            gaps: gaps::of_part([&cut], &(0..20)),
            ..FlowPart::default()
        };
        for (gaps, bytes) in [
            (vec![], 0),
            (vec![Gap::new(OmissionCause::FlowLimit, 20..40)], 60),
        ] {
            let second = FlowPart {
                period: 20..40,
                gaps,
                records: found[..].into(),
                ..FlowPart::default()
            };
            assert_eq!(
                remaining_gaps(&[&first, &second], &found)
                    .iter()
                    .map(|gap| gap.bytes)
                    .sum::<u64>(),
                bytes
            );
        }
    }
}
