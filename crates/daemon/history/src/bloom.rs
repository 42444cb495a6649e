//! A Bloom filter of index keys. Each key sets four bits of one word, so it costs one access to memory.

use std::net::IpAddr;
use std::ops::Range;

use serde::{Deserialize, Serialize};
use trawl_filter::decode::{TZSP_PORT, configured_ports};
use trawl_filter::{Filter, IndexKey};

/// 32 KiB. With 30,000 keys, 3 % of the other keys seem to be there.
const MAX_WORDS: usize = 4096;
/// Keys that no frame has. They mark a filter that has the keys of all encapsulations: the first writers of this format
/// indexed only one level of VXLAN, GRE and Geneve. There are several, so that they are not all there by chance.
const MARKER_KEYS: Range<u64> = 5 << 32..5 << 32 | 16;

/// The ports whose tunnels this process decodes, and an earlier release or a daemon with other arguments did not.
fn marked_ports() -> impl Iterator<Item = u16> {
    configured_ports().iter().copied().chain([TZSP_PORT])
}

/// As [`MARKER_KEYS`], for a filter that has the keys from inside the tunnels on this port.
fn port_marker_keys(port: u16) -> Range<u64> {
    let first = 6 << 32 | u64::from(port) << 4;
    first..first + 16
}

/// The hashes by which a block says that flows of this host gave way, or with `None` those of any host. There are several,
/// so that they are not all there by chance in one of many blocks.
pub(crate) fn gave_way_hashes(host: Option<IpAddr>) -> impl Iterator<Item = u64> {
    let of_host = host.map_or(0, |host| hash(IndexKey::Address(host.to_canonical())));
    (7 << 32..7 << 32 | 4).map(move |key| mix(of_host ^ key))
}

/// The bits of a key, which are all in one word of the filter.
struct KeyBits {
    word: usize,
    bits: u64,
}

/// The number of its words is a power of two.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Bloom(Vec<u64>);

impl Default for Bloom {
    fn default() -> Self {
        Self(vec![0; MAX_WORDS])
    }
}

impl Bloom {
    /// With up to so many hashes, [`Self::of`] takes one other hash in a thousand for one of them.
    pub const SPARSE_KEYS: usize = 2 * MAX_WORDS;

    /// A filter with a word for every two of these hashes.
    pub fn of(hashes: &[u64]) -> Self {
        let mut bloom = Self(vec![
            0;
            hashes.len().div_ceil(2).next_power_of_two().min(MAX_WORDS)
        ]);
        hashes.iter().for_each(|hash| bloom.insert_hash(*hash));
        bloom
    }

    /// An empty filter for a writer that indexes every packet of a frame.
    pub fn of_all_encapsulations() -> Self {
        let mut bloom = Self::default();
        let markers = MARKER_KEYS.chain(marked_ports().flat_map(port_marker_keys));
        markers.for_each(|key| bloom.insert_hash(mix(key)));
        bloom
    }

    #[cfg(test)]
    pub fn insert(&mut self, key: IndexKey) {
        self.insert_hash(hash(key));
    }

    #[inline]
    pub fn insert_hash(&mut self, hash: u64) {
        let KeyBits { word, bits } = self.locate(hash);
        self.0[word] |= bits;
    }

    /// Whether the filter may keep one of the frames whose keys these are.
    pub fn may_match(&self, filter: &Filter) -> bool {
        filter
            .key_condition()
            .is_satisfied_by(&|key| self.contains(hash(key)))
            || self.hides_tunnels(filter.opens_tunnels())
    }

    /// Whether its writer has left out the keys inside some tunnels. Those of the first writers matter only if `opens_all`.
    pub fn hides_tunnels(&self, opens_all: bool) -> bool {
        let lacks = |mut markers: Range<u64>| !markers.all(|key| self.contains(mix(key)));
        let is_undecoded = |port| self.contains(hash(IndexKey::Port(port))) && lacks(port_marker_keys(port));
        (opens_all && lacks(MARKER_KEYS)) || marked_ports().any(is_undecoded)
    }

    pub fn has_fragments(&self) -> bool {
        self.contains(hash(IndexKey::Fragment))
    }

    pub fn contains(&self, hash: u64) -> bool {
        let KeyBits { word, bits } = self.locate(hash);
        self.0.get(word).is_none_or(|found| found & bits == bits)
    }

    #[inline]
    fn locate(&self, hash: u64) -> KeyBits {
        let bits = [58, 52, 46, 40]
            .iter()
            .fold(0, |bits, shift| bits | 1 << (hash >> shift & 63));
        KeyBits {
            word: hash as usize & self.0.len().wrapping_sub(1),
            bits,
        }
    }

    /// Adds the keys of a filter that is not larger.
    pub fn union_with(&mut self, other: &Self) {
        for (word, more) in self.0.iter_mut().zip(other.0.iter().cycle()) {
            *word |= more;
        }
    }

    /// The smallest filter of the same keys in which at most a quarter of the bits is set.
    pub fn folded(&self) -> Self {
        let mut words = self.0.clone();
        while words.len() > 1 {
            let (low, high) = words.split_at(words.len() / 2);
            let half: Vec<_> = low.iter().zip(high).map(|(a, b)| a | b).collect();
            if half.iter().map(|word| word.count_ones() as usize).sum::<usize>() > half.len() * 16 {
                break;
            }
            words = half;
        }
        Self(words)
    }

    pub fn bytes(&self) -> usize {
        size_of_val(&self.0[..])
    }
}

/// Part of the file format, so it cannot be that of the standard library, which may change.
#[inline]
pub(crate) fn hash(key: IndexKey) -> u64 {
    mix(match key {
        IndexKey::Address(IpAddr::V4(address)) => 1 << 32 | u64::from(address.to_bits()),
        IndexKey::Address(IpAddr::V6(address)) => {
            mix((address.to_bits() >> 64) as u64) ^ address.to_bits() as u64
        }
        IndexKey::Port(port) => 2 << 32 | u64::from(port),
        IndexKey::Protocol(protocol) => 3 << 32 | u64::from(protocol),
        IndexKey::Fragment => 4 << 32,
    })
}

/// The finalizer of SplitMix64.
#[inline]
fn mix(mut x: u64) -> u64 {
    x = (x ^ x >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    x = (x ^ x >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
    x ^ x >> 31
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn index_without_the_marker_of_a_tunnel_port_hides_nothing() {
        let filter = trawl_filter::compile("host 192.0.2.1").unwrap();
        let mut earlier = Bloom::default();
        MARKER_KEYS.for_each(|key| earlier.insert_hash(mix(key)));
        for (mut keys, is_read) in [(earlier, true), (Bloom::of_all_encapsulations(), false)] {
            assert!(!keys.may_match(&filter));
            keys.insert(IndexKey::Port(TZSP_PORT));
            assert_eq!(keys.folded().may_match(&filter), is_read);
        }
    }

    #[test]
    fn folded_filter_keeps_every_key_and_excludes_most_others() {
        let has = |bloom: &Bloom, port| bloom.contains(hash(IndexKey::Port(port)));
        let mut bloom = Bloom::default();
        (0..1000).for_each(|port| bloom.insert(IndexKey::Port(port)));
        let folded = bloom.folded();
        assert_eq!(folded.bytes(), 2048);
        let mut union = Bloom::default();
        union.union_with(&folded);
        for bloom in [&folded, &union] {
            assert!((0..1000).all(|port| has(bloom, port)));
            let wrong = (1000..11_000).filter(|port| has(bloom, *port)).count();
            assert!(wrong < 150, "{wrong} of 10000");
        }
    }
}
