//! Rates and losses of a tap, from the differences between the reports in its status.

use std::collections::{BTreeMap, VecDeque};

use jiff::Timestamp;
use trawl_api::{AnalyzerName, AnalyzerStatus, NetworkTap, TargetStatus};

use super::watch::CacheEntry;

/// Least seconds between the two reports of a rate. Their times have whole seconds.
const MIN_INTERVAL: i64 = 10;

/// A tap with the last reports of its nodes, oldest first.
pub struct TapHistory {
    pub tap: NetworkTap,
    reports: BTreeMap<String, VecDeque<TargetStatus>>,
}

/// The newest report of a node, and an earlier one of the same counters.
#[derive(Clone, Copy)]
pub struct Interval<'a> {
    earlier: Option<&'a TargetStatus>,
    pub latest: &'a TargetStatus,
}

/// The packets that one stage has lost.
#[derive(Debug, PartialEq, Eq)]
pub struct Loss {
    /// Since the counters began.
    pub total: u64,
    /// Between the two reports.
    pub recent: Option<u64>,
    /// Whether some of its counters are not measured.
    pub is_partial: bool,
}

impl CacheEntry for TapHistory {
    type Object = NetworkTap;

    fn new(tap: NetworkTap, previous: Option<&Self>, _now: Timestamp) -> Self {
        let targets = tap.status.iter().flat_map(|status| &status.targets);
        let reports = targets.map(|target| {
            let known = previous.and_then(|previous| previous.reports.get(&target.node_name));
            (
                target.node_name.clone(),
                push(known.cloned().unwrap_or_default(), target),
            )
        });
        Self {
            reports: reports.collect(),
            tap,
        }
    }
}

/// Adds a report, and drops those that cannot be compared with it or are no longer needed.
fn push(mut reports: VecDeque<TargetStatus>, new: &TargetStatus) -> VecDeque<TargetStatus> {
    let is_reset = |old: &TargetStatus| {
        old.reporter_instance != new.reporter_instance || old.packets_observed > new.packets_observed
    };
    if reports.back().is_some_and(is_reset) {
        reports.clear();
    }
    reports.retain(|old| seconds_between(old, new) > 0);
    while reports
        .get(1)
        .is_some_and(|old| seconds_between(old, new) >= MIN_INTERVAL)
    {
        reports.pop_front();
    }
    reports.push_back(new.clone());
    reports
}

fn seconds_between(earlier: &TargetStatus, later: &TargetStatus) -> i64 {
    later.heartbeat_time.0.as_second() - earlier.heartbeat_time.0.as_second()
}

impl TapHistory {
    /// One for each node that has reported.
    pub fn intervals(&self) -> impl Iterator<Item = Interval<'_>> {
        self.reports.values().filter_map(|reports| {
            let latest = reports.back()?;
            let earlier = reports
                .front()
                .filter(|old| seconds_between(old, latest) >= MIN_INTERVAL);
            Some(Interval { earlier, latest })
        })
    }
}

impl Interval<'_> {
    /// `None` until there are two reports.
    pub fn seconds(self) -> Option<i64> {
        Some(seconds_between(self.earlier?, self.latest))
    }

    /// Increase of a counter each second; `None` if a report lacks it, or it was reset.
    pub fn rate(self, counter: impl Fn(&TargetStatus) -> Option<i64>) -> Option<f64> {
        Some(self.increase(counter)? as f64 / self.seconds()? as f64)
    }

    /// The sum of the counters that are measured; `None` if none is.
    pub fn loss<const N: usize>(self, counters: impl Fn(&TargetStatus) -> [Option<i64>; N]) -> Option<Loss> {
        let latest = counters(self.latest);
        let measured = || (0..N).filter(|index| latest[*index].is_some());
        let increases = measured().map(|index| self.increase(|target| counters(target)[index]));
        Some(Loss {
            total: latest
                .into_iter()
                .flatten()
                .map(i64::unsigned_abs)
                .reduce(u64::saturating_add)?,
            recent: Option::<Vec<u64>>::from_iter(increases)
                .map(|all| all.into_iter().fold(0, u64::saturating_add)),
            is_partial: measured().count() < N,
        })
    }

    fn increase(self, counter: impl Fn(&TargetStatus) -> Option<i64>) -> Option<u64> {
        counter(self.latest)?
            .checked_sub(counter(self.earlier?)?)?
            .try_into()
            .ok()
    }
}

/// The report of one analyzer.
pub fn analyzer(target: &TargetStatus, name: AnalyzerName) -> Option<&AnalyzerStatus> {
    target.analyzers.iter().find(|analyzer| analyzer.name == name)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Each report has its second, its reporter, its packets and its drops.
    fn after(reports: &[(i64, &str, i64, Option<i64>)]) -> TapHistory {
        let tracked = reports.iter().fold(None, |previous, (second, instance, packets, drops)| {
            let tap = json!({"metadata": {}, "spec": {"type": "MirrorInterface", "analyzers": {}}, "status": {"targets": [{
                "nodeName": "n1", "interface": "eth0", "reporterInstance": instance, "packetsObserved": packets,
                "kernelDrops": drops, "heartbeatTime": Timestamp::from_second(*second).expect("time"),
                "duplication": "Unknown", "rejectedRecords": 0,
            }]}});
            let tap = serde_json::from_value(tap).expect("tap");
            Some(TapHistory::new(tap, previous.as_ref(), Timestamp::UNIX_EPOCH))
        });
        tracked.expect("a report")
    }

    #[test]
    fn rate_needs_two_reports_of_the_same_counters() {
        let first = (100, "a", 1000, None);
        for (later, rate) in [
            (&[][..], None),
            (&[(130, "a", 4000, None)], Some(100.0)),
            (&[(130, "a", 4000, None), (130, "a", 4000, None)], Some(100.0)),
            (&[(130, "a", 4000, None), (160, "a", 4000, None)], Some(0.0)),
            (&[(130, "a", 4000, None), (132, "a", 4200, None)], Some(100.0)),
            (&[(102, "a", 4000, None)], None),
            (&[(130, "b", 4000, None)], None),
            (&[(130, "a", 10, None)], None),
            (&[(70, "a", 4000, None)], None),
        ] {
            let tap = after(&[&[first], later].concat());
            let interval = tap.intervals().next().expect("node");
            assert_eq!(
                interval.rate(|target| Some(target.packets_observed)),
                rate,
                "{later:?}"
            );
        }
    }

    #[test]
    fn absent_or_reset_counter_is_no_loss_of_zero() {
        let loss = |before, now| {
            let tap = after(&[(0, "a", 0, before), (30, "a", 0, now)]);
            let loss = tap
                .intervals()
                .next()?
                .loss(|target| [target.kernel_drops, None])?;
            assert!(loss.is_partial);
            Some((loss.total, loss.recent))
        };
        assert_eq!(loss(Some(5), Some(7)), Some((7, Some(2))));
        assert_eq!(loss(None, Some(7)), Some((7, None)));
        assert_eq!(loss(Some(9), Some(7)), Some((7, None)));
        assert_eq!(loss(Some(9), None), None);
    }

    #[test]
    fn keeps_a_bounded_number_of_reports() {
        let reports = Vec::from_iter((0..1000).map(|n| (n / 3, "a", n, None)));
        assert_eq!(after(&reports).reports["n1"].len(), 11);
    }
}
