//! Writes a window of the history on disk into a capture file, without an engine.

use std::fs::File;
use std::ops::{ControlFlow, Range};

use trawl_control::{Ended, StopReason};
use trawl_history::Snapshot;

use super::encoder::Encoder;
use crate::capture::CaptureSpec;
use crate::capture::balance::Counts;
use crate::capture::destination::{CaptureTimes, Destination};
use crate::capture::statistics::MeasuredLosses;
use crate::capture::window::Ending;

/// Ignores the times of `spec`. `progress` is called with the time that was reached, and may end the file there.
pub fn export(
    snapshot: &Snapshot,
    window: Range<u64>,
    spec: &CaptureSpec,
    file: File,
    mut progress: impl FnMut(u64) -> ControlFlow<()>,
) -> Ended {
    let measured = MeasuredLosses {
        ring: true,
        nic: true,
    };
    let mut destination = Destination::new(spec, file, measured, Box::new(drop));
    let room = destination.reserve_disk_note();
    destination.write_header();
    let mut encoder = Encoder::new(spec, window.start, room);
    encoder.reader.extend(snapshot, window.end);
    let mut ending = Ending {
        reason: StopReason::Duration,
        at_ns: window.end,
        message: None,
    };
    while let Some(chunk) = encoder.next() {
        destination.append(&chunk.blocks, chunk.packets);
        let reached_ns = chunk.state.progress.until_ns;
        if chunk.state.is_full {
            destination.full_at_ns = Some(reached_ns);
        } else if destination.file.failure().is_some() || progress(reached_ns).is_break() {
            (ending.reason, ending.at_ns) = (StopReason::Cancelled, reached_ns);
            break;
        }
    }
    destination.disk = Some(encoder.state().totals(snapshot, ending.at_ns));
    let (ended, _) = destination.finish(
        Counts::none(),
        CaptureTimes {
            from_ns: window.start,
            begun_ns: window.start,
        },
        ending,
        "as recorded",
    );
    ended
}
