//! Turns frames from the past into the blocks of a capture file: drops duplicates, then applies the snaplen, then takes room.

use std::ops::ControlFlow;

use trawl_history::Packet;
use trawl_pcapng::write;

use super::CaptureSpec;
use super::balance::PastPart;
use super::recent_frames::RecentFrames;
use crate::buffers::packet_blocks::PacketSummary;

/// Memory for finding duplicates: 5 ms at 3 Gbit/s, as for live frames.
const RECENT_BYTES: usize = 2 << 20;

/// Whole packet blocks.
#[derive(Debug, Default)]
pub(crate) struct Encoded {
    pub blocks: Vec<u8>,
    pub packets: PacketSummary,
}

pub(crate) struct PacketEncoder {
    snaplen: usize,
    /// Bytes that the file has left for packets.
    room: u64,
    recent: Option<RecentFrames>,
    duplicates: u64,
    pub written: u64,
    /// Whether a packet has found no room.
    pub is_full: bool,
    /// The blocks that the owner has not taken yet.
    pub encoded: Encoded,
}

impl PacketEncoder {
    pub fn new(spec: &CaptureSpec, room: u64) -> Self {
        Self {
            snaplen: spec.max_kept(),
            room,
            recent: spec.drop_duplicates.then(|| RecentFrames::new(RECENT_BYTES)),
            duplicates: 0,
            written: 0,
            is_full: false,
            encoded: Encoded::default(),
        }
    }

    /// The bytes that a packet takes in the file.
    #[inline]
    pub fn length(&self, packet: &Packet<'_>) -> u64 {
        write::packet_length(packet.bytes.len().min(self.snaplen), packet.queue.map(u32::from)) as u64
    }

    /// Whether the next packet is dropped as a duplicate, which is then counted.
    #[inline]
    pub fn is_duplicate(&mut self, packet: &Packet<'_>) -> bool {
        let is_duplicate = self
            .recent
            .as_mut()
            .is_some_and(|recent| recent.is_duplicate(&packet.into()));
        self.duplicates += u64::from(is_duplicate);
        is_duplicate
    }

    /// The next packet within the snaplen. `None` for a duplicate.
    #[inline]
    pub fn admit<'a>(&mut self, packet: &Packet<'a>) -> Option<Packet<'a>> {
        // Frames that were cut before they were stored may differ further on.
        let is_whole = packet.bytes.len() >= packet.wire_length as usize;
        let bytes = &packet.bytes[..packet.bytes.len().min(self.snaplen)];
        (!is_whole || !self.is_duplicate(packet)).then_some(Packet { bytes, ..*packet })
    }

    /// Encodes the next packet. `Break` when the packet has no room.
    #[inline]
    pub fn push(&mut self, packet: &Packet<'_>) -> ControlFlow<()> {
        if let Some(packet) = self.admit(packet) {
            let Some(room) = self.room.checked_sub(self.length(&packet)) else {
                self.is_full = true;
                return ControlFlow::Break(());
            };
            (self.room, self.written) = (room, self.written + 1);
            self.encoded.packets.encode(&packet, &mut self.encoded.blocks);
        }
        ControlFlow::Continue(())
    }

    /// `None` when duplicates are kept.
    pub fn duplicates(&self) -> Option<u64> {
        self.recent.as_ref().map(|_| self.duplicates)
    }

    /// The counts so far, for a part that begins at this time and knows only of the matching frames.
    pub fn part(&self, from_ns: u64) -> PastPart {
        let matched = self.written + self.duplicates + u64::from(self.is_full);
        PastPart {
            from_ns,
            frames: matched,
            matched,
            written: self.written,
            duplicates: self.duplicates(),
            disk: None,
        }
    }
}
