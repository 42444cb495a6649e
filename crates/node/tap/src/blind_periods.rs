//! Stores the periods in which the sensor missed traffic, so that later searches warn of them.

mod periods;
#[cfg(test)]
mod tests;

use std::fs;
use std::io;
use std::path::Path;
use std::time::Duration;

use jiff::Timestamp;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;
use trawl_api::{AnalyzerStatus, FeedKind, TargetStatus};
use trawl_coverage::Problem;
use trawl_search::answer::BlindPeriod;
use trawl_util::{Flush, replace_file};

pub use periods::Checkpoint;
use periods::{MissedPackets, Periods};

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// After a crash, the period without a sensor begins up to so much too early.
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(15);
/// How long the start waits for the previous report. A version without checkpoints may have run since the last one.
const REPORT_TIMEOUT: Duration = Duration::from_secs(2);

/// The end of the name of a checkpoint.
pub const FILE: &str = "blind-periods.json";

/// Where the periods go.
pub trait Store {
    /// Whether added periods reach the searches now.
    fn is_delivering(&self) -> bool;

    /// Returns whether the store has taken the periods.
    fn add_blind_periods(&self, periods: &[BlindPeriod], now: Timestamp) -> bool;
}

/// The present state of the sensor.
pub struct Sample {
    pub problems: Vec<Problem>,
    pub analyzers: Vec<AnalyzerStatus>,
}

/// Runs until `stop`, and blocks on files. `previous` gets this node's entry in the status, if the API server answers.
pub async fn run(
    file: &Path,
    store: &impl Store,
    sample: impl Fn() -> Sample,
    mut previous: oneshot::Receiver<Option<TargetStatus>>,
    stop: CancellationToken,
) {
    let started = Timestamp::now();
    let report = stop
        .run_until_cancelled(timeout(REPORT_TIMEOUT, &mut previous))
        .await;
    let reported = report.and_then(|report| last_running(&report.ok()?.ok()??));
    let checkpoint = fs::read(file)
        .ok()
        .and_then(|json| serde_json::from_slice(&json).ok());
    let mut periods = Periods::new(checkpoint, reported, started);
    let (mut checkpoint_due, mut is_failing) = (Instant::now(), false);
    loop {
        if let Some(reported) = previous.try_recv().ok().and_then(|report| last_running(&report?)) {
            periods.add_late_report(reported);
        }
        // In this order, analyzers that terminate with the pod are no problem of their own.
        let (Sample { problems, analyzers }, is_last) = (sample(), stop.is_cancelled());
        match is_last {
            true => periods.stop(Timestamp::now()),
            false => periods.observe(&problems, missed_packets(&analyzers), Timestamp::now()),
        }
        let has_stored = periods.store(store.is_delivering(), |due, now| {
            store.add_blind_periods(due, now)
        });
        if (has_stored || is_last || Instant::now() >= checkpoint_due)
            && let Some(checkpoint) = periods.checkpoint()
        {
            let saved = save(file, &checkpoint);
            if let (Err(error), false) = (&saved, is_failing) {
                tracing::warn!(%error, "cannot save the blind periods; after a restart, searches may warn of too long a time");
            }
            (checkpoint_due, is_failing) = (Instant::now() + CHECKPOINT_INTERVAL, saved.is_err());
        }
        if is_last {
            return;
        }
        stop.run_until_cancelled(sleep(CHECK_INTERVAL)).await;
    }
}

/// `None` for the first pod of a tap that was replaced at once, because an analyzer needs the privileges for a veth.
fn last_running(report: &TargetStatus) -> Option<Timestamp> {
    let never_ran =
        |analyzer: &AnalyzerStatus| analyzer.feed == Some(FeedKind::Veth) && analyzer.packets.is_none();
    (!report.analyzers.iter().any(never_ran)).then_some(report.heartbeat_time.0)
}

fn missed_packets(analyzers: &[AnalyzerStatus]) -> MissedPackets {
    let count = |analyzer: &AnalyzerStatus| {
        analyzer
            .packets_missed
            .unwrap_or(0)
            .saturating_add(analyzer.feed_drops.unwrap_or(0))
    };
    analyzers
        .iter()
        .map(|analyzer| (analyzer.name.as_str(), count(analyzer)))
        .collect()
}

fn save(file: &Path, checkpoint: &Checkpoint) -> io::Result<()> {
    replace_file(file, &serde_json::to_vec(checkpoint)?, 0o666, Flush::Data)
}
