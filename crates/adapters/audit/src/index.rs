//! Position of each stable key's record in the ledger file, for a limited number of keys.

use std::collections::{HashMap, VecDeque};

use sha2::{Digest, Sha256};

/// Number of keys that are kept, the newest. Each takes about 80 bytes. Retries come within seconds; one that came
/// after this many other records would be recorded a second time.
pub const MAX_KEYS: usize = 100_000;

/// Half a SHA-256, so that callers cannot choose keys that collide.
type KeyHash = [u8; 16];

/// Position of a line in the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LinePosition {
    pub offset: u64,
    /// Length in bytes, without the end of the line.
    pub length: u32,
}

#[derive(Default)]
pub struct Index {
    positions: HashMap<KeyHash, LinePosition>,
    order: VecDeque<KeyHash>,
}

impl Index {
    pub fn get(&self, key: &str) -> Option<LinePosition> {
        self.positions.get(&hash(key)).copied()
    }

    pub fn insert(&mut self, key: &str, position: LinePosition) {
        let hash = hash(key);
        if self.positions.insert(hash, position).is_none() {
            self.order.push_back(hash);
        }
        if self.order.len() > MAX_KEYS
            && let Some(oldest) = self.order.pop_front()
        {
            self.positions.remove(&oldest);
        }
    }
}

fn hash(key: &str) -> KeyHash {
    let whole = Sha256::digest(key.as_bytes());
    std::array::from_fn(|i| whole[i])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_key_is_removed_when_the_index_is_full() {
        let mut index = Index::default();
        let position = |offset| LinePosition { offset, length: 1 };
        for n in 0..=MAX_KEYS as u64 {
            index.insert(&n.to_string(), position(n));
        }
        assert_eq!(index.get("0"), None);
        assert_eq!(index.get("1"), Some(position(1)));
        assert_eq!(index.positions.len(), MAX_KEYS);
    }
}
