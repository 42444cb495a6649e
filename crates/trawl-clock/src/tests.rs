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
fn saved_clock_is_read_and_a_damaged_one_replaced() {
    let saved = r#"{"lastReading":7200,"jumps":[{"from":0,"to":7200,"undoesUntil":0,"remainingSeconds":9}]}"#;
    for (text, expected) in [(saved, 0), ("{", 2)] {
        let directory = tempfile::tempdir().unwrap();
        fs::write(directory.path().join(FILE), text).unwrap();
        assert_eq!(age(ClockFile::new(directory.path()).advance(at(2)), 0), expected);
    }
}
