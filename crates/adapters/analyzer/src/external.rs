//! Judges a Suricata that Trawl does not manage, by its log. Pure: records and facts in, status out.

#[cfg(test)]
mod tests;

use std::time::{Duration, Instant};

use trawl_api::AnalyzerState::{self, ContentStale, Degraded, Failed, Running, Starting};
use trawl_api::counter;
use trawl_api::{AnalyzerName, AnalyzerStatus};
use trawl_events::{Counters, Statistics};

use crate::blindness::{Blindness, Remedies};
use crate::home_networks::Miss;
use crate::intake::{Drops, Intake};
use crate::statistics::{Sign, StatisticsTotals};

const DEFAULT_INTERVAL_SECONDS: u64 = 8;
/// Until two statistics show the interval.
const MAX_ASSUMED_INTERVAL_SECONDS: u64 = 60;
const MAX_INTERVAL_SECONDS: u64 = 86_400;
/// How long the log may be closed, as it is while it is rotated.
const MAX_CLOSED: Duration = Duration::from_secs(5);
/// Suricata opens its log before it loads its rules.
const MAX_START: Duration = Duration::from_secs(300);
/// A link with so many uncounted packets is not quiet, however long it may be silent.
const BUSY_PACKETS: u64 = 100_000;
const MAX_BUSY_STALL: Duration = Duration::from_secs(300);
const RESTART_SHOWN_FOR: Duration = Duration::from_secs(300);

const REMEDIES: Remedies = Remedies {
    no_rules: "run suricata-update, check rule-files in suricata.yaml, and restart Suricata",
    failed_rules: "see suricata.log",
    memory_cap: "raise that setting in suricata.yaml",
    gaps: "check the load of the mirror port, and the drops of the interface",
    checksums: "set stream.checksum-validation to no in suricata.yaml",
    dropped_alerts: "raise packet-alert-max in suricata.yaml",
};
const CHECK_SERVICE: &str = "run systemctl status suricata";
const CHECK_INTERFACE: &str = "check the interface and the BPF filter in suricata.yaml";
const NO_STATISTICS: &str = "its log has no current statistics, so it is unknown whether it runs, has rules and gets packets; \
                             in suricata.yaml, set stats.enabled and add stats to the types of the eve-log";

/// What is known beside the log. `None` is "unknown".
#[derive(Clone, Copy, Debug)]
pub struct ExternalFacts {
    pub now: Instant,
    /// Whether any process has the log open for writing.
    pub has_log_open: Option<bool>,
    /// The total of the interface that Suricata should read.
    pub tap_packets: Option<u64>,
    /// Whether it reads a feed, whose rings it cannot size.
    pub has_feed: bool,
}

#[derive(Debug)]
pub struct ExternalMonitor {
    created: Instant,
    /// How long the link may carry only packets that Suricata filters.
    max_link_silence: Duration,
    expects_statistics: bool,
    totals: StatisticsTotals,
    statistics_at: Option<Instant>,
    /// The seconds between the last few statistics, the newest first.
    intervals: Vec<u64>,
    record_at: Option<Instant>,
    restarted_at: Option<Instant>,
    has_seen_writer: bool,
    /// Since when the log has been neither open nor written.
    closed_since: Option<Instant>,
    /// When it was opened again, until it is written.
    reopened_at: Option<Instant>,
    /// The totals of the tap and of Suricata at the last status.
    tap_packets: Option<u64>,
    counted: u64,
    drops: Drops,
    intake: Intake,
    blindness: Blindness,
    home_warning: Option<String>,
}

impl ExternalMonitor {
    pub fn new(now: Instant, max_link_silence: Duration) -> Self {
        Self {
            created: now,
            max_link_silence,
            expects_statistics: false,
            totals: StatisticsTotals::new(true),
            statistics_at: None,
            intervals: Vec::new(),
            record_at: None,
            restarted_at: None,
            has_seen_writer: false,
            closed_since: None,
            reopened_at: None,
            tap_packets: None,
            counted: 0,
            drops: Drops::default(),
            intake: Intake::default(),
            blindness: Blindness::new(&REMEDIES),
            home_warning: None,
        }
    }

    /// Notes that the log has earlier statistics. Silence then means a stop, even before the first new record.
    pub fn expect_statistics(&mut self) {
        self.expects_statistics = true;
    }

    pub fn add_statistics(&mut self, statistics: &Statistics, now: Instant) {
        match statistics.uptime.zip(self.totals.latest.uptime) {
            Some((new, old)) if new > old => {
                self.intervals.insert(0, new - old);
                self.intervals.truncate(3);
            }
            uptimes => (self.intake, self.restarted_at) = (Intake::default(), uptimes.map(|_| now)),
        }
        self.totals.add(*statistics);
        self.statistics_at = Some(now);
        self.add_record(now);
    }

    /// Notes the traffic that `HOME_NET` does not fit. Unless its value `is_certain`, a site can accept the warning.
    pub fn set_home_miss(&mut self, miss: Option<Miss>, is_certain: bool) {
        self.home_warning = miss.map(|miss| match is_certain {
            true => miss.reason("HOME_NET in suricata.yaml"),
            false => format!(
                "its HOME_NET cannot be read, and the default does not fit the traffic on {}; check that it includes the site's networks, such as {}, and then accept this warning",
                miss.families, miss.networks
            ),
        });
    }

    /// Notes any other record of the log.
    pub fn add_record(&mut self, now: Instant) {
        (self.record_at, self.closed_since, self.reopened_at) = (Some(now), None, None);
    }

    /// Has the gravest problem as its reason. Call it every few seconds, because it also samples the counters.
    pub fn status(&mut self, facts: ExternalFacts) -> AnalyzerStatus {
        self.observe(facts);
        let (state, reason) = self.silence(facts.now).or_else(|| self.problem(facts)).unzip();
        let (state, totals) = (state.unwrap_or(Running), &self.totals);
        AnalyzerStatus {
            healthy: state == Running,
            state: Some(state),
            reason,
            packets: totals
                .packets
                .map(|all| counter(all.saturating_sub(totals.drops.unwrap_or(0)))),
            kernel_drops: totals.drops.map(counter),
            rules_loaded: totals.latest.rules_loaded.map(counter),
            memcap_drops: totals.memcap_drops(None).map(counter),
            reassembly_gaps: totals.sign(Sign::Gap).map(counter),
            ..AnalyzerStatus::unknown(AnalyzerName::Suricata)
        }
    }

    fn observe(&mut self, facts: ExternalFacts) {
        let now = facts.now;
        self.has_seen_writer |= facts.has_log_open == Some(true);
        // A writer on another machine, or outside this PID namespace, shows only in its records.
        let is_hidden = !self.has_seen_writer && self.record_at.is_some();
        if facts.has_log_open == Some(false) && !is_hidden {
            self.closed_since.get_or_insert(now);
        } else if let Some(since) = self.closed_since.take()
            && now - since >= MAX_CLOSED
        {
            self.reopened_at = Some(now);
        }
        let before = std::mem::replace(&mut self.tap_packets, facts.tap_packets);
        if let Some(packets) = self.totals.packets {
            let arrived = facts
                .tap_packets
                .zip(before)
                .map_or(0, |(new, old)| new.saturating_sub(old));
            let counted = packets - std::mem::replace(&mut self.counted, packets);
            self.intake.observe(now, self.statistics_at, arrived, counted);
            self.drops.observe(now, packets, self.totals.drops.unwrap_or(0));
        }
        self.blindness.observe(now, &self.totals, &Counters::default());
    }

    /// Three times the median interval, which neither a hang nor the record of a shutdown changes.
    fn max_silence(&self) -> Duration {
        let mut sorted = self.intervals.clone();
        sorted.sort_unstable();
        // The interval is at most the uptime in the first statistics.
        let assumed = match self.totals.latest.uptime {
            Some(uptime) => uptime.min(MAX_ASSUMED_INTERVAL_SECONDS),
            None if self.expects_statistics => MAX_ASSUMED_INTERVAL_SECONDS / 2,
            None => 0,
        };
        let median = sorted
            .get(sorted.len().saturating_sub(1) / 2)
            .copied()
            .unwrap_or(assumed);
        Duration::from_secs(3 * median.clamp(DEFAULT_INTERVAL_SECONDS, MAX_INTERVAL_SECONDS))
    }

    /// Why there are no current statistics to judge.
    fn silence(&self, now: Instant) -> Option<(AnalyzerState, String)> {
        let limit = self.max_silence();
        let is_recent = |at: Option<Instant>| at.is_some_and(|at| now - at <= limit);
        let is_alive = is_recent(self.record_at) && self.record_at > self.statistics_at.map(|at| at + limit);
        Some(
            if self.closed_since.is_some_and(|since| now - since >= MAX_CLOSED) {
                (Failed, format!("no program has its log open; {CHECK_SERVICE}"))
            } else if is_recent(self.statistics_at) && self.reopened_at.is_none() {
                return None;
            } else if now - self.created <= limit || self.reopened_at.is_some_and(|at| now - at < MAX_START) {
                (Starting, "waiting for its first statistics".into())
            } else if is_alive
                || self.statistics_at.is_none() && (!self.expects_statistics || self.record_at.is_some())
            {
                (Running, NO_STATISTICS.into())
            } else {
                let seconds = limit.as_secs();
                (
                    Failed,
                    format!(
                        "it has written no statistics for over {seconds} s, so it is stopped, hangs or restarts; {CHECK_SERVICE}"
                    ),
                )
            },
        )
    }

    fn problem(&self, facts: ExternalFacts) -> Option<(AnalyzerState, String)> {
        let now = facts.now;
        let unreceived = self.intake.unreceived(self.statistics_at);
        let stall =
            unreceived.map(|_| format!("it counts none of the packets of the interface; {CHECK_INTERFACE}"));
        // At first it is a warning, because its filter may exclude the only hosts that talk.
        let timeout = match unreceived {
            Some(BUSY_PACKETS..) => self.max_link_silence.min(MAX_BUSY_STALL),
            _ => self.max_link_silence,
        };
        if (self.intake.suspected_at()).is_some_and(|at| now - at > timeout)
            && let Some(stall) = stall
        {
            return Some((Failed, stall));
        }
        let rules = self
            .blindness
            .missing_rules()
            .map(|reason| (ContentStale, reason));
        // Many installations always have a few failed rules, which must not hide a loss.
        if self.totals.latest.rules_loaded == Some(0) {
            return rules;
        }
        let remedy = match facts.has_feed {
            true => "give it more --threads, add --cut-encrypted",
            false => "raise threads or ring-size in suricata.yaml",
        };
        let loss = (self.drops.problem())
            .map(|loss| format!("{loss}; {remedy}, or load fewer rules"))
            .or_else(|| self.blindness.memcap(now))
            .or_else(|| self.blindness.checksums(now))
            .or_else(|| self.blindness.gaps(now));
        (loss.map(|reason| (Degraded, reason)))
            .or(rules)
            .or_else(|| Some((Running, stall.or_else(|| self.warning(now))?)))
    }

    fn warning(&self, now: Instant) -> Option<String> {
        if self.home_warning.is_some() {
            return self.home_warning.clone();
        }
        // Only a warning, because a filter or a bypass may be meant to do that.
        if let Some(percent @ 50..) = self.intake.uncounted_percent() {
            return Some(format!(
                "its statistics lack {percent} % of the packets of the interface; {CHECK_INTERFACE}"
            ));
        }
        if self.totals.latest.rules_loaded.is_none() {
            return Some("its statistics do not say whether it has rules; enable detection, and the totals of stats in suricata.yaml".into());
        }
        let restart = self.restarted_at.filter(|at| now - *at < RESTART_SHOWN_FOR);
        self.blindness
            .warning(now)
            .or(restart.map(|_| "restarted in the last 5 minutes, and analyzed nothing meanwhile".into()))
    }
}
