//! Writes a window of the past into a capture file, without an engine.

use std::fs::File;
use std::ops::{ControlFlow, Range};
use std::time::{Duration, Instant};

use trawl_control::{Ended, StopReason};

use super::Backfill;
use super::copier::{Chunk, Copier, ReadState};
use crate::capture::CaptureSpec;
use crate::capture::balance::Counts;
use crate::capture::destination::{CaptureTimes, Destination};
use crate::capture::window::Ending;
use crate::gaps;
use crate::past::Past;

/// Bounds the search for the first stored frame, which `progress` cannot cancel.
const SEARCH_TIME: Duration = Duration::from_secs(20);

/// A finished file.
#[derive(Clone, Debug)]
pub struct Exported {
    /// The start of the flow or window, and the time from which a store has recorded for the file.
    pub requested_from_ns: u64,
    pub covered_from_ns: u64,
    pub ended: Ended,
}

/// Reads all stores if `spec.flow_starts`, and otherwise only the history on disk. Ignores the times and the event of `spec`.
/// `progress` is called with the time that was reached, and may end the file there. Blocks.
pub fn export(
    past: &Past,
    window: Range<u64>,
    spec: &CaptureSpec,
    file: File,
    mut progress: impl FnMut(u64) -> ControlFlow<()>,
) -> Exported {
    past.history_ring
        .get()
        .inspect(|ring| drop(ring.recovered_snapshot()));
    let backfill = match spec.flow_starts {
        true => Backfill::of_all_stores(past, window.clone(), spec, Some(Instant::now() + SEARCH_TIME)),
        false => Backfill::of_history(past, window.clone()),
    };
    let mut backfill = backfill.unwrap_or_else(|| Backfill {
        period: window.end..window.end,
        ..Backfill::default()
    });
    let mut destination = Destination::without_engine(spec, file);
    let (room, mut state, mut reason) = (
        backfill.reserve_note(&mut destination),
        ReadState::default(),
        StopReason::Duration,
    );
    destination.write_header();
    let write = |chunk: Chunk| {
        destination.append(&chunk.encoded.blocks, chunk.encoded.packets);
        state = chunk.state;
        let is_done = state.is_full || state.recorded.until_ns >= window.end;
        if !is_done && (destination.file.failure().is_some() || progress(state.recorded.until_ns).is_break())
        {
            reason = StopReason::Cancelled;
            return ControlFlow::Break(());
        }
        ControlFlow::Continue(())
    };
    Copier::new(spec, room, backfill.disk_from_ns, write).copy(past, &backfill, false);
    if reason == StopReason::Cancelled {
        backfill.period.end = state.recorded.until_ns;
    }
    let is_unauthenticated = state.recorded.unauthenticated.overlaps(&backfill.period);
    let mut gaps = backfill.finish(past, state, &mut destination);
    gaps.extend(past.outages(&backfill.period));
    let times = CaptureTimes {
        from_ns: window.end,
        begun_ns: window.start,
    };
    let ending = Ending {
        reason,
        at_ns: backfill.period.end,
        message: None,
    };
    let omissions = gaps::omissions(gaps);
    let (mut ended, _) = destination.finish(Counts::default(), times, ending, &omissions, "as recorded");
    (ended.notes.omissions, ended.notes.unauthenticated) = (omissions, is_unauthenticated);
    Exported {
        requested_from_ns: window.start,
        covered_from_ns: backfill.period.start,
        ended,
    }
}
