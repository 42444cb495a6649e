//! Decides when an analyzer is started and restarted. Pure: facts in, action out.

mod backlog;
pub mod exit;
mod health;
mod losses;
mod rings;
#[cfg(test)]
mod tests;

use std::time::{Duration, Instant};

use trawl_config::pods::Analyzer;
use trawl_control::FeedStatus;
use trawl_util::backoff;

use super::content::ContentState;
use super::context::AlertState;
use super::feed::FeedState;
use super::feed_choice::FeedChoice;
use super::timing::Timing;
use super::wording::Wording;
use crate::blindness::Blindness;
use crate::home_networks::Miss;
use crate::logs::LogState;
use backlog::Backlog;
use losses::Losses;
use rings::RingProgress;
use trawl_coverage::Platform;

/// Continues "it ...".
pub const KILLED: &str = "was killed before it had written its open connections";

/// All that is known about an analyzer at one moment.
#[derive(Clone, Debug)]
pub struct Facts {
    pub now: Instant,
    pub process: Process,
    pub content: ContentState,
    pub choice: FeedChoice,
    pub feed: FeedState,
    /// Rings that no thread has opened.
    pub unread_rings: u32,
    pub no_home_traffic: Option<Miss>,
    /// When the daemon reported `feed_status` and `tap_packets`.
    pub polled_at: Option<Instant>,
    /// The counters of captured, up to a second old.
    pub feed_status: Option<FeedStatus>,
    pub tap_packets: Option<u64>,
    pub logs: LogState,
    pub alerts: AlertState,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Process {
    /// The supervisor is unavailable.
    Unknown(String),
    Absent,
    /// `is_current`: it was started with the configuration and the feed that it should have.
    Running {
        is_current: bool,
    },
    /// It has exited or is stopped.
    Failed(String),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    Wait,
    Start,
    Terminate,
    /// It analyzes, and can take commands.
    Maintain,
}

#[derive(Debug)]
struct Failure {
    at: Instant,
    /// Continues "it ...".
    cause: String,
}

#[derive(Debug)]
pub struct Monitor {
    analyzer: Analyzer,
    platform: Platform,
    timing: Timing,
    /// For several threads of Suricata the kernel buffers fragments, so a host could make it look stalled.
    counts_every_packet: bool,
    created: Instant,
    /// When the running process was started or first found.
    started: Option<Instant>,
    /// When this sensor has last started a process.
    spawned: Option<Instant>,
    /// When it first reported statistics.
    ready: Option<Instant>,
    last_failure: Option<Failure>,
    consecutive_failures: u32,
    restarts: u64,
    killed_at: Option<Instant>,
    losses: Losses,
    rings: RingProgress,
    backlog: Backlog,
    blindness: Blindness,
}

impl Monitor {
    pub fn new(analyzer: Analyzer, threads: u32, platform: Platform, timing: Timing, now: Instant) -> Self {
        Self {
            analyzer,
            platform,
            timing,
            counts_every_packet: analyzer == Analyzer::Zeek || threads == 1,
            created: now,
            started: None,
            spawned: None,
            ready: None,
            last_failure: None,
            consecutive_failures: 0,
            restarts: 0,
            killed_at: None,
            losses: Losses::default(),
            rings: RingProgress::default(),
            backlog: Backlog::default(),
            blindness: Blindness::new(Wording::of(platform).remedies),
        }
    }

    pub fn losses(&self) -> &Losses {
        &self.losses
    }

    /// Restarts after a failure; those for new content or a new feed are not counted.
    pub fn restarts(&self) -> u64 {
        self.restarts
    }

    pub fn decide(&mut self, f: &Facts) -> Action {
        let can_start = f.content.current.is_some() && matches!(f.feed, FeedState::Open(_));
        let action = match &f.process {
            Process::Unknown(_) => Action::Wait,
            Process::Failed(cause) => self.record_failure(cause.clone(), f.now),
            Process::Absent if self.started.is_some() => {
                let Wording {
                    container,
                    check_memory,
                    ..
                } = Wording::of(self.platform);
                self.record_failure(format!("ended with its {container} ({check_memory})"), f.now)
            }
            Process::Absent if can_start && !self.is_backing_off(f.now) => {
                (self.started, self.spawned) = (Some(f.now), Some(f.now));
                Action::Start
            }
            Process::Running { .. } if !can_start => Action::Wait,
            Process::Absent => Action::Wait,
            Process::Running { is_current: false } => {
                (self.started, self.ready) = (None, None);
                Action::Terminate
            }
            Process::Running { is_current: true } => self.check_liveness(f),
        };
        self.losses.observe(f, action == Action::Maintain);
        self.rings.observe(f, action == Action::Maintain);
        self.backlog.observe(f);
        self.blindness.observe(f.now, &f.logs.statistics, &f.logs.records);
        action
    }

    fn check_liveness(&mut self, f: &Facts) -> Action {
        let started = *self.started.get_or_insert(f.now);
        let reported = f.logs.statistics_at.filter(|at| *at > started);
        let limit = match (reported, self.analyzer) {
            // It loads its rules first.
            (None, Analyzer::Suricata) => Duration::from_secs(900),
            _ => self.timing.max_silence,
        };
        let alive = reported
            .max(self.backlog.worked_at)
            .map_or(started, |at| at.max(started));
        if f.logs.silence_since(alive) > limit {
            return self.record_failure(format!("wrote no statistics for {} s", limit.as_secs()), f.now);
        }
        if self.counts_every_packet && self.losses.is_stalled(f) {
            return self.record_failure("received none of the packets of its feed".into(), f.now);
        }
        if self.rings.is_stalled(f) {
            return self.record_failure("stopped reading the packets of its feed".into(), f.now);
        }
        let Some(reported) = reported else {
            return Action::Wait;
        };
        if reported - *self.ready.get_or_insert(reported) >= self.timing.stable_after {
            self.consecutive_failures = 0;
        }
        Action::Maintain
    }

    /// Records that the process has to be replaced. `cause` continues "it ...".
    pub fn record_failure(&mut self, cause: String, now: Instant) -> Action {
        (self.started, self.ready) = (None, None);
        self.last_failure = Some(Failure { at: now, cause });
        self.consecutive_failures += 1;
        self.restarts += 1;
        Action::Terminate
    }

    /// Records that the process did not exit in time.
    pub fn record_kill(&mut self, now: Instant) {
        self.killed_at = Some(now);
    }

    fn is_backing_off(&self, now: Instant) -> bool {
        let mut delays = backoff(self.timing.restart_backoff / 2, self.timing.max_restart_backoff);
        self.last_failure
            .as_ref()
            .is_some_and(|failure| Some(now - failure.at) < delays.nth(self.consecutive_failures as usize))
    }
}
