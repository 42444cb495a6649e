//! Decides on one event after the other, the most severe first, and creates the jobs.
//!
//! An event is acknowledged, or passed by the cursor, only after its jobs exist. One that is delivered again finds them.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Instant;

use futures::stream::{FuturesUnordered, StreamExt};
use jiff::Timestamp;
use kube::ResourceExt;
use kube::api::PostParams;
use kube::runtime::events::EventType;
use tokio::sync::{mpsc, oneshot};
use trawl_api::names::WORKER_FIELD_MANAGER;
use trawl_api::{CaptureJob, sanitize};
use trawl_events::event::{Event, EventKind};
use trawl_events::gap::{Gap, GapCause};
use trawl_hubble::Update;
use trawl_kube::apply::is_conflict;
use trawl_policy::backlog::{Backlog, Question, RETRY_INTERVAL, Step, Undecided};
use trawl_policy::orders::{Coverage, Order};
use trawl_policy::sources::Source;
use trawl_policy::{Failure, JoinWait, Outcome, Policy};

use crate::create_error::{CreateError, is_final};
use crate::leader::{Term, reason};
use crate::record;

/// Shared by the events of a batch. The last one tells the sender.
type Acknowledgement = Option<Arc<oneshot::Sender<()>>>;

/// Events of one sender.
pub struct Batch {
    pub events: Vec<Event>,
    pub decided: oneshot::Sender<()>,
}

/// Waits until all events are decided. `None` when this replica stopped leading first.
pub async fn submit(batches: &mpsc::Sender<Batch>, events: Vec<Event>) -> Option<()> {
    let (decided, done) = oneshot::channel();
    batches.send(Batch { events, decided }).await.ok()?;
    done.await.ok()
}

pub async fn run(term: &Term, mut batches: mpsc::Receiver<Batch>, mut updates: mpsc::Receiver<Update>) {
    term.worker.state.lock().engine.history.join_wait = JoinWait(term.worker.timing.join_wait);
    let mut decider = Decider {
        term,
        backlog: Backlog::default(),
        refusals: HashMap::new(),
    };
    let (mut received, mut questions, mut is_busy) = (Vec::new(), FuturesUnordered::new(), false);
    loop {
        let (mut next, has_room) = (None, decider.backlog.has_room());
        // All events that have arrived are ranked before the next decision.
        tokio::select! {
            biased;
            Some((question, answer)) = questions.next() => next = Some(decider.add_answer(question, answer)),
            Some(batch) = batches.recv(), if has_room => decider.add_batch(batch),
            1.. = updates.recv_many(&mut received, 1024), if has_room => received.drain(..).for_each(|update| decider.add_update(update)),
            // Yields, so that a long batch does not delay the renewal of the Lease in this task.
            () = tokio::task::consume_budget(), if is_busy => {
                next = decider.backlog.pop(Timestamp::now());
                if next.is_none() {
                    is_busy = false;
                    continue;
                }
            }
            () = tokio::time::sleep(RETRY_INTERVAL), if decider.backlog.undecided() > 0 => {}
            else => return,
        }
        is_busy = true;
        if let Some(undecided) = next {
            questions.extend(
                decider
                    .process(undecided)
                    .await
                    .map(|question| ask_sensor(term, question)),
            );
        }
        decider.advance_cursor();
    }
}

/// Learns whether a capture on the event's node covers it.
async fn ask_sensor(
    term: &Term,
    question: Question<Acknowledgement>,
) -> (Question<Acknowledgement>, Option<Coverage>) {
    let (worker, Ok(tap)) = (&term.worker, &question.policy.tap) else {
        return (question, None);
    };
    let (node, request) = (question.undecided.event.node.as_str(), question.request.clone());
    let answer = worker
        .orders
        .join(&tap.uid, node, request, worker.timing.join_timeout)
        .await;
    (question, answer)
}

fn acknowledge(batch: Acknowledgement) {
    if let Some(decided) = batch.and_then(Arc::into_inner) {
        let _ = decided.send(());
    }
}

struct Decider<'a> {
    term: &'a Term,
    /// Its marks move Hubble's cursor.
    backlog: Backlog<Acknowledgement, Update>,
    /// By the UID of the policy.
    refusals: HashMap<String, RecentRefusal>,
}

/// The API server has refused a job of a policy.
struct RecentRefusal {
    at: Instant,
    failure: Failure,
}

impl Decider<'_> {
    fn add_batch(&mut self, batch: Batch) {
        let decided = Some(Arc::new(batch.decided));
        for event in batch.events {
            match event.is_found_later() {
                // Its sensor has archived it, and no policy decides on the past.
                true => self
                    .term
                    .worker
                    .state
                    .lock()
                    .severe_alerts
                    .add(&event, Timestamp::now()),
                false => self.backlog.push(Box::new(event), decided.clone()),
            }
        }
        acknowledge(decided);
    }

    fn add_update(&mut self, update: Update) {
        let worker = &self.term.worker;
        match update {
            Update::Drop(ref event) => {
                self.backlog.push(Box::new(Event::clone(event)), None);
                self.backlog.push_mark(update);
            }
            Update::Cursor(_) => self.backlog.push_mark(update),
            Update::Replayed(event) => worker.state.lock().engine.refill_thresholds(&event),
            Update::Gap(gap) => worker.report_gap(Source::Hubble, gap),
            Update::Connection(nodes) => worker.state.lock().sources.hubble = nodes,
        }
    }

    fn advance_cursor(&mut self) {
        while let Some(mark) = self.backlog.take_mark() {
            match (mark, &mut self.term.worker.state.lock().cursor) {
                (Update::Drop(event), Some(cursor)) => cursor.pass(&event),
                (Update::Cursor(new), cursor) => *cursor = Some(new),
                _ => {}
            }
        }
    }

    fn add_answer(
        &mut self,
        question: Question<Acknowledgement>,
        answer: Option<Coverage>,
    ) -> Undecided<Acknowledgement> {
        let (engine, now) = (&mut self.term.worker.state.lock().engine, Timestamp::now());
        engine.add_answer(
            &question.undecided.event,
            &question.policy,
            &question.request,
            answer,
            now,
        );
        self.backlog.answered(question, now)
    }

    /// Takes an event as far as it gets without an answer of its sensor. Returns the question, if it has one.
    async fn process(
        &mut self,
        mut undecided: Undecided<Acknowledgement>,
    ) -> Option<Question<Acknowledgement>> {
        let worker = &self.term.worker;
        let batch = loop {
            let step = self
                .backlog
                .step(undecided, &mut worker.state.lock().engine, Timestamp::now());
            undecided = match step {
                Step::Selected(undecided, selected) => {
                    worker.order_archiving(&undecided.event, &selected);
                    worker
                        .state
                        .lock()
                        .severe_alerts
                        .add(&undecided.event, Timestamp::now());
                    undecided
                }
                Step::Decide(mut undecided, policy) => {
                    let outcome = self.decide(&undecided.event, policy.clone()).await;
                    worker.state.lock().dependency = None;
                    if let Some(Outcome::Created(job)) = &outcome {
                        self.publish_capture(&policy, job);
                    }
                    undecided
                        .outcomes
                        .extend(outcome.map(|outcome| (policy, outcome)));
                    undecided
                }
                Step::Ask(question) => return Some(question),
                Step::Waiting => return None,
                Step::Known(batch) => break batch,
                Step::Finished(decided) => {
                    self.finish(&decided.event, &decided.outcomes);
                    break decided.context;
                }
            };
        };
        acknowledge(batch);
        None
    }

    fn finish(&self, event: &Event, outcomes: &[(Arc<Policy>, Outcome)]) {
        let worker = &self.term.worker;
        let now = Timestamp::now();
        let not_matched = worker.state.lock().engine.finish(event, outcomes, now);
        record::log(event, outcomes, not_matched);
        if let Some(id) = &event.drill {
            return worker.report_drill_outcome(id.as_str(), outcomes.first().map(|(_, outcome)| outcome));
        }
        worker.metrics.count_event(event, outcomes, not_matched, now);
        if let Some(search) = &worker.search {
            // Drops can be many, so their decision is stored only when a policy has selected them.
            let is_stored = matches!(event.kind, EventKind::Alert { .. }) || !outcomes.is_empty();
            let decision =
                is_stored.then(|| worker.state.lock().engine.stored_decision(event, outcomes, now));
            search.add(event, decision.as_ref());
        }
        if outcomes
            .iter()
            .any(|(_, outcome)| *outcome == Outcome::Failed(Failure::TooOld))
        {
            let source = match &event.kind {
                EventKind::Alert { tap, .. } => Source::Sensors(tap.uid.as_str().into()),
                EventKind::Drop(_) => Source::Hubble,
            };
            worker.report_gap(
                source,
                Gap::new(
                    GapCause::NotReplayable,
                    "an event had waited for more than an hour",
                ),
            );
        }
    }

    /// Decides, and creates the job. While the API server or the ledger is unavailable, decides again and again, by the
    /// policy as it is then.
    async fn decide(&mut self, event: &Event, mut policy: Arc<Policy>) -> Option<Outcome> {
        let state = &self.term.worker.state;
        let timing = &self.term.worker.timing;
        let mut attempted: Option<Box<CaptureJob>> = None;
        loop {
            let outcome = state.lock().engine.decide(event, &policy, Timestamp::now())?;
            let job = match (outcome, attempted) {
                // The last attempt succeeded although its answer was lost.
                (Outcome::Duplicate { job: name, .. } | Outcome::Cooldown(name), Some(job))
                    if name == job.name_any() =>
                {
                    return Some(Outcome::Created(job));
                }
                (Outcome::Created(job), _) => job,
                (outcome, _) => return Some(outcome),
            };
            let error = match tokio::time::timeout(timing.create_timeout, self.create(&policy, &job)).await {
                Ok(Ok(outcome)) => return Some(outcome),
                Ok(Err(error)) => CreateError::from(error),
                Err(_) => CreateError::TimedOut,
            };
            tracing::warn!(
                job = job.name_any(),
                error = sanitize(&error.to_string()),
                "cannot create a CaptureJob; retrying"
            );
            state.lock().dependency = Some(error.problem());
            tokio::time::sleep(timing.create_retry).await;
            let current = state
                .lock()
                .engine
                .policies()
                .iter()
                .find(|current| current.reference.uid == policy.reference.uid)
                .cloned();
            policy = current?;
            attempted = Some(job);
        }
    }

    /// Orders the reservation and creates the job. Returns an error only when it can be retried.
    async fn create(&mut self, policy: &Policy, job: &CaptureJob) -> kube::Result<Outcome> {
        let backoff = self.term.worker.timing.refusal_backoff;
        self.refusals.retain(|_, refusal| refusal.at.elapsed() < backoff);
        if let Some(refusal) = self.refusals.get(&policy.reference.uid) {
            return Ok(Outcome::Failed(refusal.failure.clone()));
        }
        // For alerts too: after a restart the sensor's cooldowns can differ from the worker's.
        if let (Ok(tap), Some(node)) = (&policy.tap, &job.spec.target_node) {
            self.term
                .worker
                .orders
                .add(&tap.uid, node, Order::Reserve(Box::new(job.clone())));
        }
        let api = self.term.api::<CaptureJob>();
        let params = PostParams {
            field_manager: Some(WORKER_FIELD_MANAGER.into()),
            dry_run: false,
        };
        let stored = match api.create(&params, job).await {
            Err(error) if is_conflict(&error) => api.get(&job.name_any()).await?,
            Err(kube::Error::Api(status)) if is_final(&status) => {
                let refusal = Failure::NotCreated(sanitize(&status.message));
                self.refusals.insert(
                    policy.reference.uid.clone(),
                    RecentRefusal {
                        at: Instant::now(),
                        failure: refusal.clone(),
                    },
                );
                return Ok(Outcome::Failed(refusal));
            }
            created => created?,
        };
        self.term
            .worker
            .state
            .lock()
            .engine
            .add_job(&stored, Timestamp::now());
        Ok(outcome_of_stored(stored))
    }

    fn publish_capture(&self, policy: &Policy, job: &CaptureJob) {
        let state = self.term.worker.state.lock();
        if let Some(object) = state
            .policies
            .iter()
            .find(|object| object.metadata.uid.as_ref() == Some(&policy.reference.uid))
        {
            self.term.publish_event(
                object.clone(),
                EventType::Normal,
                reason::CAPTURE_CREATED,
                format!("created CaptureJob {}", job.name_any()),
            );
        }
    }
}

/// The name follows from event and policy, so a stored job that has it is the wanted one, unless a person made it.
fn outcome_of_stored(stored: CaptureJob) -> Outcome {
    match stored.spec.policy_ref {
        Some(_) => Outcome::Created(Box::new(stored)),
        None => Outcome::Failed(Failure::NotCreated(format!(
            "a manual CaptureJob has the name {}",
            stored.name_any()
        ))),
    }
}
