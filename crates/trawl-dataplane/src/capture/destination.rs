//! The file of a capture, from its header to its statistics.

use std::fs::File;

use trawl_control::{Ended, StopReason};
use trawl_history::Totals;
use trawl_pcapng::write::WrittenPacket;

use super::balance::Counts;
use super::output_file::OutputFile;
use super::statistics::{self, MeasuredLosses};
use super::window::Ending;
use super::{CaptureSpec, OnEnd};
use crate::buffers::packet_blocks::PacketSummary;

/// What was counted of the part from disk.
pub(crate) struct DiskTotals {
    pub totals: Totals,
    pub duplicates: Option<u64>,
}

/// The file of a capture, and the receiver of its summary.
pub(crate) struct Destination {
    pub file: OutputFile,
    /// Written by another thread than that of the request, since a write may block.
    pub header: Option<Vec<u8>>,
    measured: MeasuredLosses,
    /// Bytes that are left for packets. Receive threads know the limit too, but not what a part from disk has taken.
    room: u64,
    /// Stamp of the first packet that had no room.
    pub full_at_ns: Option<u64>,
    /// Statistics of the packets in the file.
    pub packets: PacketSummary,
    pub disk: Option<DiskTotals>,
    on_end: OnEnd,
}

impl Destination {
    pub fn new(spec: &CaptureSpec, file: File, measured: MeasuredLosses, on_end: OnEnd) -> Self {
        let header = spec.file_header();
        Self {
            file: OutputFile::new(file, spec.checksum, spec.max_size),
            room: spec
                .max_size
                .saturating_sub(header.len() as u64 + statistics::length(measured)),
            header: Some(header),
            measured,
            full_at_ns: None,
            packets: PacketSummary::default(),
            disk: None,
            on_end,
        }
    }

    /// Makes room for the statistics of a part from disk. Returns the bytes that are left for packets.
    pub fn reserve_disk_note(&mut self) -> u64 {
        self.room = self.room.saturating_sub(statistics::DISK_NOTE_BYTES as u64);
        self.room
    }

    pub fn write_header(&mut self) {
        if let Some(header) = self.header.take() {
            self.file.append(&header);
        }
    }

    /// Appends whole packet blocks, as many as have room.
    pub fn append(&mut self, mut blocks: &[u8], mut packets: PacketSummary) {
        if self.full_at_ns.is_some() || blocks.is_empty() {
            return;
        }
        if blocks.len() as u64 > self.room {
            let mut length = 0;
            packets = PacketSummary::default();
            for packet in WrittenPacket::each(blocks) {
                if (length + packet.length) as u64 > self.room {
                    self.full_at_ns = Some(packet.timestamp_ns);
                    break;
                }
                length += packet.length;
                packets.count(packet.timestamp_ns, packet.is_truncated);
            }
            blocks = &blocks[..length];
        }
        if self.file.append(blocks) {
            self.room -= blocks.len() as u64;
            self.packets.add(packets);
        }
    }

    /// Writes the statistics. `counts` are those of the part from memory, whose window has these two times: its start,
    /// and that of the request.
    pub fn finish(
        mut self,
        mut counts: Counts,
        (mut from_ns, begun_ns): (u64, u64),
        mut ending: Ending,
        clock_source: &str,
    ) -> (Ended, OnEnd) {
        if let Some(at_ns) = self.full_at_ns {
            ending = Ending {
                reason: StopReason::Size,
                at_ns,
                message: None,
            };
        }
        if let Some(disk) = &self.disk {
            let has_memory_part = ending.at_ns > from_ns || self.packets.packets > disk.totals.part.packets;
            counts = if has_memory_part { counts } else { Counts::none() }.with_disk(disk);
            from_ns = disk.totals.from_ns;
        }
        counts.is_full = (counts.is_full || self.full_at_ns.is_some()) && self.file.failure().is_none();
        let balance = counts.balance(self.packets.packets);
        debug_assert!(balance.adds_up(), "{balance:?}");
        let disk = self.disk.map(|disk| disk.totals.part);
        let window = (from_ns, ending.at_ns.max(from_ns));
        let closing = statistics::block(self.measured, window, (&balance, disk.as_ref()), clock_source);
        self.file.append(&closing);
        let failure = self.file.failure().map(str::to_owned);
        let ended = Ended {
            stop_reason: failure.as_ref().map_or(ending.reason, |_| StopReason::Error),
            started_at_ns: begun_ns,
            ended_at_ns: ending.at_ns.max(begun_ns),
            packets: self.packets.packets,
            bytes: self.file.length(),
            checksum: self.file.finish(),
            first_packet_ns: self.packets.first_ns,
            last_packet_ns: self.packets.last_ns,
            truncated_packets: self.packets.truncated,
            balance,
            disk,
            clock_source: clock_source.into(),
            message: failure.or(ending.message),
        };
        (ended, self.on_end)
    }
}
