//! Decides on the alerts of the log, and runs their captures.

use std::collections::HashMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep, timeout_at};
use trawl_api::{CaptureJob, CapturePolicy, NetworkTap};
use trawl_artifact::join::Coverage;
use trawl_config::installation::CaptureDefaults;
use trawl_config::pods::ObjectIdentity;
use trawl_control::Client;
use trawl_events::event::Event;
use trawl_lifecycle::capture::{manual_request_ns, recording};
use trawl_policy::backlog::{Backlog, Question, RETRY_INTERVAL, Step, Undecided};
use trawl_policy::{Engine, Failure, Outcome, Policy, one_machine};
use trawl_recorder::{Recorder, SigtermTime};
use trawl_tail::Cursor;

use crate::alert_reader::LogEntry;
use crate::captured::TapFacts;
use crate::directory::{self, Directory};
use crate::eve_log::CursorFile;
use crate::health::{CHECK_INTERVAL, Part, Reports};
use crate::notifications::ReportFile;
use crate::other_interfaces::OtherInterfaces;
use crate::records::RowQueue;
use crate::{continuation, print, server};

const RETENTION_INTERVAL: Duration = Duration::from_secs(60);
const START_BUDGET: Duration = Duration::from_secs(60);
/// For so long after a capture was created, an alert that may join it waits for the daemon's first answer.
const START_WAIT: Duration = Duration::from_secs(2);

/// What `trawlctl` needs from the task that runs the captures.
pub enum Order {
    /// Starts a manual job that has been admitted.
    Start(Box<CaptureJob>, oneshot::Sender<io::Result<CaptureJob>>),
    /// Lists the policies with their statuses on this tap.
    Policies(Box<NetworkTap>, oneshot::Sender<Vec<CapturePolicy>>),
}

pub struct Captures {
    orders: (mpsc::Sender<Order>, mpsc::Receiver<Order>),
    /// The last answer to [`Order::Policies`], which has the times of their conditions.
    policies: Vec<CapturePolicy>,
    engine: Engine,
    /// Each alert with whether its flow goes to the archive, and the positions in the log between them.
    backlog: Backlog<bool, Vec<Cursor>>,
    questions: JoinSet<(Question<bool>, Option<Coverage>)>,
    /// Whether a capture has an alert since the position was saved, which a restart should then not read again.
    must_save: bool,
    other_interfaces: OtherInterfaces,
    directory: Arc<Directory>,
    cursor: CursorFile,
    socket: PathBuf,
    tap: ObjectIdentity,
    defaults: CaptureDefaults,
    report_file: ReportFile,
    rows: RowQueue,
    /// A capture returns its ended job.
    running: JoinSet<Option<CaptureJob>>,
    /// By name: the end of that wait, and whether the daemon has answered.
    starting: HashMap<String, (Instant, watch::Receiver<bool>)>,
    sigterm: watch::Sender<SigtermTime>,
}

impl Captures {
    pub fn new(
        engine: Engine,
        directory: Directory,
        socket: &Path,
        tap: ObjectIdentity,
        interfaces: &[String],
        defaults: CaptureDefaults,
        (report_file, rows): (ReportFile, RowQueue),
    ) -> Self {
        Self {
            orders: mpsc::channel(1),
            policies: Vec::new(),
            engine,
            backlog: Backlog::default(),
            questions: JoinSet::new(),
            must_save: false,
            other_interfaces: OtherInterfaces::new(interfaces.to_vec()),
            cursor: CursorFile::new(directory.cursor_file()),
            directory: Arc::new(directory),
            socket: socket.into(),
            tap,
            defaults,
            report_file,
            rows,
            running: JoinSet::new(),
            starting: HashMap::new(),
            sigterm: watch::Sender::new(None),
        }
    }

    pub fn orders(&self) -> mpsc::Sender<Order> {
        self.orders.0.clone()
    }

    pub fn directory(&self) -> Arc<Directory> {
        self.directory.clone()
    }

    /// Restores cooldowns and hourly limits, and goes on with the captures that a crash or a restart has interrupted.
    pub fn resume(&mut self) -> anyhow::Result<()> {
        let mut continuations = Vec::new();
        for job in self.directory.jobs()? {
            continuations.extend(continuation::of(&job, Timestamp::now()));
            self.engine.add_job(&job, Timestamp::now());
            self.report_file.add_job(&job, &self.directory.capture_file(&job));
            if job.status.is_none() {
                self.start(job);
            }
        }
        continuations
            .into_iter()
            .for_each(|job| self.start_continuation(job));
        Ok(())
    }

    fn start_continuation(&mut self, job: CaptureJob) {
        let policy = job.spec.policy_ref.as_ref().map(|policy| &policy.name);
        let is_armed = self
            .engine
            .policies()
            .iter()
            .any(|own| own.spec.armed && Some(&own.reference.name) == policy);
        if !is_armed || self.directory.has_job(&job) {
            return;
        }
        match self.directory.create_job(job, Timestamp::now()) {
            Ok(job) => {
                self.engine.add_job(&job, Timestamp::now());
                self.start(job);
            }
            Err(error) => tracing::warn!(%error, "cannot go on with an interrupted capture"),
        }
    }

    /// Cancels the running captures, and waits for their files.
    pub async fn stop(mut self) {
        self.cursor.save();
        self.sigterm.send_replace(Some(Instant::now()));
        self.running.join_all().await;
    }

    /// Returns when the reader of the log has ended. The next start reads the alerts again that are not decided.
    pub async fn follow(
        &mut self,
        mut entries: mpsc::Receiver<LogEntry>,
        tap: watch::Receiver<TapFacts>,
        reports: &Reports,
    ) {
        let [mut check_due, mut retention_due] = [CHECK_INTERVAL, RETENTION_INTERVAL].map(|period| {
            let mut timer = interval(period);
            timer.set_missed_tick_behavior(MissedTickBehavior::Delay);
            timer
        });
        let mut is_busy = false;
        loop {
            let has_room = self.backlog.has_room();
            // All alerts that have arrived are ranked before the next decision.
            tokio::select! {
                biased;
                _ = check_due.tick() => {
                    self.cursor.save();
                    self.report(*tap.borrow(), reports);
                }
                _ = retention_due.tick() => self.expire(),
                Some(order) = self.orders.1.recv() => self.serve(order).await,
                Some(Ok((question, answer))) = self.questions.join_next() => {
                    let now = Timestamp::now();
                    self.engine.add_answer(&question.undecided.event, &question.policy, &question.request, answer, now);
                    let undecided = self.backlog.answered(question, now);
                    self.process(undecided).await;
                }
                entry = entries.recv(), if has_room => {
                    let Some(LogEntry { alert, position }) = entry else { return };
                    if let Some(alert) = alert {
                        self.backlog.push(alert.event, alert.goes_to_archive);
                    }
                    if let Some(cursors) = position {
                        self.backlog.push_mark(cursors);
                    }
                }
                () = tokio::task::consume_budget(), if is_busy => {
                    let Some(undecided) = self.backlog.pop(Timestamp::now()) else {
                        is_busy = false;
                        continue;
                    };
                    self.process(undecided).await;
                }
                () = sleep(RETRY_INTERVAL), if self.backlog.undecided() > 0 => {}
            }
            is_busy = true;
            self.advance_cursor();
        }
    }

    async fn serve(&mut self, order: Order) {
        match order {
            Order::Start(job, reply) => {
                // An export may have the name without having a job.
                let files = [
                    self.directory.capture_file(&job),
                    self.directory.manifest_file(&job),
                ];
                let created = match self.directory.has_job(&job) || files.iter().any(|file| file.exists()) {
                    true => Err(io::ErrorKind::AlreadyExists.into()),
                    false => self.create(*job, Timestamp::now()).await,
                };
                let _ = reply.send(created);
            }
            Order::Policies(tap, reply) => {
                self.collect_ended();
                self.policies = server::policies(&self.engine, &tap, &self.policies, Timestamp::now());
                let _ = reply.send(self.policies.clone());
            }
        }
    }

    /// Stores a job, and starts its capture.
    async fn create(&mut self, job: CaptureJob, now: Timestamp) -> io::Result<CaptureJob> {
        // A slow disk must not keep the captures of earlier alerts from starting.
        let directory = self.directory.clone();
        let job = tokio::task::spawn_blocking(move || directory.create_job(job, now)).await??;
        self.engine.add_job(&job, now);
        self.start(job.clone());
        Ok(job)
    }

    fn advance_cursor(&mut self) {
        if let Some(cursors) = std::iter::from_fn(|| self.backlog.take_mark()).last() {
            self.cursor.advance(cursors);
            if std::mem::take(&mut self.must_save) {
                self.cursor.save();
            }
        }
    }

    fn report(&mut self, tap: TapFacts, reports: &Reports) {
        self.collect_ended();
        if let Some(reserve) = tap.capture_reserve {
            self.directory.disk.set_reserve(reserve);
        }
        let mut problems = one_machine::problems(&self.engine, tap.history_reach, Timestamp::now());
        problems.extend(self.directory.disk.problem());
        problems.extend(self.cursor.problem());
        reports.set(Part::Captures, problems);
    }

    fn expire(&mut self) {
        self.collect_ended();
        self.engine.history.remove_old_jobs(Timestamp::now());
        let directory = self.directory.clone();
        self.running.spawn_blocking(move || {
            if let Err(error) = directory.delete_expired(Timestamp::now()) {
                tracing::error!(%error, "cannot delete expired captures; retrying in a minute");
            }
            None
        });
    }

    /// Tells the engine how captures have ended.
    fn collect_ended(&mut self) {
        while let Some(ended) = self.running.try_join_next() {
            if let Ok(Some(job)) = ended {
                self.starting.remove(directory::name(&job));
                self.engine.add_job(&job, Timestamp::now());
                // A capture that never began has waited for the daemon already.
                let has_file = job.status.as_ref().is_some_and(|status| status.failure.is_none());
                if let Some(next) = continuation::of(&job, Timestamp::now()).filter(|_| has_file) {
                    self.start_continuation(next);
                }
            }
        }
    }

    /// Takes an alert as far as it gets without an answer of the daemon.
    async fn process(&mut self, mut undecided: Undecided<bool>) {
        self.other_interfaces
            .refresh(|names| self.engine.set_other_interfaces(names));
        loop {
            self.collect_ended();
            undecided = match self.backlog.step(undecided, &mut self.engine, Timestamp::now()) {
                Step::Selected(undecided, _) => {
                    if !self.other_interfaces.have_raised(&undecided.event) {
                        self.report_file
                            .add_alert(&undecided.event, self.directory.path());
                    }
                    undecided
                }
                Step::Decide(mut undecided, policy) => {
                    let outcome = self.decide(&undecided.event, &policy).await;
                    undecided
                        .outcomes
                        .extend(outcome.map(|outcome| (policy, outcome)));
                    undecided
                }
                Step::Ask(question) => return self.ask(question),
                Step::Finished(decided) => return self.finish(decided),
                Step::Known(_) | Step::Waiting => return,
            };
        }
    }

    fn ask(&mut self, question: Question<bool>) {
        let starting = self.starting.remove(&question.request.capture);
        let (daemon, tap) = (Client::new(&self.socket), self.tap.clone());
        self.questions.spawn(async move {
            if let Some((deadline, mut has_answer)) = starting {
                let _ = timeout_at(deadline, has_answer.wait_for(|has| *has)).await;
            }
            let answer = trawl_recorder::join(&daemon, &tap, &question.request).await;
            (question, answer)
        });
    }

    fn finish(&mut self, decided: Undecided<bool>) {
        let (event, now) = (&decided.event, Timestamp::now());
        self.engine.finish(event, &decided.outcomes, now);
        let decision = self.engine.stored_decision(event, &decided.outcomes, now);
        self.rows.add_decision(event, &decision);
        let outcomes = self.engine.with_mismatches(event, decided.outcomes, now);
        self.other_interfaces
            .count(outcomes.iter().map(|(_, outcome)| outcome));
        for (policy, outcome) in &outcomes {
            Self::log_decision(event, &policy.reference.name, outcome, decided.context);
            self.must_save |= matches!(outcome, Outcome::Created(_) | Outcome::Duplicate { .. });
        }
    }

    async fn decide(&mut self, event: &Event, policy: &Policy) -> Option<Outcome> {
        let now = Timestamp::now();
        let outcome = self.engine.decide(event, policy, now)?;
        if let Outcome::Created(job) = &outcome
            && let Err(error) = self.create(CaptureJob::clone(job), now).await
        {
            return Some(Outcome::Failed(Failure::NotCreated(error.to_string())));
        }
        Some(outcome)
    }

    fn log_decision(event: &Event, policy: &str, outcome: &Outcome, goes_to_archive: bool) {
        let rule_id = event.rule_id();
        let (event_time, event) = (tracing::field::display(event.time), format!("{:032x}", event.id));
        if matches!(outcome, Outcome::Failed(_)) {
            let warning = match goes_to_archive {
                true => "an alert started no capture; its flow goes to the archive",
                false => "an alert was not captured",
            };
            tracing::warn!(event, event_time, rule_id, policy, failure = %outcome, "{warning}");
        }
        tracing::info!(event, event_time, rule_id, policy, outcome = outcome.name(), reason = %outcome, "decision");
    }

    fn start(&mut self, mut job: CaptureJob) {
        let mut spec = recording(&job, self.tap.clone(), self.defaults);
        spec.asked_ns = manual_request_ns(&job, Timestamp::now());
        let cause = match &job.spec.trigger {
            Some(trigger) => {
                let alert = trigger.suricata.as_ref().and_then(|rule| rule.message.as_deref());
                format!(
                    "until {} after the alert \"{}\"",
                    job.spec.duration,
                    alert.unwrap_or_default()
                )
            }
            None => format!("for the user {}", spec.requester.as_deref().unwrap_or_default()),
        };
        print(&format!("{}: capturing {cause}", spec.job.name));
        let (has_first_answer, has_answer) = watch::channel(false);
        self.starting
            .insert(spec.job.name.clone(), (Instant::now() + START_WAIT, has_answer));
        let (directory, recorder, sigterm) = (
            self.directory.clone(),
            Recorder {
                socket: self.socket.clone(),
                start_budget: START_BUDGET,
                has_first_answer,
            },
            self.sigterm.subscribe(),
        );
        let report_file = self.report_file.clone();
        self.running.spawn(async move {
            let result = directory
                .record(&mut job, &spec, async |path| {
                    directory.disk.record(&recorder, &spec, &path, sigterm).await
                })
                .await;
            if let Err(error) = &result {
                tracing::warn!(capture = spec.job.name, %error, "a capture has failed");
            }
            print(&format!(
                "{}: {}",
                spec.job.name,
                result.unwrap_or_else(|error| format!("failed: {error:#}"))
            ));
            report_file.add_job(&job, &directory.capture_file(&job));
            Some(job)
        });
    }
}
