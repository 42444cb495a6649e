//! The decisions of a policy over time, from the differences of its counters. The cluster stores no such history.

use std::collections::BTreeMap;

use jiff::Timestamp;
use trawl_api::{CapturePolicy, Decisions};

use super::watch::CacheEntry;

/// Length of the history.
const MINUTES: i64 = 60;

/// Name, stored outcome and meaning of each decision, in the order of [`counters`].
pub const DECISIONS: [(&str, &str, &str); 7] = [
    ("Captured", "Created", "the event started a capture"),
    (
        "Not matched",
        "NotMatched",
        "the trigger does not select it, or the threshold was not reached",
    ),
    ("Duplicate", "Duplicate", "another capture has its packets"),
    (
        "Cooldown",
        "Cooldown",
        "a repeat that no capture is known to have",
    ),
    (
        "Rate limited",
        "RateLimited",
        "the hourly limit, or the share of its rule or source, was reached",
    ),
    ("Failed", "Failed", "it matched, and no capture could be made"),
    (
        "Archive only",
        "ArchiveOnly",
        "it matched a policy that only archives flows",
    ),
];

pub fn counters(policy: &CapturePolicy) -> Option<[i64; DECISIONS.len()]> {
    let Decisions {
        matched,
        not_matched,
        duplicate,
        cooldown,
        rate_limited,
        failed,
        archive_only,
    } = policy.status.as_ref()?.decisions?;
    Some([
        matched,
        not_matched,
        duplicate,
        cooldown,
        rate_limited,
        failed,
        archive_only,
    ])
}

#[derive(Clone)]
pub struct PolicyHistory {
    pub policy: CapturePolicy,
    /// Decisions by the minute since the epoch in which they were reported. A minute that is absent was not watched,
    /// unless it follows `watched_minute`.
    minutes: BTreeMap<i64, [u64; DECISIONS.len()]>,
    /// The last minute that has an entry, while the watch runs.
    watched_minute: Option<i64>,
}

impl CacheEntry for PolicyHistory {
    type Object = CapturePolicy;

    fn new(policy: CapturePolicy, previous: Option<&Self>, now: Timestamp) -> Self {
        let previous = previous.filter(|previous| previous.policy.metadata.uid == policy.metadata.uid);
        let mut minutes = previous
            .map(|previous| previous.minutes_until(now))
            .unwrap_or_default();
        if counters(&policy).is_none() {
            return Self {
                policy,
                minutes,
                watched_minute: None,
            };
        }
        let current = minutes.entry(minute(now)).or_default();
        // What was decided while the watch was down belongs to no known minute.
        if let Some(previous) = previous.filter(|previous| previous.watched_minute.is_some())
            && let (Some(before), Some(after)) = (counters(&previous.policy), counters(&policy))
        {
            for (index, count) in current.iter_mut().enumerate() {
                *count =
                    count.saturating_add(after[index].saturating_sub(before[index]).try_into().unwrap_or(0));
            }
        }
        Self {
            policy,
            minutes,
            watched_minute: Some(minute(now)),
        }
    }

    fn interrupted(&self, now: Timestamp) -> Option<Self> {
        Some(Self {
            policy: self.policy.clone(),
            minutes: self.minutes_until(now),
            watched_minute: None,
        })
    }
}

impl PolicyHistory {
    /// The counts of one decision in the last [`MINUTES`], oldest first; `None` for a minute that was not watched.
    pub fn series(&self, decision: usize, now: Timestamp) -> Vec<Option<u64>> {
        let minutes = self.minutes_until(now);
        window(now)
            .map(|minute| Some(minutes.get(&minute)?[decision]))
            .collect()
    }

    fn minutes_until(&self, now: Timestamp) -> BTreeMap<i64, [u64; DECISIONS.len()]> {
        let entries = window(now).filter_map(|minute| {
            let quiet = self
                .watched_minute
                .is_some_and(|last| last < minute)
                .then_some([0; DECISIONS.len()]);
            Some((minute, self.minutes.get(&minute).copied().or(quiet)?))
        });
        entries.collect()
    }
}

fn minute(time: Timestamp) -> i64 {
    time.as_second() / 60
}

fn window(now: Timestamp) -> impl Iterator<Item = i64> {
    minute(now) - MINUTES + 1..=minute(now)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn at(minute: i64) -> Timestamp {
        Timestamp::from_second(600_000 + minute * 60).expect("time")
    }

    fn report(previous: Option<&PolicyHistory>, minute: i64, matched: i64) -> PolicyHistory {
        let policy = json!({"metadata": {"uid": "u"},
            "spec": {"tapRef": {"name": "t"}, "trigger": {"type": "SuricataAlert"},
                "capture": {"duration": "5m", "maxSize": "1Mi"}, "rateLimit": {"maxCapturesPerHour": 1, "cooldown": "1m"}},
            "status": {"decisions": Decisions { matched, ..Decisions::default() }}});
        PolicyHistory::new(
            serde_json::from_value(policy).expect("policy"),
            previous,
            at(minute),
        )
    }

    #[test]
    fn minutes_that_were_not_watched_are_not_zero() {
        let history = report(None, 0, 500);
        let history = report(Some(&history), 2, 503).interrupted(at(3)).expect("kept");
        let history = report(Some(&history), 6, 900);
        let history = report(Some(&history), 7, 901);
        assert_eq!(
            history.series(0, at(8))[50..],
            [
                None,
                Some(0),
                Some(0),
                Some(3),
                Some(0),
                None,
                None,
                Some(0),
                Some(1),
                Some(0)
            ]
        );
        assert_eq!(report(Some(&history), 500, 901).minutes.len(), 60);
    }
}
