//! Finds what hides traffic from an analyzer that gets all its packets: missing rules, memory caps, checksums, gaps, and
//! records that are rejected.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use trawl_events::{Counters, Statistics};

use crate::statistics::{Sign, StatisticsTotals};

const MEMCAP_WINDOW: Duration = Duration::from_secs(60);
/// Zeek reports its gaps once a minute.
const GAP_WINDOW: Duration = Duration::from_secs(130);
/// For rejected records, dropped alerts and checksums. No window is longer.
const RECORD_WINDOW: Duration = Duration::from_secs(300);
/// Every network has some gaps. So many, in so large a share of the connections or acknowledgments, are not normal.
const MIN_GAPS: u64 = 20;
const GAP_PERCENT: u64 = 10;
/// A wire damages far fewer packets. Checksum offload at a sender affects all that it sends.
const MIN_INVALID_CHECKSUMS: u64 = 20;
const CHECKSUM_PERCENT: u64 = 1;

/// Totals since the sensor started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Counts {
    signs: [u64; Sign::ALL.len()],
    /// Only the records that show a changed log format.
    rejected: u64,
    observed: u64,
}

impl Counts {
    fn of(statistics: &StatisticsTotals, records: &Counters) -> Self {
        Self {
            signs: Sign::ALL.map(|sign| statistics.sign(sign).unwrap_or(0)),
            rejected: records.malformed - records.damaged,
            observed: records.by_type.iter().sum(),
        }
    }
}

/// What the user can do, which depends on who runs the analyzer.
#[derive(Debug)]
pub struct Remedies {
    pub no_rules: &'static str,
    pub failed_rules: &'static str,
    pub memory_cap: &'static str,
    pub gaps: &'static str,
    pub checksums: &'static str,
    pub dropped_alerts: &'static str,
}

#[derive(Debug)]
pub struct Blindness {
    remedies: &'static Remedies,
    /// The newest statistics.
    record: Statistics,
    /// The counts that were replaced recently, each with the time at which it was.
    earlier: VecDeque<(Instant, Counts)>,
    latest: Counts,
}

impl Blindness {
    pub fn new(remedies: &'static Remedies) -> Self {
        Self {
            remedies,
            record: Statistics::default(),
            earlier: VecDeque::new(),
            latest: Counts::default(),
        }
    }

    pub fn observe(&mut self, now: Instant, statistics: &StatisticsTotals, records: &Counters) {
        self.record = statistics.latest;
        let before = std::mem::replace(&mut self.latest, Counts::of(statistics, records));
        self.earlier.retain(|(at, _)| now - *at <= RECORD_WINDOW);
        if before != self.latest {
            self.earlier.push_back((now, before));
        }
    }

    fn increase(&self, now: Instant, window: Duration, count: impl Fn(&Counts) -> u64) -> u64 {
        let first = self.earlier.iter().find(|(at, _)| now - *at <= window);
        first.map_or(0, |(_, first)| count(&self.latest).saturating_sub(count(first)))
    }

    pub fn missing_rules(&self) -> Option<String> {
        match (self.record.rules_failed, self.record.rules_loaded) {
            (Some(failed @ 1..), _) => Some(format!(
                "{failed} rules failed to load; {}",
                self.remedies.failed_rules
            )),
            (_, Some(0)) => Some(format!("no rules are loaded; {}", self.remedies.no_rules)),
            _ => None,
        }
    }

    pub fn warning(&self, now: Instant) -> Option<String> {
        let dropped = self.increase(now, RECORD_WINDOW, |counts| {
            counts.signs[Sign::AlertOverflow as usize]
        });
        (dropped > 0).then(|| {
            format!("it dropped {dropped} alerts in the last 5 minutes, because too many rules matched one packet; {}", self.remedies.dropped_alerts)
        })
    }

    pub fn memcap(&self, now: Instant) -> Option<String> {
        let remedy = self.remedies.memory_cap;
        let recent = |sign: Sign| self.increase(now, MEMCAP_WINDOW, |counts| counts.signs[sign as usize]);
        let mut caps: Vec<_> = Sign::MEMCAPS
            .iter()
            .filter(|(sign, _)| recent(*sign) > 0)
            .map(|(_, cap)| *cap)
            .collect();
        caps.dedup();
        if !caps.is_empty() {
            let caps = caps.join(" and ");
            return Some(format!(
                "it has reached {caps} in the last minute, and leaves traffic uninspected; {remedy}"
            ));
        }
        let latest = self.record.blindness;
        (latest.emergencies > latest.emergencies_over || recent(Sign::Emergency) > 0).then(|| {
            format!(
                "it is short of memory, and forgets idle connections early in its emergency mode; {remedy}"
            )
        })
    }

    #[cfg(feature = "managed")]
    pub fn rejections(&self, now: Instant, problem: &str) -> Option<String> {
        const MIN_REJECTED: u64 = 5;
        const REJECTED_PERCENT: u64 = 25;
        let rejected = self.increase(now, RECORD_WINDOW, |counts| counts.rejected);
        let all = rejected + self.increase(now, RECORD_WINDOW, |counts| counts.observed);
        (rejected >= MIN_REJECTED && rejected * 100 >= all * REJECTED_PERCENT).then(|| {
            format!("{rejected} of its {all} records of the last 5 minutes were rejected: {problem}; check whether its content changes the log format")
        })
    }

    pub fn checksums(&self, now: Instant) -> Option<String> {
        let recent = |sign: Sign| self.increase(now, RECORD_WINDOW, |counts| counts.signs[sign as usize]);
        let invalid = recent(Sign::InvalidChecksum);
        let percent = invalid.saturating_mul(100).checked_div(recent(Sign::TcpPacket))?;
        (invalid >= MIN_INVALID_CHECKSUMS && percent >= CHECKSUM_PERCENT).then(|| {
            format!("it ignored {percent} % of the TCP packets of the last 5 minutes for wrong checksums, so most rules cannot fire on their connections; {}", self.remedies.checksums)
        })
    }

    pub fn gaps(&self, now: Instant) -> Option<String> {
        let recent = |sign: Sign| self.increase(now, GAP_WINDOW, |counts| counts.signs[sign as usize]);
        let (gaps, chances) = (recent(Sign::Gap), recent(Sign::ChanceOfGap));
        (gaps >= MIN_GAPS && gaps.saturating_mul(100) >= chances.saturating_mul(GAP_PERCENT)).then(|| {
            format!("it found {gaps} gaps in TCP streams in the last two minutes, so packets are lost before they reach it; {}", self.remedies.gaps)
        })
    }
}
