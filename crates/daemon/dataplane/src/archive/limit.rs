//! Decides what is left out of a flow that exceeds a size. It keeps its start, and the packets around its event.

use std::ops::Range;

use trawl_control::OmissionCause;
use trawl_history::Packet;
use trawl_history::archive::Gap;

use crate::clock::EVENT_PRECISION_NS;

/// The frames to leave out before the event, and after it. The first `past` frames are those up to the event.
///
/// Of `max_bytes`, the start gets an eighth, the frames before the event five eighths, and those after it the rest.
pub(super) fn cuts<T>(
    frames: &[T],
    past: usize,
    max_bytes: usize,
    size: impl Fn(&T) -> usize,
) -> [Range<usize>; 2] {
    let fitting = |frames: &mut dyn Iterator<Item = &T>, room: usize| {
        let sums = frames.scan(0, |sum, frame| {
            *sum += size(frame);
            Some(*sum)
        });
        (1..)
            .zip(sums)
            .take_while(|(_, sum)| *sum <= room)
            .last()
            .unwrap_or((0, 0))
    };
    let end = frames.len();
    if fitting(&mut frames.iter(), max_bytes).0 == end {
        return [past..past, end..end];
    }
    let (start, start_bytes) = fitting(&mut frames[..past].iter(), max_bytes / 8);
    let trigger_bytes = frames[start..past].last().map_or(0, &size);
    let (near, near_bytes) = fitting(
        &mut frames[start..past].iter().rev(),
        (max_bytes / 4 * 3).saturating_sub(start_bytes).max(trigger_bytes),
    );
    let (later, _) = fitting(
        &mut frames[past..].iter(),
        max_bytes.saturating_sub(start_bytes + near_bytes),
    );
    [start..past - near, past + later..end]
}

/// Removes what does not fit from packets in the order of their stamps, and returns the gaps.
pub(crate) fn apply(
    packets: &mut Vec<Packet<'_>>,
    event_ns: u64,
    max_bytes: usize,
    size: impl Fn(&Packet<'_>) -> usize,
) -> Vec<Gap> {
    let past =
        packets.partition_point(|packet| packet.stamp_ns < event_ns.saturating_add(EVENT_PRECISION_NS));
    let cuts = cuts(packets, past, max_bytes, size).into_iter().rev();
    cuts.filter_map(|cut| gap_of(packets.drain(cut).as_slice()))
        .collect()
}

/// The gap of consecutive packets that are left out.
pub(super) fn gap_of(packets: &[Packet<'_>]) -> Option<Gap> {
    let period = packets.first()?.stamp_ns..packets.last()?.stamp_ns.saturating_add(1);
    Some(Gap {
        packets: packets.len() as u64,
        bytes: packets.iter().map(|packet| u64::from(packet.wire_length)).sum(),
        ..Gap::new(OmissionCause::FlowLimit, period)
    })
}
