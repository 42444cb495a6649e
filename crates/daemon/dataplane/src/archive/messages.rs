//! What the archiver and the receive threads tell each other.

use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use trawl_control::validation::TOP_PRIORITY;
use trawl_control::{ArchiveEvent, Omission};
use trawl_history::archive::{Gap, Records};

use crate::capture::loss_samples::{LossSample, LossSamples};
use crate::flow_tag::FlowTag;
use crate::ring::flow_history::Chunk;

/// The number of a follower. Later ones have higher numbers.
pub(crate) type FollowerId = u64;

#[derive(Clone, Debug)]
pub(crate) enum ToSink {
    /// Follows these flows from now on, and sends their past.
    Follow(Vec<WantedPast>),
    /// Sends only the headers of this flow.
    CountOnly(FlowTag),
    /// This flow has raised a rule of a higher severity.
    Raise(FlowTag, u8),
    Forget(Vec<FlowTag>),
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct WantedPast {
    pub follower: FollowerId,
    pub hash: u64,
    pub from_ns: u64,
    /// Earlier frames may be of another connection, so they are taken only if all have room.
    pub likely_from_ns: u64,
    pub event_ns: u64,
    pub max_bytes: usize,
    /// The most bytes that are kept of a frame.
    pub snaplen: usize,
    pub severity: u8,
}

/// What the complete history of one queue had of a flow.
#[derive(Debug, Default)]
pub(crate) struct QueuePast {
    pub queue: usize,
    /// From this time on it has every frame, except those in its gaps. It may have earlier ones.
    pub from_ns: u64,
    pub records: Records,
    pub gaps: Vec<Gap>,
}

#[derive(Debug)]
pub(crate) enum ToArchiver {
    Events(Vec<ArchiveEvent>),
    Outages(Vec<Omission>),
    /// The rings receive nothing from this time on, whatever their queues report.
    StopAt(u64),
    /// The first message of a queue.
    Opened {
        queue: usize,
        samples: LossSamples,
    },
    /// New frames for the followers up to `newest`. Later followers get them with their past.
    Live {
        newest: FollowerId,
        chunk: Chunk,
    },
    Past(FollowerId, QueuePast),
    /// The followers of these flows up to `newest` lack frames.
    Missed {
        newest: FollowerId,
        tags: Vec<FlowTag>,
        gaps: Vec<Gap>,
    },
    /// Live frames of unknown flows left the history in this period before they were copied.
    Dropped(Range<u64>),
    /// The kernel drops flows that are not followed in this period.
    Shunted(Range<u64>),
    /// The queue has sent its live frames, and filled the flow history, until this time.
    Progress {
        queue: usize,
        until_ns: u64,
        sample: LossSample,
    },
    /// The last message of a queue.
    Closed,
}

/// What the archiver and the receive threads share.
#[derive(Debug, Default)]
pub(crate) struct SharedState {
    /// The bytes in messages and in followers.
    pub buffered: AtomicUsize,
    /// The bytes that wait for the disk.
    pub backlog: AtomicUsize,
    /// One queue has ended, so all must.
    pub is_closing: AtomicBool,
}

impl SharedState {
    const MAX_BYTES: usize = 64 << 20;

    /// Whether no room is left for this severity. Each one leaves an eighth of the memory to the next higher.
    pub fn is_full(&self, severity: u8) -> bool {
        self.buffered.load(Ordering::Relaxed) > Self::max_bytes(severity)
    }

    fn max_bytes(severity: u8) -> usize {
        let reserved = Self::MAX_BYTES / 8 * usize::from(severity.clamp(TOP_PRIORITY, 4) - TOP_PRIORITY);
        Self::MAX_BYTES - reserved
    }

    /// Whether so little waits that contexts take no room from the flows of events.
    pub fn is_quiet(&self) -> bool {
        self.buffered.load(Ordering::Relaxed) + self.backlog.load(Ordering::Relaxed) <= Self::MAX_BYTES / 4
    }

    /// The most bytes for the past of one flow. In a storm, many events with their nearest packets are worth more than
    /// a few with all.
    pub fn max_past_bytes(&self, severity: u8) -> usize {
        // A full backlog makes room for a severe event itself.
        let backlog = if severity == TOP_PRIORITY {
            0
        } else {
            self.backlog.load(Ordering::Relaxed)
        };
        match self.buffered.load(Ordering::Relaxed) + backlog {
            bytes if bytes <= Self::MAX_BYTES / 2 => usize::MAX,
            _ if self.is_full(severity) => 16 << 10,
            bytes => (Self::max_bytes(severity).saturating_sub(bytes) / 8).max(256 << 10),
        }
    }
}

/// About the memory that events take until they are deposited.
pub(crate) fn bytes_of(events: &[ArchiveEvent]) -> usize {
    events
        .iter()
        .map(|event| 2048 + event.hints.logged_frame.len())
        .sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pasts_shrink_with_the_room_that_is_left() {
        for (buffered, backlog, severity, kibibytes) in [
            (8, 24, 4, usize::MAX >> 10),
            (8, 32, 2, 2048),
            (8, 32, 1, usize::MAX >> 10),
            (48, 0, 1, 2048),
            (8, 60, 2, 256),
            (57, 0, 2, 16),
        ] {
            let shared = SharedState {
                buffered: (buffered << 20).into(),
                backlog: (backlog << 20).into(),
                ..SharedState::default()
            };
            assert_eq!(
                shared.max_past_bytes(severity) >> 10,
                kibibytes,
                "{buffered} {backlog}"
            );
        }
    }
}
