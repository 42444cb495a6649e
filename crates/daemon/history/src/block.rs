//! A block: the packets of one period, and the entry that describes them in the index.

use serde::{Deserialize, Serialize};

use crate::bloom::Bloom;
use crate::loss::LossList;
use crate::record::MergedSections;

pub(crate) const NO_QUEUE: u16 = u16::MAX;

/// A frame in the history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Packet<'a> {
    pub stamp_ns: u64,
    pub wire_length: u32,
    /// Absent when the interface has a single receive queue.
    pub queue: Option<u16>,
    pub bytes: &'a [u8],
}

/// The records of a block in the order of their stamps, each with whether it only marks bulk.
pub(crate) fn records(has_sections: bool, bytes: &[u8]) -> impl Iterator<Item = (Packet<'_>, bool)> {
    let (version_1, sections) = bytes.split_at(if has_sections { 0 } else { bytes.len() });
    Version1Packets(version_1)
        .map(|packet| (packet, false))
        .chain(MergedSections::new(sections))
}

/// Parses a block of format version 1, whose writer merged the queues. Ends at the first incomplete packet.
struct Version1Packets<'a>(&'a [u8]);

impl<'a> Iterator for Version1Packets<'a> {
    type Item = Packet<'a>;

    #[inline]
    fn next(&mut self) -> Option<Packet<'a>> {
        let (stamp, rest) = self.0.split_first_chunk()?;
        let (wire_length, rest) = rest.split_first_chunk()?;
        let (captured, rest) = rest.split_first_chunk()?;
        let (queue, rest) = rest.split_first_chunk()?;
        let (bytes, rest) = rest.split_at_checked(u32::from_le_bytes(*captured) as usize)?;
        self.0 = rest;
        Some(Packet {
            stamp_ns: u64::from_le_bytes(*stamp),
            wire_length: u32::from_le_bytes(*wire_length),
            queue: Some(u16::from_le_bytes(*queue)).filter(|queue| *queue != NO_QUEUE),
            bytes,
        })
    }
}

/// What a block or a whole segment has.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Contents {
    /// Covers `from_ns..until_ns`. Frames that it lacks are counted in `cut_off`, `losses` and `extension`.
    pub from_ns: u64,
    pub until_ns: u64,
    pub packets: u64,
    pub cut_off: u64,
    /// Bytes that were stored of each flow.
    pub cut_off_bytes: Option<u64>,
    /// Whether the losses of the receive ring and of the NIC were measured.
    pub measures_ring: bool,
    pub measures_nic: bool,
    /// Those that were reported while it was written. They may concern earlier and later blocks.
    pub losses: LossList,
    /// The clock has skipped the time before it.
    pub follows_clock_step: bool,
    /// Its writer ended with it, so no report of a loss is outstanding.
    pub is_final: bool,
    /// The end of the losses that earlier blocks report.
    pub earlier_losses_until_ns: u64,
    pub keys: Bloom,
    #[serde(skip)]
    pub extension: Extension,
}

/// The fields of [`Contents`] that format version 1 lacks. They follow the value in its envelope, so that one decoder reads
/// both versions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Extension {
    /// The packets of the block are in a section for each queue.
    pub has_sections: bool,
    /// Frames that were left out as encrypted bulk, if the ring cut it.
    pub encrypted: Option<u64>,
}

/// The sum of two counts that exist only while their option is on.
pub(crate) fn optional_sum(a: Option<u64>, b: Option<u64>) -> Option<u64> {
    a.into_iter().chain(b).reduce(u64::saturating_add)
}

/// A block in the index of its segment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct IndexEntry {
    /// Where its packets are in the file.
    pub offset: u64,
    pub header: BlockHeader,
}

/// What precedes the packets of a block.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct BlockHeader {
    pub contents: Contents,
    /// Room of the packets in the file; 0 when there are none.
    pub length: u64,
}
