//! Tells a fault of the sensor from an odd packet.
//!
//! Anybody on the link can send a packet whose alert fits no frame, so a few of those mean nothing. An analyzer that watches
//! another link gives the same receipts, but for a large share of its alerts.

use std::collections::VecDeque;

use jiff::Timestamp;
use trawl_artifact::archive::ArchiveRequest;
use trawl_control::{ArchiveOutcome, MissCause, Receipt};

/// Number of recent trigger packets to remember. If half of that number match no captured frame, a fault is reported.
const WINDOW: usize = 32;

/// The times of the last packets that raised events, each with whether it fitted no frame.
#[derive(Default)]
pub(super) struct RecentMatches(VecDeque<(Timestamp, bool)>);

impl RecentMatches {
    /// Notes a receipt, and returns whether the history is too short or the events are of another link.
    pub fn shows_fault(&mut self, request: &ArchiveRequest, receipt: Receipt) -> bool {
        let is_unmatched = match (receipt.miss, receipt.outcome) {
            (Some(MissCause::NotRecorded), _) => return request.flow.is_some(),
            (Some(MissCause::NoMatchingPacket), _) => true,
            (None, ArchiveOutcome::NotStored) => return false,
            (None, _) => false,
        };
        // One packet can raise many alerts, and an alert without addresses says nothing about the link.
        let packet = (request.time, is_unmatched);
        if request.flow.is_none() || self.0.contains(&packet) {
            return false;
        }
        self.0.push_front(packet);
        self.0.truncate(WINDOW);
        is_unmatched && self.0.iter().filter(|(_, is_unmatched)| *is_unmatched).count() >= WINDOW / 2
    }
}
