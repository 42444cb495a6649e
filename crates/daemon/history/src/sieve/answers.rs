//! Remembers for a few seconds which flows have spoken in both directions, whichever queues have received them.

use trawl_filter::Conversation;

use crate::SECOND_NS;

/// Each flow has two bits, so that 2 million flows fit into a generation. A collision only keeps more.
const WORDS: usize = 1 << 16;
const GENERATION_NS: u64 = 2 * SECOND_NS;

#[derive(Debug, Default)]
pub struct Answers {
    /// The newer generation comes first. Both are empty until the first frame.
    generations: [Vec<u64>; 2],
    begun_ns: u64,
}

/// The word of a flow, and the place of its two bits there.
fn place(hash: u64) -> (usize, u64) {
    ((hash >> 48) as usize % WORDS, (hash >> 43 & 31) * 2)
}

impl Answers {
    /// How long after a frame its answer is waited for.
    pub const DELAY_NS: u64 = SECOND_NS / 2;

    /// Forgets the frames from well before this time.
    pub fn advance(&mut self, now_ns: u64) {
        let generations = now_ns.abs_diff(self.begun_ns) / GENERATION_NS;
        for _ in 0..generations.min(2) {
            self.generations.swap(0, 1);
            self.generations[0].fill(0);
            self.begun_ns = now_ns;
        }
    }

    /// Notes a frame of the flow with this hash.
    pub fn observe(&mut self, hash: u64, frame: &[u8]) {
        let (conversation, (word, shift)) = (Conversation::of(frame), place(hash));
        if conversation.speaks() {
            self.generations[0].resize(WORDS, 0);
            self.generations[0][word] |= 1 << (shift + conversation.side() as u64);
        }
    }

    #[must_use]
    pub fn has(&self, hash: u64) -> bool {
        let (word, shift) = place(hash);
        let words = self.generations.iter().filter_map(|words| words.get(word));
        words.fold(0, |all, bits| all | bits) >> shift & 3 == 3
    }
}
