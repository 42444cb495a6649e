//! Gathers the facts about an analyzer, and applies what the [`Monitor`] decides.

use std::io;
use std::time::Instant;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;
use trawl_api::{AnalyzerStatus, clean, sanitize};
use trawl_config::pods::Analyzer;
use trawl_content::Applied;
use trawl_supervisor::{ProcessState, ProcessStatus};

use super::content::ContentState;
use super::feed::{self, FeedState};
use super::monitor::{Action, Facts, Monitor, Process};
use super::program::Program;
use super::{AnalyzerReport, suricata};
use crate::logs::LogState;
use crate::report::counter;
use crate::sensor::{Sensor, States};

/// Longest `reason` in the status.
const MAX_REASON_BYTES: usize = 256;

pub struct Control<'a> {
    sensor: &'a Sensor,
    program: Program,
    states: &'a States,
    content: watch::Receiver<ContentState>,
    logs: watch::Receiver<LogState>,
    monitor: Monitor,
    /// The content that the analyzer is known to run with.
    loaded: Option<Applied>,
    /// A command that Suricata is working on. A reload returns its content.
    command: Option<AbortOnDropHandle<io::Result<Option<Applied>>>>,
}

impl<'a> Control<'a> {
    pub fn new(
        sensor: &'a Sensor,
        program: Program,
        states: &'a States,
        content: watch::Receiver<ContentState>,
        logs: watch::Receiver<LogState>,
    ) -> Self {
        let monitor = Monitor::new(
            program.spec.name,
            program.spec.threads,
            sensor.timing,
            Instant::now(),
        );
        Self {
            sensor,
            program,
            states,
            content,
            logs,
            monitor,
            loaded: None,
            command: None,
        }
    }

    /// Runs until `stop`, then terminates the analyzer.
    pub async fn run(mut self, report: &watch::Sender<AnalyzerReport>, stop: &CancellationToken) {
        let (feed, interface) = (watch::Sender::default(), self.program.interface());
        let feed_task =
            feed::request_with_retry(self.sensor, &interface, self.states.interface.clone(), &feed);
        tokio::pin!(feed_task);
        let supervise = async {
            loop {
                let facts = self.gather(&feed).await;
                let action = self.monitor.decide(&facts);
                report.send_modify(|report| self.update(report, &facts));
                self.apply(action, &facts).await;
                tokio::time::sleep(self.sensor.timing.analyzer_check).await;
            }
        };
        tokio::select! {
            () = &mut feed_task => {}
            _ = stop.run_until_cancelled(supervise) => {}
        }
        report.send_modify(|report| report.fail("its pod is terminating".into()));
        // Fails when the supervisor has exited, which it does after the analyzer.
        let _ = self.program.supervisor.terminate().await;
    }

    async fn gather(&self, feed: &watch::Sender<FeedState>) -> Facts {
        let status = self.program.supervisor.status().await;
        let (mut content, feed) = (self.content.borrow().clone(), feed.borrow().clone());
        // A layer that was missing counts only when the analyzer has loaded it.
        let layers = |content: &Applied| (content.upstream.is_some(), content.overlay.is_some());
        content.is_complete &= self.loaded.as_ref().map(layers) == content.current.as_ref().map(layers);
        let process = match status {
            Err(error) => Process::Unknown(error.to_string()),
            Ok(None) => Process::Absent,
            Ok(Some(ProcessStatus {
                state: ProcessState::Running,
                label,
                ..
            })) => Process::Running {
                is_current: label == process_label(&content, &feed),
            },
            Ok(Some(ProcessStatus {
                state: ProcessState::Stopped,
                ..
            })) => Process::Failed("was stopped by a signal".into()),
            Ok(Some(exited)) => Process::Failed(self.program.describe_exit(&exited)),
        };
        let tap = self.states.interface.borrow();
        let mut feeds = tap.attachment.iter().flat_map(|own| &own.feeds);
        Facts {
            now: Instant::now(),
            process,
            content,
            feed,
            feed_status: feeds
                .find(|feed| feed.interface == self.program.interface())
                .cloned(),
            tap_packets: tap.attachment.as_ref().map(|own| own.counters.packets),
            logs: self.logs.borrow().clone(),
            alerts: self.states.alerts.borrow().clone(),
        }
    }

    async fn apply(&mut self, action: Action, facts: &Facts) {
        if !facts.logs.to_remove.is_empty() {
            // Tried again for as long as the reader finds them.
            let _ = self.program.supervisor.remove(facts.logs.to_remove.clone()).await;
        }
        match action {
            Action::Wait => {}
            Action::Terminate => {
                self.command = None;
                // The next status shows whether it worked.
                let _ = self.program.supervisor.terminate().await;
            }
            Action::Start => {
                (self.command, self.loaded) = (None, facts.content.current.clone());
                if let Err(error) = self
                    .program
                    .start(process_label(&facts.content, &facts.feed))
                    .await
                {
                    self.monitor
                        .record_failure(format!("could not be started: {error}"), facts.now);
                }
            }
            Action::Maintain => self.maintain(facts).await,
        }
    }

    /// Has Suricata reload changed rules and reopen a renamed log.
    async fn maintain(&mut self, facts: &Facts) {
        if let Some(command) = self.command.take_if(|command| command.is_finished()) {
            match command.await.unwrap_or_else(|panic| Err(panic.into())) {
                Ok(reloaded) => self.loaded = reloaded.or(self.loaded.take()),
                Err(error) => {
                    self.monitor.record_failure(
                        format!("did not answer on its command socket: {error}"),
                        facts.now,
                    );
                    let _ = self.program.supervisor.terminate().await;
                    return;
                }
            }
        }
        let current = &facts.content.current;
        let is_loaded =
            self.loaded.as_ref().map(|c| &c.fingerprint) == current.as_ref().map(|c| &c.fingerprint);
        if is_loaded {
            // The same files can have been fetched again.
            self.loaded.clone_from(current);
        }
        if self.program.spec.name == Analyzer::Suricata
            && self.command.is_none()
            && (!is_loaded || facts.logs.needs_reopen)
        {
            let (name, reloaded) = if is_loaded {
                ("reopen-log-files", None)
            } else {
                ("reload-rules", current.clone())
            };
            let logs = self.program.logs.clone();
            let command = async move { suricata::command(&logs, name).await.map(|()| reloaded) };
            self.command = Some(AbortOnDropHandle::new(tokio::spawn(command)));
        }
    }

    fn update(&self, report: &mut AnalyzerReport, facts: &Facts) {
        let health = self.monitor.health(facts);
        let reason = health
            .reason
            .map(|reason| clean(&sanitize(&clean(&reason, 2048)), MAX_REASON_BYTES));
        if report.status.state != Some(health.state) {
            tracing::info!(analyzer = %self.program.spec.name, state = %health.state, reason, "the state of an analyzer changed");
        }
        let Applied {
            upstream, overlay, ..
        } = self.loaded.clone().unwrap_or_default();
        let (statistics, losses) = (facts.logs.statistics, self.monitor.losses());
        report.status = AnalyzerStatus {
            name: report.status.name,
            healthy: health.healthy,
            state: Some(health.state),
            reason,
            version: facts.content.version.clone(),
            last_record_time: facts.logs.last_record.map(Time),
            upstream_fetched_at: upstream.map(|layer| Time(layer.fetched_at)),
            custom_content_digest: overlay.and_then(|layer| Some(layer.source.rsplit_once('@')?.1.into())),
            packets: statistics
                .packets
                .map(|all| counter(all.saturating_sub(statistics.drops.unwrap_or(0)))),
            kernel_drops: statistics.drops.map(counter),
            feed_drops: losses.feed_drops().map(counter),
            packets_missed: losses.missed().map(counter),
            rules_loaded: statistics.latest.rules_loaded.map(counter),
        };
        report.records = facts.logs.records;
        report.restarts = self.monitor.restarts();
        report.log_volume_usage = facts.logs.volume_usage;
    }
}

/// Names all that an analyzer cannot change while it runs. Zeek never finds a new feed. Suricata 7.0 and 8.0 do, and count its
/// packets, but go on at their position in the old ring, and so inspect them late or never.
fn process_label(content: &ContentState, feed: &FeedState) -> String {
    format!("{} {feed:?}", content.startup_files)
}
