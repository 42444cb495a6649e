//! Runs the [`Tap`], and publishes its state and counters to the other tasks.

use std::time::{Duration, Instant};

use jiff::Timestamp;
use kube::Api;
use tokio::sync::{oneshot, watch};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use trawl_api::{NetworkTap, StoreUse, TargetStatus};
use trawl_control::{ArchiveStatus, AttachmentStatus};
use trawl_coverage::{Problem, of_report};
use trawl_tap::{Tap, TapStatus};

use crate::analyzer::AnalyzerReport;
use crate::context::{READY, Sensor};
use crate::health::{Health, attach_request};
use crate::totals::{CounterEpoch, RunningTotals, Totals};

/// A sensor that stops waits so long to learn whether its tap is deleted.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(1);

/// The result of the last poll.
#[derive(Clone, Debug, Default)]
pub struct InterfaceState {
    pub health: Health,
    /// Those of the link.
    pub problems: Vec<Problem>,
    /// `None` while captured has none for this tap.
    pub attachment: Option<AttachmentStatus>,
    pub totals: Totals,
    /// Whether `totals` continue those in the status, which must not decrease.
    pub is_resumed: bool,
    pub last_packet: Option<Timestamp>,
    /// When captured has answered last.
    pub polled_at: Option<Instant>,
}

impl InterfaceState {
    pub fn archive(&self) -> Option<&ArchiveStatus> {
        self.attachment.as_ref()?.archive.as_ref()
    }
}

pub struct Interface<'a> {
    sensor: &'a Sensor,
    published: watch::Sender<InterfaceState>,
    state: InterfaceState,
    /// The entry of this node in the status, once the API server has answered.
    previous: oneshot::Receiver<Option<TargetStatus>>,
    /// `None` until the policies are known, so that the daemon goes on as it was told by the pod before.
    flows_on_disk: watch::Receiver<Option<StoreUse>>,
    analyzers: Vec<watch::Receiver<AnalyzerReport>>,
    totals: RunningTotals,
    tap: Tap,
}

impl<'a> Interface<'a> {
    pub fn new(
        sensor: &'a Sensor,
        published: watch::Sender<InterfaceState>,
        previous: oneshot::Receiver<Option<TargetStatus>>,
        flows_on_disk: watch::Receiver<Option<StoreUse>>,
        analyzers: Vec<watch::Receiver<AnalyzerReport>>,
    ) -> Self {
        Self {
            sensor,
            published,
            state: InterfaceState::default(),
            previous,
            flows_on_disk,
            analyzers,
            totals: RunningTotals::default(),
            tap: Tap::new(
                sensor.captured.clone(),
                attach_request(&sensor.spec),
                sensor.spec.max_silence_seconds.map(Duration::from_secs),
            ),
        }
    }

    /// Runs until `stop`. Then polls once more, and leaves the interface attached for the next pod of the tap.
    pub async fn run(mut self, stop: &CancellationToken) {
        self.update().await;
        let interval = self.sensor.timing.interface_poll;
        while stop.run_until_cancelled(self.tap.pause(interval)).await.is_some() {
            self.update().await;
        }
        if self.tap.is_attached() && self.state.attachment.is_some() {
            self.update().await;
        }
        let is_idle = self
            .state
            .attachment
            .as_ref()
            .is_none_or(|own| own.active_captures == 0);
        if is_idle && self.is_tap_deleted().await {
            self.tap.detach().await;
        }
    }

    async fn is_tap_deleted(&self) -> bool {
        let own = &self.sensor.spec.tap;
        let api = Api::<NetworkTap>::namespaced(self.sensor.client.clone(), &own.namespace);
        match timeout(LOOKUP_TIMEOUT, api.get(&own.name)).await {
            Ok(Ok(tap)) => {
                tap.metadata.deletion_timestamp.is_some() || tap.metadata.uid.as_ref() != Some(&own.uid)
            }
            // The sensor's account and role are deleted with the tap.
            Ok(Err(kube::Error::Api(status))) => matches!(status.code, 401 | 403 | 404),
            Ok(Err(_)) | Err(_) => false,
        }
    }

    async fn update(&mut self) {
        if let Some(wanted) = *self.flows_on_disk.borrow() {
            self.tap.set_flows_on_disk(wanted);
        }
        let polled = self.tap.poll().await;
        let health = polled
            .as_ref()
            .map_or_else(Health::from_error, |status| self.record(status));
        if health != self.state.health {
            tracing::info!(%health, "the state of the interface changed");
        }
        self.sensor.readiness.set(READY, health.readiness());
        for report in &self.analyzers {
            self.tap.note_alert(report.borrow().last_alert);
        }
        self.state.problems = self.tap.link_problems(&polled, Timestamp::now());
        self.state.attachment = polled.ok().and_then(|status| status.attachment);
        self.state.health = health;
        self.published.send_replace(self.state.clone());
    }

    /// Adds an answer of captured to the state.
    fn record(&mut self, status: &TapStatus) -> Health {
        self.state.polled_at = Some(Instant::now());
        let Some(own) = &status.attachment else {
            return Health::detached();
        };
        if let Ok(previous) = self.previous.try_recv() {
            self.totals = RunningTotals::resume(previous.as_ref());
            let reported = previous
                .as_ref()
                .and_then(|report| report.last_packet_time.as_ref());
            self.state.last_packet = self.state.last_packet.or(reported.map(|time| time.0));
            self.tap.resume(
                &previous.as_ref().map(of_report).unwrap_or_default(),
                self.state.last_packet,
            );
            self.state.is_resumed = true;
        }
        let epoch = CounterEpoch {
            daemon_started_ns: status.daemon_started_ns,
            attached_ns: own.attached_at_ns,
        };
        self.state.totals = self.totals.observe(epoch, &own.counters_by_interface());
        let last_packet = own
            .last_packet_ns
            .and_then(|ns| Timestamp::from_nanosecond(ns.into()).ok());
        self.state.last_packet = last_packet.or(self.state.last_packet);
        Health::from_status(own)
    }
}
