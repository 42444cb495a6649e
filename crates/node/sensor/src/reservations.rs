//! Places reservations at the capture daemon, so that the packets of an event or a manual request outlast the start
//! of the capture pod.
//!
//! The sensor runs the worker's engine on its own alerts, and so places a reservation without waiting for the worker.

use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use kube::ResourceExt;
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};
use trawl_api::CaptureJob;
use trawl_config::installation::CaptureDefaults;
use trawl_control::Reservation;
use trawl_control::validation::{MAX_MANUAL_RESERVATIONS, MAX_RESERVATION_MS, MAX_RESERVATIONS};
use trawl_events::event::Event;
use trawl_lifecycle::capture::{manual_request_ns, recording};
use trawl_policy::orders::{Coverage, JoinRequest};
use trawl_policy::{Engine, Outcome, Policy};
use trawl_recorder::request::{now_ns, request};

use crate::context::Sensor;

/// The sensor does not poll the worker while it waits.
const JOIN_TIMEOUT: Duration = Duration::from_millis(2500);

/// Takes alerts and orders. Cheap to clone.
#[derive(Clone)]
pub struct Reservations {
    engine: Arc<Mutex<Engine>>,
    defaults: Arc<Mutex<CaptureDefaults>>,
    tasks: mpsc::Sender<Task>,
}

/// They share one queue, so that a join finds the reservation that was ordered before it.
enum Task {
    Reserve(Box<CaptureJob>),
    Join(JoinRequest, oneshot::Sender<Option<Coverage>>),
}

impl Reservations {
    /// The task places the reservations until it is dropped.
    pub fn new(sensor: &Sensor) -> (Self, impl Future<Output = ()>) {
        let (tasks, queue) = mpsc::channel((MAX_RESERVATIONS + MAX_MANUAL_RESERVATIONS) * 2);
        let reservations = Self {
            engine: Arc::default(),
            defaults: Arc::default(),
            tasks,
        };
        (reservations.clone(), reservations.run(sensor, queue))
    }

    /// Places a reservation for each job that the worker will make of an alert.
    pub fn add_alert(&self, event: &Event, now: Timestamp) {
        let mut engine = self.engine.lock();
        if engine.policies().is_empty() {
            return;
        }
        for (_, outcome) in engine.evaluate(event, now).unwrap_or_default() {
            if let Outcome::Created(job) = outcome {
                self.add_job(job);
                engine.history.remove_old_jobs(now);
            }
        }
    }

    pub fn add_job(&self, job: Box<CaptureJob>) {
        let name = job.name_any();
        if self.tasks.try_send(Task::Reserve(job)).is_err() {
            tracing::warn!(
                job = name,
                "cannot place a reservation: too many are waiting for the capture daemon"
            );
        }
    }

    /// Asks the capture daemon what a capture or its reservation covers.
    pub async fn join(&self, request: JoinRequest) -> Option<Coverage> {
        let (reply, answer) = oneshot::channel();
        self.tasks.try_send(Task::Join(request, reply)).ok()?;
        tokio::time::timeout(JOIN_TIMEOUT, answer).await.ok()?.ok()?
    }

    async fn run(self, sensor: &Sensor, mut tasks: mpsc::Receiver<Task>) {
        let tap = &sensor.spec.tap;
        while let Some(task) = tasks.recv().await {
            match task {
                Task::Reserve(job) => {
                    let defaults = *self.defaults.lock();
                    place(sensor, &job, defaults).await;
                }
                Task::Join(_, reply) if reply.is_closed() => {}
                Task::Join(request, reply) => {
                    // The next reservation must not wait for the answer.
                    let (daemon, tap) = (sensor.captured.clone(), tap.clone());
                    tokio::spawn(
                        async move { reply.send(trawl_recorder::join(&daemon, &tap, &request).await) },
                    );
                }
            }
        }
    }

    pub fn set_policies(&self, armed: &[Policy], defaults: CaptureDefaults) {
        *self.defaults.lock() = defaults;
        self.engine.lock().set_policies(armed.iter().cloned());
    }
}

async fn place(sensor: &Sensor, job: &CaptureJob, defaults: CaptureDefaults) {
    let mut spec = recording(job, sensor.spec.tap.clone(), defaults);
    spec.asked_ns = manual_request_ns(job, Timestamp::now());
    let reservation = Reservation {
        capture: request(&spec, now_ns()),
        lifetime_ms: MAX_RESERVATION_MS,
    };
    if let Err(error) = sensor.captured.reserve(reservation).await {
        tracing::warn!(job = job.name_any(), %error, "cannot place a reservation");
    }
}
