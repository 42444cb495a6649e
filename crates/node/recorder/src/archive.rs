//! Passes events to the capture daemon's archive in batches, and reports what became of each.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, VecDeque};
use std::ops::RangeInclusive;
use std::time::Duration;

use jiff::Timestamp;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep, timeout};
use trawl_artifact::archive::{ArchiveOutcome, ArchiveRequest};
use trawl_config::pods::ObjectIdentity;
use trawl_control::{
    ArchiveEvent, ArchiveFlows, ArchiveRule, ArchiveTerms, Client, ClientError, ErrorCode, FlowIdentity,
    MAX_MESSAGE_BYTES, TapIdentity,
};

use crate::request::{now_ns, tap_identity};

/// Events that may wait for the daemon, and as many for their receipts.
const MAX_WAITING: usize = 16_384;
/// Lets the events of one read of a log share a request.
const BATCH_DELAY: Duration = Duration::from_millis(2);
/// The interval at which receipts are collected, and a failed request is repeated.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// An event without a receipt counts as not stored after this time.
const RECEIPT_TIMEOUT: Duration = Duration::from_secs(30);
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);
/// More than a tap's name, or an event without its description, takes in a request.
const OVERHEAD_BYTES: usize = 700;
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
    /// The `Missing` requests whose event has no usable addresses or protocol. They are no fault of the sensor.
    pub without_flow: u64,
    /// When a request with a flow last ended as `Missing`.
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
        match outcome {
            ArchiveOutcome::Missing if request.flow.is_none() => self.without_flow += 1,
            ArchiveOutcome::Missing => self.last_missing = Some(Timestamp::now()),
            ArchiveOutcome::NotStored => {
                let now = Timestamp::now();
                let time = request.time.min(now);
                self.last_not_stored = Some(now);
                self.add_not_stored(time..=time);
            }
            ArchiveOutcome::Whole | ArchiveOutcome::Partial => {}
        }
    }
}

/// Takes requests from any thread, and never waits. Cheap to clone.
#[derive(Clone, Debug)]
pub struct ArchiveQueue {
    requests: mpsc::Sender<ArchiveRequest>,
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
            unsent: VecDeque::new(),
            finished: Vec::new(),
            delivery: delivery.clone(),
        };
        (Self { requests, delivery }, sender.run(inbox, report))
    }

    /// A request that finds the queue full counts as not stored, and is not reported.
    pub fn add(&self, request: ArchiveRequest) {
        self.delivery.send_modify(|delivery| {
            delivery.pending += 1;
            if let Err(refused) = self.requests.try_send(request) {
                delivery.count(&refused.into_inner(), ArchiveOutcome::NotStored);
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
    unsent: VecDeque<ArchiveEvent>,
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
        mut inbox: mpsc::Receiver<ArchiveRequest>,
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
            while self.unsent.len() < MAX_WAITING / 2
                && let Ok(request) = inbox.try_recv()
            {
                self.accept(request);
            }
            let problem = self.exchange().await.err().map(|error| describe(&error));
            self.give_up_oldest();
            if !self.finished.is_empty() {
                report(&self.finished);
            }
            self.delivery.send_modify(|delivery| {
                self.finished
                    .drain(..)
                    .for_each(|(request, outcome)| delivery.count(&request, outcome));
                if problem.is_some() && problem != delivery.problem {
                    tracing::warn!(problem, "cannot archive the flows of events; retrying");
                }
                delivery.problem = problem.clone().filter(|_| !self.pending.is_empty());
            });
            if problem.is_some() {
                sleep(POLL_INTERVAL).await;
            }
        }
    }

    fn accept(&mut self, mut request: ArchiveRequest) {
        self.serial += 1;
        match event(self.serial, &mut request) {
            Some(event) => {
                self.unsent.push_back(event);
                self.pending.insert(self.serial, (Instant::now(), request));
            }
            None => self.finished.push((request, ArchiveOutcome::Missing)),
        }
    }

    /// Sends as many events as fit into a request, and takes the receipts.
    async fn exchange(&mut self) -> Result<(), ClientError> {
        let mut bytes = OVERHEAD_BYTES;
        let fits = |event: &&ArchiveEvent| {
            // A description is JSON already, so escaping at most doubles it.
            bytes += OVERHEAD_BYTES + 2 * event.description.len();
            bytes <= MAX_MESSAGE_BYTES
        };
        let events = Vec::from_iter(self.unsent.iter().take_while(fits).cloned());
        let count = events.len();
        let sent = self.send(events).await;
        match sent {
            Ok(()) => drop(self.unsent.drain(..count)),
            // A daemon that takes no events still has the receipts of earlier ones.
            Err(ClientError::Refused(_)) => self.send(Vec::new()).await?,
            Err(_) => {}
        }
        sent
    }

    async fn send(&mut self, events: Vec<ArchiveEvent>) -> Result<(), ClientError> {
        let tap = self.tap.clone();
        let receipts = self.daemon.archive(ArchiveFlows { tap, events }).await?;
        for receipt in receipts {
            let outcome = match receipt.outcome {
                trawl_control::ArchiveOutcome::Whole => ArchiveOutcome::Whole,
                trawl_control::ArchiveOutcome::Partial => ArchiveOutcome::Partial,
                trawl_control::ArchiveOutcome::Missing => ArchiveOutcome::Missing,
                trawl_control::ArchiveOutcome::NotStored => ArchiveOutcome::NotStored,
            };
            self.finished.extend(
                self.pending
                    .remove(&receipt.serial)
                    .map(|(_, request)| (request, outcome)),
            );
        }
        Ok(())
    }

    fn give_up_oldest(&mut self) {
        let mut excess = self.pending.len().saturating_sub(MAX_WAITING);
        while let Some(oldest) = self.pending.first_entry()
            && (excess > 0 || oldest.get().0.elapsed() >= RECEIPT_TIMEOUT)
        {
            if self
                .unsent
                .front()
                .is_some_and(|event| event.serial == *oldest.key())
            {
                self.unsent.pop_front();
            }
            self.finished.push((oldest.remove().1, ArchiveOutcome::NotStored));
            excess = excess.saturating_sub(1);
        }
    }
}

/// Takes the description out of the request. `None` for an event that the daemon would refuse, and its batch with it.
fn event(serial: u64, request: &mut ArchiveRequest) -> Option<ArchiveEvent> {
    let nanoseconds = |time: Timestamp| u64::try_from(time.as_nanosecond()).ok();
    let flow = request.flow?;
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
        hints: Default::default(),
    };
    trawl_control::validation::validate_archive_event(&event)
        .ok()
        .map(|()| event)
}

fn describe(error: &ClientError) -> String {
    match error {
        ClientError::Refused(refusal) if refusal.code == ErrorCode::MalformedRequest => NO_ARCHIVE.into(),
        _ => error.to_string(),
    }
}

/// The problem of a daemon that lacks the feature.
pub const NO_ARCHIVE: &str = "this version of trawl-captured has no archive; update and restart it";
