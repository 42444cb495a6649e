//! Archives the flows of events. The archiver starts with the first one.

use std::sync::Arc;
use std::time::Instant;

use trawl_control::{ArchiveEvent, Omission};

use super::receive_loop::Command;
use super::{Engine, EngineError};
use crate::archive::archiver::{Archiver, ArchiverConfig, ArchiverHandle, ArchiverInput};
use crate::past::ArchiveTarget;

impl Engine {
    /// Archives the flows of valid events. Never blocks; the archive issues a receipt for each.
    ///
    /// # Errors
    /// No event was taken: a thread could not be created or has ended, or too much waits in memory.
    pub fn archive(&self, target: ArchiveTarget, events: Vec<ArchiveEvent>) -> Result<(), EngineError> {
        let mut running = self.archiver.lock();
        // It ends when the clock is set back.
        running.take_if(|archiver| archiver.thread.is_finished());
        let archiver = match &mut *running {
            Some(archiver) => archiver,
            None => {
                let (archiver, input) = self.connect_archiver(target, Instant::now(), false)?;
                running.insert(ArchiverHandle::spawn(archiver, input)?)
            }
        };
        archiver
            .input
            .add_events(events)
            .then_some(())
            .ok_or(EngineError::ArchiverBusy)
    }

    /// Lets captures read this archive, and starts the archiver if an earlier one has left flows or contexts to go on with.
    /// Call it once a second.
    ///
    /// # Errors
    /// As [`Self::archive`].
    pub fn resume_archive(&self, target: &ArchiveTarget) -> Result<(), EngineError> {
        self.past.archive.get_or_init(|| target.clone());
        let is_running = self
            .archiver
            .lock()
            .as_ref()
            .is_some_and(|archiver| !archiver.thread.is_finished());
        match !is_running && target.has_resume_state() {
            true => self.archive(target.clone(), Vec::new()),
            false => Ok(()),
        }
    }

    pub(super) fn connect_archiver(
        &self,
        target: ArchiveTarget,
        now: Instant,
        is_stepped: bool,
    ) -> Result<(Archiver, ArchiverInput), EngineError> {
        let receivers = Arc::clone(&self.receivers);
        let (archiver, input, sinks) = Archiver::new(
            ArchiverConfig {
                target,
                mode: self.mode,
                measured: self.measured,
                queues: receivers.len(),
                past: self.past(),
                is_stepped,
                // A queue that has ended has dropped its sink, which ends the archiver.
                order: Box::new(move |order| {
                    receivers
                        .iter()
                        .for_each(|queue| drop(queue.send(Command::ArchiveOrder(order.clone()))));
                }),
            },
            now,
        );
        for (receiver, sink) in self.receivers.iter().zip(sinks) {
            receiver.send(Command::Archive(Box::new(sink)))?;
        }
        Ok((archiver, input))
    }

    /// Tells the archiver when an interface could not receive.
    pub fn set_outages(&self, outages: impl FnOnce() -> Vec<Omission>) {
        if let Some(archiver) = &*self.archiver.lock() {
            archiver.input.set_outages(outages());
        }
    }
}
