//! Times in which events may have been missed.

/// Why events may have been missed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum GapCause {
    /// What happened during an outage is no longer there, or older than the replay bound.
    NotReplayable,
    /// The source itself reports a loss.
    LostEvents,
    /// The stream of Hubble Relay failed or ended, for all nodes or for one. It is replayed.
    Interrupted,
}

trawl_text::wire_names!(GapCause: NotReplayable = "not_replayable", LostEvents = "lost_events", Interrupted = "interrupted");

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Gap {
    pub cause: GapCause,
    pub message: String,
}

impl Gap {
    pub fn new(cause: GapCause, message: impl AsRef<str>) -> Self {
        Self {
            cause,
            message: trawl_text::clean(message.as_ref(), 200),
        }
    }
}
