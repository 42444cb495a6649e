//! Finds what hides traffic from an analyzer that gets all its packets: memory caps, gaps, and records that are rejected.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use super::Facts;
use crate::logs::{LogState, Sign};

const MEMCAP_WINDOW: Duration = Duration::from_secs(60);
/// Zeek reports its gaps once a minute.
const GAP_WINDOW: Duration = Duration::from_secs(130);
/// For rejected records and dropped alerts. No window is longer.
const RECORD_WINDOW: Duration = Duration::from_secs(300);
/// Every network has some gaps. So many, in so large a share of the connections or acknowledgments, are not normal.
const MIN_GAPS: u64 = 20;
const GAP_PERCENT: u64 = 10;
const MIN_REJECTED: u64 = 5;
const REJECTED_PERCENT: u64 = 25;

/// Totals since the sensor started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Counts {
    signs: [u64; Sign::ALL.len()],
    /// Only the records that show a changed log format.
    rejected: u64,
    observed: u64,
}

impl Counts {
    fn of(logs: &LogState) -> Self {
        Self {
            signs: Sign::ALL.map(|sign| logs.statistics.sign(sign).unwrap_or(0)),
            rejected: logs.records.malformed - logs.records.damaged,
            observed: logs.records.by_type.iter().sum(),
        }
    }
}

/// The counts that were replaced recently, each with the time at which it was.
#[derive(Debug, Default)]
pub struct Blindness {
    earlier: VecDeque<(Instant, Counts)>,
    latest: Counts,
}

impl Blindness {
    pub fn observe(&mut self, f: &Facts) {
        let before = std::mem::replace(&mut self.latest, Counts::of(&f.logs));
        self.earlier.retain(|(at, _)| f.now - *at <= RECORD_WINDOW);
        if before != self.latest {
            self.earlier.push_back((f.now, before));
        }
    }

    fn increase(&self, now: Instant, window: Duration, count: impl Fn(&Counts) -> u64) -> u64 {
        let first = self.earlier.iter().find(|(at, _)| now - *at <= window);
        first.map_or(0, |(_, first)| count(&self.latest).saturating_sub(count(first)))
    }

    pub fn problem(&self, f: &Facts) -> Option<String> {
        self.memcap(f)
            .or_else(|| self.rejections(f))
            .or_else(|| self.gaps(f))
    }

    pub fn warning(&self, f: &Facts) -> Option<String> {
        let dropped = self.increase(f.now, RECORD_WINDOW, |counts| {
            counts.signs[Sign::AlertOverflow as usize]
        });
        (dropped > 0).then(|| {
            format!("it dropped {dropped} alerts in the last 5 minutes, because too many rules matched one packet; raise packet-alert-max in site.yaml")
        })
    }

    fn memcap(&self, f: &Facts) -> Option<String> {
        const ADVICE: &str = "raise the memory limit of Suricata in the tap";
        let recent = |sign: Sign| self.increase(f.now, MEMCAP_WINDOW, |counts| counts.signs[sign as usize]);
        let mut caps: Vec<_> = Sign::MEMCAPS
            .iter()
            .filter(|(sign, _)| recent(*sign) > 0)
            .map(|(_, cap)| *cap)
            .collect();
        caps.dedup();
        if !caps.is_empty() {
            let caps = caps.join(" and ");
            return Some(format!(
                "it has reached {caps} in the last minute, and leaves traffic uninspected; {ADVICE}"
            ));
        }
        let latest = f.logs.statistics.latest.blindness;
        (latest.emergencies > latest.emergencies_over || recent(Sign::Emergency) > 0).then(|| {
            format!("it is in emergency mode at flow.memcap, and forgets connections early; {ADVICE}")
        })
    }

    fn rejections(&self, f: &Facts) -> Option<String> {
        let rejected = self.increase(f.now, RECORD_WINDOW, |counts| counts.rejected);
        let all = rejected + self.increase(f.now, RECORD_WINDOW, |counts| counts.observed);
        let problem = &f.logs.last_malformed.as_ref()?.message;
        (rejected >= MIN_REJECTED && rejected * 100 >= all * REJECTED_PERCENT).then(|| {
            format!("{rejected} of its {all} records of the last 5 minutes were rejected: {problem}; check whether its content changes the log format")
        })
    }

    /// A cut-off makes a gap in every long connection, and the cut of encrypted bulk in most of them.
    fn gaps(&self, f: &Facts) -> Option<String> {
        let recent = |sign: Sign| self.increase(f.now, GAP_WINDOW, |counts| counts.signs[sign as usize]);
        let (gaps, chances) = (recent(Sign::Gap), recent(Sign::ChanceOfGap));
        let has_cut_off = f
            .feed_status
            .as_ref()
            .is_some_and(|feed| feed.cut_off.or(feed.encrypted).is_some());
        (!has_cut_off && gaps >= MIN_GAPS && gaps.saturating_mul(100) >= chances.saturating_mul(GAP_PERCENT)).then(|| {
            format!("it found {gaps} gaps in TCP streams in the last two minutes, so packets are lost before they reach it; check the load of the mirror port, and the drops of the tap")
        })
    }
}
