//! Passes events to the capture daemon's archive in batches, and reports what became of each.

#[cfg(test)]
mod tests;
mod unmatched;

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, watch};
use tokio::time::{Instant, sleep, timeout};
use trawl_artifact::archive::{ArchiveOutcome, ArchiveRequest};
use trawl_artifact::trigger_flow::TriggerFlow;
use trawl_config::pods::ObjectIdentity;
use trawl_control::validation::{MAX_LOGGED_FRAME_BYTES, validate_archive_event};
use trawl_control::{
    ArchiveEvent, ArchiveFlows, ArchiveRule, ArchiveTerms, Client, ClientError, ContextScope, FlowHints,
    FlowIdentity, MAX_MESSAGE_BYTES, TapIdentity,
};
use trawl_filter::Exclusion;

use crate::exclusion::excludes_flow;
use crate::request::{now_ns, tap_identity};
use trawl_artifact::alert_match::AlertMatch;
use unmatched::RecentMatches;

/// Events that may wait for the daemon, and as many for their receipts.
const MAX_WAITING: usize = 16_384;
/// Memory for the logged frames that wait for the daemon. Further frames keep only their headers.
const FRAME_BUDGET_BYTES: usize = 4 << 20;
/// Memory for what waiting alerts have matched, once for severity 1 and once for the others. Further alerts go without it.
const MATCH_BUDGET_BYTES: usize = 4 << 20;
/// What is kept of a logged frame for which there is no room.
pub const HEADER_BYTES: usize = 192;
/// The tap's `neverRecord` may change, so it is read again after this time.
const EXCLUSION_INTERVAL: Duration = Duration::from_secs(1);
/// Lets the events of one read of a log share a request.
const BATCH_DELAY: Duration = Duration::from_millis(2);
/// The interval at which receipts are collected, and a failed request is repeated.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// An event without a receipt counts as not stored after this time.
const RECEIPT_TIMEOUT: Duration = Duration::from_secs(30);
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);
/// More than a tap's name, or an event without its description and frame, takes in a request.
const OVERHEAD_BYTES: usize = 800;
/// Events that were not stored share a period when they are this close.
const PERIOD_DISTANCE: Duration = Duration::from_secs(60);
/// Beyond this, the oldest periods become one.
const MAX_PERIODS: usize = 32;

/// What became of the requests since the process started.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ArchiveDelivery {
    pub outcomes: BTreeMap<ArchiveOutcome, u64>,
    /// Requests that have no outcome yet.
    pub pending: u64,
    /// When the history last lacked the time of an event, or too many events fitted no packet.
    pub last_missing: Option<Timestamp>,
    pub last_not_stored: Option<Timestamp>,
    /// Covers the times of the events that ended as `NotStored`, of which the archive has no trace. The oldest first.
    pub not_stored: Vec<RangeInclusive<Timestamp>>,
    /// Why the daemon does not take the pending requests.
    pub problem: Option<String>,
}

impl ArchiveDelivery {
    /// The requests whose packets are not in the archive.
    pub fn missed(&self) -> u64 {
        self.outcomes
            .range(ArchiveOutcome::Missing..)
            .map(|(_, count)| count)
            .sum()
    }

    pub fn add_not_stored(&mut self, period: RangeInclusive<Timestamp>) {
        let periods = &mut self.not_stored;
        periods.push(period);
        periods.sort_by_key(|period| *period.start());
        periods.dedup_by(|later, earlier| {
            let is_close = *later.start() <= *earlier.end() + PERIOD_DISTANCE;
            if is_close {
                *earlier = *earlier.start()..=*earlier.end().max(later.end());
            }
            is_close
        });
        if periods.len() > MAX_PERIODS {
            let oldest = periods.remove(0);
            periods[0] = *oldest.start()..=*periods[0].end();
        }
    }

    fn count(&mut self, request: &ArchiveRequest, outcome: ArchiveOutcome) {
        self.pending -= 1;
        *self.outcomes.entry(outcome).or_default() += 1;
        if outcome == ArchiveOutcome::NotStored {
            let now = Timestamp::now();
            let time = request.time.min(now);
            self.last_not_stored = Some(now);
            self.add_not_stored(time..=time);
        }
    }
}

/// A request on its way to the task. The hints stay outside of it, because a request is reported and a frame is payload.
#[derive(Debug)]
struct QueuedRequest {
    request: ArchiveRequest,
    hints: FlowHints,
    memory: PayloadMemory,
}

/// The shares of the budgets for frames and for matches.
type PayloadMemory = [Option<OwnedSemaphorePermit>; 2];

/// Takes requests from any thread, and never waits. Cheap to clone.
#[derive(Clone, Debug)]
pub struct ArchiveQueue {
    requests: mpsc::Sender<QueuedRequest>,
    frame_budget: Arc<Semaphore>,
    match_budgets: [Arc<Semaphore>; 2],
    delivery: watch::Sender<ArchiveDelivery>,
}

impl ArchiveQueue {
    /// The task delivers the requests until it or every queue is dropped, and passes their outcomes to `report`.
    pub fn new<R: FnMut(&[(ArchiveRequest, ArchiveOutcome)])>(
        daemon: Client,
        tap: &ObjectIdentity,
        report: R,
    ) -> (Self, impl Future<Output = ()> + use<R>) {
        let ((requests, inbox), delivery) = (mpsc::channel(MAX_WAITING), watch::Sender::default());
        let sender = BatchSender {
            daemon: daemon.with_answer_timeout(ANSWER_TIMEOUT),
            tap: tap_identity(tap),
            // The daemon may still have receipts for an earlier process.
            serial: now_ns(),
            pending: BTreeMap::new(),
            unsent: BTreeMap::new(),
            finished: Vec::new(),
            exclusion: None,
            exclusion_due: Instant::now(),
            matches: RecentMatches::default(),
            last_missing: None,
            delivery: delivery.clone(),
        };
        let frame_budget = Arc::new(Semaphore::new(FRAME_BUDGET_BYTES));
        (
            Self {
                requests,
                frame_budget,
                match_budgets: std::array::from_fn(|_| Arc::new(Semaphore::new(MATCH_BUDGET_BYTES))),
                delivery,
            },
            sender.run(inbox, report),
        )
    }

    /// A request that finds the queue full counts as not stored, and is not reported.
    pub fn add(&self, mut request: ArchiveRequest, mut hints: FlowHints, matched: Option<&AlertMatch>) {
        hints.cut_frame(match request.snaplen as usize {
            0 => MAX_LOGGED_FRAME_BYTES,
            snaplen => snaplen.min(MAX_LOGGED_FRAME_BYTES),
        });
        let bytes = hints.logged_frame.len() as u32;
        let frame_memory = self.frame_budget.clone().try_acquire_many_owned(bytes).ok();
        if frame_memory.is_none() {
            hints.cut_frame(HEADER_BYTES);
        }
        let match_memory = matched.and_then(|matched| {
            let description = crate::alert_match::describe(&request, matched)?;
            let budget = self.match_budgets[usize::from(request.severity > 1)].clone();
            let memory = budget.try_acquire_many_owned(description.len() as u32).ok()?;
            request.description = description;
            Some(memory)
        });
        let queued = QueuedRequest {
            request,
            hints,
            memory: [frame_memory, match_memory],
        };
        self.delivery.send_modify(|delivery| {
            delivery.pending += 1;
            if let Err(refused) = self.requests.try_send(queued) {
                delivery.count(&refused.into_inner().request, ArchiveOutcome::NotStored);
            }
        });
    }

    pub fn subscribe(&self) -> watch::Receiver<ArchiveDelivery> {
        self.delivery.subscribe()
    }

    /// Waits until every request has its outcome, at most for `limit`.
    pub async fn drain(&self, limit: Duration) {
        let _ = timeout(limit, self.subscribe().wait_for(|delivery| delivery.pending == 0)).await;
    }
}

struct BatchSender {
    daemon: Client,
    tap: TapIdentity,
    serial: u64,
    /// By serial, with the time at which they came.
    pending: BTreeMap<u64, (Instant, ArchiveRequest)>,
    /// By severity and serial, so that no event waits behind less severe ones that the daemon refuses.
    unsent: BTreeMap<(u8, u64), (ArchiveEvent, PayloadMemory)>,
    /// The tap's `neverRecord`.
    exclusion: Option<Exclusion>,
    exclusion_due: Instant,
    matches: RecentMatches,
    last_missing: Option<Timestamp>,
    finished: Vec<(ArchiveRequest, ArchiveOutcome)>,
    delivery: watch::Sender<ArchiveDelivery>,
}

impl Drop for BatchSender {
    /// No receipt can arrive any more.
    fn drop(&mut self) {
        self.delivery.send_modify(|delivery| {
            for (_, request) in self.pending.values() {
                delivery.count(request, ArchiveOutcome::NotStored);
            }
        });
    }
}

impl BatchSender {
    async fn run(
        mut self,
        mut inbox: mpsc::Receiver<QueuedRequest>,
        mut report: impl FnMut(&[(ArchiveRequest, ArchiveOutcome)]),
    ) {
        loop {
            if self.unsent.is_empty() {
                tokio::select! {
                    request = inbox.recv() => match request {
                        Some(request) => self.accept(request),
                        None => return,
                    },
                    () = sleep(POLL_INTERVAL), if !self.pending.is_empty() => {}
                }
                sleep(BATCH_DELAY).await;
            }
            for request in std::iter::from_fn(|| inbox.try_recv().ok()).take(MAX_WAITING) {
                self.accept(request);
            }
            let problem = self.exchange().await.err().map(|error| error.to_string());
            self.give_up_excess();
            if !self.finished.is_empty() {
                report(&self.finished);
            }
            self.delivery.send_modify(|delivery| {
                self.finished
                    .drain(..)
                    .for_each(|(request, outcome)| delivery.count(&request, outcome));
                delivery.last_missing = self.last_missing;
                if problem.is_some() && problem != delivery.problem {
                    tracing::warn!(problem, "cannot archive the flows of events; retrying");
                }
                delivery.problem = problem.clone().filter(|_| !self.pending.is_empty());
            });
            if problem.is_some() {
                self.exclusion_due = Instant::now();
                sleep(POLL_INTERVAL).await;
            }
        }
    }

    fn accept(&mut self, queued: QueuedRequest) {
        let mut request = queued.request;
        self.serial += 1;
        match event(self.serial, &mut request, queued.hints) {
            Some(event) => {
                self.unsent
                    .insert((request.severity, self.serial), (event, queued.memory));
                self.pending.insert(self.serial, (Instant::now(), request));
            }
            None => self.finished.push((request, ArchiveOutcome::Missing)),
        }
    }

    /// Sends as many events of the highest severity as fit into a request, and takes the receipts.
    async fn exchange(&mut self) -> Result<(), ClientError> {
        let mut bytes = OVERHEAD_BYTES;
        let fits = |event: &&ArchiveEvent| {
            // A description is JSON already, so escaping at most doubles it. A frame is sent in hex.
            bytes += OVERHEAD_BYTES + 2 * (event.description.len() + event.hints.logged_frame.len());
            bytes <= MAX_MESSAGE_BYTES
        };
        let severity = self.unsent.keys().next().map_or(0, |(severity, _)| *severity);
        let alike = self
            .unsent
            .range(..=(severity, u64::MAX))
            .map(|(_, (event, _))| event);
        let events = Vec::from_iter(alike.take_while(fits).cloned());
        let count = events.len();
        let sent = self.send(events).await;
        match sent {
            Ok(()) => (0..count).for_each(|_| drop(self.unsent.pop_first())),
            // A daemon that takes no events still has the receipts of earlier ones.
            Err(ClientError::Refused(_)) => self.send(Vec::new()).await?,
            Err(_) => {}
        }
        sent
    }

    async fn refresh_exclusion(&mut self) -> Result<(), ClientError> {
        if Instant::now() < self.exclusion_due {
            return Ok(());
        }
        let status = self.daemon.status().await?;
        let own = status.attachments.iter().find(|own| own.tap == self.tap);
        let text = own.and_then(|own| own.never_record.as_deref());
        if text != self.exclusion.as_ref().map(Exclusion::text) {
            self.exclusion = text.and_then(|text| Exclusion::compile(text).ok()?);
        }
        self.exclusion_due = Instant::now() + EXCLUSION_INTERVAL;
        Ok(())
    }

    fn is_excluded(&mut self, request: &ArchiveRequest, both_directions: bool) -> bool {
        let both = self.exclusion.as_mut().zip(request.flow);
        both.is_some_and(|(exclusion, flow)| excludes_flow(exclusion, flow, &request.vlans, both_directions))
    }

    async fn send(&mut self, events: Vec<ArchiveEvent>) -> Result<(), ClientError> {
        let tap = self.tap.clone();
        let receipts = self.daemon.archive(ArchiveFlows { tap, events }).await?;
        if !receipts.is_empty() {
            // Without an answer of the daemon, the last known filter decides.
            self.refresh_exclusion().await.ok();
        }
        for receipt in receipts {
            let mut outcome = match receipt.outcome {
                trawl_control::ArchiveOutcome::Whole => ArchiveOutcome::Whole,
                trawl_control::ArchiveOutcome::Partial => ArchiveOutcome::Partial,
                trawl_control::ArchiveOutcome::Missing => ArchiveOutcome::Missing,
                trawl_control::ArchiveOutcome::NotStored => ArchiveOutcome::NotStored,
            };
            let Some((_, request)) = self.pending.remove(&receipt.serial) else {
                continue;
            };
            if outcome == ArchiveOutcome::Missing && self.is_excluded(&request, request.is_late) {
                self.finished.push((request, ArchiveOutcome::NeverRecorded));
                continue;
            }
            if outcome == ArchiveOutcome::Whole && self.is_excluded(&request, true) {
                outcome = ArchiveOutcome::Partial;
            }
            if self.matches.shows_fault(&request, receipt) {
                self.last_missing = Some(Timestamp::now());
            }
            self.finished.push((request, outcome));
        }
        Ok(())
    }

    /// Gives up the least severe of too many unsent events, and the oldest of those that get no receipt.
    fn give_up_excess(&mut self) {
        while self.unsent.len() > MAX_WAITING
            && let Some(((_, serial), _)) = self.unsent.pop_last()
        {
            let request = self.pending.remove(&serial);
            self.finished
                .extend(request.map(|(_, request)| (request, ArchiveOutcome::NotStored)));
        }
        let mut excess = self.pending.len().saturating_sub(2 * MAX_WAITING);
        while let Some(oldest) = self.pending.first_entry()
            && (excess > 0 || oldest.get().0.elapsed() >= RECEIPT_TIMEOUT)
        {
            let (serial, (_, request)) = oldest.remove_entry();
            self.unsent.remove(&(request.severity, serial));
            self.finished.push((request, ArchiveOutcome::NotStored));
            excess = excess.saturating_sub(1);
        }
    }
}

/// Takes the description out of the request. `None` for an event that the daemon would refuse, and its batch with it.
fn event(serial: u64, request: &mut ArchiveRequest, hints: FlowHints) -> Option<ArchiveEvent> {
    let nanoseconds = |time: Timestamp| u64::try_from(time.as_nanosecond()).ok();
    let no_flow = TriggerFlow {
        addresses: [Ipv4Addr::UNSPECIFIED.into(); 2],
        protocol: 0,
        ports: None,
    };
    let flow = request
        .flow
        .or((hints.unknown_addresses == [true; 2]).then_some(no_flow))?;
    let event = ArchiveEvent {
        serial,
        fingerprint: request.fingerprint.clone(),
        time_ns: nanoseconds(request.time)?,
        is_late: request.is_late,
        flow: FlowIdentity {
            addresses: flow.addresses,
            protocol: flow.protocol,
            ports: flow.ports,
            vlans: request.vlans.clone(),
            start_ns: request.flow_start.and_then(nanoseconds),
        },
        terms: ArchiveTerms {
            rule: ArchiveRule {
                id: request.rule_id,
                severity: request.severity,
            },
            retention_seconds: request.retention.as_secs().try_into().ok()?,
            snaplen: request.snaplen,
            max_flow_bytes: request.max_flow_bytes,
        },
        description: std::mem::take(&mut request.description),
        hints,
        context: ContextScope {
            each_host: request.context_of_each_host,
            between_hosts: request.context_between_hosts,
        },
    };
    validate_archive_event(&event).ok().map(|()| event)
}
