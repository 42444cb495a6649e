//! Keeps the interface attached, and polls captured for its state and counters.

use std::time::{Duration, Instant};

use jiff::Timestamp;
use tokio::sync::{oneshot, watch};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use trawl_api::TargetStatus;
use trawl_control::client::{Attachment, ClientError};
use trawl_control::{AttachmentStatus, Feature};
use trawl_coverage::{DEFAULT_MAX_SILENCE, LinkMonitor, Problem, of_report};

use crate::context::{READY, Sensor};
use crate::health::{Health, attach_request, identity};
use crate::totals::{CounterEpoch, RunningTotals, Totals};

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
    /// When captured has answered last, and what it could do then.
    pub polled_at: Option<Instant>,
    pub features: Vec<Feature>,
}

impl InterfaceState {
    /// `None` until captured has answered.
    pub fn has(&self, feature: Feature) -> Option<bool> {
        self.polled_at.map(|_| self.features.contains(&feature))
    }
}

pub struct Interface<'a> {
    sensor: &'a Sensor,
    published: watch::Sender<InterfaceState>,
    state: InterfaceState,
    /// The entry of this node in the status, once the API server has answered.
    previous: oneshot::Receiver<Option<TargetStatus>>,
    totals: RunningTotals,
    link: LinkMonitor,
    /// captured keeps the interface attached while this connection is open.
    connection: Option<Attachment>,
}

impl<'a> Interface<'a> {
    pub fn new(
        sensor: &'a Sensor,
        published: watch::Sender<InterfaceState>,
        previous: oneshot::Receiver<Option<TargetStatus>>,
    ) -> Self {
        Self {
            sensor,
            published,
            state: InterfaceState::default(),
            previous,
            totals: RunningTotals::default(),
            link: LinkMonitor::new(
                sensor
                    .spec
                    .max_silence_seconds
                    .map_or(DEFAULT_MAX_SILENCE, Duration::from_secs),
            ),
            connection: None,
        }
    }

    /// Runs until `stop`. Then polls once more, and detaches the interface unless a capture is running.
    pub async fn run(mut self, stop: &CancellationToken) {
        self.update().await;
        while stop.run_until_cancelled(self.pause()).await.is_some() {
            self.update().await;
        }
        if self.connection.is_some() {
            self.update().await;
        }
        drop(self.connection);
        if self.state.attachment.is_some_and(|own| own.active_captures > 0) {
            // Detaching would end it. captured keeps the interface for a while for the next sensor of the tap.
            return;
        }
        if let Err(error) = self.sensor.captured.detach(identity(&self.sensor.spec)).await {
            tracing::warn!(%error, "cannot detach the interface; trawl-captured detaches it after a timeout");
        }
    }

    /// Waits for the next poll, or until captured closes the connection.
    async fn pause(&mut self) {
        let interval = self.sensor.timing.interface_poll;
        let Some(connection) = &mut self.connection else {
            return sleep(interval).await;
        };
        if let Ok(error) = timeout(interval, connection.closed()).await {
            tracing::warn!(%error, "trawl-captured closed the attachment; attaching again");
            self.connection = None;
            // A restarted daemon is not available at once.
            sleep(Duration::from_millis(200)).await;
        }
    }

    async fn update(&mut self) {
        self.state.attachment = None;
        let health = self.poll().await.unwrap_or_else(|error| {
            self.connection = None;
            Health::from_error(&error)
        });
        if health != self.state.health {
            tracing::info!(%health, "the state of the interface changed");
        }
        self.sensor.readiness.set(READY, health.readiness());
        let cause = health.to_string();
        self.state.problems = self
            .link
            .observe(self.state.attachment.as_ref().ok_or(&cause), Timestamp::now());
        self.state.health = health;
        self.published.send_replace(self.state.clone());
    }

    /// Once attached, only reads: captured itself opens an interface again that has a problem.
    async fn poll(&mut self) -> Result<Health, ClientError> {
        let Sensor { captured, spec, .. } = self.sensor;
        if self.connection.is_none() {
            self.connection = Some(captured.attach(attach_request(spec)).await?);
        }
        let daemon = captured.status().await?;
        (self.state.polled_at, self.state.features) = (Some(Instant::now()), daemon.features);
        let Some(own) = daemon.attachments.into_iter().find(|a| a.tap.uid == spec.tap.uid) else {
            return Ok(Health::detached());
        };
        if let Ok(previous) = self.previous.try_recv() {
            self.totals = RunningTotals::resume(previous.as_ref());
            let reported = previous
                .as_ref()
                .and_then(|report| report.last_packet_time.as_ref());
            self.state.last_packet = self.state.last_packet.or(reported.map(|time| time.0));
            self.link.resume(
                &previous.as_ref().map(of_report).unwrap_or_default(),
                self.state.last_packet,
            );
            self.state.is_resumed = true;
        }
        let epoch = CounterEpoch {
            daemon_started_ns: daemon.started_at_ns,
            attached_ns: own.attached_at_ns,
        };
        self.state.totals = self.totals.observe(epoch, &own.counters_by_interface());
        let last_packet = own
            .last_packet_ns
            .and_then(|ns| Timestamp::from_nanosecond(ns.into()).ok());
        self.state.last_packet = last_packet.or(self.state.last_packet);
        Ok(Health::from_status(self.state.attachment.insert(own)))
    }
}
