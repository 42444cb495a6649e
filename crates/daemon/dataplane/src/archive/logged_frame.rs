//! The frame that an alert has logged: the last resort when the sensor lacks the packet of the event.
//!
//! It is stored in a part of its own, which covers no period and has a marked key.

use std::ops::Range;

use trawl_control::{ArchiveEvent, OmissionCause};
use trawl_filter::decode::Packets;
use trawl_history::Packet;
use trawl_history::archive::{FlowPart, Gap, StoredFlow};

use super::{SAME_STAMP_NS, STAMP_DELAY_NS};

/// Fills an empty part. `None` when the event has no packet of its own, has not logged it, or may come from another link.
pub(super) fn part(event: &ArchiveEvent, stamp_ns: u64, snaplen: usize, empty: FlowPart) -> Option<FlowPart> {
    let frame = &event.hints.logged_frame;
    let packet = Packet {
        stamp_ns,
        wire_length: event.hints.logged_length.max(frame.len() as u32),
        queue: None,
        bytes: &frame[..frame.len().min(snaplen)],
    };
    (!frame.is_empty() && !event.is_late && !event.hints.search_only).then(|| FlowPart {
        records: [packet][..].into(),
        flow: empty.flow.logged(),
        ..empty
    })
}

pub(super) fn is_stored_in(part: &FlowPart) -> bool {
    part.flow == part.flow.logged()
}

/// Adds the logged frame of the flow's event to the packets, unless they have it. Returns the gap that marks it.
pub(super) fn insert<'a>(
    flow: &'a StoredFlow,
    packets: &mut Vec<Packet<'a>>,
    window: &mut Range<u64>,
) -> Option<Gap> {
    let event_ns = flow.event.time_ns;
    let mut stored = flow
        .parts
        .iter()
        .filter(|part| is_stored_in(part))
        .flat_map(|part| part.records.packets());
    let logged = stored.find(|packet| packet.stamp_ns == event_ns)?;
    let is_original = |packet: &Packet<'_>| {
        packet.stamp_ns.abs_diff(event_ns) <= SAME_STAMP_NS
            || ((event_ns.saturating_sub(STAMP_DELAY_NS)..event_ns).contains(&packet.stamp_ns)
                && is_copy(logged.bytes, packet.bytes))
    };
    if packets.iter().any(is_original) {
        return None;
    }
    let own = event_ns..event_ns.saturating_add(1);
    *window = window.start.min(own.start)..window.end.max(own.end);
    let period = if packets.is_empty() { window.clone() } else { own };
    packets.insert(
        packets.partition_point(|packet| packet.stamp_ns < event_ns),
        logged,
    );
    Some(Gap::new(OmissionCause::OnlyLoggedPacket, period))
}

/// Whether a frame has the logged packet. An analyzer strips tags and tunnels, and may reassemble fragments.
pub(super) fn is_copy(logged: &[u8], frame: &[u8]) -> bool {
    let Some(wanted) = Packets::of(logged).next() else {
        return logged == frame;
    };
    Packets::of(frame).any(|packet| {
        let is_reassembled = packet.fragment_part().is_some() && wanted.fragment_part().is_none();
        match packet.payload().zip(wanted.payload()) {
            Some((first, whole)) if is_reassembled => {
                packet.addresses() == wanted.addresses()
                    && first.length <= whole.length
                    && have_same_prefix(first.bytes, whole.bytes)
            }
            _ => have_same_prefix(packet.network(), wanted.network()),
        }
    })
}

/// Compares only the bytes that both have, because a snaplen may have cut either.
fn have_same_prefix(one: &[u8], other: &[u8]) -> bool {
    let length = one.len().min(other.len());
    one == other || (length >= 8 && one[..length] == other[..length])
}
