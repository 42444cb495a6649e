//! The file of a capture, from its header to its statistics.

use std::fs::File;
use std::mem::take;
use std::time::{Duration, Instant};

use trawl_control::{CaptureNotes, Ended, Omission, StopReason};
use trawl_pcapng::write::WrittenPacket;

use super::balance::{Counts, PastPart};
use super::encoder::Encoded;
use super::output_file::OutputFile;
use super::statistics::{self, MeasuredLosses};
use super::window::Ending;
use super::{CaptureSpec, OnEnd, Outages};
use crate::buffers::packet_blocks::PacketSummary;

/// Gathered bytes that are worth a direct write.
const WORTHWHILE_BYTES: usize = 1 << 20;
/// How long gathered packets wait for more.
const MAX_GATHERING: Duration = Duration::from_millis(50);

/// When a capture began.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CaptureTimes {
    /// The start of its part from memory.
    pub from_ns: u64,
    /// When it was requested.
    pub begun_ns: u64,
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
    /// Statistics of those that are gathered for a direct write, and when that is due.
    gathered: PacketSummary,
    flush_at: Option<Instant>,
    /// The parts before the history in memory, the oldest first.
    pub past: Vec<PastPart>,
    /// The packets that are written with the header.
    first: Encoded,
    pub outages: Option<Outages>,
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
            gathered: PacketSummary::default(),
            flush_at: None,
            past: Vec::new(),
            first: Encoded::default(),
            outages: None,
            on_end,
        }
    }

    /// The file of an export, whose losses are those that the stores have recorded.
    pub fn without_engine(spec: &CaptureSpec, file: File) -> Self {
        let measured = MeasuredLosses {
            ring: true,
            nic: true,
        };
        Self::new(spec, file, measured, Box::new(drop))
    }

    /// The bytes that are left for packets.
    pub fn room(&self) -> u64 {
        self.room
    }

    /// Makes room for the statistics of a part from disk.
    pub fn reserve_disk_note(&mut self) {
        self.room = self.room.saturating_sub(statistics::DISK_NOTE_BYTES as u64);
    }

    /// Makes these the first packets of the file.
    pub fn begin_with(&mut self, first: Encoded, part: PastPart) {
        self.room = self.room.saturating_sub(first.blocks.len() as u64);
        self.first = first;
        self.past.push(part);
    }

    pub fn write_header(&mut self) {
        let Some(header) = self.header.take() else {
            return;
        };
        self.file.append(&header);
        let first = take(&mut self.first);
        if !first.blocks.is_empty() && self.file.append(&first.blocks) {
            self.packets.add(first.packets);
        }
    }

    /// Appends whole packet blocks, as many as have room.
    pub fn append(&mut self, blocks: &[u8], packets: PacketSummary) {
        self.flush();
        let (blocks, packets) = self.take_room(blocks, packets);
        if !blocks.is_empty() && self.file.append(blocks) {
            self.packets.add(packets);
        }
    }

    /// Like [`Self::append`], but keeps the blocks for a direct write. Returns false, and does nothing, when the file is not
    /// written directly now.
    #[inline]
    pub fn gather(&mut self, blocks: &[u8], packets: PacketSummary) -> bool {
        if self.flush_at.is_none() || !self.file.may_join(blocks.len()) {
            self.flush();
            if !self.file.choose_direct(blocks.len()) {
                return false;
            }
            self.flush_at = Some(Instant::now() + MAX_GATHERING);
        }
        let (blocks, packets) = self.take_room(blocks, packets);
        self.file.gather(blocks);
        self.gathered.add(packets);
        true
    }

    /// The time until gathered packets must be written.
    pub fn until_flush(&self) -> Duration {
        self.flush_at
            .map_or(Duration::MAX, |at| at.saturating_duration_since(Instant::now()))
    }

    /// Writes the gathered packets if they are many, or have waited long enough.
    pub fn flush_if_due(&mut self) {
        if self.file.gathered_bytes() >= WORTHWHILE_BYTES || self.until_flush().is_zero() {
            self.flush();
        }
    }

    fn flush(&mut self) {
        let gathered = take(&mut self.gathered);
        if self.flush_at.take().is_some() && self.file.flush() {
            self.packets.add(gathered);
        }
    }

    /// Takes room for whole packet blocks. Returns those that got some.
    fn take_room<'a>(
        &mut self,
        mut blocks: &'a [u8],
        mut packets: PacketSummary,
    ) -> (&'a [u8], PacketSummary) {
        if self.full_at_ns.is_some() {
            return (&[], PacketSummary::default());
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
        // After a failure the size limit must not seem to have ended the capture.
        if self.file.failure().is_none() {
            self.room -= blocks.len() as u64;
        }
        (blocks, packets)
    }

    /// Writes the statistics. `counts` covers the part from memory.
    pub fn finish(
        mut self,
        mut counts: Counts,
        CaptureTimes {
            mut from_ns,
            begun_ns,
        }: CaptureTimes,
        mut ending: Ending,
        omissions: &[Omission],
        clock_source: &str,
    ) -> (Ended, OnEnd) {
        self.flush();
        if let Some(at_ns) = self.full_at_ns {
            ending = Ending {
                reason: StopReason::Size,
                at_ns,
                message: None,
            };
        }
        let from_past = self.past.iter().map(|part| part.written).reduce(|a, b| a + b);
        if ending.at_ns <= from_ns && from_past >= Some(self.packets.packets) {
            counts = counts.emptied(self.past.iter().any(|part| part.disk.is_some()));
        }
        for part in self.past.iter_mut().rev() {
            (counts, from_ns) = (counts.with_past(part), part.from_ns);
        }
        counts.is_full = (counts.is_full || self.full_at_ns.is_some()) && self.file.failure().is_none();
        let balance = counts.balance(self.packets.packets);
        debug_assert!(balance.adds_up(), "{balance:?}");
        let disk = self.past.pop().and_then(|part| Some(part.disk?.part));
        let window = from_ns..ending.at_ns.max(from_ns);
        let closing = statistics::block(
            self.measured,
            window,
            &balance,
            disk.as_ref(),
            omissions,
            clock_source,
        );
        self.file.append(&closing);
        self.file.end_flushes();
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
            notes: CaptureNotes::default(),
        };
        (ended, self.on_end)
    }
}
