//! Remembers which frames are beyond the cut-off of their flow, from their lookup until the disk takes them.

use std::collections::VecDeque;

#[derive(Debug)]
pub(super) struct CutOff {
    limit: u64,
    /// For consecutive frames, from the number `first` on.
    is_beyond: VecDeque<bool>,
    first: u64,
}

impl CutOff {
    pub fn new(limit: u64) -> Self {
        Self {
            limit,
            is_beyond: VecDeque::new(),
            first: 0,
        }
    }

    /// Notes how many bytes of its flow precede a frame. The frame that crosses the limit is kept whole.
    #[inline]
    pub fn add(&mut self, number: u64, offset: u32) {
        if number != self.first + self.is_beyond.len() as u64 {
            self.is_beyond.clear();
            self.first = number;
        }
        self.is_beyond.push_back(u64::from(offset) >= self.limit);
    }

    /// A frame that was not looked up is kept.
    #[inline]
    pub fn is_beyond(&self, number: u64) -> bool {
        let place = number.checked_sub(self.first);
        place.and_then(|place| self.is_beyond.get(place as usize)) == Some(&true)
    }

    pub fn forget_before(&mut self, number: u64) {
        let count = number.saturating_sub(self.first).min(self.is_beyond.len() as u64);
        self.is_beyond.drain(..count as usize);
        self.first += count;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_frames_that_were_looked_up_can_be_beyond() {
        let mut cut_off = CutOff::new(100);
        for (number, offset) in [(3, 200), (10, 200), (11, 99), (12, 100)] {
            cut_off.add(number, offset);
        }
        let beyond = |cut_off: &CutOff| Vec::from_iter((0..20).filter(|number| cut_off.is_beyond(*number)));
        assert_eq!(beyond(&cut_off), [10, 12]);
        cut_off.forget_before(11);
        assert_eq!(beyond(&cut_off), [12]);
    }
}
