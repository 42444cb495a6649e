use std::fs;

use super::*;

/// In hours, like all times of these tests.
const TODAY: u64 = 500_000;
const YEAR: u64 = 8760;

fn at(hour: u64) -> SystemTime {
    SystemTime::UNIX_EPOCH + Duration::from_secs(hour * 3600)
}

fn after(readings: impl IntoIterator<Item = u64>) -> ExpiryClock {
    let mut clock = ExpiryClock::default();
    readings.into_iter().for_each(|hour| clock.advance(at(hour)));
    clock
}

fn age(clock: &ExpiryClock, written: u64) -> u64 {
    (clock.last_reading.unwrap() - clock.skipped_since(at(written)).as_secs()) / 3600 - written
}

#[test]
fn steady_clock_postpones_nothing() {
    let clock = after(TODAY..=TODAY + 50);
    assert_eq!((age(&clock, TODAY - 5), clock.notice()), (55, None));
}

#[test]
fn data_ages_by_running_time_across_a_jump() {
    let clock = after([TODAY, TODAY + YEAR, TODAY + YEAR + 1]);
    assert_eq!((age(&clock, TODAY - 5), age(&clock, TODAY + YEAR)), (6, 1));
}

#[test]
fn correction_ends_the_postponement() {
    let clock = after([TODAY, TODAY + YEAR, TODAY + 1]);
    assert_eq!((age(&clock, TODAY - 5), clock.notice()), (6, None));
}

#[test]
fn start_in_the_past_changes_no_age_after_its_correction() {
    let clock = after([TODAY, YEAR, YEAR + 1, TODAY]);
    assert_eq!((age(&clock, TODAY - 5), age(&clock, YEAR)), (5, 1));
    assert_eq!(age(&after([TODAY, YEAR, TODAY + YEAR]), TODAY - 5), 5);
}

#[test]
fn downtime_counts_after_as_long_again_or_thirty_days() {
    for (off, wait) in [(3, 3), (YEAR, 720)] {
        let running = |hours| after([TODAY].into_iter().chain(TODAY + off..=TODAY + off + hours));
        assert_eq!(age(&running(wait - 1), TODAY), wait - 1);
        assert_eq!(age(&running(wait), TODAY), off + wait);
    }
}

#[test]
fn nightly_downtime_does_not_add_up() {
    let clock = after((0..100).flat_map(|day| (0..=8).map(move |hour| TODAY + day * 24 + hour)));
    assert_eq!(clock.skipped_since(at(TODAY)), Duration::from_secs(16 * 3600));
}

#[test]
fn jump_survives_restarts_until_its_file_is_deleted() {
    let directory = tempfile::tempdir().unwrap();
    let start = || ClockFile::new(directory.path());
    start().advance(at(TODAY));
    start().advance(at(TODAY + YEAR));
    let mut file = start();
    assert_eq!(age(file.advance(at(TODAY + YEAR)), TODAY), 0);
    fs::remove_file(directory.path().join(FILE)).unwrap();
    assert_eq!(age(file.advance(at(TODAY + YEAR)), TODAY), YEAR);
}

#[test]
fn clock_runs_on_while_it_cannot_be_saved() {
    let directory = tempfile::tempdir().unwrap();
    let mut file = ClockFile::new(&directory.path().join("absent"));
    let ages = [0, 2, 3, 4].map(|hour| age(file.advance(at(TODAY + hour)), TODAY));
    assert_eq!(ages, [0, 0, 1, 4]);
}

#[test]
fn damaged_clock_is_replaced() {
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join(FILE), "{").unwrap();
    assert_eq!(age(ClockFile::new(directory.path()).advance(at(2)), 0), 2);
}

#[test]
fn daily_start_in_the_past_lets_data_age_and_keeps_the_file_small() {
    let day = |day: u64| [YEAR].into_iter().chain(TODAY + day * 24..=TODAY + day * 24 + 8);
    let clock = after((0..200).flat_map(day));
    assert!(clock.periods.len() <= MAX_PERIODS);
    assert_eq!(age(&clock, TODAY + 190 * 24), 80);
    assert!(age(&clock, TODAY) >= 200 * 8);
}

#[test]
fn second_wrong_start_keeps_the_protection_of_the_first() {
    for between in [&[TODAY, YEAR][..], &[YEAR]] {
        let first = [TODAY].into_iter().chain(YEAR..=YEAR + 72);
        let clock = after(first.chain(between.iter().copied()).chain([TODAY]));
        assert_eq!((age(&clock, YEAR + 48), age(&clock, TODAY - 5)), (24, 5));
    }
    let clock = after([TODAY, TODAY + YEAR, YEAR, TODAY + YEAR]);
    assert_eq!(age(&clock, TODAY - 5), 5);
}

/// Tries every sequence of four starts. One hour passes between two readings, and each reading dates some data.
#[test]
fn no_sequence_of_starts_ages_data_early_or_keeps_it_forever() {
    let starts = [YEAR, 2 * YEAR, TODAY, TODAY + YEAR, TODAY + 2 * YEAR];
    for number in 0..10_000 {
        let runs = [1, 10, 100, 1000].map(|place| {
            let digit = number / place % 10;
            starts[digit / 2]..=starts[digit / 2] + [0, 4][digit % 2]
        });
        let readings = Vec::from_iter([TODAY].into_iter().chain(runs.into_iter().flatten()));
        let (mut clock, now) = (after(readings.clone()), readings[readings.len() - 1]);
        for (true_age, &written) in (0..).zip(readings.iter().rev()) {
            assert!(
                written > now || age(&clock, written) <= true_age,
                "{written} in {readings:?}"
            );
        }
        if number % 37 == 0 {
            (now..=now + 720).for_each(|hour| clock.advance(at(hour)));
            assert_eq!(age(&clock, YEAR), now + 720 - YEAR, "{readings:?}");
        }
    }
}
