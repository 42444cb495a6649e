//! Stores the records of Suricata's log for searches, with the decisions, archive outcomes and blind periods of this sensor.
//!
//! The writer reads the log a second time, in its own thread and from its own position. So a slow, full or damaged store
//! delays no capture, and the log is the spool.

mod ingester;
mod reader;
#[cfg(test)]
mod tests;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};

use jiff::Timestamp;
use parking_lot::Mutex;
use tokio::sync::{oneshot, watch};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use trawl_api::SearchDelivery;
use trawl_control::Client;
use trawl_coverage::storage::of_search;
use trawl_coverage::{Kind, Problem};
use trawl_events::event::Event;
use trawl_events::{Observation, Origin};
use trawl_policy::archive::{ArchiveOutcome, ArchiveRequest};
use trawl_search::answer::{BlindPeriod, Decision};
use trawl_search::filter::Id;
use trawl_search::row;
use trawl_tail::Cursor;
use trawl_tap::blind_periods::{self, Sample};

use crate::directory::STATE;
use crate::health::{CHECK_INTERVAL, Part, Reports, STALL_TIMEOUT};
use crate::mutes::Mutes;
use ingester::{Ingester, Status};

const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// At shutdown, the time for the rest of the log. The next start reads what remains.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);
const SHARE_INTERVAL: Duration = Duration::from_secs(20);
/// The rows of about 20,000 alerts.
const MAX_WAITING_BYTES: usize = 8 << 20;

/// What the writer is given.
pub struct Source {
    pub output: PathBuf,
    pub log: PathBuf,
    /// Gives the records the IDs that the reader of alerts gives them.
    pub origin: Origin,
    pub mutes: Mutes,
    /// Gets the position that is on disk.
    pub position: watch::Sender<Vec<Cursor>>,
}

/// Takes the rows that are not in the log. Cheap to clone, and never blocks.
#[derive(Clone, Default)]
pub struct RowQueue(Arc<Mutex<Waiting>>);

#[derive(Default)]
struct Waiting {
    of_sensor: Vec<u8>,
    decisions: Vec<u8>,
    /// Rows for which there was no room.
    lost: u64,
}

impl RowQueue {
    /// Returns whether there was room.
    fn add(&self, write: impl FnOnce(&mut Waiting)) -> bool {
        let mut waiting = self.0.lock();
        let has_room = waiting.of_sensor.len() + waiting.decisions.len() < MAX_WAITING_BYTES;
        match has_room {
            true => write(&mut waiting),
            false => waiting.lost += 1,
        }
        has_room
    }

    pub fn add_decision(&self, event: &Event, decision: &Decision) {
        self.add(|waiting| row::write_decision(Id(event.id), event.time, decision, &mut waiting.decisions));
    }

    pub fn add_hit(&self, hit: &Observation) {
        self.add(|waiting| row::write_sensor_observation(hit, &mut waiting.of_sensor));
    }

    pub fn add_archived(&self, request: &ArchiveRequest, outcome: ArchiveOutcome) {
        self.add(|waiting| row::write_archived(request, outcome, &mut waiting.of_sensor));
    }
}

impl blind_periods::Store for RowQueue {
    fn is_delivering(&self) -> bool {
        self.0.lock().of_sensor.len() < MAX_WAITING_BYTES / 8
    }

    fn add_blind_periods(&self, periods: &[BlindPeriod], now: Timestamp) -> bool {
        self.add(|waiting| {
            periods
                .iter()
                .for_each(|period| row::write_blind_period(now, period, &mut waiting.of_sensor));
        })
    }
}

pub struct Records {
    pub rows: RowQueue,
    /// For the status of the tap.
    pub delivery: watch::Sender<Option<SearchDelivery>>,
    status: watch::Receiver<Status>,
    reports: Reports,
    stop_writer: mpsc::Sender<()>,
    writer_has_ended: oneshot::Receiver<()>,
    stop_periods: CancellationToken,
    periods: JoinHandle<()>,
}

impl Records {
    pub fn start(source: Source, reports: &Reports) -> io::Result<Self> {
        let (rows, stop_periods) = (RowQueue::default(), CancellationToken::new());
        let periods = store_blind_periods(
            &source.output,
            rows.clone(),
            reports.clone(),
            stop_periods.clone(),
        );
        let ingester = Ingester::new(source, rows.clone());
        let status = ingester.subscribe();
        let ((stop_writer, stopped), (ended, writer_has_ended)) = (mpsc::channel(), oneshot::channel());
        std::thread::Builder::new()
            .name("records".into())
            .spawn(move || {
                write_until(ingester, &stopped);
                drop(ended);
            })?;
        Ok(Self {
            rows,
            delivery: watch::Sender::new(None),
            status,
            reports: reports.clone(),
            stop_writer,
            writer_has_ended,
            stop_periods,
            periods,
        })
    }

    /// Reports the state of the writer, and asks the daemon to leave room for the records. Never returns.
    pub async fn supervise(&self, daemon: Client) {
        let mut share_due = Instant::now();
        loop {
            let mut status = self.status.borrow().clone();
            if status.at.elapsed() > STALL_TIMEOUT {
                status.delivery.problem = Some("the writer of the records makes no progress".into());
            }
            let problems = of_search(&status.delivery, Timestamp::now());
            self.reports
                .set(Part::Records, problems.into_iter().chain(status.problems));
            self.delivery.send_replace(Some(status.delivery));
            if let Some(share) = status.share.filter(|_| Instant::now() >= share_due) {
                share_due = Instant::now() + SHARE_INTERVAL;
                // The status of the interface shows a daemon that does not answer.
                let _ = tokio::time::timeout(CHECK_INTERVAL, daemon.share_disk(share)).await;
            }
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
    }

    /// Call this before the analyzer stops, because that stop would count as a blind period.
    pub fn end_blind_periods(&self) {
        self.stop_periods.cancel();
    }

    /// Stores what is waiting. A disk that hangs does not keep the program from ending.
    pub async fn stop(self) {
        self.stop_periods.cancel();
        let stop = async {
            let _ = self.periods.await;
            drop(self.stop_writer);
            let _ = self.writer_has_ended.await;
        };
        let _ = tokio::time::timeout(3 * DRAIN_TIMEOUT, stop).await;
    }
}

fn write_until(mut ingester: Ingester, stopped: &mpsc::Receiver<()>) {
    let mut step = |is_last| ingester.step(Timestamp::now(), Instant::now(), is_last);
    loop {
        let pause = if step(false) {
            Duration::ZERO
        } else {
            POLL_INTERVAL
        };
        if stopped.recv_timeout(pause) != Err(RecvTimeoutError::Timeout) {
            break;
        }
    }
    let began = Instant::now();
    while step(false) && began.elapsed() < DRAIN_TIMEOUT {}
    step(true);
}

fn store_blind_periods(
    output: &Path,
    rows: RowQueue,
    reports: Reports,
    stop: CancellationToken,
) -> JoinHandle<()> {
    let (file, runtime) = (
        output.join(STATE).join(blind_periods::FILE),
        tokio::runtime::Handle::current(),
    );
    let began = Instant::now();
    let sample = move || {
        // The parts have not reported yet.
        let is_of_start =
            |problem: &Problem| problem.kind == Kind::NoReport && began.elapsed() < STALL_TIMEOUT;
        Sample {
            problems: reports
                .problems(Instant::now())
                .into_iter()
                .filter(|problem| !is_of_start(problem))
                .collect(),
            analyzers: Vec::from_iter(reports.analyzer()),
        }
    };
    tokio::task::spawn_blocking(move || {
        runtime.block_on(blind_periods::run(
            &file,
            &rows,
            sample,
            oneshot::channel().1,
            stop,
        ));
    })
}
