//! What differs for a ring that has only the starts of flows: it gives way to everything else on its disk, it limits the
//! wear of that disk, and it is judged by how far it reaches.

use std::fs;
use std::net::IpAddr;
use std::time::Duration;

use trawl_control::FlowsOnDiskStatus;
use trawl_filter::timeouts;

use crate::file_system::FileSystem;
use crate::ring::DiskRing;
use crate::sieve::{Budget, Sieve};
use crate::{PAGE, SECOND_NS};

const DAY: Duration = Duration::from_secs(86_400);
/// A burst may write this fraction of the ring, or of a day's bytes if that is less. No flood can then erase the ring.
const BURST_SHARE: u64 = 4;
/// How long a gap is reported.
const GAP_SHOWN_FOR_NS: u64 = 1200 * SECOND_NS;
/// A ring deletes whole segments, and traffic may rise, so this much at its old end is not safe.
const EVICTION_MARGIN_NS: u64 = 180 * SECOND_NS;

/// When each kind of flows last gave way to the limit on writes.
#[derive(Clone, Copy, Debug, Default)]
pub struct GaveWay {
    pub unanswered_ns: Option<u64>,
    pub answered_ns: Option<u64>,
    /// The host that lost most bytes when flows last gave way, if the flows were not of too many hosts.
    pub loudest: Option<IpAddr>,
}

fn is_recent(ns: Option<u64>, now_ns: u64) -> bool {
    ns.is_some_and(|ns| now_ns.abs_diff(ns) < GAP_SHOWN_FOR_NS)
}

impl GaveWay {
    fn describe(self, now_ns: u64) -> Option<String> {
        let flows = match [self.unanswered_ns, self.answered_ns].map(|ns| is_recent(ns, now_ns)) {
            [false, false] => return None,
            [true, false] => "unanswered flows",
            [false, true] => "flows of the loudest hosts",
            [true, true] => "unanswered flows and flows of the loudest hosts",
        };
        let loudest = self
            .loudest
            .map_or_else(String::new, |host| format!(", lately most of {host}"));
        Some(format!(
            "the flow history on disk is at its limit on writes, so {flows} give way{loudest}"
        ))
    }
}

impl DiskRing {
    /// A sieve for the limit on writes, charged with what the segments have taken by this time.
    #[must_use]
    pub fn sieve(&self, now_ns: u64) -> Sieve {
        let daily_bytes = self
            .settings
            .flow_starts
            .map_or(u64::MAX, |flows| flows.daily_bytes);
        let (bytes, mut sieve) = (
            daily_bytes.min(self.settings.bytes) / BURST_SHARE,
            Sieve::default(),
        );
        sieve.budget = Budget {
            bytes,
            refill_time: DAY.mul_f64(bytes as f64 / daily_bytes.max(1) as f64),
        };
        for segment in self.snapshot().segments() {
            let (summary, period) = (&segment.summary, segment.period());
            // The sieve counts neither the header of a block nor its padding.
            let frame_bytes = summary.end.saturating_sub(summary.blocks * 2 * PAGE as u64);
            let age_ns = now_ns.saturating_sub(period.start.midpoint(period.end));
            sieve.charge_earlier(frame_bytes, Duration::from_nanos(age_ns));
        }
        sieve
    }

    pub fn note_gave_way(&self, new: GaveWay) {
        let known = &mut self.state.lock().gave_way;
        *known = GaveWay {
            unanswered_ns: new.unanswered_ns.or(known.unanswered_ns),
            answered_ns: new.answered_ns.or(known.answered_ns),
            loudest: new.loudest,
        };
    }

    /// Notes that frames have left the memory before the writer took them.
    pub fn note_overrun(&self, now_ns: u64) {
        self.state.lock().overrun_ns = Some(now_ns);
    }

    /// What the ring leaves free: as the plan of the disk says, and as the settings say before there is a plan.
    pub(crate) fn keep_free_bytes(&self) -> u64 {
        self.state
            .lock()
            .keep_free_bytes
            .unwrap_or(self.settings.keep_free_bytes)
    }

    /// Deletes the oldest segments, except the newest `kept` ones, while the disk has less than its reserve.
    pub(crate) fn evict_for_reserve(&self, kept: usize) {
        let disk = self
            .settings
            .flow_starts
            .and_then(|_| FileSystem::of(&self.directory).ok());
        let mut lacking = disk.map_or(0, |disk| self.keep_free_bytes().saturating_sub(disk.free_bytes));
        while lacking > 0 {
            let mut state = self.state.lock();
            let Some(oldest) = (state.segments.len() > kept)
                .then(|| state.segments.pop_front())
                .flatten()
            else {
                return;
            };
            state.has_evicted = true;
            drop(state);
            let _ = fs::remove_file(&oldest.path);
            lacking = lacking.saturating_sub(oldest.bytes);
        }
    }

    /// The time before which its frames may soon be deleted, because they are the next to expire or to give way.
    #[must_use]
    pub fn endangered_until_ns(&self, now_ns: u64) -> u64 {
        let oldest_ns = self.snapshot().covered_from_ns(0..now_ns);
        let state = self.state.lock();
        let is_filling = state.has_evicted || state.bytes() > self.settings.bytes / 2;
        let expired_ns = now_ns.saturating_sub(self.settings.max_age.as_nanos() as u64);
        expired_ns.max(oldest_ns.filter(|_| is_filling).unwrap_or(0)) + EVICTION_MARGIN_NS
    }

    #[must_use]
    pub fn flows_status(&self, now_ns: u64) -> FlowsOnDiskStatus {
        let status = self.status(now_ns);
        let oldest_ns = self.snapshot().covered_from_ns(0..now_ns);
        let state = self.state.lock();
        let gap = is_recent(state.overrun_ns, now_ns).then_some(
            "it has a recent gap, because the disk was too slow or the flow history in memory too small",
        );
        let reach = Duration::from_nanos(now_ns - oldest_ns.unwrap_or(now_ns));
        let short = if self.settings.max_age < timeouts::CONNECTION {
            Some("raise --disk-history-age")
        } else {
            (state.has_evicted && reach < timeouts::CONNECTION)
                .then_some("free disk space, or raise --flow-history-disk")
        };
        let short = short.map(|remedy| {
            format!("it reaches less far back than Suricata's timeout of 10 minutes, so late alerts may lack packets; {remedy}")
        });
        let problem = status.problem.or(gap.map(str::to_owned)).or(short);
        FlowsOnDiskStatus {
            bytes: status.bytes,
            budget_bytes: status.budget_bytes,
            expected_reach_seconds: status.expected_reach_seconds,
            from_ns: oldest_ns.filter(|_| status.is_recording),
            is_encrypted: true,
            problem: problem.map(|problem| format!("the flow history on disk: {problem}")),
            gave_way: state.gave_way.describe(now_ns),
        }
    }
}
