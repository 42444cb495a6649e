//! Short hashes of flows, by which the frames of a flow are found in memory.

use std::collections::HashMap;
use std::hash::{BuildHasherDefault, Hasher};

/// The upper 48 bits of a flow's hash.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct FlowTag(u64);

impl FlowTag {
    #[inline]
    pub fn of(hash: u64) -> Self {
        Self(hash & !0xffff)
    }

    pub fn bits(self) -> u64 {
        self.0
    }
}

/// Tags are secret hashes already.
#[derive(Default)]
pub(crate) struct TagHasher(u64);

impl Hasher for TagHasher {
    #[inline]
    fn write(&mut self, bytes: &[u8]) {
        self.0 = u64::from_ne_bytes(bytes.try_into().unwrap_or_default());
    }

    #[inline]
    fn finish(&self) -> u64 {
        self.0 ^ self.0 >> 16
    }
}

pub(crate) type TagMap<V> = HashMap<FlowTag, V, BuildHasherDefault<TagHasher>>;

/// Rejects most hashes that are not among some tags, several times faster than a map.
#[derive(Debug)]
pub(crate) struct TagFilter([u64; Self::WORDS]);

impl TagFilter {
    const WORDS: usize = 64;
    pub const EMPTY: Self = Self([0; Self::WORDS]);

    pub fn of<V>(map: &TagMap<V>) -> Self {
        let mut filter = Self::EMPTY;
        map.keys().for_each(|tag| filter.insert(tag.0));
        filter
    }

    /// A hash has two different bits, both in one word.
    #[inline]
    fn bits_of(hash: u64) -> (usize, u64) {
        (
            (hash >> 58) as usize,
            1 << (hash >> 53 & 31) | 1 << 32 << (hash >> 48 & 31),
        )
    }

    #[inline]
    pub fn insert(&mut self, hash: u64) {
        let (word, bits) = Self::bits_of(hash);
        self.0[word] |= bits;
    }

    #[inline]
    pub fn may_have(&self, hash: u64) -> bool {
        let (word, bits) = Self::bits_of(hash);
        self.0[word] & bits == bits
    }

    /// Reads only the words of the other filter that this one uses, because the other has left the cache.
    pub fn intersects(&self, other: &Self) -> bool {
        let mut used = self.0.iter().zip(&other.0).filter(|(own, _)| **own != 0);
        used.any(|(own, other)| (own & other) as u32 != 0 && (own & other) >> 32 != 0)
    }
}
