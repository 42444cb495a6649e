//! The flows of which the history has kept frames in its long tier.
//!
//! If it dropped their later frames, what is left would look like a flow that was silent. So a flow that is kept once is
//! kept or marked until its frames are gone. Two Bloom filters take turns, and a false positive only keeps more.

/// Bytes of the history for each word of a filter. That gives the smallest open flow 16 bits.
const BYTES_PER_WORD: u64 = 4096;

#[derive(Debug, Default)]
struct Generation {
    words: Vec<u64>,
    /// The last frame of its flows.
    last_ns: u64,
}

#[derive(Debug, Default)]
pub(super) struct RetainedFlows {
    older: Generation,
    newer: Generation,
}

impl RetainedFlows {
    pub fn new(history_bytes: u64) -> Self {
        let empty = || Generation {
            words: vec![0; (history_bytes / BYTES_PER_WORD) as usize + 1],
            last_ns: 0,
        };
        Self {
            older: empty(),
            newer: empty(),
        }
    }

    /// The word of a flow in each filter, and its bits there.
    fn place(&self, hash: u64) -> (usize, u64) {
        let word = ((u128::from(hash) * self.newer.words.len() as u128) >> 64) as usize;
        (
            word,
            1 << (hash & 63) | 1 << (hash >> 6 & 63) | 1 << (hash >> 12 & 63),
        )
    }

    pub fn has(&self, hash: u64) -> bool {
        let (word, bits) = self.place(hash);
        [&self.older, &self.newer]
            .iter()
            .any(|known| known.words[word] & bits == bits)
    }

    /// Notes that a frame of a flow is kept.
    pub fn insert(&mut self, hash: u64, stamp_ns: u64) {
        let (word, bits) = self.place(hash);
        self.newer.words[word] |= bits;
        self.newer.last_ns = self.newer.last_ns.max(stamp_ns);
    }

    /// May forget the flows that have no frame since this time.
    pub fn forget_before(&mut self, ns: u64) {
        if self.older.last_ns < ns && self.newer.last_ns > 0 {
            self.older.words.fill(0);
            self.older.last_ns = 0;
            std::mem::swap(&mut self.older, &mut self.newer);
        }
    }
}
