//! Finds where the flow of an event begins among the frames with its addresses and ports.
//!
//! The start that an analyzer states is late if the analyzer has missed packets, or has forgotten the flow in a pause.

use std::ops::RangeInclusive;

use trawl_filter::timeouts;
use trawl_history::Packet;
use trawl_proof::{Connection, ConnectionState, Decoder, FlowKind, Periods};

use super::{SAME_STAMP_NS, STAMP_DELAY_NS, proof_frame};

/// The least silence that shows the start of a connectionless flow. The losses of the tap count from this much earlier too.
pub(super) const MIN_SILENCE_NS: u64 = 5_000_000_000;
/// A silence that separates any two connectionless flows.
pub(super) const MAX_SILENCE_NS: u64 = timeouts::CONNECTIONLESS.as_nanos() as u64;

/// The time from which the sensor must have recorded, to show that a connectionless flow begins with these packets.
///
/// No datagram shows an earlier one. Only [`MAX_SILENCE_NS`] would be certain, but would also mark every DNS query in the
/// first minutes of a sensor. So the silence must exceed the flow's own longest pause by [`MIN_SILENCE_NS`]. What looks like
/// a pause within `gaps` is none.
pub(super) fn silent_from_ns(packets: &[Packet<'_>], gaps: &Periods) -> Option<u64> {
    let pauses = packets.windows(2).map(|pair| pair[0].stamp_ns..pair[1].stamp_ns);
    let longest_ns = pauses
        .filter(|pause| !gaps.overlaps(pause))
        .map(|pause| pause.end - pause.start)
        .fold(0, u64::max);
    let silence_ns = longest_ns.saturating_add(MIN_SILENCE_NS).min(MAX_SILENCE_NS);
    Some(packets.first()?.stamp_ns.saturating_sub(silence_ns))
}

/// The stamp of the flow's first packet. `analyzed` is the time from the stated start to the event. `None` when no packet
/// is of that time.
pub(super) fn find(kind: FlowKind, packets: &[Packet<'_>], analyzed: RangeInclusive<u64>) -> Option<u64> {
    let near_ns = analyzed.start().saturating_sub(STAMP_DELAY_NS);
    let near = packets.partition_point(|packet| packet.stamp_ns < near_ns);
    let first_near_ns =
        Some(packets.get(near)?.stamp_ns).filter(|ns| *ns <= analyzed.end() + SAME_STAMP_NS)?;
    if kind == FlowKind::Connectionless {
        let is_one_flow =
            |one: &Packet<'_>, next: &Packet<'_>| next.stamp_ns - one.stamp_ns <= MAX_SILENCE_NS;
        return Some(packets[..=near].chunk_by(is_one_flow).next_back()?[0].stamp_ns);
    }
    let (mut decoder, mut connection) = (Decoder::default(), Connection::default());
    let (mut start_ns, mut earlier, mut goes_on) = (packets[0].stamp_ns, None, false);
    for segment in packets
        .iter()
        .filter_map(|packet| decoder.add(proof_frame(packet)))
    {
        if segment.stamp_ns >= near_ns {
            let earlier = earlier.get_or_insert_with(|| connection.clone());
            goes_on |= earlier.state() == ConnectionState::Open || earlier.owns(segment);
        }
        if let Some(syn) = connection
            .add(segment)
            .begun()
            .filter(|syn| syn.stamp_ns <= analyzed.start() + SAME_STAMP_NS)
        {
            // A SYN that was sent again can precede the analyzed time, in which the SYN is answered.
            (start_ns, goes_on) = (syn.stamp_ns, goes_on || segment.stamp_ns >= near_ns);
        }
        if goes_on && segment.stamp_ns > analyzed.start() + SAME_STAMP_NS && !connection.awaits_answer() {
            break;
        }
    }
    Some(if goes_on {
        start_ns
    } else {
        start_ns.max(first_near_ns)
    })
}
