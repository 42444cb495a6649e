//! Archives the flows of events. The archiver starts with the first one.

use std::sync::Arc;

use trawl_control::{ArchiveEvent, Omission};

use super::receive_loop::Command;
use super::{Engine, EngineError};
use crate::archive::archiver::{ArchiveTarget, ArchiverConfig, ArchiverHandle};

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
            None => running.insert(self.start_archiver(target)?),
        };
        archiver
            .add_events(events)
            .then_some(())
            .ok_or(EngineError::ArchiverBusy)
    }

    fn start_archiver(&self, target: ArchiveTarget) -> Result<ArchiverHandle, EngineError> {
        let receivers = Arc::clone(&self.receivers);
        let (archiver, sinks) = ArchiverHandle::start(ArchiverConfig {
            target,
            mode: self.mode,
            measured: self.measured,
            queues: receivers.len(),
            flows: Arc::clone(&self.flows),
            // A queue that has ended has dropped its sink, which ends the archiver.
            order: Box::new(move |order| {
                receivers
                    .iter()
                    .for_each(|queue| drop(queue.send(Command::ArchiveOrder(order.clone()))));
            }),
        })?;
        for (receiver, sink) in self.receivers.iter().zip(sinks) {
            receiver.send(Command::Archive(Box::new(sink)))?;
        }
        Ok(archiver)
    }

    /// Tells the archiver when an interface could not receive.
    pub fn set_outages(&self, outages: impl FnOnce() -> Vec<Omission>) {
        if let Some(archiver) = &*self.archiver.lock() {
            archiver.set_outages(outages());
        }
    }
}
