//! Decides when the writer reads, commits and expires, and publishes its status.

use std::time::{Duration, Instant};

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use tokio::sync::watch;
use trawl_api::{SearchDelivery, counter};
use trawl_clock::ClockFile;
use trawl_control::ShareDisk;
use trawl_coverage::{Kind, Problem};
use trawl_disk::{RecordsRoom, expected_reach};
use trawl_local::RECORDS;
use trawl_policy::sources::SHOWN_FOR;
use trawl_search::delivery::Span;
use trawl_search::row::{self, Sender};
use trawl_search_sqlite::{Error, Limits, Writer};

use super::reader::{Loss, Reader};
use super::{RowQueue, Source};
use crate::directory::STATE;
use crate::disk_budget::measure;

pub const RETENTION: Duration = Duration::from_secs(30 * 86_400);
/// Each commit waits for the disk, and rewrites some pages.
const COMMIT_INTERVAL: Duration = Duration::from_secs(1);
/// Without new rows, a new position is stored this often.
const POSITION_INTERVAL: Duration = Duration::from_secs(10);
const EXPIRY_INTERVAL: Duration = Duration::from_secs(10);
const RETRY_INTERVAL: Duration = Duration::from_secs(2);

#[derive(Clone)]
pub struct Status {
    pub at: Instant,
    pub delivery: SearchDelivery,
    /// The problems that do not follow from `delivery`.
    pub problems: Vec<Problem>,
    pub share: Option<ShareDisk>,
}

pub struct Ingester {
    source: Source,
    rows: RowQueue,
    open: Option<(Writer, Reader)>,
    /// Observations that wait for a commit.
    added: usize,
    last_commit: Option<Instant>,
    expiry_due: Instant,
    retry_due: Instant,
    /// With the time until which each is shown.
    problems: Vec<(Instant, Problem)>,
    expiry_problem: Option<Problem>,
    delivery: SearchDelivery,
    share: Option<ShareDisk>,
    status: watch::Sender<Status>,
}

impl Ingester {
    pub fn new(source: Source, rows: RowQueue) -> Self {
        let at = Instant::now();
        Self {
            source,
            rows,
            open: None,
            added: 0,
            last_commit: None,
            expiry_due: at,
            retry_due: at,
            problems: Vec::new(),
            expiry_problem: None,
            delivery: SearchDelivery::default(),
            share: None,
            status: watch::Sender::new(Status {
                at,
                delivery: SearchDelivery::default(),
                problems: Vec::new(),
                share: None,
            }),
        }
    }

    pub fn subscribe(&self) -> watch::Receiver<Status> {
        self.status.subscribe()
    }

    /// Returns whether more lines are waiting.
    pub fn step(&mut self, now: Timestamp, tick: Instant, is_last: bool) -> bool {
        let result = match tick >= self.retry_due || is_last {
            true => Some(self.open_and_work(now, tick, is_last)),
            false => None,
        };
        let has_more = matches!(result, Some(Ok(true)));
        if let Some(result) = result {
            self.delivery.problem = result
                .err()
                .map(|error| trawl_api::clean(&error.to_string(), 256));
            self.retry_due = if self.delivery.problem.is_some() {
                tick + RETRY_INTERVAL
            } else {
                tick
            };
        }
        let is_behind = has_more || self.delivery.problem.is_some();
        self.delivery.waiting_since =
            is_behind.then(|| self.delivery.waiting_since.take().unwrap_or(Time(now)));
        self.problems.retain(|(until, _)| tick < *until);
        self.status.send_replace(Status {
            at: Instant::now(),
            delivery: self.delivery.clone(),
            problems: self
                .problems
                .iter()
                .map(|(_, problem)| problem.clone())
                .chain(self.expiry_problem.clone())
                .collect(),
            share: self.share,
        });
        has_more
    }

    fn open_and_work(&mut self, now: Timestamp, tick: Instant, is_last: bool) -> anyhow::Result<bool> {
        let (mut writer, mut reader) = match self.open.take() {
            Some(open) => open,
            None => {
                let writer = Writer::open(&self.source.output.join(RECORDS))?;
                let reader = Reader::open(&self.source, writer.position(), RETENTION, tick)?;
                self.source.position.send_replace(reader.cursors());
                (writer, reader)
            }
        };
        let result = self.work(&mut writer, &mut reader, now, tick, is_last);
        for error in writer.take_damage() {
            tracing::error!(%error, "a file of the records is damaged");
            self.show(
                tick,
                Problem::new(
                    Kind::ObservationsLost,
                    format!("a file of the records is damaged: {error}"),
                ),
            );
        }
        if let Some(time) = reader.future.take() {
            let message =
                format!("its log has records of {time:.0}, which is in the future; check the clock");
            self.show(
                tick,
                Problem::new(Kind::AnalyzerWarning, message).about("Suricata"),
            );
        }
        match result.as_ref().err().and_then(|error| error.downcast_ref()) {
            // The position of the file before leads to the same records again, or to a gap.
            Some(Error::Removed(_)) => self.added = 0,
            _ => self.open = Some((writer, reader)),
        }
        result
    }

    fn work(
        &mut self,
        writer: &mut Writer,
        reader: &mut Reader,
        now: Timestamp,
        tick: Instant,
        is_last: bool,
    ) -> anyhow::Result<bool> {
        let (mut has_more, losses) = (true, &mut Vec::new());
        if tick >= self.expiry_due {
            self.expiry_due = tick + EXPIRY_INTERVAL;
            let failure = self.expire(writer, losses, now).err();
            self.expiry_problem = failure.map(|error| {
                Problem::new(Kind::SearchDelayed, format!("cannot delete old records: {error}"))
            });
        }
        if writer.is_full() {
            reader.wait(tick);
        } else {
            let before = writer.waiting();
            has_more = reader.read(&self.source, writer, losses, now, tick);
            self.added += writer.waiting() - before;
        }
        if !writer.is_full() || !losses.is_empty() || is_last {
            self.add_other_rows(writer, losses, now, tick);
        }
        let is_older = |age| self.last_commit.is_none_or(|at| tick >= at + age);
        let is_due = match writer.waiting() {
            0 => {
                (is_last || is_older(POSITION_INTERVAL))
                    && (writer.is_file_complete(now) || reader.cursors() != *self.source.position.borrow())
            }
            _ => is_last || writer.is_full() || is_older(COMMIT_INTERVAL),
        };
        if is_due {
            let room = self.room()?;
            anyhow::ensure!(
                room.is_open() || is_last,
                "the disk is full, so the records wait in Suricata's log; free disk space"
            );
            writer.commit(&reader.position(), now)?;
            self.last_commit = Some(tick);
            self.delivery.stored_observations += counter(std::mem::take(&mut self.added) as u64);
            self.source.position.send_replace(reader.cursors());
        }
        Ok(has_more)
    }

    fn add_other_rows(&mut self, writer: &mut Writer, losses: &mut Vec<Loss>, now: Timestamp, tick: Instant) {
        let mut waiting = std::mem::take(&mut *self.rows.0.lock());
        losses.extend(
            (waiting.lost > 0).then(|| Loss {
                span: Span::at(self.delivery.waiting_since.as_ref().map_or(now, |time| time.0))
                    .union(Span::at(now)),
                count: waiting.lost,
                cause: "decisions and archive outcomes waited too long for the store".into(),
            }),
        );
        for Loss { span, count, cause } in losses.drain(..) {
            row::write_gap(now, span, count, &cause, &mut waiting.of_sensor);
            if count == 0 {
                self.show(tick, Problem::new(Kind::ObservationsLost, &cause));
            }
            self.delivery.lost_observations += counter(count);
            self.delivery.last_loss_time = Some(Time(now));
            self.delivery.last_loss_reason = Some(trawl_api::clean(&cause, 256));
        }
        let origin = &self.source.origin;
        let sensor = Sender::Sensor {
            tap: origin.tap.clone(),
            node: origin.target.node.as_str().into(),
        };
        writer.add_rows(&sensor, &waiting.of_sensor);
        writer.add_rows(&Sender::Worker, &waiting.decisions);
    }

    fn room(&self) -> anyhow::Result<RecordsRoom> {
        Ok(RecordsRoom(
            measure(&self.source.output, None)
                .map_err(anyhow::Error::msg)?
                .space,
        ))
    }

    fn expire(&mut self, writer: &mut Writer, losses: &mut Vec<Loss>, now: Timestamp) -> anyhow::Result<()> {
        let room = self.room()?;
        let mut clock = ClockFile::new(&self.source.output.join(STATE)).read();
        clock.advance(now.into());
        let age = |written: Timestamp| {
            let age = Duration::try_from(now.duration_since(written)).unwrap_or_default();
            age.saturating_sub(clock.skipped_since(written.into()))
        };
        let limits = Limits {
            is_expired: &|written| age(written) > RETENTION,
            max_bytes: room.max_bytes(),
        };
        let usage = writer.expire(&limits, now)?;
        losses.extend(writer.replace_missing(now)?.into_iter().map(|span| Loss {
            span,
            count: 0,
            cause: "a file of the records was moved or deleted".into(),
        }));
        let window = usage.written_since.map(age).unwrap_or_default();
        self.delivery.oldest_time = usage.written_since.map(Time);
        self.delivery.expected_reach_seconds =
            expected_reach(room.max_bytes(), usage.bytes, window, RETENTION)
                .map(|reach| counter(reach.as_secs()));
        self.share = Some(ShareDisk {
            disk_bytes: room.0.total_bytes,
            keep_free_bytes: room.keep_free_bytes(),
            growth_bytes: room.growth_bytes(usage.bytes, window, RETENTION),
        });
        Ok(())
    }

    fn show(&mut self, tick: Instant, problem: Problem) {
        self.problems.retain(|(_, shown)| shown.kind != problem.kind);
        self.problems.push((tick + SHOWN_FOR, problem));
    }
}
