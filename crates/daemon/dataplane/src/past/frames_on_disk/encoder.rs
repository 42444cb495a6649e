//! Turns packets from disk into the blocks of a capture file.

use std::ops::ControlFlow;
use std::time::{Duration, Instant};

use trawl_history::{Interest, Packet, Progress, Reader, Snapshot};
use trawl_pcapng::write;

use crate::buffers::packet_blocks::PacketSummary;
use crate::capture::CaptureSpec;
use crate::capture::destination::DiskTotals;
use crate::capture::event::EventCapture;
use crate::capture::past::{PastFilter, Plan};
use crate::capture::recent_frames::RecentFrames;

/// Memory for finding duplicates: 5 ms at 3 Gbit/s, as for live frames.
const RECENT_BYTES: usize = 2 << 20;
/// How long the start of an old flow may hold up the packets near its event.
const FLOW_START_TIMEOUT: Duration = Duration::from_secs(10);

/// The matching packets of one block on disk, and how far reading is with them.
pub(super) struct Chunk {
    pub blocks: Vec<u8>,
    pub packets: PacketSummary,
    pub state: ReadState,
}

#[derive(Clone)]
pub(super) struct ReadState {
    pub progress: Progress,
    duplicates: Option<u64>,
    /// Matching packets that the plan for the past has rejected.
    rejected: u64,
    /// The next packet would have exceeded the size limit.
    pub is_full: bool,
}

impl ReadState {
    /// The balance of the window on disk, which ends at this time unless the file was full before.
    pub fn totals(self, snapshot: &Snapshot, until_ns: u64) -> DiskTotals {
        let until_ns = if self.is_full {
            self.progress.until_ns
        } else {
            until_ns
        };
        let mut totals = self.progress.totals(snapshot, until_ns);
        totals.matched -= self.rejected;
        totals.part.packets -= self.rejected + self.duplicates.unwrap_or(0) + u64::from(self.is_full);
        DiskTotals {
            totals,
            duplicates: self.duplicates,
        }
    }
}

pub(super) struct Encoder {
    pub reader: Reader,
    snaplen: usize,
    past: Option<PastFilter>,
    planned_at: Instant,
    /// Bytes that the file has left for packets.
    room: u64,
    recent: Option<RecentFrames>,
    duplicates: u64,
    is_full: bool,
}

impl Encoder {
    pub fn new(spec: &CaptureSpec, from_ns: u64, room: u64) -> Self {
        Self {
            reader: Reader::new(spec.filter.clone(), from_ns),
            snaplen: spec.max_kept(),
            past: None,
            planned_at: Instant::now(),
            room,
            recent: spec.drop_duplicates.then(|| RecentFrames::new(RECENT_BYTES)),
            duplicates: 0,
            is_full: false,
        }
    }

    /// Keeps only the packets of an event's past that have room in the plan.
    pub fn follow(&mut self, event: &EventCapture, plan: &Plan) {
        self.past = Some(event.filter_by(plan));
        self.planned_at = Instant::now();
        self.reader.interest = Some(Interest {
            flow: event.past.flow.clone(),
            flow_from_ns: 0,
            others_from_ns: 0,
        });
    }

    pub fn state(&self) -> ReadState {
        ReadState {
            progress: self.reader.progress().clone(),
            duplicates: self.recent.is_some().then_some(self.duplicates),
            rejected: self.past.as_ref().map_or(0, |past| past.rejected),
            is_full: self.is_full,
        }
    }

    /// Takes one step of the reader. `None` when it has none left.
    pub fn next(&mut self) -> Option<Chunk> {
        let (mut blocks, mut packets, was_full) = (Vec::new(), PacketSummary::default(), self.is_full);
        let reached_ns = self.reader.progress().until_ns;
        if let (Some(past), Some(interest)) = (&mut self.past, &mut self.reader.interest) {
            if self.planned_at.elapsed() > FLOW_START_TIMEOUT {
                past.skip_to_newest(reached_ns);
            }
            interest.flow_from_ns = past.flow_resumes_at_ns();
            interest.others_from_ns = past.others_resume_at_ns();
        }
        let has_read = self.reader.step(&mut |packet| {
            let (kept, queue) = (packet.bytes.len().min(self.snaplen), packet.queue.map(u32::from));
            let length = write::packet_length(kept, queue) as u64;
            if self
                .past
                .as_mut()
                .is_some_and(|past| !past.keeps(&packet.into(), length))
            {
                return ControlFlow::Continue(());
            }
            if self
                .recent
                .as_mut()
                .is_some_and(|recent| recent.is_duplicate(&packet.into()))
            {
                self.duplicates += 1;
                return ControlFlow::Continue(());
            }
            let Some(room) = self.room.checked_sub(length) else {
                self.is_full = true;
                return ControlFlow::Break(());
            };
            self.room = room;
            packets.encode(
                &Packet {
                    bytes: &packet.bytes[..kept],
                    ..*packet
                },
                &mut blocks,
            );
            ControlFlow::Continue(())
        });
        (has_read || self.is_full != was_full).then(|| Chunk {
            blocks,
            packets,
            state: self.state(),
        })
    }
}
