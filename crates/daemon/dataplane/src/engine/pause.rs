//! Stops the receive threads for a while, so that their rings overflow. The self-test proves the loss counters that way.

use std::sync::mpsc::{Sender, channel};

use super::receive_loop::Command;
use super::{Engine, EngineError};

/// Keeps the receive threads paused until it is dropped.
#[derive(Debug)]
pub struct Pause(#[expect(dead_code, reason = "dropping them wakes the threads")] Vec<Sender<()>>);

impl Engine {
    /// Pauses each receive thread before its next poll. The status stands still meanwhile, and no capture can start.
    ///
    /// # Errors
    /// A receive thread has ended.
    pub fn pause(&self) -> Result<Pause, EngineError> {
        let each = self.receivers.iter().map(|receiver| {
            let (resume, resumed) = channel();
            receiver.send(Command::Pause(resumed)).map(|()| resume)
        });
        each.collect::<Result<_, _>>().map(Pause)
    }
}
