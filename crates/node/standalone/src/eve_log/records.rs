//! Parses the lines of the log, and notes what they say about Suricata.

use std::time::Instant;

use jiff::Timestamp;
use trawl_analyzer::logs::{LogState, StatisticsTotals};
use trawl_analyzer::mutes::is_muted;
use trawl_analyzer::timed_message::TimedMessage;
use trawl_coverage::{Kind, Problem};
use trawl_events::event::{Event, REPLAY_BOUND};
use trawl_events::{AlertPayload, Normalized, Normalizer, Origin, Rejection, Statistics};
use trawl_policy::sources::SHOWN_FOR;
use trawl_tail::Line;

use super::line::{self, LineFault};

/// What Suricata has written lately.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Activity {
    pub has_record: bool,
    pub statistics: Option<Statistics>,
}

pub struct Records {
    normalizer: Normalizer,
    pub activity: Activity,
    /// The mutes to apply, and what the monitor of a managed Suricata needs.
    pub state: LogState,
    new_statistics: Option<Statistics>,
    is_eve: bool,
    last_rejection: Option<(Instant, String)>,
}

impl Records {
    pub fn new(origin: Origin) -> Self {
        Self {
            normalizer: Normalizer::new(origin),
            activity: Activity::default(),
            state: LogState::default(),
            new_statistics: None,
            is_eve: false,
            last_rejection: None,
        }
    }

    /// Returns the alert in the line, if it has one, and the payload that it logged.
    pub fn parse(&mut self, line: Line<'_>, now: Instant) -> Option<(Event, AlertPayload)> {
        let (result, fault) = line::parse(&mut self.normalizer, line, Timestamp::now());
        if matches!(result, Ok(_) | Err(Rejection::Unsupported)) {
            (self.is_eve, self.activity.has_record) = (true, true);
        }
        // Until the first record, the lines of another program suggest a wrong file.
        let of_wrong_file = (!self.is_eve).then_some(LineFault::Rejected(Rejection::Syntax));
        if let Some(fault) = fault.or(of_wrong_file) {
            self.last_rejection = Some((now, fault.to_string()));
        }
        match result.ok()? {
            Normalized::Observation(observation) if is_muted(&self.state.mutes, &observation) => None,
            Normalized::Observation(mut observation) => {
                // The log is the spool: an old alert has waited since it was written, and starts no capture.
                if observation.event_time < observation.observed_at - REPLAY_BOUND {
                    observation.observed_at = observation.event_time;
                }
                let event =
                    Event::from_addressless(&observation).or_else(|| Event::from_observation(observation))?;
                Some((event, self.normalizer.take_payload()))
            }
            Normalized::Statistics(statistics) => {
                (self.activity.statistics, self.new_statistics) = (Some(statistics), Some(statistics));
                None
            }
            _ => None,
        }
    }

    /// Adds the lines that were read since the last call to the state.
    pub fn update_state(&mut self, now: Instant) {
        self.state.records = self.normalizer.counters;
        self.state.last_malformed =
            (self.last_rejection.as_ref()).map(|(at, cause)| TimedMessage::new(*at, cause));
        if self.activity.has_record {
            self.state.last_record = Some(Timestamp::now());
        }
        if let Some(statistics) = self.new_statistics.take() {
            self.state.statistics.add(statistics);
            self.state.statistics_at = Some(now);
        }
    }

    /// Forgets the signs of life in the lines from before the start.
    pub fn forget_activity(&mut self) {
        if self.new_statistics.take().is_some() {
            self.state.statistics = StatisticsTotals::new(true);
        }
        self.activity = Activity::default();
    }

    pub fn problem(&self, now: Instant) -> Option<Problem> {
        let (_, cause) = self
            .last_rejection
            .as_ref()
            .filter(|(at, _)| now < *at + SHOWN_FOR)?;
        let total = self.normalizer.counters.malformed;
        Some(Problem::new(
            Kind::EventsMissed,
            format!("rejected a malformed record of the log, {total} in all: {cause}"),
        ))
    }
}
