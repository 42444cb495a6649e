//! Gathers the facts about Suricata: its records, its statistics, its home networks, and whether it has its log open.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use jiff::Timestamp;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::task::{JoinError, spawn_blocking};
use trawl_analyzer::external::{ExternalFacts, ExternalMonitor};
use trawl_analyzer::home_networks::{self, Samples};
use trawl_analyzer::logs::LogState;
use trawl_analyzer::settings::DEFAULT_HOME_NETWORKS;
use trawl_api::{AnalyzerName, AnalyzerStatus};
use trawl_control::{Client, TapIdentity};
use trawl_coverage::{DEFAULT_MAX_SILENCE, Kind, Problem, of_analyzer};

use crate::Args;
use crate::captured::TapFacts;
use crate::eve_log::{Activity, LogPattern};
use crate::health::{Part, Reports};
use crate::open_files::WriterSearch;
use crate::suricata_settings::SuricataCommand;

/// A check may have to look at every process.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// Its files can change while its command stays the same.
const SETTINGS_INTERVAL: Duration = Duration::from_secs(60);
/// Suricata writes statistics when it stops, so the end of its log has some.
const TAIL_BYTES: u64 = 1 << 20;

/// Cheap to clone.
#[derive(Clone)]
pub struct SuricataMonitor(Arc<Mutex<State>>);

struct State {
    monitor: ExternalMonitor,
    last_record: Option<Timestamp>,
    last_alert: Option<Timestamp>,
    log: watch::Sender<LogState>,
    /// Lasts until a sign of life, because a Suricata that never logs looks like one without statistics.
    earlier_outage: Option<Problem>,
}

impl SuricataMonitor {
    /// Takes the last problems of an earlier process.
    pub fn new(args: &Args, earlier: Vec<Problem>) -> Self {
        let is_outage = |problem: &Problem| {
            problem.kind == Kind::AnalyzerDown && problem.is_of_analyzer(AnalyzerName::Suricata)
        };
        Self(Arc::new(Mutex::new(State {
            monitor: ExternalMonitor::new(Instant::now(), args.max_silence.unwrap_or(DEFAULT_MAX_SILENCE)),
            last_record: None,
            last_alert: None,
            log: watch::Sender::default(),
            earlier_outage: earlier.into_iter().find(is_outage),
        })))
    }

    pub fn add(&self, activity: Activity, now: Instant) {
        let State {
            monitor,
            last_record,
            earlier_outage,
            ..
        } = &mut *self.0.lock();
        if activity.has_record {
            (*earlier_outage, *last_record) = (None, Some(Timestamp::now()));
            monitor.add_record(now);
        }
        if let Some(statistics) = &activity.statistics {
            monitor.add_statistics(statistics, now);
        }
    }

    pub fn set_log_state(&self, state: LogState) {
        self.0.lock().log.send_replace(state);
    }

    pub fn log_state(&self) -> watch::Receiver<LogState> {
        self.0.lock().log.subscribe()
    }

    /// Notes an alert on the IP traffic of the tap.
    pub fn add_alert(&self, time: Timestamp) {
        self.0.lock().last_alert = Some(time);
    }

    pub fn last_alert(&self) -> Option<Timestamp> {
        self.0.lock().last_alert
    }

    /// Compares the traffic with `HOME_NET`, until it is dropped. `command` says how Suricata was started, if that is known.
    /// Otherwise the settings of its package are the best guess.
    pub async fn watch_home_networks(
        &self,
        daemon: Client,
        tap: TapIdentity,
        facts: watch::Receiver<TapFacts>,
        command: watch::Receiver<Option<SuricataCommand>>,
    ) {
        let mut samples = Samples::default();
        // A package of Suricata has only the private ranges of IPv4.
        let defaults = DEFAULT_HOME_NETWORKS
            .into_iter()
            .filter_map(trawl_text::parse_network);
        let mut home = Some(Vec::from_iter(
            defaults.filter(|network| network.addr().is_ipv4()),
        ));
        let mut is_certain = false;
        // The command that was asked last, and when.
        let mut asked: Option<(Option<SuricataCommand>, Instant)> = None;
        loop {
            tokio::time::sleep(home_networks::INTERVAL).await;
            let (packets, command) = (facts.borrow().packets, command.borrow().clone());
            let Some(packets) = packets else { continue };
            samples.take(&daemon, &tap, packets).await;
            let is_new = asked.as_ref().is_none_or(|(known, _)| *known != command);
            if is_new
                || asked
                    .as_ref()
                    .is_some_and(|(_, at)| at.elapsed() > SETTINGS_INTERVAL)
            {
                match command.clone().unwrap_or_default().home_networks().await {
                    Ok(networks) => (home, is_certain) = (networks, command.is_some()),
                    Err(error) if is_new && command.is_some() => {
                        is_certain = false;
                        tracing::warn!("cannot read the HOME_NET of Suricata: {error:#}");
                    }
                    Err(_) => {}
                }
                asked = Some((command, Instant::now()));
            }
            let miss = home.as_deref().and_then(|home| samples.miss(home));
            self.0.lock().monitor.set_home_miss(miss, is_certain);
        }
    }

    fn report(&self, facts: ExternalFacts, reports: &Reports) {
        let mut state = self.0.lock();
        state.earlier_outage.take_if(|_| facts.has_log_open == Some(true));
        let mutes_digest = state.log.borrow().mutes.digest();
        let status = AnalyzerStatus {
            mutes_digest,
            ..state.monitor.status(facts)
        };
        let present = of_analyzer(&status).map(|problem| {
            let stopped = state.last_record.filter(|_| problem.kind == Kind::AnalyzerDown);
            problem.since(stopped)
        });
        reports.set(Part::Analyzer, state.earlier_outage.clone().or(present));
        reports.set_analyzer(status);
    }

    /// Reports until it is dropped, and passes on the `command` of the writer of the log.
    pub async fn run(
        &self,
        eve: &LogPattern,
        mut search: WriterSearch,
        tap: watch::Receiver<TapFacts>,
        command: &watch::Sender<Option<SuricataCommand>>,
        reports: &Reports,
    ) -> Result<(), JoinError> {
        let is_external = !command.borrow().as_ref().is_some_and(SuricataCommand::is_of_feed);
        let pattern = eve.clone();
        let look = move || {
            pattern
                .list()
                .files
                .iter()
                .any(|log| ends_with_statistics(log).unwrap_or(false))
        };
        if spawn_blocking(look).await? {
            self.0.lock().monitor.expect_statistics();
        }
        loop {
            let eve = eve.clone();
            let has_log_open;
            (has_log_open, search) =
                spawn_blocking(move || (search.has_writer(&eve.writable_files()), search)).await?;
            if let Some(found) = search.process().and_then(SuricataCommand::of_process)
                && is_external
            {
                command.send_replace(Some(found));
            }
            let TapFacts {
                packets_for_suricata,
                has_feed,
                ..
            } = *tap.borrow();
            let facts = ExternalFacts {
                now: Instant::now(),
                has_log_open,
                tap_packets: packets_for_suricata,
                has_feed,
            };
            self.report(facts, reports);
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
    }
}

fn ends_with_statistics(log: &Path) -> io::Result<bool> {
    let (mut file, mut tail) = (File::open(log)?, Vec::new());
    file.seek(SeekFrom::Start(file.metadata()?.len().saturating_sub(TAIL_BYTES)))?;
    file.take(TAIL_BYTES).read_to_end(&mut tail)?;
    Ok(String::from_utf8_lossy(&tail).contains(r#""event_type":"stats""#))
}
