//! Decides which bulk nothing wants, so that the kernel need only count it, and remembers which flows lack it.
//!
//! Only the history in memory would keep such frames, and on a busy link only for seconds. The flow history has marked their
//! flows as bulk, so only the readers of the history in memory need to be told.

mod log;
#[cfg(test)]
mod tests;

use trawl_filter::flow_table::FlowMark;

pub(crate) use self::log::{CutLog, Cuts};
use crate::clock::SECOND_NS;
use crate::feed::Selection;

/// A history that has room for so many seconds of the link keeps every frame.
const MIN_REACH_SECONDS: u64 = 10;
/// How far a flow must be beyond a cut. No retransmission of what an analyzer reads comes so late, and no dialogue in the flow
/// history is so long.
const MARGIN_BYTES: u64 = 1 << 20;

/// The offsets from which no feed wants encrypted and other flows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct UnwantedBulk {
    encrypted_from: u64,
    other_from: u64,
}

impl Default for UnwantedBulk {
    fn default() -> Self {
        Self {
            encrypted_from: u64::MAX,
            other_from: u64::MAX,
        }
    }
}

impl UnwantedBulk {
    /// Without a feed, the tap exists for its history, which then wants everything.
    pub fn of<'a>(feeds: impl Iterator<Item = &'a Selection>) -> Self {
        let each = feeds.map(|feed| {
            let cut_off = feed.cut_off_bytes.map(u64::from);
            let other_from = cut_off.map_or(u64::MAX, |bytes| bytes + MARGIN_BYTES);
            Self {
                encrypted_from: if feed.cut_encrypted {
                    MARGIN_BYTES
                } else {
                    other_from
                },
                other_from,
            }
        });
        each.reduce(|one, other| Self {
            encrypted_from: one.encrypted_from.max(other.encrypted_from),
            other_from: one.other_from.max(other.other_from),
        })
        .unwrap_or_default()
    }

    #[inline]
    pub fn has(self, mark: FlowMark) -> bool {
        let from = match mark.is_encrypted_bulk {
            true => self.encrypted_from,
            false => self.other_from,
        };
        u64::from(mark.payload_offset) >= from && !mark.is_fragment
    }
}

/// Tells whether the traffic of a queue would overwrite its share of the history within [`MIN_REACH_SECONDS`].
#[derive(Debug, Default)]
pub(crate) struct LinkLoad {
    /// The time and the bytes at the start of the present measurement.
    start: Option<(u64, u64)>,
    pub is_busy: bool,
}

impl LinkLoad {
    /// `bytes` is the total of the queue, including what the kernel has cut.
    pub fn observe(&mut self, now_ns: u64, bytes: u64, history_bytes: u64) {
        let (from_ns, earlier) = *self.start.get_or_insert((now_ns, bytes));
        let elapsed_ns = now_ns.abs_diff(from_ns);
        if elapsed_ns >= SECOND_NS {
            let per_second = bytes.saturating_sub(earlier) * 1000 / (elapsed_ns / 1_000_000);
            self.is_busy = per_second * MIN_REACH_SECONDS > history_bytes;
            self.start = Some((now_ns, bytes));
        }
    }
}
