//! The daemon's own CPU time for each packet, with and without the history on disk.

use std::path::Path;

use super::results::{Goal, Ratio, Results, Row};
use super::rounds::interleave;
use super::sender::Traffic;
use super::setup::Setup;
use super::{BUSY_POLL, DISK};
use crate::{Arguments, Outcome};

const SIZES: [usize; 2] = [512, 1500];
/// Limits that an ordinary sender and disk keep up with.
const MAX_RATE: u64 = 250_000;
const MAX_BYTES_PER_SECOND: u64 = 200_000_000;
/// Every flow passes it during the warm-up.
const CUT_OFF: &str = "--disk-history-cut-off=16Ki";

/// A name, a build of the daemon and its options.
type Task<'a> = (&'a str, &'a Path, &'a [&'a str]);

pub fn run(arguments: &Arguments, results: &mut Results) -> Outcome<()> {
    let captured = arguments.captured.as_path();
    let mut tasks: Vec<Task<'_>> = vec![
        ("in memory", captured, &[]),
        ("on disk", captured, &[DISK]),
        ("on disk with a cut-off", captured, &[DISK, CUT_OFF]),
    ];
    if let Some(before) = &arguments.before {
        tasks.push(("earlier build on disk", before, &[DISK]));
    }
    for &size in arguments.sizes.as_deref().unwrap_or(&SIZES) {
        let mut rows = measure(&tasks, size, arguments)?;
        for (ours, theirs, goal) in [(&rows[1], rows.get(3), 0.6), (&rows[2], rows.first(), 1.2)] {
            results.ratios.extend(theirs.map(|theirs| {
                let work = format!(
                    "daemon's CPU per packet, {size} bytes: {} against {}",
                    ours.name, theirs.name
                );
                Ratio::of(work, [ours, theirs], |round| round.daemon, Goal::AtMost(goal))
            }));
        }
        // Alone, because it would take the core during the rounds of the others.
        let polling: Task<'_> = ("in memory, busy polling", captured, &[BUSY_POLL]);
        rows.extend(measure(&[polling], size, arguments)?);
        results.add_costs(format!("UDP, {size} bytes"), rows);
    }
    Ok(())
}

fn measure(tasks: &[Task<'_>], size: usize, arguments: &Arguments) -> Outcome<Vec<Row>> {
    let start = |(_, program, options): &Task<'_>| {
        Setup::with_daemon(program, options, 1, Traffic::Udp(size), arguments)
    };
    let mut setups = tasks.iter().map(start).collect::<Outcome<Vec<_>>>()?;
    let rounds = interleave(
        &mut setups,
        MAX_RATE.min(MAX_BYTES_PER_SECOND / size as u64),
        arguments,
    )?;
    let mut rows = vec![];
    for ((&(name, ..), setup), rounds) in tasks.iter().zip(&setups).zip(rounds) {
        rows.push(Row {
            name: name.into(),
            rounds,
            lost: setup.lost()?,
        });
    }
    Ok(rows)
}
