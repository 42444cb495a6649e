//! Decides from the frames of a flow, and the periods that are known to be recorded, whether the flow is whole.
//!
//! A store can forget packets without a trace, and an analyzer can miss the start of a connection or give up on it. So
//! neither is believed. A connection begins with its SYN and ends with its close, and its numbers must be unbroken between
//! the two. Any other flow has no bounds in its packets, and is whole only for a recorded period.
//!
//! The daemon applies [`prove`] before a file is signed, and a reader applies it again.
#![forbid(unsafe_code)]

mod connection;
mod decode;
mod periods;
mod sequence;
#[cfg(test)]
mod tests;

use std::ops::Range;
use std::time::Duration;

pub use connection::{Connection, ConnectionState, MAX_WAITING_SYNS, Placement};
pub use decode::{Decoder, FRAGMENT_SPREAD_NS, Segment};
pub use periods::Periods;
use trawl_filter::{Flow, Role, timeouts};

/// An Ethernet frame, which may be cut short.
#[derive(Clone, Copy, Debug)]
pub struct Frame<'a> {
    pub stamp_ns: u64,
    pub bytes: &'a [u8],
    /// The frame's length when it reached the sensor.
    pub wire_length: u32,
}

impl<'a> Frame<'a> {
    /// A frame that no snaplen has cut.
    pub fn whole(stamp_ns: u64, bytes: &'a [u8]) -> Self {
        Self {
            stamp_ns,
            bytes,
            wire_length: bytes.len() as u32,
        }
    }
}

/// What an event names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FlowKind {
    Tcp,
    /// Also a tunnel, of which the connections inside prove nothing.
    Connectionless,
}

impl FlowKind {
    pub fn of_protocol(number: u8) -> Self {
        if number == decode::TCP {
            Self::Tcp
        } else {
            Self::Connectionless
        }
    }
}

/// The state of a flow at the end of a window.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FlowEnd {
    /// The frames show the close of the connection.
    Closed,
    /// No connection is open, and the flow was recorded as silent for longer than an analyzer waits. The flow can still resume.
    Idle,
    Open,
}

/// What frames and recorded periods show of a flow.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proof {
    /// The stamp of the first frame, if the frames do not begin with the opening of their connection.
    pub missing_opening_ns: Option<u64>,
    /// The parts of the window that were not recorded.
    pub unrecorded: Vec<Range<u64>>,
    /// Recorded periods in which sequence numbers, fragment offsets or the lengths of segments show missing data.
    pub holes: Vec<Range<u64>>,
    pub end: FlowEnd,
}

impl Proof {
    /// Whether nothing is missing up to the end of the window.
    pub fn is_unbroken(&self) -> bool {
        self.missing_opening_ns.is_none() && self.unrecorded.is_empty() && self.holes.is_empty()
    }
}

/// Judges the frames of one flow, in the order of their stamps. The frames may be of several connections with the same ports.
pub fn prove<'a>(
    kind: FlowKind,
    frames: impl IntoIterator<Item = Frame<'a>>,
    window: &Range<u64>,
    recorded: &Periods,
) -> Proof {
    let (mut decoder, mut connection) = (Decoder::default(), Connection::default());
    let (mut first_ns, mut last_ns, mut has_flow) = (None, None, false);
    for frame in frames {
        has_flow = has_flow || !matches!(Flow::of(frame.bytes), Some((_, Role::LaterFragment)));
        first_ns.get_or_insert(frame.stamp_ns);
        last_ns = Some(frame.stamp_ns);
        if let Some(segment) = decoder.add(frame).filter(|_| kind == FlowKind::Tcp) {
            connection.add(segment);
        }
    }
    let has_opening = connection.has_opening();
    let unrecorded = recorded.missing_in(window);
    let explained = Periods::from_iter(unrecorded.iter().cloned());
    let mut holes = [connection.take_holes(u64::MAX), decoder.take_holes(u64::MAX)].concat();
    holes.retain(|hole| !explained.overlaps(hole));
    if first_ns.is_some() && !has_flow {
        // Without a first fragment the flow was never known, so none of its other packets were looked for.
        holes = explained.missing_in(window);
    }

    let silence = last_ns
        .filter(|ns| {
            recorded
                .missing_in(&(ns.saturating_add(1)..window.end))
                .is_empty()
        })
        .map(|ns| Duration::from_nanos(window.end.saturating_sub(ns)));
    let is_unreadable = kind == FlowKind::Tcp && has_opening.is_none();
    let end = match connection.state() {
        ConnectionState::Finished => FlowEnd::Closed,
        // The hosts may have ignored the reset, which only their next packets would show.
        ConnectionState::Reset if silence.is_some() => FlowEnd::Closed,
        ConnectionState::Unestablished if !is_unreadable && silence >= Some(timeouts::CONNECTIONLESS) => {
            FlowEnd::Idle
        }
        _ => FlowEnd::Open,
    };
    Proof {
        missing_opening_ns: first_ns.filter(|_| kind == FlowKind::Tcp && has_opening != Some(true)),
        unrecorded,
        holes,
        end,
    }
}
