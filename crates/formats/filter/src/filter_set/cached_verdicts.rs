//! The verdicts of all filters on a flow, in the eight bytes that its entry in the flow table has for them.
//!
//! Frames of one flow can differ in what filters read, such as tags and TCP flags, and the filters change. So an entry has a
//! hash of those bytes, with a secret seed for each set of filters. Few combinations of verdicts occur, and it has the number
//! of one.

use std::collections::HashMap;

use crate::flow_table::secret_seed;

/// The bits of an entry that number its combination. The other 54 are the hash.
const NUMBER_MASK: u64 = (1 << 10) - 1;

/// What a [`FilterSet`](crate::FilterSet) remembers of one direction of a flow.
#[derive(Clone, Copy, Debug, Default)]
pub struct CachedVerdicts(u64);

/// The combinations of verdicts that have occurred, with one bit for each filter.
#[derive(Debug)]
pub(super) struct Combinations {
    seed: [u64; 2],
    /// The first is the one in which no filter matches.
    list: Vec<Box<[u64]>>,
    numbers: HashMap<Box<[u64]>, u64>,
}

impl Combinations {
    pub fn new(words: usize) -> Self {
        Self {
            seed: secret_seed(),
            list: vec![vec![0; words].into()],
            numbers: HashMap::new(),
        }
    }

    #[inline]
    pub fn hash(&self, words: impl Iterator<Item = u64>) -> u64 {
        let hash = words.fold(self.seed[0], |hash, word| {
            let product = u128::from(hash ^ word) * u128::from(self.seed[1]);
            product as u64 ^ (product >> 64) as u64
        });
        hash & !NUMBER_MASK
    }

    /// The number of the combination that an entry has for frames with this hash.
    #[inline]
    pub fn find(&self, cached: CachedVerdicts, hash: u64) -> Option<usize> {
        let number = cached.0 ^ hash;
        (number < self.list.len() as u64).then_some(number as usize)
    }

    #[inline]
    pub fn get(&self, number: usize) -> &[u64] {
        &self.list[number]
    }

    /// The entry for these verdicts. It is empty when there are too many combinations.
    pub fn entry(&mut self, hash: u64, verdicts: &[u64]) -> CachedVerdicts {
        if verdicts.iter().all(|word| *word == 0) {
            return CachedVerdicts(hash);
        }
        if let Some(number) = self.numbers.get(verdicts) {
            return CachedVerdicts(hash | number);
        }
        let number = self.list.len() as u64;
        if number > NUMBER_MASK {
            return CachedVerdicts::default();
        }
        self.list.push(verdicts.into());
        self.numbers.insert(verdicts.into(), number);
        CachedVerdicts(hash | number)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn combinations_beyond_the_limit_are_not_cached() {
        let mut combinations = Combinations::new(1);
        for verdicts in (0..2000).chain(0..2000) {
            let hash = combinations.hash([verdicts].into_iter());
            let entry = combinations.entry(hash, &[verdicts]);
            let found = combinations
                .find(entry, hash)
                .map(|number| combinations.get(number)[0]);
            assert_eq!(found, (verdicts < 1024).then_some(verdicts));
        }
    }
}
