//! Reads the alerts of the log, sends their flows to the archive, and passes them on for a decision.
//!
//! A decision may wait seconds for the daemon or the disk, while a busy link overwrites the history in less. So the reader
//! has its own thread and its own copy of the policies, and writes no file.

use std::time::{Duration, Instant};

use anyhow::Context as _;
use jiff::Timestamp;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinHandle;
use trawl_config::pods::ObjectIdentity;
use trawl_control::Client;
use trawl_events::AlertPayload;
use trawl_events::event::Event;
use trawl_policy::archive::{ArchiveOutcome, ArchiveRequest};
use trawl_policy::{Engine, Policy};
use trawl_recorder::archive::ArchiveDelivery;
use trawl_tail::Cursor;
use trawl_tap::Archiver;

use crate::eve_log::EveLog;
use crate::health::{CHECK_INTERVAL, Part, Reports};
use crate::mutes::Mutes;
use crate::other_interfaces::OtherInterfaces;
use crate::records::RowQueue;
use crate::suricata_monitor::SuricataMonitor;

const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// So many alerts wait for their decision, and as many again before the reader pauses: a minute of 1,000 alerts a second.
const MAX_READ_AHEAD: usize = 32_768;
/// At shutdown: the time for the rest of the log, and then again for the receipts of the archive.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);

/// An alert, a new position in the log, or both.
#[derive(Default)]
pub struct LogEntry {
    pub alert: Option<Alert>,
    /// After this alert and the preceding ones.
    pub position: Option<Vec<Cursor>>,
}

pub struct Alert {
    pub event: Box<Event>,
    pub goes_to_archive: bool,
}

pub struct AlertReader {
    pub delivery: watch::Receiver<ArchiveDelivery>,
    pub archiver: Archiver,
    stop: oneshot::Sender<()>,
    thread: JoinHandle<std::io::Result<()>>,
}

impl AlertReader {
    pub fn start(
        (log, mutes, rows): (EveLog, Mutes, RowQueue),
        policies: &Engine,
        interfaces: &[String],
        daemon: Client,
        tap: &ObjectIdentity,
        suricata: SuricataMonitor,
        reports: Reports,
    ) -> (Self, mpsc::Receiver<LogEntry>) {
        let policies = Vec::from_iter(policies.policies().iter().map(|policy| Policy::clone(policy)));
        let ((stop, stopped), (entries, inbox)) = (oneshot::channel(), mpsc::channel(MAX_READ_AHEAD));
        let (archiver, deliver) = Archiver::new(daemon, tap, move |outcomes| note_outcomes(outcomes, &rows));
        archiver.set_policies(&policies, None);
        let delivery = archiver.subscribe();
        let reader = ReaderThread {
            log,
            mutes,
            other_interfaces: OtherInterfaces::new(interfaces.to_vec()),
            archiver: archiver.clone(),
            entries,
            suricata,
            reports,
            position: None,
        };
        let thread = tokio::task::spawn_blocking(move || {
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build()?;
            runtime.block_on(async {
                tokio::select! {
                    () = reader.run(stopped) => Ok(()),
                    () = deliver => Ok(()),
                }
            })
        });
        (
            Self {
                delivery,
                archiver,
                stop,
                thread,
            },
            inbox,
        )
    }

    /// Archives the flows of the remaining alerts, and waits until they are on disk.
    pub async fn stop(self) -> anyhow::Result<()> {
        drop(self.stop);
        self.thread.await?.context("cannot start the reader of the log")
    }
}

struct ReaderThread {
    log: EveLog,
    mutes: Mutes,
    other_interfaces: OtherInterfaces,
    archiver: Archiver,
    entries: mpsc::Sender<LogEntry>,
    suricata: SuricataMonitor,
    reports: Reports,
    /// The last one that was passed on.
    position: Option<Vec<Cursor>>,
}

impl ReaderThread {
    async fn run(mut self, mut stopped: oneshot::Receiver<()>) {
        let mut check_due = Instant::now();
        loop {
            let pause = if self.read().await {
                Duration::ZERO
            } else {
                POLL_INTERVAL
            };
            let now = Instant::now();
            if now >= check_due {
                check_due = now + CHECK_INTERVAL;
                self.suricata.add(self.log.take_activity(), now);
                self.reports.set(Part::Log, self.log.check(now));
            }
            if tokio::time::timeout(pause, &mut stopped).await.is_ok() {
                break;
            }
        }
        let began = Instant::now();
        while self.read().await && began.elapsed() < DRAIN_TIMEOUT {
            tokio::task::yield_now().await;
        }
        self.archiver.drain(DRAIN_TIMEOUT).await;
    }

    /// Returns whether more lines are waiting.
    async fn read(&mut self) -> bool {
        let mut alerts = Vec::new();
        self.log.set_mutes(self.mutes.in_force(Timestamp::now()));
        let has_more = self.log.read(Instant::now(), |(event, payload)| {
            alerts.push((Box::new(event), payload));
        });
        self.suricata.set_log_state(self.log.state().clone());
        let mut entries = Vec::from_iter(alerts.into_iter().filter_map(|(event, payload)| {
            let goes_to_archive = self.archive(&event, payload);
            // No capture can select the packets of an alert without addresses.
            event.flow.is_some().then_some(LogEntry {
                alert: Some(Alert {
                    event,
                    goes_to_archive,
                }),
                position: None,
            })
        }));
        let position = self.log.cursors();
        if self.position.as_ref() != Some(&position) {
            self.position = Some(position.clone());
            // With the last alert, or a stop between the two would make the next start repeat a decided alert.
            let mut last = entries.pop().unwrap_or_default();
            last.position = Some(position);
            entries.push(last);
        }
        for entry in entries {
            // Fails at shutdown. The next start reads those alerts again.
            let _ = self.entries.send(entry).await;
        }
        has_more
    }

    /// Returns whether a policy wants the flow archived.
    fn archive(&mut self, event: &Event, payload: AlertPayload) -> bool {
        self.other_interfaces
            .refresh(|names| self.archiver.set_other_interfaces(names));
        if event.flow.is_some() && !self.other_interfaces.have_raised(event) {
            self.suricata.add_alert(event.time);
        }
        match self.log.is_private || self.other_interfaces.tap_has_raised(event) {
            true => self.archiver.add_alert(event, payload),
            false => self.archiver.add_alert_of_unknown_link(event, payload),
        }
    }
}

fn note_outcomes(outcomes: &[(ArchiveRequest, ArchiveOutcome)], rows: &RowQueue) {
    for (request, outcome) in outcomes {
        rows.add_archived(request, *outcome);
        tracing::info!(event = request.id, archived = outcome.as_str(), "archive");
    }
}
