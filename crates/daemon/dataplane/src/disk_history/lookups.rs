//! Remembers what the flow table has found for each frame, until the disk takes the frame.

use std::collections::VecDeque;

use trawl_filter::flow_table::TrackedFrame;
use trawl_history::{Cut, Settings};

/// Without a cut, the lookups only save time. So many are enough while the disk keeps up.
const MAX_OPTIONAL: u64 = 1 << 16;
/// Ages of keys that stand for a cut. Neither can refer to an earlier frame of the same run.
const BEYOND_CUT_OFF: u16 = 0;
const ENCRYPTED_BULK: u16 = u16::MAX - 1;

#[derive(Clone, Debug)]
pub(crate) struct Lookups {
    cut_off_bytes: Option<u64>,
    pub cuts_encrypted: bool,
    /// For consecutive frames, from the number `first` on.
    ages: VecDeque<u16>,
    first: u64,
}

impl Lookups {
    pub fn new(settings: &Settings) -> Self {
        Self {
            cut_off_bytes: settings.cut_off_bytes,
            cuts_encrypted: settings.cut_encrypted,
            ages: VecDeque::new(),
            first: 0,
        }
    }

    #[inline]
    pub fn may_cut(&self) -> bool {
        self.cut_off_bytes.is_some() || self.cuts_encrypted
    }

    /// Notes consecutive frames, of which the first has this number. The frame that crosses the cut-off is stored whole.
    #[inline]
    pub fn add(&mut self, first: u64, frames: &[TrackedFrame]) {
        if first != self.first + self.ages.len() as u64 {
            self.ages.clear();
            self.first = first;
        }
        let limit = self.cut_off_bytes.unwrap_or(u64::MAX);
        self.ages
            .extend(frames.iter().map(|tracked| match tracked.keys_age {
                _ if self.cuts_encrypted && tracked.mark.is_encrypted_bulk && !tracked.mark.is_fragment => {
                    ENCRYPTED_BULK
                }
                _ if u64::from(tracked.offset) >= limit => BEYOND_CUT_OFF,
                BEYOND_CUT_OFF | ENCRYPTED_BULK => u16::MAX,
                age => age,
            }));
        if !self.may_cut() {
            self.forget_before(first.saturating_sub(MAX_OPTIONAL));
        }
    }

    /// The [`TrackedFrame::keys_age`] of a frame that is stored, or why it is not. A frame that was not looked up is stored.
    #[inline]
    pub fn get(&self, number: u64) -> Result<u16, Cut> {
        match self.ages.get(number.wrapping_sub(self.first) as usize).copied() {
            Some(BEYOND_CUT_OFF) => Err(Cut::BeyondCutOff),
            Some(ENCRYPTED_BULK) => Err(Cut::EncryptedBulk),
            age => Ok(age.unwrap_or(u16::MAX)),
        }
    }

    #[inline]
    pub fn forget_before(&mut self, number: u64) {
        let count = number.saturating_sub(self.first).min(self.ages.len() as u64);
        self.ages.drain(..count as usize);
        self.first += count;
    }
}

#[cfg(test)]
mod tests {
    use trawl_filter::flow_table::{Allowance, FlowMark, Slot};

    use super::*;

    #[test]
    fn only_frames_that_were_looked_up_can_be_cut() {
        let mut lookups = Lookups {
            cut_off_bytes: Some(100),
            cuts_encrypted: false,
            ages: VecDeque::new(),
            first: 0,
        };
        let at = |offset| TrackedFrame {
            offset,
            allowance: Allowance::Within,
            keys_age: ENCRYPTED_BULK,
            slot: Slot::default(),
            mark: FlowMark::default(),
        };
        lookups.add(3, &[at(200)]);
        lookups.add(10, &[200, 99, 100].map(at));
        let cut = |lookups: &Lookups| Vec::from_iter((0..20).filter(|number| lookups.get(*number).is_err()));
        assert_eq!(cut(&lookups), [10, 12]);
        lookups.forget_before(11);
        assert_eq!(cut(&lookups), [12]);
    }
}
