//! What differs for a ring that has only the starts of flows: it gives way to everything else on its disk, it limits the
//! wear of that disk, and it is judged by how far it reaches.

use std::fs;
use std::time::Duration;

use trawl_control::FlowsOnDiskStatus;
use trawl_filter::timeouts;

use crate::SECOND_NS;
use crate::file_system::FileSystem;
use crate::ring::DiskRing;

const DAY_SECONDS: u64 = 86_400;
/// A busy hour may write what this share of a day has saved.
const SAVED_SHARE: u64 = 4;
/// How long a writer at its limit saves its allowance, so that whole conversations follow the pause.
const PAUSE_SECONDS: u64 = 600;
/// How long a gap is reported.
const GAP_SHOWN_FOR_NS: u64 = 2 * PAUSE_SECONDS * SECOND_NS;
/// A ring deletes whole segments, and traffic may rise, so this much at its old end is not safe.
const EVICTION_MARGIN_NS: u64 = 180 * SECOND_NS;

/// Why frames of the flow history did not reach the disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shortfall {
    /// The frames left the memory first.
    Overrun,
    DailyLimit,
    /// The frames reached the disk, but cannot be read.
    Damage,
}

/// A token bucket of bytes, by the clock of the packets.
#[derive(Debug, Default)]
pub(crate) struct DailyWrites {
    spent_bytes: u64,
    at_ns: u64,
    is_paused: bool,
}

impl DailyWrites {
    fn take(&mut self, bytes: u64, daily_bytes: u64, now_ns: u64) -> bool {
        let passed_ns = now_ns.saturating_sub(std::mem::replace(&mut self.at_ns, now_ns));
        let regained = u128::from(passed_ns) * u128::from(daily_bytes) / u128::from(DAY_SECONDS * SECOND_NS);
        self.spent_bytes = self
            .spent_bytes
            .saturating_sub(regained.try_into().unwrap_or(u64::MAX));
        let reserve = u64::from(self.is_paused) * (daily_bytes / DAY_SECONDS * PAUSE_SECONDS);
        self.is_paused = self.spent_bytes + bytes + reserve > daily_bytes / SAVED_SHARE;
        if !self.is_paused {
            self.spent_bytes += bytes;
        }
        !self.is_paused
    }
}

impl DiskRing {
    /// Counts bytes against the daily limit. Returns false if they must not be written.
    pub fn take_daily_bytes(&self, bytes: u64, now_ns: u64) -> bool {
        let limit = self.settings.flow_starts.map(|flows| flows.daily_bytes);
        limit.is_none_or(|limit| self.state.lock().daily_writes.take(bytes, limit, now_ns))
    }

    pub fn note_shortfall(&self, cause: Shortfall, now_ns: u64) {
        self.state.lock().shortfall = Some((cause, now_ns));
    }

    /// Puts the damage that a reader has met into the status.
    pub fn note_damage(&self) {
        self.note_shortfall(Shortfall::Damage, self.snapshot().until_ns().unwrap_or(0));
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
        let shortfall = state
            .shortfall
            .filter(|(_, ns)| now_ns.abs_diff(*ns) < GAP_SHOWN_FOR_NS);
        let gap = shortfall.map(|(cause, _)| match cause {
            Shortfall::Overrun => "it has a recent gap, because the disk was too slow or the flow history in memory too small",
            Shortfall::Damage => "a part of it is damaged; check the disk",
            Shortfall::DailyLimit => "it pauses at its limit of bytes written a day; raise --flow-history-daily-writes if the disk allows that",
        });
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
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn busy_link_writes_its_daily_bytes_in_long_runs() {
        const DAILY: u64 = 86_400_000;
        let mut writes = DailyWrites::default();
        let seconds = 0..3 * DAY_SECONDS;
        let allowed = Vec::from_iter(seconds.map(|second| writes.take(4000, DAILY, second * SECOND_NS)));
        let (first_day, later) = allowed.split_at(DAY_SECONDS as usize);
        assert!(first_day[..7000].iter().all(|is_allowed| *is_allowed));
        let bytes = later.iter().filter(|is_allowed| **is_allowed).count() as u64 * 4000;
        assert!(bytes.abs_diff(2 * DAILY) < DAILY / 100, "{bytes}");
        let runs = Vec::from_iter(later.chunk_by(|a, b| a == b));
        assert!(runs[1..runs.len() - 1].iter().all(|run| run.len() > 190));
    }
}
