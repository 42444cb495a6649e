//! Reports to the API server when something has changed, and at the heartbeat interval. A failed write is repeated.

use std::hash::{BuildHasher, RandomState};
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;
use trawl_api::{AnalyzerState, AnalyzerStatus, FlowArchive, TargetStatus};
use trawl_coverage::{Area, Kind, Tracker, list_problems, of_report};
use trawl_lifecycle::tap::relay::Report;
use trawl_util::backoff;

use crate::context::Sensor;
use crate::health::Health;
use crate::interface::InterfaceState;
use crate::metrics::SensorMetrics;
use crate::relay::{Relay, Relayed};
use crate::report::Reporter;
use crate::states::States;
use crate::{Timing, search};

const API_TIMEOUT: Duration = Duration::from_secs(10);
const MAX_BACKOFF: Duration = Duration::from_secs(10);
/// Beyond this difference from the API server's clock, the node's clock is wrong. Longer than any request.
const MAX_CLOCK_SKEW: SignedDuration = SignedDuration::from_secs(30);

pub struct Heartbeat {
    reporter: Reporter,
    relay: Relay,
    states: States,
    metrics: SensorMetrics,
    timing: Timing,
    /// The entry of the sensor before this one.
    previous: Option<TargetStatus>,
    /// The entry that the status has now.
    stored: Option<TargetStatus>,
    problems: Tracker,
    started: Instant,
    /// How far the node's clock is ahead, if it is wrong.
    clock_skew: Option<SignedDuration>,
    written_note: Option<Health>,
    written: Option<(Instant, TargetStatus)>,
    /// Writes of the heartbeat that have failed in a row.
    failures: u32,
}

impl Heartbeat {
    pub fn new(sensor: &Sensor, states: States) -> Self {
        let Sensor {
            client,
            spec,
            node,
            pod,
            timing,
            ..
        } = sensor;
        Self {
            reporter: Reporter::new(client.clone(), spec.clone(), node.clone(), pod.clone()),
            relay: Relay::new(&sensor.volumes.worker(), timing),
            metrics: SensorMetrics::new(&sensor.metrics, states.clone()),
            states,
            timing: *timing,
            previous: None,
            stored: None,
            problems: Tracker::default(),
            started: Instant::now(),
            clock_skew: None,
            written_note: None,
            written: None,
            failures: 0,
        }
    }

    /// Sends the previous entry of this node to `resume`, then reports until `stop`, and once more.
    pub async fn run(mut self, resume: oneshot::Sender<Option<TargetStatus>>, stop: &CancellationToken) {
        let reports = async {
            self.previous = loop {
                match request("read the NetworkTap", self.reporter.reported_target()).await {
                    Some(previous) => break previous,
                    None => sleep(self.timing.resume_retry).await,
                }
            };
            if let (Some(outbox), Some(previous)) = (&self.states.outbox, &self.previous) {
                search::resume(outbox, previous, Timestamp::now());
            }
            if let Some(previous) = &self.previous {
                self.problems
                    .update(of_report(previous), previous.heartbeat_time.0);
            }
            self.stored.clone_from(&self.previous);
            let _ = resume.send(self.previous.clone());
            loop {
                self.report().await;
                sleep(pause(self.timing.report_check, self.failures)).await;
            }
        };
        stop.run_until_cancelled(reports).await;
        self.written = None;
        self.relay.stop_retrying();
        self.report().await;
    }

    async fn report(&mut self) {
        let interface = self.states.interface.borrow().clone();
        let is_note_due =
            self.written_note.as_ref() != Some(&interface.health) && interface.health != Health::Starting;
        if is_note_due {
            self.written = None;
        }
        // The heartbeat precedes the note: otherwise the operator would join the return of the interface with the analyzers'
        // health from before its loss.
        if interface.is_resumed {
            let target = self.target(&interface);
            let urgent = self.is_urgent(&target);
            if (urgent || self.is_due(&target)) && self.write(Report { target, urgent }).await.is_none() {
                return;
            }
        }
        if is_note_due {
            let note = self.reporter.note(&interface.health);
            let written = request("write the note for the operator", self.reporter.write_note(&note)).await;
            self.written_note = written.map(|()| interface.health.clone());
        }
    }

    fn archive(&self, interface: &InterfaceState) -> Option<FlowArchive> {
        let was_reported = self
            .stored
            .as_ref()
            .is_some_and(|stored| stored.archive.is_some());
        let mut state = self.states.archiver.state();
        if let Some(previous) = &self.previous
            && let Some(archive) = &previous.archive
        {
            state.resume(
                archive,
                previous.heartbeat_time.0 + self.clock_skew.unwrap_or_default(),
            );
        }
        state.status(interface.archive(), was_reported, Timestamp::now())
    }

    /// Returns `None` when the request has failed.
    async fn write(&mut self, report: Report) -> Option<()> {
        // The interval counts from here, however long the report waits at the worker.
        let began = Instant::now();
        let relayed = match self.reporter.is_relayed() {
            true => self.relay.send(&report).await,
            false => Relayed::Failed,
        };
        let written = match relayed {
            Relayed::Stored(at) => Some(at),
            Relayed::Retry => return None,
            Relayed::Overloaded => None,
            Relayed::Failed => request("write the heartbeat", self.reporter.heartbeat(&report.target)).await,
        };
        self.metrics.count_heartbeat(written.is_some());
        self.failures = written.map_or(self.failures.saturating_add(1), |_| 0);
        let server_time = written?;
        self.stored = Some(report.target.clone());
        let skew = server_time.map(|time| Timestamp::now().duration_since(time));
        let skew = skew.filter(|skew| skew.abs() > MAX_CLOCK_SKEW);
        let step = skew.unwrap_or_default() - self.clock_skew.unwrap_or_default();
        // A heartbeat with a wrong time is replaced at once.
        self.written = (step.abs() <= MAX_CLOCK_SKEW).then_some((began, report.target));
        self.clock_skew = skew;
        Some(())
    }

    /// Its heartbeat is in the time of the API server, so that a wrong clock neither stops captures nor hides silence.
    fn target(&mut self, interface: &InterfaceState) -> TargetStatus {
        let now = Timestamp::now() - self.clock_skew.unwrap_or_default();
        let mut target = self.reporter.target(interface, now);
        target.rejected_records = self
            .previous
            .as_ref()
            .map_or(0, |previous| previous.rejected_records);
        target.archive = self.archive(interface);
        let outbox = self.states.outbox.as_ref();
        target.search = outbox.and_then(|outbox| search::status(&outbox.state()));
        for report in &self.states.analyzers {
            let report = report.borrow();
            target.rejected_records = target
                .rejected_records
                .saturating_add_unsigned(report.records.malformed);
            let mut status = report.status.clone();
            if let Some(skew) = self.clock_skew.filter(|_| status.healthy) {
                let direction = if skew.is_positive() { "ahead of" } else { "behind" };
                let minutes = (skew.as_secs_f64().abs() / 60.0).round();
                let reason = format!(
                    "its records have wrong times: the node's clock is {minutes} min {direction} the API server's; check NTP"
                );
                (status.healthy, status.state, status.reason) =
                    (false, Some(AnalyzerState::Degraded), Some(reason));
            }
            target.analyzers.push(status);
        }
        let mut problems = interface.problems.clone();
        problems.extend(self.states.pods.problem(Timestamp::now()));
        list_problems(&mut target, problems, &self.states.accepted, &mut self.problems);
        target
    }

    /// Whether the health has changed, or nothing is written yet.
    fn is_urgent(&self, target: &TargetStatus) -> bool {
        let Some((_, written)) = &self.written else {
            let is_starting = target
                .analyzers
                .iter()
                .any(|a| a.state == Some(AnalyzerState::Starting));
            return !is_starting
                || self.previous.is_some()
                || self.started.elapsed() >= self.timing.start_grace;
        };
        let significant_fields = |a: &AnalyzerStatus| {
            (
                a.healthy,
                a.state,
                a.feed,
                a.rules_loaded,
                a.mutes_digest.clone(),
                a.unknown_rules.clone(),
                a.new_rule_hunt.clone(),
                a.packets > Some(0),
                a.last_record_time.is_some(),
                a.custom_content_digest.is_some(),
            )
        };
        let pairs = || written.analyzers.iter().zip(&target.analyzers);
        let problems = |t: &TargetStatus| Vec::from_iter(t.interfaces.iter().map(|one| one.problem.clone()));
        problems(written) != problems(target)
            || link_problems(written).ne(link_problems(target))
            || written.archive.is_some() != target.archive.is_some()
            || (written.packets_observed > 0) != (target.packets_observed > 0)
            || pairs().any(|(old, new)| significant_fields(old) != significant_fields(new))
    }

    /// Whether a routine report is due.
    fn is_due(&self, target: &TargetStatus) -> bool {
        let delivery = |target: &TargetStatus| {
            let search = target.search.as_ref()?;
            Some((search.problem.is_some(), search.lost_observations > 0))
        };
        let archive = |target: &TargetStatus| {
            let archive = target.archive.as_ref()?;
            Some((
                archive.cause(),
                archive.events.map(|events| events > 0),
                archive.losses.is_empty(),
            ))
        };
        self.written.as_ref().is_some_and(|(at, written)| {
            let mut pairs = written.analyzers.iter().zip(&target.analyzers);
            at.elapsed() >= self.timing.heartbeat_interval
                || at.elapsed() >= self.timing.reason_interval
                    && (delivery(written) != delivery(target)
                        || archive(written) != archive(target)
                        || pairs.any(|(old, new)| old.reason != new.reason))
        })
    }
}

fn link_problems(report: &TargetStatus) -> impl Iterator<Item = Kind> {
    let kinds = report
        .problems
        .iter()
        .flatten()
        .map(|problem| Kind::from_wire(&problem.kind));
    kinds.filter(|kind| kind.area() == Area::Link)
}

/// Grows with each failure, and has jitter: sensors that all retry at once keep an overloaded API server overloaded.
fn pause(interval: Duration, failures: u32) -> Duration {
    if failures == 0 {
        return interval;
    }
    let percent = 50 + RandomState::new().hash_one(()) % 50;
    let delay = backoff(interval, MAX_BACKOFF).nth(failures as usize);
    delay.unwrap_or(MAX_BACKOFF) * percent as u32 / 100
}

async fn request<T>(what: &str, request: impl Future<Output = kube::Result<T>>) -> Option<T> {
    match timeout(API_TIMEOUT, request).await {
        Ok(Ok(answer)) => return Some(answer),
        Ok(Err(error)) => tracing::warn!(%error, "cannot {what}; retrying"),
        Err(_) => tracing::warn!("cannot {what}: timed out; retrying"),
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failing_api_server_gets_few_attempts_but_never_none() {
        let pauses = (1..100).map(|failures| pause(Timing::default().report_check, failures));
        let mut elapsed = Duration::ZERO;
        let within_a_minute = pauses.take_while(|pause| {
            elapsed += *pause;
            elapsed < Duration::from_secs(60)
        });
        let attempts = within_a_minute.count();
        assert!((6..=16).contains(&attempts), "{attempts}");
    }
}
