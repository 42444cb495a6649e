//! Selects the frames of a capture from the past, and passes their blocks on after each step of the reader.

use std::mem::take;
use std::ops::{ControlFlow, Range};
use std::time::{Duration, Instant};

use trawl_filter::Selection;
use trawl_history::{Keys, Packet};

use super::Backfill;
use crate::capture::CaptureSpec;
use crate::capture::balance::PastPart;
use crate::capture::encoder::{Encoded, PacketEncoder};
use crate::capture::event::EventCapture;
use crate::capture::past::{EventPast, PastFilter, Plan};
use crate::past::{Limits, Past, Recorded, Selector};

/// How long the start of an old flow may hold up the packets near its event.
const FLOW_START_TIMEOUT: Duration = Duration::from_secs(10);

/// The next packets, and how far the read has come with them.
#[derive(Default)]
pub(super) struct Chunk {
    pub encoded: Encoded,
    pub state: ReadState,
}

#[derive(Default)]
pub(super) struct ReadState {
    pub recorded: Recorded,
    pub part: PastPart,
    /// The written packets from the period of the history on disk.
    pub disk_packets: u64,
    /// The next packet would have exceeded the size limit.
    pub is_full: bool,
}

pub(super) struct Copier<'a, F> {
    selection: Selection,
    /// The past of an event, the filter of its plan, and when that plan was made.
    event: Option<(&'a EventPast, PastFilter, Instant)>,
    encoder: PacketEncoder,
    disk_from_ns: Option<u64>,
    /// The written packets from before the history on disk.
    earlier_packets: u64,
    /// Waits for the consumer, which may cancel the read.
    send: F,
    is_cancelled: bool,
}

impl<'a, F: FnMut(Chunk) -> ControlFlow<()>> Copier<'a, F> {
    pub fn new(spec: &CaptureSpec, room: u64, disk_from_ns: Option<u64>, send: F) -> Self {
        Self {
            selection: spec.filter.clone().into(),
            event: None,
            encoder: PacketEncoder::new(spec, room),
            disk_from_ns,
            earlier_packets: 0,
            send,
            is_cancelled: false,
        }
    }

    /// Keeps only the packets of an event's past that have room in the plan.
    pub fn follow(&mut self, event: &'a EventCapture, plan: &Plan) {
        self.event = Some((&event.past, event.filter_by(plan), Instant::now()));
    }

    /// Blocks.
    pub fn copy(mut self, past: &Past, backfill: &Backfill, waits_for_writer: bool) {
        let limits = Limits {
            deadline: None,
            waits_for_writer: waits_for_writer && backfill.disk_from_ns.is_some(),
        };
        let recorded = past.read(backfill.period.clone(), backfill.stores(), &mut self, limits);
        if !self.is_cancelled {
            let _ = self.go_on(&recorded);
        }
    }
}

impl<F: FnMut(Chunk) -> ControlFlow<()>> Selector for Copier<'_, F> {
    fn may_match(&self, period: &Range<u64>, keys: Keys<'_>) -> bool {
        keys.may_select(&self.selection)
            && self.event.as_ref().is_none_or(|(past, filter, _)| {
                past.needs_block(
                    period,
                    keys,
                    filter.flow_resumes_at_ns(),
                    filter.others_resume_at_ns(),
                )
            })
    }

    fn may_want(&self, packet: &Packet<'_>) -> bool {
        self.selection.may_keep(packet.bytes, packet.wire_length)
    }

    fn add(&mut self, packet: &Packet<'_>) -> ControlFlow<()> {
        let has_room = |(_, filter, _): &mut (_, PastFilter, _)| {
            filter.keeps(&packet.into(), self.encoder.length(packet))
        };
        if self.selection.keeps(packet.bytes, packet.wire_length) && self.event.as_mut().is_none_or(has_room)
        {
            self.encoder.push(packet)?;
            if self.disk_from_ns.is_none_or(|from_ns| packet.stamp_ns < from_ns) {
                self.earlier_packets = self.encoder.written;
            }
        }
        ControlFlow::Continue(())
    }

    fn go_on(&mut self, recorded: &Recorded) -> ControlFlow<()> {
        if let Some((_, filter, planned_at)) = &mut self.event
            && planned_at.elapsed() > FLOW_START_TIMEOUT
        {
            filter.skip_to_newest(recorded.until_ns);
        }
        let state = ReadState {
            recorded: recorded.clone(),
            part: self.encoder.part(0),
            disk_packets: self.encoder.written - self.earlier_packets,
            is_full: self.encoder.is_full,
        };
        let encoded = take(&mut self.encoder.encoded);
        let flow = (self.send)(Chunk { encoded, state });
        self.is_cancelled = flow.is_break();
        flow
    }
}
