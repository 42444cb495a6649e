//! Sends the same frames to several programs in turn. The speed of a shared core drifts, so short rounds compare best.

use super::results::Round;
use super::setup::{SETTLING_TIME, Setup, at_rate};
use crate::measure::warm_free_memory;
use crate::{Arguments, Outcome};

const WARM_UP_SECONDS: f64 = 2.0;
const ROUND_SECONDS: f64 = 1.5;

/// Returns the rounds of each setup, when their counters have settled. `--rate` replaces `rate`.
pub fn interleave(setups: &mut [Setup], rate: u64, arguments: &Arguments) -> Outcome<Vec<Vec<Round>>> {
    let rate = arguments.rate.unwrap_or(rate);
    for setup in &mut *setups {
        setup.warm_up(rate, WARM_UP_SECONDS.min(arguments.seconds))?;
    }
    let plan = at_rate(rate, ROUND_SECONDS.min(arguments.seconds));
    let mut rounds = vec![vec![]; setups.len()];
    for round in 0..arguments.rounds {
        for turn in 0..setups.len() {
            let at = (round + turn) % setups.len();
            warm_free_memory();
            rounds[at].push(setups[at].measure(&plan)?);
        }
    }
    std::thread::sleep(SETTLING_TIME);
    Ok(rounds)
}
