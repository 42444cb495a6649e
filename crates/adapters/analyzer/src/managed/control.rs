//! Gathers the facts about an analyzer, and applies what the [`Monitor`] decides.

use std::io;
use std::time::Instant;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;
use trawl_api::counter;
use trawl_api::{AnalyzerStatus, FeedKind, clean, sanitize};
use trawl_config::pods::Analyzer;
use trawl_content::{Applied, CURRENT};
use trawl_supervisor::{ProcessState, ProcessStatus};

use super::content::ContentState;
use super::context::Context;
use super::feed::{self, FeedState, Feeder};
use super::feed_choice::{FeedChoice, ReportedFeed};
use super::input_names::InputNames;
use super::monitor::{Action, Facts, KILLED, Monitor, Process, exit};
use super::program::Program;
use super::state::state_directory;
use super::suricata::eviction::Eviction;
use super::suricata::socket;
use super::{AnalyzerReport, LoadedContent, suricata};
use crate::home_networks::{self, Miss, Samples};
use crate::logs::{LogState, Sign};
use crate::note::Note;

/// Longest `reason` in the status.
const MAX_REASON_BYTES: usize = 256;

pub struct Control<'a> {
    context: &'a Context,
    program: Program,
    content: watch::Receiver<ContentState>,
    logs: watch::Receiver<LogState>,
    monitor: Monitor,
    input_names: InputNames,
    unreadable_input: Note,
    stopped_log: Note,
    no_home_traffic: watch::Sender<Option<Miss>>,
    /// The content that the analyzer is known to run with.
    loaded: Option<Applied>,
    eviction: Eviction,
    /// Whether Suricata lacks the memory to reload its changed rules.
    needs_restart: bool,
    /// Whether the running Suricata has reloaded its rules, and so takes more memory.
    has_reloaded: bool,
    /// A command that Suricata is working on. A reload returns its content.
    command: Option<AbortOnDropHandle<io::Result<Option<Applied>>>>,
}

impl<'a> Control<'a> {
    pub fn new(
        context: &'a Context,
        program: Program,
        content: watch::Receiver<ContentState>,
        logs: watch::Receiver<LogState>,
    ) -> Self {
        let monitor = Monitor::new(
            program.spec.name,
            program.spec.threads,
            program.platform,
            context.timing,
            Instant::now(),
        );
        let state = state_directory(&context.spec, &context.volumes);
        let note = |name| Note::open(state.join(format!("{}-{name}.txt", program.spec.name)));
        Self {
            input_names: InputNames::default(),
            unreadable_input: note("unreadable-input"),
            stopped_log: note("stopped-log"),
            eviction: Eviction::Watching {
                since: Instant::now(),
            },
            context,
            program,
            content,
            logs,
            monitor,
            no_home_traffic: watch::Sender::default(),
            loaded: None,
            needs_restart: false,
            has_reloaded: false,
            command: None,
        }
    }

    /// Runs until `stop`, then terminates the analyzer.
    pub async fn run(mut self, report: &watch::Sender<AnalyzerReport>, stop: &CancellationToken) {
        let (feed, tap) = (Feeder::new(self.context, &self.program.spec), &self.context.link);
        let (no_home_traffic, content) = (self.no_home_traffic.clone(), self.content.clone());
        let home_task = watch_home_networks(self.context, content, &no_home_traffic);
        // It stays open until the analyzer has exited.
        let feed_task = feed.run(tap.clone());
        tokio::pin!(feed_task);
        let is_suricata = self.program.spec.name == Analyzer::Suricata;
        let supervise = async {
            loop {
                let facts = self.gather(&feed).await;
                let kind = facts.choice.usable();
                feed.kind
                    .send_if_modified(|old| std::mem::replace(old, kind) != kind);
                let action = self.monitor.decide(&facts);
                self.unreadable_input.save(self.monitor.unreadable_input(&facts));
                self.stopped_log.save(self.monitor.stopped_log(&facts));
                report.send_modify(|report| self.update(report, &facts));
                self.apply(action, &facts).await;
                tokio::time::sleep(self.context.timing.analyzer_check).await;
            }
        };
        tokio::select! {
            () = &mut feed_task => {}
            () = home_task, if is_suricata => {}
            _ = stop.run_until_cancelled(supervise) => {}
        }
        report.send_modify(|report| report.fail("its pod is terminating".into()));
        if self.terminate().await {
            report.send_modify(|report| report.fail(format!("its pod is terminating, and it {KILLED}")));
        }
    }

    /// Returns whether it had to be killed. The next status shows whether it has exited.
    async fn terminate(&mut self) -> bool {
        // Fails when the supervisor has exited, which it does after the analyzer.
        let was_killed = self.program.supervisor.terminate().await.unwrap_or(false);
        if was_killed {
            tracing::warn!(analyzer = %self.program.spec.name, "the analyzer {KILLED}");
            self.monitor.record_kill(Instant::now());
        }
        was_killed
    }

    async fn gather(&mut self, feeder: &Feeder<'_>) -> Facts {
        let status = self.program.supervisor.status().await;
        let (mut content, feed) = (self.content.borrow().clone(), feeder.state.borrow().clone());
        let tap = self.context.link.borrow();
        let choice = FeedChoice::new(&self.program.spec, &content, tap.polled_at.is_some());
        // Until the feeder has seen a new choice, its state is that of the other kind.
        let feed = if *feeder.kind.borrow() == choice.usable() {
            feed
        } else {
            FeedState::Requested
        };
        let site = |content: &Applied| content.site.clone();
        content.is_checking_site |= self.loaded.as_ref().map(site) != content.current.as_ref().map(site);
        // A layer that was missing counts only when the analyzer has loaded it.
        let layers = |content: &Applied| (content.upstream.is_some(), content.overlay.is_some());
        content.is_complete &= self.loaded.as_ref().map(layers) == content.current.as_ref().map(layers);
        let files = self.context.volumes.config(self.program.spec.name).join(CURRENT);
        let process = match status {
            Err(error) => Process::Unknown(error.to_string()),
            Ok(None) => Process::Absent,
            Ok(Some(ProcessStatus {
                state: ProcessState::Running,
                label,
                ..
            })) => Process::Running {
                is_current: !self.needs_restart && label == process_label(&content, &choice, &feed),
            },
            Ok(Some(ProcessStatus {
                state: ProcessState::Stopped,
                ..
            })) => Process::Failed("was stopped by a signal".into()),
            Ok(Some(ProcessStatus {
                state: ProcessState::Exited(exit),
                output,
                ..
            })) => Process::Failed(exit::cause(exit, &output, |file| files.join(file).is_file())),
        };
        let mut feeds = tap.attachment.iter().flat_map(|own| &own.feeds);
        let mut logs = self.logs.borrow().clone();
        logs.last_unreadable_input =
            (self.input_names.report(&logs, &files)).or_else(|| self.unreadable_input.report());
        logs.last_stopped_log = logs.last_stopped_log.or_else(|| self.stopped_log.report());
        Facts {
            now: Instant::now(),
            process,
            content,
            choice,
            feed,
            unread_rings: feeder.unread_rings(),
            no_home_traffic: self.no_home_traffic.borrow().clone(),
            polled_at: tap.polled_at,
            feed_status: feeds
                .find(|feed| feed.interface == feed::name(&self.program.spec))
                .cloned(),
            tap_packets: tap.attachment.as_ref().map(|own| own.counters.packets),
            logs,
            alerts: self.context.alerts.borrow().clone(),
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
                self.terminate().await;
            }
            Action::Start => {
                self.eviction = Eviction::Watching { since: facts.now };
                self.needs_restart = false;
                self.program.known_version.clone_from(&facts.content.version);
                self.has_reloaded = false;
                (self.command, self.loaded) = (None, facts.content.current.clone());
                let kind = facts.choice.usable().unwrap_or(FeedKind::SharedMemory);
                let label = process_label(&facts.content, &facts.choice, &facts.feed);
                if let Err(error) = self.program.start(kind, label).await {
                    self.monitor
                        .record_failure(format!("could not be started: {error}"), facts.now);
                }
            }
            Action::Maintain => self.maintain(facts).await,
        }
    }

    /// Tells Suricata to make room for new connections, to reload changed rules, and to reopen a renamed log.
    async fn maintain(&mut self, facts: &Facts) {
        if let Some(command) = self.command.take_if(|command| command.is_finished()) {
            match command.await.unwrap_or_else(|panic| Err(panic.into())) {
                Ok(None) => {}
                Ok(Some(content)) => (self.has_reloaded, self.loaded) = (true, Some(content)),
                Err(error) => {
                    self.monitor.record_failure(
                        format!("did not answer on its command socket: {error}"),
                        facts.now,
                    );
                    self.terminate().await;
                    return;
                }
            }
        }
        let current = &facts.content.current;
        let is_loaded =
            self.loaded.as_ref().map(|c| &c.fingerprint) == current.as_ref().map(|c| &c.fingerprint);
        if is_loaded || self.program.spec.name == Analyzer::Zeek {
            // The same files can have been fetched again. Zeek runs with no others, also when an earlier sensor started it.
            self.loaded.clone_from(current);
        }
        if self.program.spec.name == Analyzer::Zeek || self.command.is_some() {
            return;
        }
        let latest = &facts.logs.statistics.latest;
        let rules = latest.rules_loaded.unwrap_or(0);
        if (!is_loaded || self.has_reloaded)
            && !suricata::memory::can_reload(self.program.spec.memory_bytes, rules)
        {
            tracing::info!(
                rules,
                "restarting Suricata for new rules; with a higher memory limit it reloads them"
            );
            self.needs_restart = true;
            return;
        }
        // A reload takes minutes, and must not begin with a lowered cap.
        let cap = match is_loaded {
            true => self
                .eviction
                .decide(facts.now, &latest.blindness, facts.logs.statistics_at),
            false => self.eviction.end(facts.now),
        };
        let (name, reloaded) = match (cap, is_loaded) {
            (Some(cap), _) => {
                let logs = self.program.logs.clone();
                return self.send(async move { socket::set_flow_cap(&logs, cap).await.map(|()| None) });
            }
            (None, false) => ("reload-rules", current.clone()),
            (None, true) if facts.logs.needs_reopen => ("reopen-log-files", None),
            (None, true) => return,
        };
        let logs = self.program.logs.clone();
        self.send(async move { socket::command(&logs, name).await.map(|()| reloaded) });
    }

    fn send(&mut self, command: impl Future<Output = io::Result<Option<Applied>>> + Send + 'static) {
        self.command = Some(AbortOnDropHandle::new(tokio::spawn(command)));
    }

    fn update(&self, report: &mut AnalyzerReport, facts: &Facts) {
        let health = self.monitor.health(facts);
        report.is_layer_pending = health.is_layer_pending;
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
        let ReportedFeed {
            kind: feed,
            reason: feed_reason,
        } = facts.choice.reported();
        let rings = facts.feed_status.as_ref().and_then(|feed| feed.rings);
        let (packets, kernel_drops) = match facts.choice {
            FeedChoice::SharedMemory => (losses.read(), losses.read().map(|_| 0)),
            _ => (
                statistics
                    .packets
                    .map(|all| all.saturating_sub(statistics.drops.unwrap_or(0))),
                statistics.drops,
            ),
        };
        let age_ms =
            |stamp_ns: u64| (Timestamp::now().as_millisecond() - (stamp_ns / 1_000_000) as i64).max(0);
        let since_poll_ms = facts
            .polled_at
            .map_or(0, |at| (facts.now - at).as_millis() as i64);
        report.status = AnalyzerStatus {
            name: report.status.name,
            healthy: health.healthy,
            state: Some(health.state),
            reason,
            version: facts.content.version.clone(),
            last_record_time: facts.logs.last_record.map(Time),
            upstream_fetched_at: upstream.map(|layer| Time(layer.fetched_at)),
            custom_content_digest: overlay.and_then(|layer| Some(layer.source.rsplit_once('@')?.1.into())),
            packets: packets.map(counter),
            kernel_drops: kernel_drops.map(counter),
            feed_drops: losses.feed_drops().map(counter),
            packets_missed: losses.missed().map(counter),
            rules_loaded: statistics.latest.rules_loaded.map(counter),
            new_rule_hunt: report.status.new_rule_hunt.take(),
            mutes_digest: facts.logs.mutes.digest(),
            unknown_rules: (facts.content.rule_ids.as_ref())
                .map(|ids| ids.unknown(facts.logs.mutes.rule_ids()))
                .unwrap_or_default(),
            feed,
            feed_reason: feed_reason.map(|reason| clean(reason, MAX_REASON_BYTES)),
            threads: feed.map(|kind| self.program.threads(kind).into()),
            feed_lag_milliseconds: rings.map(|rings| {
                rings
                    .oldest_unread_ns
                    .map_or(0, |stamp| (age_ms(stamp) - since_poll_ms).max(0))
            }),
            packets_filtered: losses.filtered().map(counter),
            packets_cut_off: losses.cut_off().map(counter),
            packets_cut_encrypted: losses.encrypted().map(counter),
            packets_wrong_checksum: losses.wrong_checksums().map(counter),
            memcap_drops: statistics.memcap_drops(None).map(counter),
            reassembly_gaps: statistics.sign(Sign::Gap).map(counter),
        };
        let loaded = self
            .loaded
            .clone()
            .filter(|loaded| facts.content.current.as_ref() == Some(loaded));
        report.loaded = loaded.map(|layers| LoadedContent {
            layers,
            is_complete: facts.content.is_complete,
        });
        report.statistics = statistics;
        report.last_alert = facts.logs.last_alert;
        report.records = facts.logs.records;
        report.restarts = self.monitor.restarts();
        report.log_volume_usage = facts.logs.volume_usage;
    }
}

/// Never returns.
async fn watch_home_networks(
    context: &Context,
    content: watch::Receiver<ContentState>,
    miss: &watch::Sender<Option<Miss>>,
) {
    let mut samples = Samples::default();
    loop {
        tokio::time::sleep(home_networks::INTERVAL).await;
        let packets = {
            let link = context.link.borrow();
            link.polled_at.map(|_| link.packets)
        };
        if let Some(packets) = packets {
            samples.take(&context.captured, &context.tap, packets).await;
        }
        let home = content.borrow().home_networks.clone();
        miss.send_replace(home.and_then(|home| samples.miss(&home)));
    }
}

/// Names all that an analyzer cannot change while it runs. The library finds new rings, but Zeek never finds a new veth.
/// Suricata 7.0 and 8.0 do, and count its packets, but go on at their position in the old ring, and so inspect them late or
/// never.
fn process_label(content: &ContentState, choice: &FeedChoice, feed: &FeedState) -> String {
    match choice {
        FeedChoice::SharedMemory => format!("{} rings", content.startup_files),
        _ => format!("{} {feed:?}", content.startup_files),
    }
}
