//! Pauses the cache of verdicts while most frames begin a flow, as in a scan. A miss takes about a fifth longer than
//! no lookup at all.

/// Lookups over which the hits are counted.
const WINDOW: u32 = 2048;
/// With fewer hits in a window, the misses cost more than the hits save.
const MIN_HITS: u32 = WINDOW / 3;
/// Frames that are judged without the cache before the next window. Its entries stay valid meanwhile.
const PAUSE: u32 = 15 * WINDOW;

#[derive(Debug, Default)]
pub(super) struct HitRate {
    lookups: u32,
    hits: u32,
    /// Frames that are left of the pause.
    paused_frames: u32,
}

impl HitRate {
    #[inline]
    pub fn is_paused(&self) -> bool {
        self.paused_frames > 0
    }

    /// Counts a frame towards the end of a pause. Returns `false` if there is none.
    #[inline]
    pub fn count_paused_frame(&mut self) -> bool {
        let is_paused = self.is_paused();
        self.paused_frames -= u32::from(is_paused);
        is_paused
    }

    #[inline]
    pub fn count_lookup(&mut self, is_hit: bool) {
        self.lookups += 1;
        self.hits += u32::from(is_hit);
        if self.lookups == WINDOW {
            *self = Self {
                paused_frames: if self.hits < MIN_HITS { PAUSE } else { 0 },
                ..Self::default()
            };
        }
    }
}
