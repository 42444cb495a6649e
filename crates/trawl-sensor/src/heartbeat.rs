//! Reports to the API server when something has changed, and at the heartbeat interval. A failed write is repeated.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;
use trawl_api::{AnalyzerState, AnalyzerStatus, TargetStatus};

use crate::Timing;
use crate::health::Health;
use crate::interface::InterfaceState;
use crate::metrics::SensorMetrics;
use crate::report::Reporter;
use crate::sensor::States;

const API_TIMEOUT: Duration = Duration::from_secs(10);
/// Beyond this difference from the API server's clock, the node's clock is wrong. Longer than any request.
const MAX_CLOCK_SKEW: SignedDuration = SignedDuration::from_secs(30);

pub struct Heartbeat {
    reporter: Reporter,
    states: States,
    metrics: SensorMetrics,
    timing: Timing,
    /// The entry of the sensor before this one.
    previous: Option<TargetStatus>,
    started: Instant,
    /// How far the node's clock is ahead, if it is wrong.
    clock_skew: Option<SignedDuration>,
    written_note: Option<Health>,
    written: Option<(Instant, TargetStatus)>,
}

impl Heartbeat {
    pub fn new(reporter: Reporter, states: States, metrics: SensorMetrics, timing: Timing) -> Self {
        Self {
            reporter,
            states,
            metrics,
            timing,
            previous: None,
            started: Instant::now(),
            clock_skew: None,
            written_note: None,
            written: None,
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
            let _ = resume.send(self.previous.clone());
            loop {
                self.report().await;
                sleep(self.timing.report_check).await;
            }
        };
        stop.run_until_cancelled(reports).await;
        self.written = None;
        self.report().await;
    }

    async fn report(&mut self) {
        let interface = self.states.interface.borrow().clone();
        let is_note_due =
            self.written_note.as_ref() != Some(&interface.health) && interface.health != Health::Starting;
        if is_note_due {
            self.written = None;
        }
        // A heartbeat means that frames can arrive, so there is none without an interface. It precedes the note: otherwise the
        // operator would join the return of the interface with the analyzers' health from before its loss.
        if matches!(interface.health, Health::Attached { .. }) && interface.is_resumed {
            let target = self.target(&interface);
            if self.is_due(&target) && self.write(target).await.is_none() {
                return;
            }
        }
        if is_note_due {
            let note = self.reporter.note(&interface.health);
            let written = request("write the note for the operator", self.reporter.write_note(&note)).await;
            self.written_note = written.map(|()| interface.health);
        }
    }

    /// Returns `None` when the request has failed.
    async fn write(&mut self, target: TargetStatus) -> Option<()> {
        let written = request("write the heartbeat", self.reporter.heartbeat(&target)).await;
        self.metrics.count_heartbeat(written.is_some());
        let server_time = written?;
        let skew = server_time.map(|time| Timestamp::now().duration_since(time));
        let skew = skew.filter(|skew| skew.abs() > MAX_CLOCK_SKEW);
        let step = skew.unwrap_or_default() - self.clock_skew.unwrap_or_default();
        // A heartbeat with a wrong time is replaced at once.
        self.written = (step.abs() <= MAX_CLOCK_SKEW).then(|| (Instant::now(), target));
        self.clock_skew = skew;
        Some(())
    }

    /// Its heartbeat is in the time of the API server, so that a wrong clock neither stops captures nor hides silence.
    fn target(&self, interface: &InterfaceState) -> TargetStatus {
        let now = Timestamp::now() - self.clock_skew.unwrap_or_default();
        let mut target = self.reporter.target(interface, now);
        target.rejected_records = self
            .previous
            .as_ref()
            .map_or(0, |previous| previous.rejected_records);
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
        target
    }

    fn is_due(&self, target: &TargetStatus) -> bool {
        let Some((at, written)) = &self.written else {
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
                a.packets > Some(0),
                a.last_record_time.is_some(),
                a.custom_content_digest.is_some(),
            )
        };
        let pairs = || written.analyzers.iter().zip(&target.analyzers);
        let problems = |t: &TargetStatus| Vec::from_iter(t.interfaces.iter().map(|one| one.problem.clone()));
        at.elapsed() >= self.timing.heartbeat_interval
            || problems(written) != problems(target)
            || (written.packets_observed > 0) != (target.packets_observed > 0)
            || pairs().any(|(old, new)| significant_fields(old) != significant_fields(new))
            || at.elapsed() >= self.timing.reason_interval
                && pairs().any(|(old, new)| old.reason != new.reason)
    }
}

async fn request<T>(what: &str, request: impl Future<Output = kube::Result<T>>) -> Option<T> {
    match timeout(API_TIMEOUT, request).await {
        Ok(Ok(answer)) => return Some(answer),
        Ok(Err(error)) => tracing::warn!(%error, "cannot {what}; retrying"),
        Err(_) => tracing::warn!("cannot {what}: timed out; retrying"),
    }
    None
}
