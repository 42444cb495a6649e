//! Sends batches, and deletes them once the engine has their rows on disk.

use std::sync::Arc;
use std::time::Instant;

use jiff::Timestamp;
use tokio::time::{sleep, timeout};
use trawl_search::backlog::UnsentBatch;
use trawl_search::delivery::{Check, Checked, Span};

use super::batch::{self, Draft};
use super::{Destination, Loss, Outbox, Progress, Timing, Undelivered};

/// When the next check and the next probe are due.
struct Schedule {
    check_at: Instant,
    probe_at: Instant,
}

impl Outbox {
    pub(super) async fn deliver(self: &Arc<Self>, destination: &mut impl Destination, timing: Timing) {
        let mut schedule = Schedule {
            check_at: Instant::now(),
            probe_at: Instant::now(),
        };
        loop {
            match self.step(destination, &mut schedule, timing).await {
                None => drop(timeout(timing.seal, self.sealed.notified()).await),
                Some(result) => {
                    self.set_result(&result, timing);
                    schedule.probe_at = Instant::now();
                    match result {
                        Ok(()) => schedule.probe_at += timing.probe,
                        Err(Undelivered::NoEngine) if !self.may_have_engine() => sleep(timing.probe).await,
                        Err(_) => sleep(timing.retry).await,
                    }
                }
            }
        }
    }

    /// Makes the request that is due, if one is.
    async fn step(
        self: &Arc<Self>,
        destination: &mut impl Destination,
        schedule: &mut Schedule,
        timing: Timing,
    ) -> Option<Result<(), Undelivered>> {
        let now = Instant::now();
        let (check, has_engine) = {
            let mut progress = self.progress.lock();
            let is_due = now >= schedule.check_at || progress.backlog.has_many_settled(now, timing.settle);
            let check = is_due.then(|| progress.backlog.next_check(now, timing.settle));
            (check.flatten(), progress.has_engine == Some(true))
        };
        if let Some(check) = check {
            schedule.check_at = now + timing.check_interval;
            return Some(self.confirm(destination, &check).await);
        }
        if has_engine && let Some(result) = self.send_next(destination).await {
            return Some(result);
        }
        let probe = Check {
            receipts: Vec::new(),
            span: Span::at(Timestamp::now()),
        };
        match now >= schedule.probe_at {
            true => Some(self.check(destination, &probe).await.map(drop)),
            false => None,
        }
    }

    pub(super) async fn send_all(
        self: &Arc<Self>,
        destination: &mut impl Destination,
    ) -> Result<(), Undelivered> {
        while let Some(result) = self.send_next(destination).await {
            result?;
        }
        Ok(())
    }

    /// `None` when no batch waits.
    async fn send_next(
        self: &Arc<Self>,
        destination: &mut impl Destination,
    ) -> Option<Result<(), Undelivered>> {
        loop {
            let next = self.progress.lock().backlog.next_unsent();
            let Some(UnsentBatch { sequence, summary }) = next else {
                return self.send_unspooled_gaps(destination).await;
            };
            let file = self
                .blocking(move |outbox| outbox.batches.lock().read(sequence))
                .await;
            let gzip = file.ok().and_then(|file| Some(batch::gzip(&file)?.to_vec()));
            let Some(gzip) = gzip else {
                self.progress.lock().backlog.discard(sequence);
                self.count_lost(Loss::SpoolDamaged, summary.observations, summary.span);
                self.blocking(move |outbox| outbox.delete(sequence)).await;
                continue;
            };
            let receipt = destination.insert(gzip).await;
            return Some(receipt.map(|receipt| {
                self.progress
                    .lock()
                    .backlog
                    .mark_sent(sequence, receipt, Instant::now());
            }));
        }
    }

    /// Without a check, since there is no spool to keep them in.
    async fn send_unspooled_gaps(
        &self,
        destination: &mut impl Destination,
    ) -> Option<Result<(), Undelivered>> {
        let gaps = std::mem::take(&mut self.progress.lock().unspooled_gaps);
        if gaps.0.is_empty() {
            return None;
        }
        let sent = destination
            .insert(Draft::of_gaps(&gaps, Timestamp::now()).gzip())
            .await;
        Some(
            sent.map(drop)
                .inspect_err(|_| self.progress.lock().unspooled_gaps.merge(gaps)),
        )
    }

    async fn check(&self, destination: &mut impl Destination, check: &Check) -> Result<Checked, Undelivered> {
        let checked = destination.check(check).await?;
        self.progress.lock().usage = checked.usage;
        Ok(checked)
    }

    async fn confirm(
        self: &Arc<Self>,
        destination: &mut impl Destination,
        check: &Check,
    ) -> Result<(), Undelivered> {
        let checked = self.check(destination, check).await?;
        let finished = self.progress.lock().backlog.finish_check(&checked);
        for batch in &finished {
            self.count_lost(Loss::Discarded, batch.lost, batch.summary.span);
            self.progress.lock().stored += batch.summary.observations - batch.lost;
        }
        self.blocking(move |outbox| finished.iter().for_each(|batch| outbox.delete(batch.sequence)))
            .await;
        Ok(())
    }

    pub(super) fn set_result(&self, result: &Result<(), Undelivered>, timing: Timing) {
        let Progress {
            has_engine,
            problem: last_problem,
            no_engine_since,
            ..
        } = &mut *self.progress.lock();
        match result {
            Ok(()) | Err(Undelivered::Engine(_)) => (*has_engine, *no_engine_since) = (Some(true), None),
            Err(Undelivered::NoEngine) => {
                let is_recent =
                    no_engine_since.get_or_insert_with(Instant::now).elapsed() < timing.no_engine_grace;
                *has_engine = Some(is_recent && *has_engine == Some(true));
            }
            Err(Undelivered::Worker(_)) => {}
        }
        let problem = result.as_ref().err().map(ToString::to_string);
        if problem != *last_problem && *has_engine == Some(true) {
            match &problem {
                Some(error) => tracing::warn!(
                    error,
                    "cannot deliver observations to the search engine; retrying"
                ),
                None => tracing::info!("delivering observations to the search engine again"),
            }
        }
        *last_problem = problem;
    }
}
