//! Collects the problems that the parts of the program find, and passes them to the log, systemd and `status`.

mod journal;
pub mod socket;
pub mod systemd;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use jiff::Timestamp;
use parking_lot::Mutex;
use tokio::time::sleep;
use trawl_api::AnalyzerStatus;
use trawl_coverage::{Kind, Problem, Tracker, accept};

use crate::directory::{STATE, write_durably};
use crate::views;
use journal::Journal;
use socket::{Entry, StatusSocket};

/// How often each part reports.
pub const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// A part hangs if it has not reported within this time.
pub const STALL_TIMEOUT: Duration = Duration::from_secs(30);
const SAVED_FILE: &str = "problems.json";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Part {
    Daemon,
    Analyzer,
    Log,
    Captures,
    Records,
}

const PARTS: [(Part, &str); 5] = [
    (Part::Daemon, "checking trawl-captured"),
    (Part::Analyzer, "checking Suricata"),
    (Part::Log, "reading the log"),
    (Part::Captures, "deciding on alerts"),
    (Part::Records, "checking the records"),
];

struct Report {
    at: Instant,
    problems: Vec<Problem>,
}

/// The last report of each part. Cheap to clone.
#[derive(Clone, Default)]
pub struct Reports {
    parts: Arc<Mutex<BTreeMap<Part, Report>>>,
    /// The kinds of `--accept`.
    accepted: Vec<String>,
    analyzer: Arc<Mutex<Option<AnalyzerStatus>>>,
    /// Whether Suricata only waits for a layer of its rules.
    is_layer_pending: Arc<AtomicBool>,
    published: Arc<Mutex<Option<Vec<Problem>>>>,
}

impl Reports {
    pub fn accepting(kinds: Vec<String>) -> Self {
        Self {
            accepted: kinds,
            ..Self::default()
        }
    }

    pub fn set(&self, part: Part, problems: impl IntoIterator<Item = Problem>) {
        let report = Report {
            at: Instant::now(),
            problems: Vec::from_iter(problems),
        };
        self.parts.lock().insert(part, report);
    }

    pub fn set_analyzer(&self, status: AnalyzerStatus) {
        *self.analyzer.lock() = Some(status);
    }

    pub fn set_layer_pending(&self, is_pending: bool) {
        self.is_layer_pending.store(is_pending, Ordering::Relaxed);
    }

    fn entry(&self, problem: &Problem) -> Entry {
        let lacks_rules = matches!(problem.kind, Kind::NoRules | Kind::ContentIncomplete);
        Entry {
            is_progress: problem.kind == Kind::AnalyzerStarting
                || lacks_rules && self.is_layer_pending.load(Ordering::Relaxed),
            problem: problem.clone(),
        }
    }

    /// The state of Suricata, in the form of a cluster's sensor.
    pub fn analyzer(&self) -> Option<AnalyzerStatus> {
        self.analyzer.lock().clone()
    }

    /// What `status` shows: all problems, each with its start. `None` until every part has had time to report.
    pub fn published(&self) -> Option<Vec<Problem>> {
        self.published.lock().clone()
    }

    pub fn problems(&self, now: Instant) -> Vec<Problem> {
        let reports = self.parts.lock();
        let is_stalled = |part| {
            reports
                .get(part)
                .is_none_or(|report| now > report.at + STALL_TIMEOUT)
        };
        let stalled = Vec::from_iter(
            PARTS
                .iter()
                .filter(|(part, _)| is_stalled(part))
                .map(|(_, work)| *work),
        );
        let stall = (!stalled.is_empty()).then(|| {
            Problem::new(
                Kind::NoReport,
                format!("trawl-standalone makes no progress in {}", stalled.join(", ")),
            )
        });
        let mut all = Vec::from_iter(
            reports
                .values()
                .flat_map(|report| report.problems.clone())
                .chain(stall),
        );
        accept(&mut all, &self.accepted);
        all
    }

    /// Shows the reported problems, and the `permanent` ones, until it is dropped.
    pub async fn publish(&self, output: &Path, permanent: &[Problem]) {
        let socket = StatusSocket::bind(output)
            .inspect_err(|error| tracing::warn!(%error, "cannot create the socket of the command status"));
        let (began, permanent) = (Instant::now(), &mut *permanent.to_vec());
        accept(permanent, &self.accepted);
        while self.parts.lock().len() < PARTS.len() && began.elapsed() < STALL_TIMEOUT {
            sleep(Duration::from_millis(20)).await;
        }
        let (mut tracker, mut journal) = (Tracker::default(), Journal::default());
        let mut saved = tracker.update(saved_problems(output), Timestamp::now()).to_vec();
        loop {
            let problems = tracker.update(
                [&self.problems(Instant::now())[..], permanent].concat(),
                Timestamp::now(),
            );
            *self.published.lock() = Some(problems.to_vec());
            journal.log(problems, Instant::now());
            systemd::notify(&views::systemd_status(problems));
            let start = |problem: &Problem| (problem.kind, problem.since);
            if !saved.iter().map(start).eq(problems.iter().map(start)) && save(output, problems).await.is_ok()
            {
                saved = problems.to_vec();
            }
            let entries = Vec::from_iter(problems.iter().map(|problem| self.entry(problem)));
            match &socket {
                Ok(socket) => socket.answer_for(CHECK_INTERVAL, &entries).await,
                Err(_) => sleep(CHECK_INTERVAL).await,
            }
        }
    }
}

/// The last problems of an earlier process.
pub fn saved_problems(output: &Path) -> Vec<Problem> {
    let bytes = std::fs::read(output.join(STATE).join(SAVED_FILE));
    serde_json::from_slice(&bytes.unwrap_or_default()).unwrap_or_default()
}

async fn save(output: &Path, problems: &[Problem]) -> std::io::Result<()> {
    let (file, bytes) = (output.join(STATE).join(SAVED_FILE), serde_json::to_vec(problems)?);
    tokio::task::spawn_blocking(move || write_durably(&file, &bytes)).await?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn part_without_a_recent_report_is_a_problem() {
        let (reports, now) = (Reports::default(), Instant::now());
        for (part, work) in PARTS {
            assert!(reports.problems(now)[0].message.contains(work));
            reports.set(part, []);
        }
        assert_eq!(reports.problems(now), []);
        assert_eq!(
            reports.problems(Instant::now() + 2 * STALL_TIMEOUT)[0].kind,
            Kind::NoReport
        );
    }

    #[test]
    fn missing_rules_are_progress_only_while_they_are_fetched() {
        let reports = Reports::default();
        for is_pending in [true, false] {
            reports.set_layer_pending(is_pending);
            let progress = [Kind::AnalyzerStarting, Kind::NoRules, Kind::AnalyzerDown].map(|kind| {
                let sent = serde_json::json!(reports.entry(&Problem::new(kind, "")));
                serde_json::from_value::<Entry>(sent).unwrap().is_progress
            });
            assert_eq!(progress, [true, is_pending, false]);
        }
    }
}
