//! Remembers for a few seconds which flows have spoken in both directions, whichever queues have received them.

use trawl_filter::Conversation;

use crate::SECOND_NS;

/// A flow has one of the two slots of a bucket. A slot has 14 bits of the flow's hash, and a bit for each side.
const BUCKETS: usize = 1 << 18;
const BOTH_SIDES: u16 = 3;
const GENERATION_NS: u64 = 2 * SECOND_NS;

#[derive(Debug, Default)]
pub struct Answers {
    /// The newer generation comes first. Both are empty until the first frame.
    generations: [Vec<[u16; 2]>; 2],
    begun_ns: u64,
}

/// The bucket of a flow, and the bits by which its slot is known.
fn place(hash: u64) -> (usize, u16) {
    ((hash >> 46) as usize % BUCKETS, (hash >> 28) as u16 & !BOTH_SIDES)
}

impl Answers {
    /// How long after a frame its answer is waited for.
    pub const DELAY_NS: u64 = SECOND_NS / 2;

    /// Forgets the frames from well before this time.
    pub fn advance(&mut self, now_ns: u64) {
        let generations = now_ns.abs_diff(self.begun_ns) / GENERATION_NS;
        for _ in 0..generations.min(2) {
            self.generations.swap(0, 1);
            self.generations[0].fill([0; 2]);
            self.begun_ns = now_ns;
        }
    }

    /// Notes a frame of the flow with this hash. An answered flow keeps its slot, whatever floods the others.
    pub fn observe(&mut self, hash: u64, frame: &[u8]) {
        let (conversation, (bucket, tag)) = (Conversation::of(frame), place(hash));
        if !conversation.speaks() {
            return;
        }
        self.generations[0].resize(BUCKETS, [0; 2]);
        let (slots, side) = (&mut self.generations[0][bucket], 1 << conversation.side());
        if let Some(own) = slots.iter_mut().find(|slot| **slot & !BOTH_SIDES == tag) {
            *own |= side;
        } else if let Some(least) = slots
            .iter_mut()
            .filter(|slot| **slot & BOTH_SIDES != BOTH_SIDES)
            .min_by_key(|slot| **slot != 0)
        {
            *least = tag | side;
        }
    }

    #[must_use]
    pub fn has(&self, hash: u64) -> bool {
        let (bucket, tag) = place(hash);
        let slots = self
            .generations
            .iter()
            .filter_map(|all| all.get(bucket))
            .flatten();
        let own = slots.filter(|slot| **slot & !BOTH_SIDES == tag);
        own.fold(0, |sides, slot| sides | slot) & BOTH_SIDES == BOTH_SIDES
    }
}
