//! Finds the highest rate without loss: tries the full rate first, and bisects when that loses frames.

use serde::Serialize;

/// Rates that are tried after the full one. The result is exact to a 32nd of the full rate.
const BISECTIONS: u32 = 5;

/// What one rate gave.
#[derive(Clone, Copy, Debug)]
pub(super) struct Trial {
    /// Frames per second that the sender achieved.
    pub rate: u64,
    pub is_lossless: bool,
    /// The size limit ended it before its time.
    pub is_cut_short: bool,
}

/// The highest lossless rate of one frame size.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct LosslessRate {
    pub frame_bytes: usize,
    /// `None` when every rate that was tried lost frames.
    pub packets_per_second: Option<u64>,
    /// Nothing was lost at the sender's full rate, so the receiver may take more.
    pub limited_by_sender: bool,
    /// The size limit ended the run at that rate early, so buffers may have absorbed it.
    pub cut_short: bool,
}

/// `try_rate` sends at so many frames per second, or with `None` as fast as it can.
pub(super) fn search<E>(
    frame_bytes: usize,
    mut try_rate: impl FnMut(Option<u64>) -> Result<Trial, E>,
) -> Result<LosslessRate, E> {
    let full = try_rate(None)?;
    let mut best = full.is_lossless.then_some(full);
    let (mut low, mut high) = (0, full.rate);
    for _ in 0..if full.is_lossless { 0 } else { BISECTIONS } {
        let rate = u64::midpoint(low, high).max(1);
        let trial = try_rate(Some(rate))?;
        if trial.is_lossless {
            let achieved = Trial {
                rate: trial.rate.min(rate),
                ..trial
            };
            best = best.filter(|best| best.rate > achieved.rate).or(Some(achieved));
            low = rate;
        } else {
            high = rate;
        }
    }
    Ok(LosslessRate {
        frame_bytes,
        packets_per_second: best.map(|best| best.rate),
        cut_short: best.is_some_and(|best| best.is_cut_short),
        limited_by_sender: full.is_lossless,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `paced` is the most that the sender achieves when it is given a rate.
    fn found(full: u64, paced: u64, receiver: u64) -> (Option<u64>, bool) {
        let result = search(60, |asked| {
            let rate = asked.map_or(full, |asked| asked.min(paced));
            let is_lossless = rate <= receiver;
            Ok::<_, ()>(Trial {
                rate,
                is_lossless,
                is_cut_short: false,
            })
        });
        result
            .map(|r| (r.packets_per_second, r.limited_by_sender))
            .unwrap()
    }

    #[test]
    fn says_when_the_sender_was_the_limit() {
        assert_eq!(found(3200, 3200, 5000), (Some(3200), true));
    }

    #[test]
    fn reports_only_a_rate_that_was_sent_without_loss() {
        assert_eq!(found(3200, 3200, 1150), (Some(1100), false));
        assert_eq!(found(3200, 700, 1150), (Some(700), false));
        assert_eq!(found(3200, 3200, 10), (None, false));
    }
}
