//! Decides which frames are given up first when the reader of a buffer falls behind.
//!
//! Each priority may fill only a part of the buffer, so the rest stays free for the frames that are needed more.

use trawl_filter::flow_table::FlowMark;

use crate::ring::shunt::Fill;

/// Suricata's default for `stream.reassembly.depth`, which Trawl keeps.
const STREAM_DEPTH_BYTES: u64 = 1 << 20;

/// The lowest comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Priority {
    EncryptedBulk,
    /// A fast flow, beyond the depth to which Suricata reassembles TCP.
    BeyondDepth,
    /// A fast flow, between its start and that depth.
    Bulk,
    /// The start and the end of a flow, a plain dialogue, a slow plain flow, or a fragment.
    Essential,
}

impl Priority {
    #[inline]
    pub fn of(mark: FlowMark) -> Self {
        if mark.is_fragment {
            Self::Essential
        } else if mark.is_encrypted_bulk {
            Self::EncryptedBulk
        } else if !mark.is_beyond_allowance {
            Self::Essential
        } else if u64::from(mark.payload_offset) >= STREAM_DEPTH_BYTES {
            Self::BeyondDepth
        } else {
            Self::Bulk
        }
    }

    /// Its frames are dropped while more than so much of a buffer is unread.
    #[inline]
    pub fn fill_limit(self, capacity: u64) -> u64 {
        let eighths = match self {
            Self::EncryptedBulk => 4,
            Self::BeyondDepth => 6,
            Self::Bulk => 7,
            Self::Essential => 8,
        };
        capacity / 8 * eighths
    }

    /// The highest kind of bulk whose limit a buffer has passed.
    pub fn dropped_at(fill: Fill) -> Option<Self> {
        let mut bulk = [Self::Bulk, Self::BeyondDepth, Self::EncryptedBulk].into_iter();
        bulk.find(|priority| fill.unread > priority.fill_limit(fill.capacity))
    }
}
