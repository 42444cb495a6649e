//! One hunt, from the choice of its rules to its report.

use std::io;
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use jiff::Timestamp;
use parking_lot::Mutex;
use tokio::sync::{mpsc, watch};
use trawl_analyzer::managed::hunt::SecondSuricata;
use trawl_analyzer::replay::hits::{Hits, first_lines};
use trawl_analyzer::replay::rules::Selection;
use trawl_control::ReadPast;
use trawl_inspection::gaps::GapCounter;
use trawl_search::hunt::SensorHunt;
use trawl_text::format_duration;

use super::Hunter;
use super::coverage::{self, Outcome};
use super::delivery::Delivery;
use super::threads::{self, Feeder, Position, ShutDownOnDrop};

/// Hits wait so long for others, with which the archive then finds their flows in one pass.
const DELIVERY_INTERVAL: Duration = Duration::from_millis(500);
const POLICY_TIMEOUT: Duration = Duration::from_secs(30);

/// Reads the content of the tap, on a thread that may block.
pub type Choose = Box<dyn FnOnce(&SecondSuricata) -> io::Result<Selection> + Send>;

pub struct Order {
    pub choose: Choose,
    pub since: Option<Timestamp>,
    pub until: Option<Timestamp>,
    /// Whether the mutes and the thresholds of the tap apply.
    pub is_automatic: bool,
    /// The part of the time in which packets are fed.
    pub duty: f64,
    pub time_limit: Duration,
}

#[derive(Clone)]
pub struct Progress {
    pub report: watch::Sender<SensorHunt>,
    position: Arc<Position>,
}

impl Progress {
    pub fn new(report: watch::Sender<SensorHunt>) -> Self {
        Self {
            report,
            position: Arc::default(),
        }
    }

    /// The hits before this time have been delivered.
    pub fn reached(&self) -> Option<Timestamp> {
        let ns = self.position.settled_ns.load(Ordering::Relaxed);
        (ns > 0).then(|| coverage::time(ns))
    }

    fn update(&self, until_ns: u64) {
        let [from_ns, reached_ns] =
            [&self.position.from_ns, &self.position.fed_ns].map(|ns| ns.load(Ordering::Relaxed));
        let done = reached_ns.saturating_sub(from_ns) as f64 / until_ns.saturating_sub(from_ns).max(1) as f64;
        self.report
            .send_modify(|report| report.percent = (done * 99.0) as u8);
    }
}

/// Ends the report, whatever happens.
pub async fn run(hunter: &Hunter, order: Order, progress: &Progress) {
    let (mut delivery, limit) = (Delivery::new(hunter), order.time_limit);
    let hunted = tokio::time::timeout(limit, hunt(hunter, order, progress, &mut delivery)).await;
    let late = || {
        format!(
            "it was stopped at its limit of {}; hunt in shorter periods",
            format_duration(limit)
        )
    };
    let problem = hunted
        .unwrap_or_else(|_| Err(late()))
        .err()
        .map(|problem| match progress.reached() {
            Some(time) => format!("{problem}; it had come to {time:.0}"),
            None => problem,
        });
    let (hits, warnings) = delivery.finish().await;
    progress.report.send_modify(|report| {
        report.problems.extend(problem);
        report.warnings.extend(warnings);
        (report.hits, report.percent, report.has_ended) = (hits, 100, true);
    });
}

async fn hunt(
    hunter: &Hunter,
    order: Order,
    progress: &Progress,
    delivery: &mut Delivery<'_>,
) -> Result<(), String> {
    let (choose, suricata) = (order.choose, hunter.suricata.clone());
    let rules = threads::spawn(move || choose(&suricata)).await;
    let rules = rules.map_err(|error| format!("the rules of the tap cannot be read: {error}"))?;
    (progress.report).send_modify(|report| report.unloaded = first_lines(rules.refused.iter().cloned()));
    if rules.counts().0 == 0 {
        return Err("no rule can run".into());
    }
    // After a start, the policies that archive the hits may still be on their way.
    let policies = async {
        while !hunter.archiver.state().policies.is_known {
            tokio::time::sleep(DELIVERY_INTERVAL).await;
        }
    };
    let _ = tokio::time::timeout(POLICY_TIMEOUT, policies).await;
    let started = hunter.suricata.start(&rules, order.is_automatic).await;
    let suricata = ShutDownOnDrop(
        started
            .map_err(|error| format!("Suricata is not available: {error}"))?
            .into(),
    );
    let (frames, for_daemon) = UnixStream::pair().map_err(|error| error.to_string())?;
    let frames = ShutDownOnDrop(frames.into());
    let request = ReadPast {
        tap: hunter.tap.clone(),
        from_ns: order.since.map_or(0, coverage::nanoseconds),
        until_ns: coverage::nanoseconds(order.until.unwrap_or(Timestamp::MAX).min(Timestamp::now())),
    };
    let (until_ns, gaps) = (request.until_ns, Arc::new(Mutex::new(GapCounter::small())));
    let feeder = Feeder {
        frames: frames.0.clone(),
        suricata: suricata.0.clone(),
        gaps: gaps.clone(),
        position: progress.position.clone(),
        duty: order.duty,
    };
    let mut origin = hunter.origin.clone();
    origin.source.version = hunter.analyzer.borrow().status.version.as_deref().map(Into::into);
    let version = origin
        .source
        .version
        .as_ref()
        .map(|version| version.as_str().to_owned());
    let (hits, (found, mut inbox)) = (Hits::new(origin, &rules), mpsc::unbounded_channel());
    let (output, of_reader) = (suricata.0.clone(), gaps.clone());
    let is_muted = order.is_automatic.then(|| hunter.is_muted.clone());
    let deliver = async {
        while !(inbox.is_closed() && inbox.is_empty()) {
            let mut batch = Vec::new();
            let gather = async { while inbox.recv_many(&mut batch, 256).await > 0 {} };
            let _ = tokio::time::timeout(DELIVERY_INTERVAL, gather).await;
            delivery.add(batch).await;
            progress.update(until_ns);
        }
    };
    let (read, fed, log, ()) = tokio::join!(
        async {
            let read = hunter.daemon.read_past(request, for_daemon.into()).await;
            read.inspect_err(|_| frames.shut_down())
        },
        threads::spawn(move || feeder.run()),
        threads::spawn(move || {
            let is_ignored = |hit: &_| is_muted.as_ref().is_some_and(|is_muted| is_muted(hit));
            threads::read_log(&output, hits, &of_reader, is_ignored, &found)
        }),
        deliver,
    );
    let outcome = Outcome {
        read,
        fed,
        log,
        gaps: std::mem::take(&mut *gaps.lock()).finish(),
        until_ns,
        version: version.unwrap_or_default(),
        max_memory_bytes: hunter.suricata.max_memory_bytes(),
    };
    let mut result = Ok(());
    (progress.report).send_modify(|report| result = coverage::describe(outcome, &rules, report));
    result
}
