//! An engine for simulations. Its queues and its archiver run in the caller's thread, and its other threads under the
//! caller's [`crate::threads::Scheduler`].

use std::sync::Arc;

use trawl_control::ArchiveEvent;

use super::receive_loop::{ReceiveLoop, StepOutcome};
use super::{Engine, EngineError};
use crate::archive::archiver::{Archiver, ArchiverInput};
use crate::clock;
use crate::past::ArchiveTarget;
use crate::ring::OpenRings;
use crate::ring::history::History;

/// Dropping a stepped engine loses what a killed daemon loses.
pub struct SteppedEngine {
    /// A request that waits for the queues needs a thread of its own.
    pub engine: Arc<Engine>,
    queues: Vec<ReceiveLoop>,
    target: ArchiveTarget,
    archiver: Option<(Archiver, ArchiverInput)>,
}

impl SteppedEngine {
    /// # Errors
    /// As [`Engine::start`].
    pub fn new(opened: OpenRings, history: &History, target: ArchiveTarget) -> Result<Self, EngineError> {
        let (engine, queues) = Engine::without_threads(opened, history)?;
        engine.past.archive.get_or_init(|| target.clone());
        Ok(Self {
            engine: engine.into(),
            queues,
            target,
            archiver: None,
        })
    }

    /// # Errors
    /// As [`Engine::archive`].
    pub fn archive(&mut self, events: Vec<ArchiveEvent>) -> Result<(), EngineError> {
        let (engine, target) = (&self.engine, self.target.clone());
        let (_, input) = match &mut self.archiver {
            Some(running) => running,
            none => none.insert(engine.connect_archiver(target, clock::instant(), true)?),
        };
        input
            .add_events(events)
            .then_some(())
            .ok_or(EngineError::ArchiverBusy)
    }

    /// Lets each queue receive once. Returns whether a queue has more to do.
    pub fn step_queues(&mut self) -> bool {
        let mut is_busy = false;
        self.queues.retain_mut(|queue| {
            let outcome = queue.step();
            is_busy |= matches!(outcome, StepOutcome::Busy);
            !matches!(outcome, StepOutcome::Stopped)
        });
        is_busy
    }

    /// Returns whether the archiver had anything to do.
    pub fn step_archiver(&mut self) -> bool {
        let running = self.archiver.as_mut();
        running.is_some_and(|(archiver, _)| archiver.step(clock::realtime_ns(), clock::instant()))
    }

    /// Ends in order. `settle` takes steps until nothing is left to do.
    pub fn stop(mut self, settle: impl FnOnce(&mut Self)) {
        if let Some((_, input)) = &self.archiver {
            input.stop_at(clock::realtime_ns());
        }
        self.engine.stop("the daemon has stopped");
        settle(&mut self);
        if let Some((archiver, _)) = self.archiver {
            archiver.close(clock::realtime_ns());
        }
    }
}
