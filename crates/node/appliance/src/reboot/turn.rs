//! Decides when a sensor reboots for an update.
//!
//! Embedded sensors share nothing that could carry a lock, and a random delay keeps no two of them apart. They do share the
//! time, so each hour is divided into turns, and a sensor reboots only in the first minute of its own.

use std::time::Duration;

use jiff::Timestamp;
use sha2::{Digest, Sha256};

pub const TURNS: u8 = 6;
/// No capture is longer, but a busy sensor may never be without one.
const MAX_CAPTURE_WAIT: Duration = Duration::from_secs(3600);
/// A turn comes within an hour of that, unless the clock keeps jumping.
const MAX_WAIT: Duration = Duration::from_secs(2 * 3600);

/// Counts from 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Turn(u8);

impl Turn {
    pub fn nth(index: usize) -> Self {
        Self(u8::try_from(index % usize::from(TURNS)).unwrap_or_default())
    }

    /// Names that differ only in a consecutive number at their end get consecutive turns.
    pub fn of_name(name: &str) -> Self {
        let stem = name.trim_end_matches(|character: char| character.is_ascii_digit());
        let digits = name[stem.len()..].bytes();
        let number = digits.fold(0, |number, digit| (number * 10 + (digit - b'0')) % TURNS);
        Self::nth(usize::from(Sha256::digest(stem)[0]) + usize::from(number))
    }

    /// By the alphabetical position of the name.
    pub fn among(sensors: &[String], name: &str) -> Self {
        Self::nth(sensors.iter().filter(|other| other.as_str() < name).count())
    }

    /// The minute of each hour, in UTC.
    pub fn minute(self) -> u8 {
        self.0 * (60 / TURNS)
    }
}

/// `waited` comes from the monotonic clock. A sensor without a turn waits only for its captures.
pub fn is_due(turn: Option<Turn>, now: Timestamp, waited: Duration, is_capturing: bool) -> bool {
    let minute = now.as_second().rem_euclid(3600) / 60;
    let has_turn = turn.is_none_or(|turn| i64::from(turn.minute()) == minute);
    has_turn && (!is_capturing || waited >= MAX_CAPTURE_WAIT) || waited >= MAX_WAIT
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// The second at which a sensor reboots.
    fn reboot(turn: Option<Turn>, installed: u32, captures_end: u32) -> u32 {
        let is_due = |second: &u32| {
            let now = Timestamp::from_second((*second).into()).unwrap();
            is_due(
                turn,
                now,
                Duration::from_secs((second - installed).into()),
                *second < captures_end,
            )
        };
        (installed..20_000).step_by(2).find(is_due).unwrap()
    }

    #[test]
    fn different_turns_reboot_nine_minutes_apart_whatever_delays_them() {
        let mut reboots = Vec::new();
        for turn in (0..6).map(Turn::nth) {
            for installed in [0, 59, 60, 599, 1830, 3599] {
                for captures_end in [0, 659, 3000, u32::MAX] {
                    let second = reboot(Some(turn), installed, captures_end);
                    assert!(second >= captures_end.min(installed + 3600));
                    assert!(second - installed < if captures_end == 0 { 3600 } else { 7200 });
                    reboots.push((turn, second));
                }
            }
        }
        for (turn, second) in &reboots {
            assert!(
                reboots
                    .iter()
                    .all(|(other, then)| other == turn || second.abs_diff(*then) > 540)
            );
        }
    }

    #[test]
    fn sensor_without_a_turn_waits_only_for_captures() {
        assert_eq!(
            [0, 200, u32::MAX].map(|end| reboot(None, 100, end)),
            [100, 200, 3700]
        );
    }

    #[test]
    fn clock_that_never_reaches_the_turn_blocks_no_update() {
        assert!(is_due(Some(Turn::nth(3)), Timestamp::UNIX_EPOCH, MAX_WAIT, true));
    }

    #[test]
    fn six_numbered_or_clustered_sensors_get_six_turns() {
        let numbered = (7..13).map(|number| Turn::of_name(&format!("sensor-{number}")).minute());
        assert_eq!(BTreeSet::from_iter(numbered).len(), 6);
        assert!(Turn::of_name(&"9".repeat(63)).minute() < 60);
        let sensors = ["lab", "dmz", "core", "wan", "edge", "office", "zoo"].map(String::from);
        let minutes = sensors
            .each_ref()
            .map(|name| Turn::among(&sensors, name).minute());
        assert_eq!(minutes, [30, 10, 0, 50, 20, 40, 0]);
    }
}
