//! Has the capture daemon archive the flows of alerts, without the worker and the API server.

mod status;
#[cfg(test)]
mod tests;

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use parking_lot::Mutex;
use tokio::sync::watch;
use trawl_artifact::alert_match::AlertMatch;
use trawl_config::pods::ObjectIdentity;
use trawl_control::{Client, FlowHints};
use trawl_events::event::{Event, EventKind};
use trawl_events::{AlertPayload, LoggedFrame};
use trawl_policy::archive::{ArchiveOutcome, ArchiveRequest, request_for_hit, requests};
use trawl_policy::orders::ArchiveSettings;
use trawl_policy::{Engine, Policy};
use trawl_recorder::archive::{ArchiveDelivery, ArchiveQueue, HEADER_BYTES};

pub use status::{ArchiveState, PolicyState};

/// Alerts that may wait until the policies are known.
const MAX_BACKLOG: usize = 4096;
/// So many of them keep their whole frames, and what they matched.
const MAX_BACKLOG_FRAMES: usize = 64;

/// Takes alerts and orders from any thread, and does no I/O for them. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Archiver {
    selector: Arc<Mutex<Selector>>,
    queue: ArchiveQueue,
}

#[derive(Debug, Default)]
struct Selector {
    /// Has only the policies that archive flows.
    engine: Engine,
    backlog: VecDeque<(Event, FlowHints, Option<Box<AlertMatch>>)>,
    state: PolicyState,
}

impl Archiver {
    /// The task delivers the requests, and passes their outcomes to `report`, until it is dropped.
    pub fn new<R: FnMut(&[(ArchiveRequest, ArchiveOutcome)])>(
        daemon: Client,
        tap: &ObjectIdentity,
        report: R,
    ) -> (Self, impl Future<Output = ()> + use<R>) {
        let (queue, deliver) = ArchiveQueue::new(daemon, tap, report);
        (
            Self {
                selector: Arc::default(),
                queue,
            },
            deliver,
        )
    }

    /// Returns whether its flow goes to the archive now. A repeat of an archived alert is skipped.
    pub fn add_alert(&self, event: &Event, AlertPayload { frame, matched }: AlertPayload) -> bool {
        self.select(event, hints(event, frame), matched)
    }

    /// The same for an alert that may come from another link. The payload that it has logged is not stored.
    pub fn add_alert_of_unknown_link(&self, event: &Event, mut payload: AlertPayload) -> bool {
        if let Some(matched) = &mut payload.matched {
            matched.transaction.clear();
        }
        let hints = FlowHints {
            search_only: payload.frame.is_some(),
            ..hints(event, payload.frame)
        };
        self.select(event, hints, payload.matched)
    }

    /// Archives the flow of a hunt's hit, whatever its rule is. Returns `false` if no armed policy archives flows.
    pub fn add_hit(&self, event: &Event, AlertPayload { frame, matched }: AlertPayload) -> bool {
        let Some(request) = request_for_hit(event, self.selector.lock().engine.policies()) else {
            return false;
        };
        let hints = FlowHints {
            found_later: true,
            ..hints(event, frame)
        };
        self.enqueue(request, hints, matched.as_deref());
        true
    }

    fn select(&self, event: &Event, mut hints: FlowHints, mut matched: Option<Box<AlertMatch>>) -> bool {
        let mut selector = self.selector.lock();
        if !selector.state.is_known {
            if selector.backlog.len() == MAX_BACKLOG {
                selector.backlog.pop_front();
                selector.state.skipped += 1;
                selector.state.last_skip = Some(Timestamp::now());
            }
            if selector.backlog.len() >= MAX_BACKLOG_FRAMES {
                hints.cut_frame(HEADER_BYTES);
                matched = None;
            }
            selector.backlog.push_back((event.clone(), hints, matched));
            return false;
        }
        let selected = selector.engine.select(event).unwrap_or_default();
        let wanted = requests(event, &selected, &selector.engine.history);
        if !wanted.is_empty() {
            selector.engine.finish(event, &[], Timestamp::now());
        }
        drop(selector);
        let count = wanted.len();
        for (request, hints) in wanted.into_iter().zip(std::iter::repeat_n(hints, count)) {
            self.enqueue(request, hints, matched.as_deref());
        }
        count > 0
    }

    pub fn add_request(&self, request: ArchiveRequest) {
        self.enqueue(request, FlowHints::default(), None);
    }

    fn enqueue(&self, mut request: ArchiveRequest, hints: FlowHints, matched: Option<&AlertMatch>) {
        if let Some(settings) = self.selector.lock().state.settings {
            request.retention = request.retention.min(settings.retention_ceiling);
        }
        self.queue.add(request, hints, matched);
    }

    /// Replaces the policies, and applies the first ones to the alerts that have waited for them.
    pub fn set_policies(&self, armed: &[Policy], settings: Option<ArchiveSettings>) {
        let mut selector = self.selector.lock();
        selector.engine.set_policies(
            armed
                .iter()
                .filter(|policy| policy.spec.archives_flows())
                .cloned(),
        );
        if !selector.state.is_known && selector.engine.policies().is_empty() {
            // No policy wanted the skipped alerts.
            selector.state = PolicyState::default();
        }
        selector.state = PolicyState {
            is_known: true,
            is_unreadable: false,
            settings,
            ..selector.state
        };
        let backlog = std::mem::take(&mut selector.backlog);
        drop(selector);
        for (event, hints, matched) in backlog {
            self.select(&event, hints, matched);
        }
    }

    /// Skips the alerts of these interfaces, until the next [`Self::set_policies`].
    pub fn set_other_interfaces(&self, names: BTreeSet<String>) {
        self.selector.lock().engine.set_other_interfaces(names);
    }

    /// Reports a problem until the next [`Self::set_policies`].
    pub fn report_unreadable_policies(&self) {
        self.selector.lock().state.is_unreadable = true;
    }

    pub fn subscribe(&self) -> watch::Receiver<ArchiveDelivery> {
        self.queue.subscribe()
    }

    pub fn state(&self) -> ArchiveState {
        let policies = self.selector.lock().state;
        ArchiveState {
            policies,
            delivery: self.queue.subscribe().borrow().clone(),
        }
    }

    /// Waits until the flows of the last events are on disk, at most for `limit`.
    pub async fn drain(&self, limit: Duration) {
        self.queue.drain(limit).await;
        let delivery = self.state().delivery;
        let (missed, unconfirmed) = (delivery.missed(), delivery.pending);
        let without_policies = self.selector.lock().backlog.len();
        if missed + unconfirmed > 0 || without_policies > 0 {
            tracing::warn!(
                missed,
                unconfirmed,
                without_policies,
                "flows of alerts were not archived in this run"
            );
        }
    }
}

fn hints(event: &Event, frame: Option<LoggedFrame>) -> FlowHints {
    FlowHints {
        unknown_addresses: unknown_addresses(event),
        logged_frame: frame.map(LoggedFrame::into_bytes).unwrap_or_default(),
        ..FlowHints::default()
    }
}

/// Whether the packets of an alert may have another source, and another destination.
fn unknown_addresses(event: &Event) -> [bool; 2] {
    match (&event.flow, &event.kind) {
        (_, EventKind::Drop(_)) => [false; 2],
        (None, _) => [true; 2],
        (Some(flow), EventKind::Alert { signature, .. }) => {
            let is_source = signature.unverified_ip.map(|client| flow.is_from_client(client));
            [is_source == Some(true), is_source == Some(false)]
        }
    }
}
