//! Writes observations in batches of whole lines, so that those of two analyzers never mix.

use std::io::{self, Write};

use jiff::Timestamp;
use trawl_events::details::ObservationType;
use trawl_events::push::MAX_BATCH_BYTES;
use trawl_events::{AlertPayload, Observation};

/// Takes observations and alerts, beside the output.
pub trait Sink: Send {
    /// Adds what the analyzer cannot know, before anything else sees the observation.
    fn enrich(&self, _observation: &mut Observation) {}

    /// Gets each observation before it is written, because a write can wait for the disk.
    fn observe(&mut self, _observation: &Observation, _payload: AlertPayload) {}

    /// Counts a protocol record of this time that was not read, so that alerts did not wait.
    fn skip(&mut self, _time: Timestamp) {}

    /// Follows the last observation of a read that began at this time.
    fn end_read(&mut self, _began: Timestamp) {}

    /// Stores what it has observed, before the cursors move on. `alerts` has the alerts among that, as JSON lines.
    fn store(&mut self, alerts: &[u8]);
}

pub struct Output<W> {
    writer: W,
    pub sink: Box<dyn Sink>,
    observations: Vec<u8>,
    alerts: Vec<u8>,
    error: Option<io::Error>,
}

impl<W: Write> Output<W> {
    pub fn new(writer: W, sink: Box<dyn Sink>) -> Self {
        Self {
            writer,
            sink,
            observations: Vec::new(),
            alerts: Vec::new(),
            error: None,
        }
    }

    /// Buffers an observation. The next [`Self::flush`] reports a failure.
    pub fn write(&mut self, observation: &Observation, payload: AlertPayload) {
        self.sink.observe(observation, payload);
        let start = self.observations.len();
        observation.write_line(&mut self.observations);
        if observation.observation_type == ObservationType::Signature {
            self.alerts.extend_from_slice(&self.observations[start..]);
        }
        if observation.is_drill() {
            self.observations.truncate(start);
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
        self.sink.store(&self.alerts);
        self.observations.clear();
        self.alerts.clear();
        self.error.take().map_or(written, Err)
    }
}
