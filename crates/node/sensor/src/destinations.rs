//! Passes the observations of an analyzer to the worker, the search engine, the archive and the reservations.

use std::sync::Arc;

use jiff::Timestamp;
use trawl_analyzer::logs::Sink;
use trawl_events::details::ObservationType;
use trawl_events::event::Event;
use trawl_events::{AlertPayload, Observation};
use trawl_policy::archive::{ArchiveOutcome, ArchiveRequest};
use trawl_search::delivery::Span;
use trawl_search::row;
use trawl_search_engine::outbox::{Loss, Outbox};
use trawl_tap::Archiver;

use crate::alerts::AlertQueue;
use crate::pods::PodNames;
use crate::reservations::Reservations;

#[derive(Clone)]
pub struct Destinations {
    queue: Arc<AlertQueue>,
    outbox: Arc<Outbox>,
    archiver: Archiver,
    reservations: Reservations,
    pods: PodNames,
    /// The alerts of this read. Their jobs are built once the archive has them all.
    unreserved: Vec<Event>,
    /// The observations as the search engine stores them.
    rows: Vec<u8>,
}

impl Destinations {
    pub fn new(
        queue: Arc<AlertQueue>,
        outbox: Arc<Outbox>,
        archiver: Archiver,
        reservations: Reservations,
        pods: PodNames,
    ) -> Self {
        Self {
            queue,
            outbox,
            archiver,
            reservations,
            pods,
            unreserved: Vec::new(),
            rows: Vec::new(),
        }
    }
}

impl Sink for Destinations {
    fn enrich(&self, observation: &mut Observation) {
        self.pods.add_to(observation);
    }

    fn observe(&mut self, observation: &Observation, payload: AlertPayload) {
        // The archive comes first, because a busy history covers less than a second.
        if observation
            .alert()
            .is_some_and(|alert| alert.found_later.is_some())
        {
            // The hunter has archived it, and it starts no capture.
        } else if observation.observation_type == ObservationType::Signature
            && let Some(event) = Event::from_observation(observation.clone())
        {
            self.archiver.add_alert(&event, payload);
            self.unreserved.push(event);
        } else if let Some(event) = Event::from_addressless(observation) {
            self.archiver.add_alert(&event, payload);
        }
        if !observation.is_drill() && self.outbox.may_have_engine() {
            row::write_sensor_observation(observation, &mut self.rows);
        }
    }

    fn skip(&mut self, time: Timestamp) {
        if self.outbox.may_have_engine() {
            self.outbox.count_lost(Loss::Skipped, 1, Span::at(time));
        }
    }

    fn end_read(&mut self, began: Timestamp) {
        for event in self.unreserved.drain(..) {
            self.reservations.add_alert(&event, began);
        }
    }

    fn store(&mut self, alerts: &[u8]) {
        if !alerts.is_empty() {
            self.queue.add(alerts);
        }
        self.outbox.add(&self.rows);
        self.rows.clear();
    }
}

/// Passes on to the search engine what became of the requests to the archive.
pub fn record_outcomes(outbox: Arc<Outbox>) -> impl Fn(&[(ArchiveRequest, ArchiveOutcome)]) {
    move |outcomes| {
        if outbox.may_have_engine() {
            let mut rows = Vec::new();
            for (request, outcome) in outcomes {
                row::write_archived(request, *outcome, &mut rows);
            }
            outbox.add(&rows);
        }
    }
}
