//! Decides which frames a feed gives up first when its analyzer falls behind.
//!
//! Each priority may fill only a part of the buffer, so the rest stays free for the frames that an analyzer needs more.

use trawl_feed::DEPTH_BYTES;
use trawl_filter::flow_table::FlowMark;

/// The lowest comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Priority {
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
        } else if u64::from(mark.payload_offset) >= DEPTH_BYTES {
            Self::BeyondDepth
        } else {
            Self::Bulk
        }
    }

    /// Its frames are dropped while more than so many eighths of the buffer are in use.
    #[inline]
    pub fn eighths(self) -> u8 {
        match self {
            Self::EncryptedBulk => 4,
            Self::BeyondDepth => 6,
            Self::Bulk => 7,
            Self::Essential => 8,
        }
    }
}
