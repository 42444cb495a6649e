//! Sends commands to the receive thread of a queue.

use std::io;
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::sync::mpsc::{Sender, channel};

use parking_lot::Mutex;
use rustix::event::{EventfdFlags, eventfd};

use super::EngineError;
use super::mirror::MirrorFacts;
use super::receive_loop::{Command, ReceiveLoop};
use super::totals::{QueueTotals, Report};
use crate::buffers::pool::QueuePosition;
use crate::clock;
use crate::ring::history::History;
use crate::ring::queue::{Losses, Ring};

/// Sends commands to a receive thread.
pub(super) struct ReceiverHandle {
    commands: Sender<Command>,
    /// Wakes the thread from its poll.
    wake: Arc<OwnedFd>,
    pub totals: Arc<QueueTotals>,
}

impl ReceiverHandle {
    /// Prepares a queue for a receive thread.
    pub fn new(
        ring: Box<dyn Ring>,
        history: &History,
        mirror: Arc<Mutex<MirrorFacts>>,
        losses: Losses,
        position: QueuePosition,
    ) -> Result<(Self, ReceiveLoop), EngineError> {
        let flags = EventfdFlags::CLOEXEC | EventfdFlags::NONBLOCK;
        let wake = Arc::new(eventfd(0, flags).map_err(io::Error::from)?);
        let totals = Arc::new(QueueTotals::new(mirror));
        let flows = Arc::clone(&history.flows);
        let history = history.add_queue(ring.opened_ns())?;
        // So that the first status has the history already.
        *totals.report() = Report {
            at_ns: clock::realtime_ns(),
            losses,
            history: history.state(),
            buffer_bytes: ring.buffer_bytes(),
            ..Report::default()
        };
        let (commands, inbox) = channel();
        let receive_loop = ReceiveLoop::new(
            ring,
            history,
            flows,
            inbox,
            Arc::clone(&wake),
            Arc::clone(&totals),
            position,
        );
        let receiver = Self {
            commands,
            wake,
            totals,
        };
        Ok((receiver, receive_loop))
    }

    /// Sends a command and wakes the thread.
    pub fn send(&self, command: Command) -> Result<(), EngineError> {
        self.commands.send(command).map_err(|_| EngineError::Gone)?;
        let _ = rustix::io::write(&self.wake, &1u64.to_ne_bytes());
        Ok(())
    }
}

/// Makes all receive threads check their windows and feeds at once. Threads that have ended are ignored.
pub(super) fn refresh(receivers: &[ReceiverHandle]) {
    for receiver in receivers {
        let _ = receiver.send(Command::Refresh);
    }
}
