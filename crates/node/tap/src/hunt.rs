//! Runs rules over what the sensor has stored: when a user asks, and after a rule update.
//!
//! ```text
//! daemon ──frames──► bridge ──pcapng──► second Suricata ──alerts──► hits ──► archive, records, notifications
//! ```
//!
//! One hunt runs at a time. A user's hunt interrupts that of new rules, which goes on afterwards.

mod coverage;
mod delivery;
mod new_rules;
mod run;
mod threads;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{mpsc, watch};
use trawl_analyzer::managed::AnalyzerReport;
use trawl_analyzer::managed::hunt::SecondSuricata;
use trawl_analyzer::replay::rules;
use trawl_control::{Client, TapIdentity};
use trawl_events::{Observation, Origin};
use trawl_search::hunt::{RULE_TIME_LIMIT, RuleHunt, SensorHunt};

use crate::Archiver;
pub use delivery::Delivered;
use new_rules::NewRules;
use run::{Order, Progress};

/// Hunts that wait for the running one.
const MAX_WAITING: usize = 2;
/// The part of the time in which a user's hunt works, for each CPU of the live Suricata. The two share its CPU limit.
const DUTY_PER_THREAD: f64 = 0.35;

/// What the program gives its hunter.
pub struct Hunter {
    pub daemon: Client,
    /// As the daemon knows the tap.
    pub tap: TapIdentity,
    pub origin: Origin,
    pub suricata: SecondSuricata,
    pub archiver: Archiver,
    /// Shows the loaded rules, and gets the outcome of their hunt.
    pub analyzer: watch::Sender<AnalyzerReport>,
    /// Keeps which rules are known.
    pub state_directory: PathBuf,
    /// A file of the content whose rules start no hunt.
    pub test_rules: Option<&'static str>,
    pub is_muted: Arc<dyn Fn(&Observation) -> bool + Send + Sync>,
    /// Stores new hits as records, and notifies of them.
    pub deliver: Deliver,
    pub delivered: Delivered,
}

pub type Deliver = Box<dyn Fn(&[Observation]) + Send + Sync>;
type Job = (RuleHunt, watch::Sender<SensorHunt>);

/// Starts hunts. Cheap to clone.
#[derive(Clone)]
pub struct Hunts {
    jobs: mpsc::Sender<Job>,
    tap: String,
    node: String,
}

/// The hunts that wait for a [`Hunter`].
pub struct Waiting(mpsc::Receiver<Job>);

impl Hunts {
    pub fn new(tap: &str, node: &str) -> (Self, Waiting) {
        let (jobs, waiting) = mpsc::channel(MAX_WAITING);
        let (tap, node) = (tap.into(), node.into());
        (Self { jobs, tap, node }, Waiting(waiting))
    }

    /// Dropping it cancels the hunt. The hits so far stay.
    pub fn start(&self, hunt: RuleHunt) -> RunningHunt {
        let (sender, report) = watch::channel(SensorHunt {
            tap: self.tap.clone(),
            node: self.node.clone(),
            ..SensorHunt::default()
        });
        let refusal = hunt.check().and_then(|()| {
            self.jobs
                .try_send((hunt, sender.clone()))
                .map_err(|error| match error {
                    mpsc::error::TrySendError::Full(_) => {
                        "other hunts are waiting for this sensor; try again later".into()
                    }
                    mpsc::error::TrySendError::Closed(_) => {
                        "a hunt with rules needs a Suricata that Trawl runs itself".to_owned()
                    }
                })
        });
        if let Err(problem) = refusal {
            sender.send_replace(SensorHunt::failed(&self.tap, &self.node, problem));
        }
        RunningHunt(report)
    }
}

pub struct RunningHunt(watch::Receiver<SensorHunt>);

impl RunningHunt {
    /// The whole report as soon as the hunt has ended, or else its progress after `wait`.
    pub async fn report(&mut self, wait: Duration) -> SensorHunt {
        let ended = tokio::time::timeout(wait, self.0.wait_for(|report| report.has_ended));
        let is_stopping = matches!(ended.await, Ok(Err(_)));
        let report = self.0.borrow();
        match report.has_ended {
            true => report.clone(),
            false if is_stopping => SensorHunt::failed(&report.tap, &report.node, "the sensor is stopping"),
            false => report.progress(),
        }
    }
}

impl Hunter {
    /// Runs until it is dropped.
    pub async fn run(self, Waiting(mut waiting): Waiting) {
        let mut new_rules = NewRules::open(&self);
        loop {
            let (hunt, report) = tokio::select! {
                Some(job) = waiting.recv() => job,
                () = new_rules.follow(&self) => continue,
            };
            let progress = Progress::new(report.clone());
            tokio::select! {
                () = self.serve(hunt, &progress) => {}
                () = report.closed() => tracing::info!("a hunt was cancelled"),
            }
        }
    }

    async fn serve(&self, RuleHunt { scope, rules }: RuleHunt, progress: &Progress) {
        let order = Order {
            // The user wants to see what the tap would pass.
            choose: Box::new(move |suricata| {
                let mut others = Vec::new();
                suricata.each_rule(|_, rule| {
                    others.extend((rule.may_support() && !rule.is_pass()).then_some(rule));
                })?;
                Ok(rules::Selection::new(rules::parse(&rules), &others))
            }),
            since: scope.since,
            until: scope.until,
            is_automatic: false,
            duty: (DUTY_PER_THREAD * f64::from(self.suricata.live_threads())).min(1.0),
            time_limit: RULE_TIME_LIMIT,
        };
        run::run(self, order, progress).await;
    }
}
