//! Writes observations in batches of whole lines, so that those of two analyzers never mix.

use std::io::{self, Write};
use std::sync::Arc;

use trawl_events::Observation;
use trawl_events::details::ObservationType;
use trawl_events::push::MAX_BATCH_BYTES;
use trawl_search::row;
use trawl_search_engine::outbox::Outbox;

use crate::alerts::AlertQueue;

pub struct Output<W> {
    writer: W,
    queue: Arc<AlertQueue>,
    pub outbox: Option<Arc<Outbox>>,
    observations: Vec<u8>,
    alerts: Vec<u8>,
    /// The observations as the search engine stores them.
    rows: Vec<u8>,
    error: Option<io::Error>,
}

impl<W: Write> Output<W> {
    pub fn new(writer: W, queue: Arc<AlertQueue>) -> Self {
        Self {
            writer,
            queue,
            observations: Vec::new(),
            alerts: Vec::new(),
            outbox: None,
            rows: Vec::new(),
            error: None,
        }
    }

    /// Buffers an observation. The next [`Self::flush`] reports a failure.
    pub fn write(&mut self, observation: &Observation) {
        let start = self.observations.len();
        observation.write_line(&mut self.observations);
        if observation.observation_type == ObservationType::Signature {
            self.alerts.extend_from_slice(&self.observations[start..]);
        }
        if observation.is_drill() {
            self.observations.truncate(start);
        } else if self
            .outbox
            .as_ref()
            .is_some_and(|outbox| outbox.may_have_engine())
        {
            row::write_sensor_observation(observation, &mut self.rows);
        }
        // An observation has a few kilobytes at most, so a batch stays within its limit.
        if self.observations.len().max(self.alerts.len()) > MAX_BATCH_BYTES / 2 {
            self.error = self.flush().err();
        }
    }

    pub fn flush(&mut self) -> io::Result<()> {
        let written = self
            .writer
            .write_all(&self.observations)
            .and_then(|()| self.writer.flush());
        if !self.alerts.is_empty() {
            self.queue.add(&self.alerts);
        }
        if let Some(outbox) = &self.outbox {
            outbox.add(&self.rows);
        }
        self.rows.clear();
        self.observations.clear();
        self.alerts.clear();
        self.error.take().map_or(written, Err)
    }
}
