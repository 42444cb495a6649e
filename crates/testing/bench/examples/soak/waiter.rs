//! Waits, and notes the signals that ask the soak to end early.

use std::time::Duration;

use tokio::runtime::{Builder, Runtime};
use trawl_serve::signals::ShutdownSignals;

pub struct Waiter {
    pub runtime: Runtime,
    signals: ShutdownSignals,
    pub is_interrupted: bool,
}

impl Waiter {
    pub fn new() -> std::io::Result<Self> {
        let runtime = Builder::new_current_thread().enable_all().build()?;
        Ok(Self {
            signals: runtime.block_on(async { ShutdownSignals::new() })?,
            runtime,
            is_interrupted: false,
        })
    }

    /// Returns early at a signal.
    pub fn sleep(&mut self, time: Duration) {
        let signal = async { tokio::time::timeout(time, self.signals.recv()).await };
        self.is_interrupted |= self.runtime.block_on(signal).is_ok();
    }
}
