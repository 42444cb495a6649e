//! An engine for simulations. Its queues and its archiver run in the caller's thread, by the caller's clock.

use std::sync::Arc;
use std::time::{Duration, Instant};

use trawl_control::ArchiveEvent;
use trawl_history::DiskRing;

use super::receive_loop::{Command, ReceiveLoop, StepOutcome};
use super::{Engine, EngineError};
use crate::archive::archiver::{ArchiveTarget, Archiver, ArchiverInput};
use crate::past::PastReader;
use crate::ring::OpenRings;
use crate::ring::history::History;

/// Dropping it loses what a killed daemon loses.
pub struct SteppedEngine {
    engine: Engine,
    queues: Vec<ReceiveLoop>,
    archiver: Option<(Archiver, ArchiverInput)>,
    wall_ns: u64,
    at: Instant,
}

impl SteppedEngine {
    /// # Errors
    /// As [`Engine::start`].
    pub fn new(opened: OpenRings, history: &History, now_ns: u64) -> Result<Self, EngineError> {
        let (engine, queues) = Engine::without_threads(opened, history)?;
        Ok(Self {
            engine,
            queues,
            archiver: None,
            wall_ns: now_ns,
            at: Instant::now(),
        })
    }

    /// # Errors
    /// As [`Engine::archive`].
    pub fn archive(&mut self, target: ArchiveTarget, events: Vec<ArchiveEvent>) -> Result<(), EngineError> {
        let (_, input) = match &mut self.archiver {
            Some(running) => running,
            none => none.insert(self.engine.connect_archiver(target, self.at, true)?),
        };
        input
            .add_events(events)
            .then_some(())
            .ok_or(EngineError::ArchiverBusy)
    }

    /// # Errors
    /// As [`Engine::ensure_flow_writer`].
    pub fn start_flow_writer(&self, ring: &Arc<DiskRing>) -> Result<(), EngineError> {
        self.engine.run_flow_writer(ring, true, Duration::MAX)?;
        self.write_flows();
        Ok(())
    }

    #[must_use]
    pub fn past(&self) -> Arc<PastReader> {
        self.engine.past()
    }

    fn write_flows(&self) {
        if let Some(writer) = &*self.engine.flow_writer.lock() {
            writer.catch_up();
        }
    }

    /// Moves the clock forward to this time, and works until nothing is left to do.
    pub fn advance_to(&mut self, now_ns: u64) {
        self.at += Duration::from_nanos(now_ns - std::mem::replace(&mut self.wall_ns, now_ns));
        let mut is_busy = true;
        while std::mem::take(&mut is_busy) {
            self.queues.retain_mut(|queue| {
                let outcome = queue.step_with_clock(|| now_ns);
                is_busy |= matches!(outcome, StepOutcome::Busy);
                !matches!(outcome, StepOutcome::Stopped)
            });
            while self
                .archiver
                .as_mut()
                .is_some_and(|(archiver, _)| archiver.step(now_ns, self.at))
            {
                is_busy = true;
            }
        }
        self.write_flows();
    }

    /// Ends in order, as [`Engine::stop`] does.
    pub fn stop(mut self) {
        if let Some((_, input)) = &self.archiver {
            input.stop_at(self.wall_ns);
        }
        for receiver in self.engine.receivers.iter() {
            let _ = receiver.send(Command::Stop(String::new()));
        }
        self.engine.past.memory.close(self.wall_ns);
        self.advance_to(self.wall_ns);
        if let Some(writer) = self.engine.flow_writer.lock().take() {
            writer.finish();
        }
        if let Some((archiver, _)) = self.archiver {
            archiver.close(self.wall_ns);
        }
    }
}
