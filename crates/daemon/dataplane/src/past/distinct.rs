//! Recognises one frame in two stores, or in two parts of the archive.

use ahash::{HashMap, HashMapExt};
use trawl_history::Packet;

/// The least that a snaplen keeps of a frame.
const COMPARED_BYTES: usize = 64;

/// What two copies of a frame have in common, whatever their snaplen.
pub(crate) fn identity(packet: Packet<'_>) -> (u64, u32, &[u8]) {
    (
        packet.stamp_ns,
        packet.wire_length,
        &packet.bytes[..packet.bytes.len().min(COMPARED_BYTES)],
    )
}

/// Takes packets with the numbers of their sources, and returns each frame once, in the order of the stamps. A frame keeps
/// the source that came first, and gets the bytes of its longest copy.
pub(crate) fn distinct<'a>(all: impl IntoIterator<Item = (usize, Packet<'a>)>) -> Vec<(usize, Packet<'a>)> {
    let (mut all, mut distinct) = (Vec::from_iter(all), Vec::new());
    all.sort_by_key(|(_, packet)| packet.stamp_ns);
    for simultaneous in all.chunk_by(|(_, one), (_, other)| one.stamp_ns == other.stamp_ns) {
        if simultaneous
            .iter()
            .all(|(source, _)| *source == simultaneous[0].0)
        {
            distinct.extend(simultaneous);
            continue;
        }
        // Equal frames of one source were on the wire twice.
        let (mut repeats, mut places) = (
            HashMap::with_capacity(simultaneous.len()),
            HashMap::with_capacity(simultaneous.len()),
        );
        for &(source, packet) in simultaneous {
            let repeat = repeats.entry((source, identity(packet))).or_insert(0usize);
            *repeat += 1;
            let place = *places
                .entry((identity(packet), *repeat))
                .or_insert(distinct.len());
            match distinct.get_mut(place) {
                Some((_, known)) if known.bytes.len() < packet.bytes.len() => known.bytes = packet.bytes,
                Some(_) => {}
                None => distinct.push((source, packet)),
            }
        }
    }
    distinct
}
