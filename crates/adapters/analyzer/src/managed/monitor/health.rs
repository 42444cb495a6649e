//! Judges the health of an analyzer: the gravest problem is reported.

mod notes;

use std::time::{Duration, Instant};

use trawl_api::AnalyzerState::{self, ContentStale, Degraded, Failed, Running, Starting};
use trawl_config::pods::Analyzer;

use super::{Facts, KILLED, Monitor, Process, Wording};
use crate::blindness::Blindness;
use crate::managed::feed::FeedState;
use crate::managed::feed_choice::FeedChoice;
use crate::managed::wording::with_installation_advice;
use crate::timed_message::TimedMessage;

/// How long a loss keeps an analyzer unhealthy, so that the status and the metrics are sure to show it.
const RECENT: Duration = Duration::from_secs(60);
/// How long a healthy analyzer mentions a restart or a rejected record.
const WARNING_DURATION: Duration = Duration::from_secs(600);
/// How long the container may take to start, the logs may be behind, and statistics may be absent.
const MAX_DELAY: Duration = Duration::from_secs(20);

#[derive(Debug)]
pub struct Health {
    pub healthy: bool,
    pub state: AnalyzerState,
    pub reason: Option<String>,
    /// The content is incomplete although nothing has failed.
    pub is_layer_pending: bool,
}

type Problem = (AnalyzerState, String);

impl Monitor {
    /// The health after [`Monitor::decide`] with the same facts.
    pub fn health(&self, f: &Facts) -> Health {
        let problem = (self.cannot_run(f))
            .or_else(|| self.logs_problem(f))
            .or_else(|| self.not_analyzing(f))
            .or_else(|| content_missing(f, &self.blindness, &Wording::of(self.platform)))
            .or_else(|| self.input_problem(f))
            .or_else(|| {
                let reason = (self.recent_loss(f))
                    .or_else(|| self.hidden_traffic(f))
                    .or_else(|| self.lost_records(f))
                    .or_else(|| skipped_records(f))
                    .or_else(|| self.failed_script(f));
                reason.map(|reason| (Degraded, reason))
            });
        let healthy = problem.is_none();
        let (state, reason) = problem.or_else(|| self.warning(f)).unzip();
        Health {
            healthy,
            is_layer_pending: state == Some(ContentStale)
                && !f.content.is_complete
                && f.content.problem.is_none(),
            state: state.unwrap_or(Running),
            reason: notes::add(reason, &f.content),
        }
    }

    fn cannot_run(&self, f: &Facts) -> Option<Problem> {
        match &f.choice {
            FeedChoice::NeedsPrivileges(reason) => {
                return Some((
                    Starting,
                    format!("waiting for a pod with NET_RAW: it needs a veth feed, because {reason}"),
                ));
            }
            FeedChoice::Impossible(reason) => {
                return Some((
                    Failed,
                    with_installation_advice(
                        self.platform,
                        format!("it cannot use shared memory, because {reason}"),
                        &format!("set analyzers.{}.feed in trawl.yaml to auto", self.analyzer),
                    ),
                ));
            }
            _ => {}
        }
        Some(
            match (&f.process, &f.feed, &f.content.current, &f.content.problem) {
                (Process::Unknown(_), ..) if self.started.is_none() && f.now - self.created < MAX_DELAY => (
                    Starting,
                    format!("waiting for its {}", Wording::of(self.platform).container),
                ),
                (Process::Unknown(problem), ..) | (_, _, None, Some(problem)) => (Failed, problem.clone()),
                (_, FeedState::Closed(problem), ..) => (Failed, format!("it has no feed: {problem}")),
                (_, _, None, None) => (Starting, "fetching and checking its content".into()),
                (_, FeedState::Requested, ..) => (Starting, "waiting for its feed".into()),
                _ => return None,
            },
        )
    }

    /// Comes before the state of the process, which a full volume ends and unread logs hide.
    fn logs_problem(&self, f: &Facts) -> Option<Problem> {
        let is_behind = f.now - f.logs.caught_up_at.unwrap_or(self.created) > MAX_DELAY;
        let reason = if let Some(problem) = &f.logs.problem {
            format!("the sensor cannot read or delete its logs: {problem}")
        } else if is_behind {
            "the sensor is behind with reading the analyzer's logs, and loses records when their volume is full; check the node's disk and CPU".into()
        } else if f.logs.volume_full_at.is_some_and(|at| f.now - at < RECENT) {
            let Wording {
                log_volume,
                enlarge_log_volume,
                ..
            } = Wording::of(self.platform);
            format!(
                "its {log_volume} was full in the last minute, and records were lost; {enlarge_log_volume}"
            )
        } else {
            return None;
        };
        Some((if self.ready.is_some() { Degraded } else { Failed }, reason))
    }

    fn not_analyzing(&self, f: &Facts) -> Option<Problem> {
        let cause = self.last_failure.as_ref().map_or("", |failure| &failure.cause);
        let repeated = format!(
            "failed {} times in a row; the last time it {cause}",
            self.consecutive_failures
        );
        Some(match (self.ready, self.consecutive_failures) {
            (None, 0) => (Starting, "starting".into()),
            (None, 1) => (Failed, format!("restarting: it {cause}")),
            (None, _) => (Failed, repeated),
            _ if is_silent(f.logs.statistics_at.max(self.backlog.worked_at)?, f) => (
                Failed,
                "it has stopped writing statistics; restarting it soon".into(),
            ),
            (_, 2..) => (Degraded, repeated),
            _ => return None,
        })
    }

    /// What the running process has said about an input file. Zeek says it once, and goes on without the file.
    pub fn unreadable_input<'a>(&self, f: &'a Facts) -> Option<&'a str> {
        self.of_newest_process(f.logs.last_unreadable_input.as_ref()?)
    }

    fn of_newest_process<'a>(&self, TimedMessage { at, message }: &'a TimedMessage) -> Option<&'a str> {
        self.is_of_newest_process(*at).then_some(message)
    }

    fn input_problem(&self, f: &Facts) -> Option<Problem> {
        let message = self.unreadable_input(f)?;
        let advice = r#"name a file of the content as @DIR + "/NAME""#;
        Some((
            ContentStale,
            format!("running without an input file; {advice}: {message}"),
        ))
    }

    /// What the running process has said about a log whose writer has ended. Zeek says that only once too.
    pub fn stopped_log<'a>(&self, f: &'a Facts) -> Option<&'a str> {
        self.of_newest_process(f.logs.last_stopped_log.as_ref()?)
    }

    fn lost_records(&self, f: &Facts) -> Option<String> {
        let message = self.stopped_log(f)?;
        Some(format!(
            "{message}; check the paths of the content's logs, and {}",
            Wording::of(self.platform).restart
        ))
    }

    fn failed_script(&self, f: &Facts) -> Option<String> {
        let TimedMessage { at, message } = f.logs.last_error.as_ref()?;
        (self.is_of_newest_process(*at) && f.now - *at < WARNING_DURATION)
            .then(|| format!("a script has failed in the last 10 minutes: {message}"))
    }

    fn is_of_newest_process(&self, read_at: Instant) -> bool {
        self.spawned.is_none_or(|spawned| read_at >= spawned)
    }

    fn hidden_traffic(&self, f: &Facts) -> Option<String> {
        // A cut-off makes a gap in every long connection, and the cut of encrypted bulk in most of them.
        let has_cut_off = f
            .feed_status
            .as_ref()
            .is_some_and(|feed| feed.cut_off.or(feed.encrypted).is_some());
        (self.blindness.memcap(f.now))
            .or_else(|| self.blindness.checksums(f.now))
            .or_else(|| {
                self.blindness
                    .rejections(f.now, &f.logs.last_malformed.as_ref()?.message)
            })
            .or_else(|| self.blindness.gaps(f.now).filter(|_| !has_cut_off))
    }

    fn recent_loss(&self, f: &Facts) -> Option<String> {
        let Wording {
            add_cpu,
            reduce_load,
            feed_filter,
            restart,
            ..
        } = Wording::of(self.platform);
        if self.rings.has_unread_ring(f) {
            return Some(format!(
                "{} rings of its feed have no reader; remove the thread settings from its content",
                f.unread_rings
            ));
        }
        if let Some(loss) = self.losses.recent_loss() {
            let feed = f.feed_status.as_ref().and_then(|feed| feed.problem.as_deref());
            let advice = feed.map_or_else(|| format!("{add_cpu}, or {reduce_load}"), String::from);
            return Some(format!("{loss}; {advice}"));
        }
        if let Some(percent @ 10..) = self.rings.discarded_percent() {
            return Some(format!(
                "a BPF filter in its content discarded {percent} % of its packets in the last minute; use {feed_filter} instead"
            ));
        }
        if let Some(percent @ 10..) = self.losses.uncounted_percent() {
            return Some(format!(
                "its statistics lack {percent} % of the packets that it was sent; remove its BPF filter, or {restart} if a thread hangs"
            ));
        }
        let TimedMessage { message: cause, .. } = self
            .if_suricata(&f.alerts.last_loss)
            .filter(|loss| f.now - loss.at < RECENT)?;
        Some(format!(
            "{} alerts did not reach the worker: {cause}; check trawl-worker and the node's disk",
            f.alerts.lost
        ))
    }

    /// What needs attention although nothing is being lost.
    fn warning(&self, f: &Facts) -> Option<Problem> {
        let Wording {
            home_networks,
            add_cpu,
            site_settings,
            ..
        } = Wording::of(self.platform);
        // First, because a site can accept every other warning, and only one is shown.
        if let Some(miss) = &f.no_home_traffic {
            return Some((Running, miss.reason(home_networks)));
        }
        if let Some(problem) = &f.content.problem {
            return Some((
                ContentStale,
                format!("running with the last good content: {problem}"),
            ));
        }
        if let Some(TimedMessage { message: cause, .. }) = self
            .if_suricata(&f.alerts.failing)
            .filter(|failing| f.now - failing.at > MAX_DELAY)
        {
            return Some((
                Running,
                format!("its alerts wait in the spool: cannot push them to trawl-worker: {cause}"),
            ));
        }
        if self.killed_at.is_some_and(|at| f.now - at < WARNING_DURATION) {
            let cause = self
                .last_failure
                .as_ref()
                .filter(|failure| f.now - failure.at < WARNING_DURATION);
            let cause = cause
                .map(|failure| format!("{}, and ", failure.cause))
                .unwrap_or_default();
            return Some((
                Running,
                format!("restarted in the last 10 minutes: it {cause}{KILLED}"),
            ));
        }
        if let Some(failure) = self
            .last_failure
            .as_ref()
            .filter(|failure| f.now - failure.at < WARNING_DURATION)
        {
            return Some((
                Running,
                format!("restarted in the last 10 minutes: it {}", failure.cause),
            ));
        }
        let reason = if f.logs.statistics_at.is_some_and(|at| is_silent(at, f)) {
            format!(
                "it is behind with the packets of its feed, so its records are late; if this lasts, {add_cpu}"
            )
        } else if f.content.is_checking_site {
            format!("checking and loading new {site_settings}")
        } else if let Some(missed) = self.losses.recently_missed() {
            with_installation_advice(
                self.platform,
                format!(
                    "it missed {missed} packets in the last 10 minutes, because its rings filled up while it started"
                ),
                &format!("raise analyzers.{}.ringMiB in trawl.yaml", self.analyzer),
            )
        } else if let Some(warning) = self.blindness.warning(f.now) {
            warning
        } else if let Some(problem) = recent(f, &f.logs.last_malformed) {
            format!("a record was rejected in the last 10 minutes: {problem}")
        } else {
            format!(
                "it logged a warning in the last 10 minutes: {}",
                recent(f, &f.logs.last_warning)?
            )
        };
        Some((Running, reason))
    }

    /// Only Suricata has alerts.
    fn if_suricata<'a>(&self, problem: &'a Option<TimedMessage>) -> Option<&'a TimedMessage> {
        problem.as_ref().filter(|_| self.analyzer == Analyzer::Suricata)
    }
}

fn skipped_records(f: &Facts) -> Option<String> {
    f.logs.skipped_at.filter(|at| f.now - *at < RECENT)?;
    Some("the sensor skipped protocol records in the last minute, to keep up with the alerts; check the node's CPU, or filter the analyzer's traffic".into())
}

fn is_silent(since: Instant, f: &Facts) -> bool {
    f.logs.silence_since(since) > MAX_DELAY
}

fn recent<'a>(f: &Facts, event: &'a Option<TimedMessage>) -> Option<&'a str> {
    let TimedMessage { at, message } = event.as_ref()?;
    (f.now - *at < WARNING_DURATION).then_some(message)
}

fn content_missing(f: &Facts, blindness: &Blindness, wording: &Wording) -> Option<Problem> {
    let current = f.content.current.as_ref()?;
    let reason = if !f.content.is_complete {
        let present = [
            current.upstream.as_ref().map(|_| "upstream content"),
            current.overlay.as_ref().map(|_| "the overlay"),
            current.site.as_ref().map(|_| wording.site_layer),
        ];
        let layers = match &Vec::from_iter(present.into_iter().flatten())[..] {
            [] => "no content".into(),
            names => format!("only {}", names.join(" and ")),
        };
        match &f.content.problem {
            Some(problem) => format!("running with {layers}: {problem}"),
            None => "a layer of its content is still being fetched or loaded".into(),
        }
    } else if let Some(problem) = f.content.problem.as_ref().filter(|_| f.content.lacks_site) {
        format!("running without the newest {}: {problem}", wording.site_settings)
    } else {
        blindness.missing_rules()?
    };
    Some((ContentStale, reason))
}
