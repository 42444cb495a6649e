//! What a read has covered, and the gaps that follow from it.

use std::ops::Range;

use trawl_control::OmissionCause;
use trawl_history::archive::Gap;
use trawl_history::{Loss, Progress};
use trawl_proof::Periods;

use crate::gaps;

/// The archive keeps only the flows and contexts of alerts, so the archive adds to none of the covered periods.
#[derive(Clone, Debug, Default)]
pub(crate) struct Recorded {
    /// Every received frame of these periods was offered.
    pub whole: Periods,
    /// At least every frame within the allowance of its flow was offered, and every mark of bulk. A read of only the starts
    /// of flows leaves out the periods of counted losses.
    pub starts: Periods,
    /// The exceptions within `starts`: the flow history on disk left out some flows in these periods.
    pub gave_way: Periods,
    /// A history has recorded these periods, and its frames were offered.
    pub stored: Periods,
    /// The frames of these periods may be from files that the key does not vouch for.
    pub unauthenticated: Periods,
    /// What the rings on disk know of losses before frames were received.
    pub losses: Vec<Loss>,
    /// The oldest frame of the archive that the selector may want.
    pub archived_from_ns: Option<u64>,
    pub archive_is_damaged: bool,
    /// How far a read in the order of time has come, or the frame at which the selector has ended the read.
    pub until_ns: u64,
    /// The deadline has left frames before this time unread.
    pub unread_until_ns: u64,
    /// The counts of the history on disk, and the number of frames that other stores have added.
    pub history: Progress,
    pub other_frames: u64,
    pub read_bytes: u64,
}

impl Recorded {
    /// What a flow lacks of a period, if the flow history lacks the flow's frames during `bulk`.
    pub fn gaps(&self, wanted: &Range<u64>, bulk: &Periods) -> Vec<Gap> {
        let complete = Periods::from_iter(self.whole.iter().chain(bulk.cut_from(self.starts.iter())));
        let thinned = (OmissionCause::OnlyFlowStarts, &self.stored);
        let mut gaps = gaps::explain(
            complete.missing_in(wanted),
            &[thinned],
            OmissionCause::NotRecorded,
        );
        gaps.extend(self.gave_way_within(wanted));
        gaps
    }

    pub fn gave_way_within(&self, wanted: &Range<u64>) -> impl Iterator<Item = Gap> + use<> {
        let periods = self.whole.cut_from(self.gave_way.within(wanted)).into_iter();
        periods.map(|period| Gap::new(OmissionCause::GaveWay, period))
    }

    /// Adds what another read says of a period, apart from the flows that gave way.
    pub fn add(&mut self, other: &Self, period: &Range<u64>) {
        self.whole.extend(other.whole.within(period));
        self.starts.extend(other.starts.within(period));
        self.stored.extend(other.stored.within(period));
        self.unauthenticated.extend(other.unauthenticated.iter());
        let losses = other.losses.iter();
        self.losses
            .extend(losses.filter(|loss| gaps::overlap(&loss.period(), period).is_some()));
    }
}
