//! Turns the problems of each second into periods, and decides when they are stored.
//!
//! The engine cannot change a row, and deletes old ones. So a period is stored when it begins, every minute, and when it
//! ends, each time with its start. Its times are those of the node's clock, like those of observations.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};
use trawl_coverage::{Area, Kind, Problem};
use trawl_search::answer::BlindPeriod;
use trawl_search::row::BLIND_RENEWAL;

/// A problem that returns so soon continues its period.
const MERGE_WITHIN: SignedDuration = SignedDuration::from_secs(60);
/// Shortest time between two rows of a period.
const ROW_INTERVAL: SignedDuration = SignedDuration::from_secs(10);
/// A first start, or a restart without missed packets, is stored after all when it takes longer.
const START_GRACE: SignedDuration = SignedDuration::from_mins(5);
/// The counters can show missed packets so much later.
const COUNTER_LAG: SignedDuration = SignedDuration::from_secs(5);
/// A longer time between two samples is a pause of the node, or a step of its clock.
const MAX_PAUSE: SignedDuration = SignedDuration::from_secs(60);
/// With so many periods that the spool has not taken, every problem continues its last period.
const MAX_PERIODS: usize = 64;
const NOT_RUNNING: &str = "the sensor was not running";

/// The packets that each analyzer has missed since the sensor started.
pub type MissedPackets = BTreeMap<&'static str, i64>;

/// What the next sensor of this tap and node needs.
#[derive(Serialize, Deserialize)]
pub struct Checkpoint {
    running_at: Timestamp,
    periods: Vec<BlindPeriod>,
}

/// Why a period may turn out to be no blindness.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Exemption {
    FirstStart,
    NothingMissed,
}

struct Entry {
    period: BlindPeriod,
    exemption: Option<Exemption>,
    stored_at: Option<Timestamp>,
    /// Whether it has begun or ended since then.
    is_changed: bool,
}

impl Entry {
    fn new(period: BlindPeriod, exemption: Option<Exemption>) -> Self {
        Self {
            period,
            exemption,
            stored_at: None,
            is_changed: true,
        }
    }

    fn end(&mut self) {
        self.is_changed |= std::mem::take(&mut self.period.ongoing);
    }
}

pub struct Periods {
    entries: Vec<Entry>,
    now: Timestamp,
    missed: MissedPackets,
    started: Timestamp,
    /// Until the interface and the analyzers of a new tap work.
    is_first_start: bool,
    /// The end of the first start so far. `None` once an earlier sensor is known.
    first_start_end: Option<Timestamp>,
    /// No period begins before the last step of the clock.
    stepped_at: Timestamp,
    set_back_from: Option<Timestamp>,
}

impl Periods {
    /// `reported` is the time of the previous sensor's last report.
    pub fn new(checkpoint: Option<Checkpoint>, reported: Option<Timestamp>, now: Timestamp) -> Self {
        let running_at = checkpoint.as_ref().map(|saved| saved.running_at);
        // The last report of a sensor follows its checkpoint, while its analyzers terminate.
        let is_of_later_sensor =
            |reported: &Timestamp| running_at.is_none_or(|at| reported.duration_since(at) > MAX_PAUSE);
        let running_at = reported.filter(is_of_later_sensor).or(running_at);
        let earlier = checkpoint.into_iter().flat_map(|saved| saved.periods);
        let mut periods = Self {
            entries: earlier.map(|period| Entry::new(period, None)).collect(),
            now,
            missed: MissedPackets::new(),
            started: now,
            is_first_start: running_at.is_none(),
            first_start_end: running_at.is_none().then_some(now),
            stepped_at: Timestamp::UNIX_EPOCH,
            set_back_from: running_at.filter(|at| *at > now),
        };
        periods.entries.iter_mut().for_each(Entry::end);
        periods.add_absence(running_at.unwrap_or(now), now, NOT_RUNNING);
        periods
    }

    /// Takes the report of a previous sensor that left no checkpoint, when the API server answers late.
    pub fn add_late_report(&mut self, reported: Timestamp) {
        if let Some(end) = self.first_start_end.take() {
            self.is_first_start = false;
            self.entries
                .retain(|entry| entry.exemption != Some(Exemption::FirstStart));
            self.add_absence(reported, end, "the sensor was not running, or was starting");
        }
    }

    /// Takes the present problems, about every second.
    pub fn observe(&mut self, problems: &[Problem], missed: MissedPackets, now: Timestamp) {
        self.advance(now);
        let problems = problems.iter().filter(|problem| problem.hides_traffic());
        let is_of_start =
            |problem: &Problem| problem.kind == Kind::NoInterface || problem.kind.area() == Area::Analyzer;
        self.is_first_start &=
            problems.clone().any(is_of_start) && now.duration_since(self.started) <= START_GRACE;
        if self.is_first_start {
            self.first_start_end = Some(now);
        }
        let mut present = Vec::new();
        for problem in problems {
            let exemption = match problem.kind {
                _ if self.is_first_start && is_of_start(problem) => Some(Exemption::FirstStart),
                Kind::AnalyzerDown | Kind::AnalyzerStarting => Some(Exemption::NothingMissed),
                _ => None,
            };
            let period = BlindPeriod {
                kind: problem.kind.as_str().into(),
                analyzer: problem.subject.as_deref().map(Into::into),
                message: problem.message.as_str().into(),
                from: problem.since.unwrap_or(now).max(self.stepped_at).min(now),
                to: now,
                ongoing: true,
                ..BlindPeriod::default()
            };
            present.push(self.add(period, exemption));
        }
        for (index, entry) in self.entries.iter_mut().enumerate() {
            if !present.contains(&index) {
                entry.end();
            }
        }
        self.end_exemptions(missed);
    }

    /// Ends all periods. The next sensor adds the time from here to its start.
    pub fn stop(&mut self, now: Timestamp) {
        self.advance(now);
        for entry in &mut self.entries {
            // Nothing will read the packets that wait in a ring.
            entry
                .exemption
                .take_if(|why| entry.period.ongoing && *why == Exemption::NothingMissed);
            entry.end();
            entry.stored_at = None;
        }
    }

    /// Passes the periods that are due to `spool`, and returns whether it has taken any. Without `renews`, lasting periods
    /// are not repeated, since they would fill the spool in an outage of the engine.
    pub fn store(&mut self, renews: bool, spool: impl FnOnce(&[BlindPeriod], Timestamp) -> bool) -> bool {
        let now = self.now;
        let due = Vec::from_iter(self.entries.iter_mut().filter(|entry| {
            let is_older = |age| {
                entry
                    .stored_at
                    .is_none_or(|at| now.duration_since(at).abs() >= age)
            };
            let is_renewed = renews && entry.period.ongoing && is_older(BLIND_RENEWAL);
            entry.exemption.is_none() && (is_renewed || entry.is_changed && is_older(ROW_INTERVAL))
        }));
        let is_stored =
            !due.is_empty() && spool(&Vec::from_iter(due.iter().map(|entry| entry.period.clone())), now);
        for entry in due.into_iter().filter(|_| is_stored) {
            (entry.stored_at, entry.is_changed) = (Some(now), false);
        }
        self.entries.retain(|entry| {
            let age = now.duration_since(entry.period.to).abs();
            match entry.exemption {
                Some(Exemption::FirstStart) => entry.period.ongoing,
                Some(Exemption::NothingMissed) => age <= COUNTER_LAG,
                None => entry.is_changed || age <= MERGE_WITHIN,
            }
        });
        is_stored
    }

    /// `None` during the first start, which the next sensor then continues.
    pub fn checkpoint(&self) -> Option<Checkpoint> {
        let entries = self
            .entries
            .iter()
            .filter(|entry| entry.exemption.is_none() || entry.period.ongoing);
        (!self.is_first_start).then(|| Checkpoint {
            running_at: self.now,
            periods: entries.map(|entry| entry.period.clone()).collect(),
        })
    }

    /// Extends the lasting periods, or ends them at a step of the clock.
    fn advance(&mut self, now: Timestamp) {
        let before = std::mem::replace(&mut self.now, now);
        let is_step = now < before || now.duration_since(before) > MAX_PAUSE;
        for entry in self.entries.iter_mut().filter(|entry| entry.period.ongoing) {
            match is_step {
                true => entry.end(),
                false => entry.period.to = now,
            }
        }
        if !is_step {
            return;
        }
        (self.stepped_at, self.started) = (now, now);
        if now < before {
            self.set_back_from = Some(before);
        } else if !self.is_first_start {
            // No observation has a time that the clock skips, unless the clock was there before.
            let from = self
                .set_back_from
                .take_if(|at| *at <= now)
                .map_or(before, |at| at.max(before));
            self.add_absence(
                from,
                now,
                "the sensor was not running, or the node's clock was set forward",
            );
        }
    }

    fn end_exemptions(&mut self, missed: MissedPackets) {
        for Entry {
            period, exemption, ..
        } in &mut self.entries
        {
            let count = |all: &MissedPackets| {
                period
                    .analyzer
                    .as_ref()
                    .and_then(|name| all.get(name.as_str()).copied())
                    .unwrap_or(0)
            };
            let has_missed =
                *exemption == Some(Exemption::NothingMissed) && count(&missed) > count(&self.missed);
            if has_missed || period.to.duration_since(period.from) > START_GRACE {
                *exemption = None;
            }
        }
        self.missed = missed;
    }

    fn add_absence(&mut self, from: Timestamp, to: Timestamp, message: &str) {
        if from < to {
            let period = BlindPeriod {
                kind: Kind::NoReport.as_str().into(),
                message: message.into(),
                from,
                to,
                ..BlindPeriod::default()
            };
            self.add(period, None);
        }
    }

    /// Continues a recent period of the same problem, or begins one. Returns its index.
    fn add(&mut self, new: BlindPeriod, exemption: Option<Exemption>) -> usize {
        let is_full = self.entries.len() >= MAX_PERIODS;
        let is_continued = |Entry { period, .. }: &Entry| {
            let is_recent =
                period.to <= new.to && (is_full || new.from.duration_since(period.to) <= MERGE_WITHIN);
            period.problem() == new.problem() && is_recent
        };
        let Some(index) = self.entries.iter().rposition(is_continued) else {
            self.entries.push(Entry::new(new, exemption));
            return self.entries.len() - 1;
        };
        let entry = &mut self.entries[index];
        entry.is_changed |= !entry.period.ongoing;
        entry.period = BlindPeriod {
            from: entry.period.from,
            intermittent: entry.period.intermittent || new.from > entry.period.to,
            ..new
        };
        index
    }
}
