//! Writes an archived flow into a capture file, without an engine.

use std::fs::File;

use trawl_control::{ArchivePart, Authentication, OmissionCause, StopReason, Unfollowed};
use trawl_filter::{Fragment, Selection};
use trawl_history::Packet;
use trawl_history::archive::StoredFlow;
use trawl_pcapng::write;

use super::assembly::{AssembledFlow, assemble, has_close};
use super::{ExportedContext, limit};
use crate::buffers::packet_blocks::PacketSummary;
use crate::capture::CaptureSpec;
use crate::capture::backfill::Exported;
use crate::capture::balance::Counts;
use crate::capture::destination::{CaptureTimes, Destination};
use crate::capture::encoder::PacketEncoder;
use crate::capture::window::Ending;
use crate::gaps;

const PACKETS_PER_WRITE: usize = 1024;

/// Ignores the times of `spec`. `now_ns` becomes the start and the end of the capture's run.
#[must_use]
pub fn export_flow(
    flow: &StoredFlow,
    context: Option<&ExportedContext>,
    spec: &CaptureSpec,
    file: File,
    now_ns: u64,
) -> Exported {
    let AssembledFlow {
        window,
        mut packets,
        mut gaps,
        lost,
        mut has_ended,
        mut unfollowed,
    } = assemble(flow);
    let first_ns = packets.first().map_or(window.end, |first| first.stamp_ns);
    let before_history = gaps
        .iter()
        .filter(|gap| gap.cause == OmissionCause::OnlyFlowStarts && gap.period.start == window.start);
    // The window of a file with a context begins before its flow, so a late start is stated as a gap.
    let flow_from_ns = before_history
        .map(|gap| gap.period.end.min(first_ns))
        .max()
        .filter(|_| context.is_none())
        .unwrap_or(window.start);

    let mut destination = Destination::without_engine(spec, file);
    let frames = packets.len() as u64;
    let duplicates = select(&mut packets, spec);
    let size = |packet: &Packet<'_>| write::packet_length(packet.bytes.len(), None);
    gaps.extend(limit::apply(
        &mut packets,
        flow.event.time_ns,
        destination.room() as usize,
        size,
    ));
    if packets.iter().all(|packet| packet.stamp_ns != flow.event.time_ns) {
        gaps.iter_mut()
            .filter(|gap| gap.cause == OmissionCause::OnlyLoggedPacket)
            .for_each(|gap| gap.cause = OmissionCause::NotArchived);
    }
    let is_reduced = (packets.len() as u64) < frames || spec.snaplen > 0;
    if has_ended && is_reduced && !has_close(&packets, 0) {
        (has_ended, unfollowed) = (false, Some(Unfollowed::Unclosed));
    }
    let room = (destination.room() as usize).saturating_sub(packets.iter().map(size).sum());
    let (others, part) = context
        .map(|context| context.select(&packets, flow_from_ns, spec.max_kept(), room))
        .unzip();
    let others = others.unwrap_or_default();
    write_packets(&packets, &others, &mut destination);
    let earliest = |ns: u64| part.as_ref().map_or(ns, |part| part.from_ns.min(ns));
    let (requested_from_ns, covered_from_ns) = (earliest(window.start), earliest(flow_from_ns));

    let frames = frames + others.len() as u64;
    let matched = (packets.len() + others.len()) as u64 + duplicates.unwrap_or(0);
    let counts = Counts {
        frames,
        matched,
        duplicates,
        lost_ring: lost.ring,
        lost_nic: lost.nic,
        ..Counts::default()
    };
    let ending = Ending {
        reason: StopReason::Duration,
        at_ns: part.as_ref().map_or(0, |part| part.until_ns).max(window.end),
        message: None,
    };
    let (mut ended, _) = destination.finish(
        counts,
        CaptureTimes {
            from_ns: covered_from_ns,
            begun_ns: now_ns,
        },
        ending,
        // Such a file always has a manifest.
        &[],
        "as recorded",
    );
    let cut_bytes = gaps.iter().map(|gap| gap.bytes).fold(0, u64::saturating_add);
    ended.notes.archive = Some(ArchivePart {
        until_ns: window.end,
        has_ended,
        cut_bytes,
        unfollowed,
        authentication: Some(match context.is_none_or(|context| context.is_authenticated) {
            true => flow.authentication,
            false => Authentication::NotAuthenticated,
        }),
    });
    ended.notes.context = part;
    let mut stated = Vec::from_iter(gaps.extract_if(.., |gap| gap.cause == OmissionCause::OpeningMissing));
    stated.extend(gaps::within(&gaps, &(flow_from_ns..u64::MAX)));
    ended.notes.omissions = gaps::omissions(stated);
    Exported {
        requested_from_ns,
        covered_from_ns,
        ended,
    }
}

/// Writes the packets of the flow and of its context in the order of their stamps.
fn write_packets(flow: &[Packet<'_>], context: &[Packet<'_>], destination: &mut Destination) {
    let mut all = Vec::from_iter(flow.iter().map(|packet| (packet, false)));
    all.extend(context.iter().map(|packet| (packet, true)));
    all.sort_by_key(|(packet, _)| packet.stamp_ns);
    destination.write_header();
    for some in all.chunks(PACKETS_PER_WRITE) {
        let (mut blocks, mut summary) = (Vec::new(), PacketSummary::default());
        for (packet, is_context) in some {
            if *is_context {
                blocks.extend(write::context_packet(
                    packet.stamp_ns,
                    packet.bytes,
                    packet.wire_length,
                ));
                summary.count(packet.stamp_ns, packet.bytes.len() < packet.wire_length as usize);
            } else {
                summary.encode(packet, &mut blocks);
            }
        }
        destination.append(&blocks, summary);
    }
}

/// Applies the filter, drops duplicates, and applies the snaplen. Returns the number of duplicates, if they are dropped.
fn select(packets: &mut Vec<Packet<'_>>, spec: &CaptureSpec) -> Option<u64> {
    // A frame that the policy's snaplen has cut may lack the headers that the filter tests.
    let is_cut = |packet: &Packet<'_>| packet.bytes.len() < packet.wire_length as usize;
    let mut selection = Selection::from(spec.filter.clone());
    packets.retain(|packet| {
        let lacks_headers = || trawl_filter::decode::problem(packet.bytes, packet.wire_length).is_some();
        selection.keeps(packet.bytes, packet.wire_length)
            || is_later_fragment(packet)
            || (is_cut(packet) && lacks_headers())
    });
    let mut encoder = PacketEncoder::new(spec, 0);
    *packets = packets
        .iter()
        .filter_map(|packet| encoder.admit(packet))
        .collect();
    encoder.duplicates()
}

/// The archive has matched such a frame to its flow. A filter cannot, if it is of a tunnel and precedes its first fragment.
fn is_later_fragment(packet: &Packet<'_>) -> bool {
    let mut is_later = false;
    Fragment::visit(packet.bytes, |fragment| is_later |= !fragment.is_first);
    is_later
}
