//! Decides whether a program grows.

use serde::Serialize;

/// Memory may rise by this much, or by a hundredth where that is more.
const TOLERATED_KIB: u64 = 1024;
/// A program has a log or a connection open at one moment, and not at the next.
const TOLERATED_DESCRIPTORS: u64 = 2;
/// The memory of an analyzer follows the flows that it tracks, whose number and sizes vary.
const TOLERATED_ANALYZER_PERCENT: u64 = 5;
/// Suricata's flow table fills for at most twice the timeout of its flows.
pub const ANALYZER_WARM_UP_SECONDS: u64 = 600;
/// Includes the second capture, which at a low rate is the first to read from disk.
const MIN_WARM_UP_SECONDS: u64 = 100;
/// The fewest samples whose median ignores a peak.
const MIN_SAMPLES: usize = 3;

/// What a process uses at one time. Pages of files are left out, because the kernel takes them back as it likes.
#[derive(Clone, Copy, Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Usage {
    pub second: u64,
    /// Resident or swapped out.
    pub anonymous_kib: u64,
    /// The most that its flow history has held so far.
    pub flow_history_kib: u64,
    pub shared_kib: u64,
    pub descriptors: u64,
    pub cpu_ms: u64,
}

/// The medians of the first and of the last third of the time after the warm-up.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Change {
    pub early: u64,
    pub late: u64,
}

#[derive(Clone, Copy, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Growth {
    pub anonymous_kib: Change,
    flow_history_kib: Change,
    pub shared_kib: Change,
    pub descriptors: Change,
}

/// Decides by how much the anonymous memory of a program may rise.
#[derive(Clone, Copy, Debug)]
pub enum Role {
    Trawl,
    Analyzer,
    /// An analyzer whose flow table still fills after the warm-up.
    FillingAnalyzer,
}

/// A quarter of the run, and long enough for the history in memory to fill up.
pub fn warm_up_seconds(seconds: u64, history_seconds: u64) -> u64 {
    (seconds / 4).max(MIN_WARM_UP_SECONDS).max(history_seconds * 2)
}

impl Growth {
    /// `None` when too few samples follow the warm-up.
    pub fn of(samples: &[Usage], warm_up_seconds: u64) -> Option<Self> {
        let warm = &samples[samples.partition_point(|sample| sample.second < warm_up_seconds)..];
        let third = warm.len() / 3;
        let change = |value: fn(&Usage) -> u64| Change {
            early: median(warm[..third].iter().map(value).collect()),
            late: median(warm[warm.len() - third..].iter().map(value).collect()),
        };
        (third >= MIN_SAMPLES).then(|| Self {
            anonymous_kib: change(|usage| usage.anonymous_kib),
            flow_history_kib: change(|usage| usage.flow_history_kib),
            shared_kib: change(|usage| usage.shared_kib),
            descriptors: change(|usage| usage.descriptors),
        })
    }

    /// Empty when the program is flat.
    pub fn problems(&self, role: Role) -> Vec<String> {
        let share = |change: Change, percent| TOLERATED_KIB.max(change.early * percent / 100);
        let filled_kib = self
            .flow_history_kib
            .late
            .saturating_sub(self.flow_history_kib.early);
        let tolerated_kib = match role {
            Role::Trawl => share(self.anonymous_kib, 1) + filled_kib,
            Role::Analyzer => share(self.anonymous_kib, TOLERATED_ANALYZER_PERCENT),
            Role::FillingAnalyzer => self.anonymous_kib.late,
        };
        let measures = [
            ("KiB of anonymous memory", (self.anonymous_kib, tolerated_kib)),
            (
                "KiB of shared memory",
                (self.shared_kib, share(self.shared_kib, 1)),
            ),
            ("descriptors", (self.descriptors, TOLERATED_DESCRIPTORS)),
        ];
        let grown = measures
            .iter()
            .filter(|(_, (change, tolerated))| change.late > change.early + tolerated);
        grown
            .map(|(what, (change, _))| format!("grew from {} to {} {what}", change.early, change.late))
            .collect()
    }
}

fn median(mut values: Vec<u64>) -> u64 {
    values.sort_unstable();
    values[values.len() / 2]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn problems(seconds: u64, change: impl Fn(&mut Usage)) -> Option<Vec<String>> {
        let sample = |second| {
            let mut usage = Usage {
                second,
                anonymous_kib: 10_000,
                descriptors: 20,
                ..Usage::default()
            };
            change(&mut usage);
            usage
        };
        let samples: Vec<_> = (0..seconds).step_by(5).map(sample).collect();
        Growth::of(&samples, warm_up_seconds(seconds, 5)).map(|growth| growth.problems(Role::Trawl))
    }

    #[test]
    fn a_ring_that_fills_up_and_short_peaks_are_flat() {
        let found = problems(3600, |usage| {
            usage.shared_kib = usage.second.min(600) * 100;
            usage.anonymous_kib += if usage.second % 60 == 55 { 50_000 } else { 0 };
        });
        assert_eq!(found, Some(vec![]));
    }

    #[test]
    fn a_kibibyte_for_each_alert_is_growth() {
        let anonymous = problems(3600, |usage| usage.anonymous_kib += usage.second);
        assert_eq!(
            anonymous.unwrap(),
            ["grew from 11350 to 13150 KiB of anonymous memory"]
        );
        let shared = problems(3600, |usage| usage.shared_kib += usage.second);
        assert_eq!(shared.unwrap(), ["grew from 1350 to 3150 KiB of shared memory"]);
    }

    #[test]
    fn the_flow_history_explains_only_its_own_growth() {
        for leak in [0, 1] {
            let found = problems(3600, |usage| {
                usage.flow_history_kib = usage.second * 10;
                usage.anonymous_kib += usage.second * (10 + leak);
            });
            assert_eq!(found.unwrap().len() as u64, leak);
        }
    }

    #[test]
    fn a_descriptor_for_each_capture_is_growth() {
        let found = problems(3600, |usage| usage.descriptors += usage.second / 60);
        assert_eq!(found.unwrap(), ["grew from 42 to 72 descriptors"]);
    }

    #[test]
    fn a_run_that_ends_in_its_warm_up_has_no_verdict() {
        assert_eq!(problems(70, |_| {}), None);
        assert_eq!(warm_up_seconds(3600, 500), 1000);
    }
}
