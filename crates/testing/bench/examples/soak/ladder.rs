//! Finds the highest rate at which nothing is lost: not in the ring, not by the history on disk, and not in a feed.

use std::time::Duration;

use anyhow::{Context as _, ensure};
use serde::Serialize;
use trawl_traffic::test_support::NetworkNamespace;

use crate::Arguments;
use crate::accounts::{self, Counts};
use crate::report::{Report, print};
use crate::sender::{self, Sender, Sent};
use crate::setup::Setup;
use crate::waiter::Waiter;

const FIRST_RATE: u64 = 100_000;
const LOWEST_RATE: u64 = 5000;
/// The rate at which the connections of the mix are opened.
const OPENING_RATE: u64 = 20_000;
const RUNG_SECONDS: u64 = 5;

#[derive(Clone, Debug, Serialize)]
pub struct Rung {
    pub rate: u64,
    /// What has lost packets or has not kept up; empty when the rate is lossless.
    pub limits: Vec<String>,
}

/// Doubles the rate until it fails, and then halves the distance until that is an eighth. Other work on the machine can make
/// any rate fail once, so the lowest failure is tried again at the end.
fn next_rate(rungs: &[Rung]) -> Option<u64> {
    let passed = highest_lossless(rungs).unwrap_or(0);
    let failed = rungs.iter().map(|rung| rung.rate).filter(|rate| *rate > passed);
    match failed.min() {
        None => Some(if passed == 0 { FIRST_RATE } else { passed * 2 }),
        Some(failed) if failed - passed > failed / 8 && failed > LOWEST_RATE => Some(passed.midpoint(failed)),
        Some(failed) => (rungs.iter().filter(|rung| rung.rate == failed).count() == 1).then_some(failed),
    }
}

pub fn highest_lossless(rungs: &[Rung]) -> Option<u64> {
    let passed = rungs.iter().filter(|rung| rung.limits.is_empty());
    passed.map(|rung| rung.rate).max()
}

/// Uses programs of its own, because memory that they take under overload would hide later growth.
pub fn highest_rate(
    arguments: &Arguments,
    namespace: &NetworkNamespace,
    waiter: &mut Waiter,
    report: &mut Report,
) -> anyhow::Result<u64> {
    let mut setup = Setup::start(arguments, namespace, 1)?;
    let climbed = climb(&mut setup, waiter, report);
    report.logs = setup.logs();
    climbed?;
    highest_lossless(&report.ladder).context("no rate is lossless; set one with --rate")
}

fn climb(setup: &mut Setup, waiter: &mut Waiter, report: &mut Report) -> anyhow::Result<()> {
    setup.wait_until_ready(waiter)?;
    let mut sent = Sent::default();
    let mix = sender::new_mix();
    let send = |rate, seconds, sent: &mut Sent, waiter: &mut Waiter| {
        let sender = Sender::start(mix.clone(), rate, Duration::from_secs(seconds), *sent);
        while !sender.has_ended() && !waiter.is_interrupted {
            waiter.sleep(Duration::from_millis(100));
        }
        sender.finish(sent)?;
        ensure!(!waiter.is_interrupted, "interrupted on the ladder");
        Ok(())
    };
    let opening_seconds = mix.lock().opening_frames() / OPENING_RATE + RUNG_SECONDS;
    send(OPENING_RATE, opening_seconds, &mut sent, waiter)?;
    let mut before = setup.settled_counts(sent, waiter, Counts::daemon_accounts)?;
    while let Some(rate) = next_rate(&report.ladder) {
        send(rate, RUNG_SECONDS, &mut sent, waiter)?;
        let after = setup.settled_counts(sent, waiter, Counts::daemon_accounts)?;
        let accounts = before.daemon_accounts().into_iter().zip(after.daemon_accounts());
        let losing = accounts.filter(|(before, after)| after.lost != before.lost);
        let mut limits: Vec<_> = losing.map(|(_, after)| after.place).collect();
        if (sent.frames - before.sent.frames) * 100 < rate * RUNG_SECONDS * 98 {
            limits.push("sender".into());
        }
        print(&match limits.is_empty() {
            true => format!("{rate} frames a second: lossless"),
            false => format!("{rate} frames a second: too many for {}", limits.join(", ")),
        });
        report.ladder.push(Rung { rate, limits });
        before = after;
    }
    // Only here are packets lost on purpose, so only here are the counters of losses sure to be tested.
    report.ladder_accounts = setup.settled_counts(sent, waiter, Counts::accounts)?.accounts();
    for problem in accounts::problems(&report.ladder_accounts) {
        report.add_problem(format!("on the ladder, {problem}"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn search(mut is_lossless: impl FnMut(u64) -> bool) -> Option<u64> {
        let mut rungs = vec![];
        while let Some(rate) = next_rate(&rungs) {
            let limits = Vec::from_iter((!is_lossless(rate)).then(|| "sender".into()));
            rungs.push(Rung { rate, limits });
            assert!(rungs.len() < 20, "{rungs:?}");
        }
        highest_lossless(&rungs)
    }

    #[test]
    fn ends_within_an_eighth_below_the_limit() {
        for limit in [9000, 99_999, 100_000, 330_000, 3_000_000] {
            let found = search(|rate| rate <= limit).unwrap();
            assert!((limit * 7 / 8..=limit).contains(&found), "{found} for {limit}");
        }
        assert_eq!(search(|_| false), None);
    }

    #[test]
    fn one_failure_by_chance_does_not_set_the_limit() {
        let mut is_first = true;
        let found = search(|rate| !std::mem::take(&mut is_first) && rate <= 400_000);
        assert_eq!(found, Some(400_000));
    }
}
