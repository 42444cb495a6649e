//! Frames that are not in the history, with the period in which they arrived.

use std::ops::Range;

use serde::{Deserialize, Serialize};

/// Where frames were lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Stage {
    Nic,
    ReceiveRing,
    /// They were received, but the disk or the CPU was too slow, or writing failed.
    Disk,
}

/// Frames that arrived between two times, both included.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Loss {
    pub stage: Stage,
    pub from_ns: u64,
    pub until_ns: u64,
    /// `None`: the counter of the stage could not be read.
    pub packets: Option<u64>,
}

impl Loss {
    #[must_use]
    pub fn period(&self) -> Range<u64> {
        self.from_ns..self.until_ns.saturating_add(1)
    }

    /// Only losses of one kind are merged: an unknown count would erase a known one.
    fn kind(&self) -> (Stage, bool) {
        (self.stage, self.packets.is_some())
    }
}

/// A bounded list of losses. When it is full, the two nearest ones of a kind become one, so counts are rounded outwards.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LossList(Vec<Loss>);

impl LossList {
    const MAX: usize = 64;

    pub fn add(&mut self, loss: Loss) {
        self.0.push(loss);
        self.0.sort_by_key(|loss| (loss.kind(), loss.from_ns));
        if self.0.len() > Self::MAX {
            self.merge_nearest();
        }
    }

    fn merge_nearest(&mut self) {
        let pairs = self.0.windows(2).enumerate();
        let pairs = pairs.filter(|(_, pair)| pair[0].kind() == pair[1].kind());
        let nearest = pairs.min_by_key(|(_, pair)| pair[1].until_ns.saturating_sub(pair[0].from_ns));
        if let Some((place, _)) = nearest {
            let second = self.0.remove(place + 1);
            let first = &mut self.0[place];
            first.until_ns = first.until_ns.max(second.until_ns);
            first.packets = first
                .packets
                .zip(second.packets)
                .map(|(a, b)| a.saturating_add(b));
        }
    }

    /// Whether it may have merged some.
    pub fn is_full(&self) -> bool {
        self.0.len() >= Self::MAX
    }

    pub fn iter(&self) -> impl Iterator<Item = &Loss> {
        self.0.iter()
    }

    /// Those that may concern frames of a window.
    pub fn within(&self, window: &Range<u64>) -> impl Iterator<Item = &Loss> {
        self.iter()
            .filter(|loss| loss.from_ns < window.end && loss.until_ns >= window.start)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_list_rounds_outwards_and_keeps_the_sum() {
        let mut losses = LossList::default();
        let loss = |at| Loss {
            stage: Stage::Disk,
            from_ns: at,
            until_ns: at + 1,
            packets: Some(1),
        };
        losses.add(loss(1_000_000));
        (0..1000).for_each(|at| losses.add(loss(at * 10)));
        let lost = |window| {
            losses
                .within(&window)
                .filter_map(|loss| loss.packets)
                .sum::<u64>()
        };
        assert_eq!(losses.0.len(), LossList::MAX);
        assert_eq!(lost(0..u64::MAX), 1001);
        assert!((100..170).contains(&lost(5000..6000)));
        assert_eq!((lost(20_000..900_000), lost(900_000..2_000_000)), (0, 1));
    }

    #[test]
    fn full_list_never_merges_known_with_unknown_losses() {
        let mut losses = LossList::default();
        for at in 0..1000 {
            losses.add(Loss {
                stage: Stage::Nic,
                from_ns: at * 10,
                until_ns: at * 10 + 1,
                packets: (at % 2 == 0).then_some(1),
            });
        }
        assert_eq!(losses.0.len(), LossList::MAX);
        assert_eq!(losses.iter().filter_map(|loss| loss.packets).sum::<u64>(), 500);
        assert!(losses.within(&(5010..5011)).any(|loss| loss.packets.is_none()));
    }
}
