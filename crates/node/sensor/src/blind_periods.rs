//! Stores the periods in which the sensor missed traffic, so that later searches warn of them.

mod periods;
#[cfg(test)]
mod tests;

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;
use trawl_api::{AnalyzerStatus, FeedKind, TargetStatus};
use trawl_config::pods::ObjectIdentity;
use trawl_coverage::Problem;
use trawl_search_engine::outbox::Outbox;
use trawl_util::{Flush, replace_file};

use crate::states::States;
use periods::{Checkpoint, MissedPackets, Periods};

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// After a crash, the period without a sensor begins up to so much too early.
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(15);
/// How long the start waits for the previous report. A version without checkpoints may have run since the last one.
const REPORT_TIMEOUT: Duration = Duration::from_secs(2);

/// The end of the name of a checkpoint.
pub const FILE: &str = "blind-periods.json";

/// The checkpoint lies beside the state directory, under the tap's name. A tap that is restored or created again has another
/// UID, and so still finds when its sensor last ran. Takes over the checkpoint that 0.3.0 kept within that directory.
pub fn checkpoint_file(state: &Path, tap: &ObjectIdentity) -> PathBuf {
    let file = state.with_file_name(format!("{}.{}.{FILE}", tap.namespace, tap.name));
    let _ = fs::rename(state.join(FILE), &file);
    file
}

/// The present state of the sensor.
pub struct Sample {
    problems: Vec<Problem>,
    analyzers: Vec<AnalyzerStatus>,
}

pub fn sampler(states: States) -> impl Fn() -> Sample {
    move || Sample {
        problems: states.problems(),
        analyzers: states
            .analyzers
            .iter()
            .map(|report| report.borrow().status.clone())
            .collect(),
    }
}

/// Runs until `stop`, and blocks on files. `previous` gets this node's entry in the status, if the API server answers.
pub async fn run(
    file: PathBuf,
    outbox: Arc<Outbox>,
    sample: impl Fn() -> Sample,
    mut previous: oneshot::Receiver<Option<TargetStatus>>,
    stop: CancellationToken,
) {
    let started = Timestamp::now();
    let report = stop
        .run_until_cancelled(timeout(REPORT_TIMEOUT, &mut previous))
        .await;
    let reported = report.and_then(|report| last_running(&report.ok()?.ok()??));
    let checkpoint = fs::read(&file)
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
        let has_stored = periods.store(outbox.state().problem.is_none(), |due, now| {
            !outbox.may_have_engine() || outbox.add_blind_periods(due, now).is_ok()
        });
        if (has_stored || is_last || Instant::now() >= checkpoint_due)
            && let Some(checkpoint) = periods.checkpoint()
        {
            let saved = save(&file, &checkpoint);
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
