//! Turns the journal into compressed batches, also while the engine is away.

use std::fs::File;
use std::io::{self, BufRead, BufReader};
use std::sync::Arc;
use std::time::{Duration, Instant};

use jiff::Timestamp;
use serde::de::IgnoredAny;
use tokio_util::sync::CancellationToken;
use trawl_search::answer::BlindPeriod;
use trawl_search::backlog::Summary;
use trawl_search::delivery::{BATCH_BYTES, Span};
use trawl_search::row::Head;
use trawl_spool::PushError;

use super::batch::{self, Draft};
use super::{Loss, Outbox, Timing};
use crate::logsql::LAST_TIME;

/// While nothing can be delivered, batches are made this many times less often. Larger ones compress better.
const OUTAGE_FACTOR: u32 = 30;
/// In a full spool, a gap for each batch would use up the reserve of the alerts.
const GAP_INTERVAL: Duration = Duration::from_secs(120);

/// Who wrote a journal.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Writer {
    ThisProcess,
    /// A crash or a power cut may have left anything in it.
    EarlierProcess,
}

impl Outbox {
    /// Takes over the batches and the journals of an earlier process.
    pub(super) fn recover(&self) {
        let sequences = self.batches.lock().sequences();
        for sequence in sequences {
            let start = self.batches.lock().read_start(sequence, batch::MAX_HEADER_BYTES);
            match batch::summary(&start.unwrap_or_default()) {
                Some(summary) => self.progress.lock().backlog.add(sequence, summary),
                None => {
                    // The number of its rows is unknown, and at least one.
                    self.count_lost(Loss::SpoolDamaged, 1, Span::at(Timestamp::now()));
                    self.delete(sequence);
                }
            }
        }
        let bytes = self.batches.lock().used_bytes();
        self.progress.lock().spool_bytes = bytes;
        // It may have left both journals.
        self.seal(Writer::EarlierProcess);
        self.seal(Writer::EarlierProcess);
    }

    /// Seals at intervals, whenever the journal is large, and after `stop`.
    pub(super) async fn seal_until(self: &Arc<Self>, timing: Timing, stop: &CancellationToken) {
        let mut sealed_at = Instant::now();
        loop {
            let is_urgent = tokio::select! {
                () = tokio::time::sleep(timing.seal) => false,
                () = self.journal_filled.notified() => true,
                () = stop.cancelled() => true,
            };
            let is_last = stop.is_cancelled();
            let is_delivering = self.progress.lock().problem.is_none();
            if is_urgent || is_delivering || sealed_at.elapsed() >= timing.seal * OUTAGE_FACTOR {
                let seal = move |outbox: &Self| {
                    outbox.seal(Writer::ThisProcess);
                    outbox.seal_gaps(is_last);
                };
                self.blocking(seal).await;
                sealed_at = Instant::now();
            }
            if is_last {
                return;
            }
        }
    }

    fn seal(&self, writer: Writer) {
        let rotated = self.journal.lock().rotate();
        let sealed = rotated.and_then(|path| {
            let Some(path) = path else { return Ok(()) };
            self.seal_lines(BufReader::with_capacity(1 << 16, File::open(&path)?), writer)?;
            self.journal.lock().finish()
        });
        if let Err(error) = sealed {
            tracing::warn!(%error, "cannot read the spool of the search engine");
        }
    }

    fn seal_lines(&self, mut journal: impl BufRead, writer: Writer) -> io::Result<()> {
        let (mut draft, mut line, mut has_room) = (Draft::default(), Vec::new(), self.has_room());
        let mut lines = 0;
        while journal.read_until(b'\n', &mut line)? > 0 {
            lines += 1;
            let is_valid =
                writer == Writer::ThisProcess || serde_json::from_slice::<IgnoredAny>(&line).is_ok();
            match Head::of(&line).filter(|_| is_valid) {
                // The engine would for ever refuse a batch that has only such times.
                Some(head) if head.time > LAST_TIME => {
                    self.count_lost(Loss::Discarded, 1, Span::at(Timestamp::now()));
                }
                Some(head) if has_room || head.is_essential => draft.add(&line, head.time),
                Some(head) => self.count_lost(Loss::SpoolFull, 1, Span::at(head.time)),
                // The writer was killed in an append. It had not saved its cursor, so the record is read again.
                None if !line.ends_with(b"\n") && line.starts_with(b"{") => {}
                None => self.count_lost(Loss::SpoolDamaged, 1, Span::at(Timestamp::now())),
            }
            line.clear();
            if draft.bytes() >= BATCH_BYTES {
                self.seal_draft(&std::mem::take(&mut draft), std::mem::take(&mut lines));
                has_room = self.has_room();
            }
        }
        self.seal_draft(&draft, lines);
        Ok(())
    }

    fn has_room(&self) -> bool {
        self.progress.lock().spool_bytes < self.batches_bytes / 10 * 9
    }

    /// `lines` of the journal have led to the draft.
    fn seal_draft(&self, draft: &Draft, lines: u64) {
        if let Some(summary) = draft.summary(Timestamp::now())
            && let Err(loss) = self.push(draft, summary)
        {
            self.count_lost(loss, summary.observations, summary.span);
        }
        self.progress.lock().leave_journal(lines);
    }

    pub(super) fn seal_gaps(&self, is_last: bool) {
        let (has_room, mut progress) = (self.has_room(), self.progress.lock());
        let is_due = has_room
            || is_last
            || progress
                .gaps_sealed_at
                .is_none_or(|at| at.elapsed() >= GAP_INTERVAL);
        if !is_due || progress.gaps.0.is_empty() {
            return;
        }
        progress.gaps_sealed_at = Some(Instant::now());
        let (gaps, now) = (std::mem::take(&mut progress.gaps), Timestamp::now());
        drop(progress);
        let draft = Draft::of_gaps(&gaps, now);
        if draft
            .summary(now)
            .is_some_and(|summary| self.push(&draft, summary).is_err())
        {
            self.progress.lock().unspooled_gaps.merge(gaps);
        }
    }

    /// Spools blind periods as a batch of their own, which is in no count of observations. Blocks on the disk.
    ///
    /// # Errors
    /// The spool did not take them.
    pub fn add_blind_periods(&self, periods: &[BlindPeriod], now: Timestamp) -> Result<(), Loss> {
        let draft = Draft::of_blind_periods(periods, now);
        draft
            .summary(now)
            .map_or(Ok(()), |summary| self.push(&draft, summary))
    }

    fn push(&self, draft: &Draft, summary: Summary) -> Result<(), Loss> {
        let file = draft.encode(summary);
        let mut batches = self.batches.lock();
        let (sequence, pushed, bytes) = (batches.next_sequence(), batches.push(&file), batches.used_bytes());
        drop(batches);
        pushed.map_err(|error| match error {
            PushError::Full => Loss::SpoolFull,
            PushError::Write(_) => Loss::SpoolUnwritable,
        })?;
        let mut progress = self.progress.lock();
        progress.backlog.add(sequence, summary);
        progress.spool_bytes = bytes;
        self.sealed.notify_one();
        Ok(())
    }
}
