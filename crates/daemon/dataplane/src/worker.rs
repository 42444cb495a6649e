//! Runs one job at a time in a thread, so that its owner goes on while a disk is slow or hangs.

use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::Duration;

use crate::{cpu, threads};

/// Moves a thread that only handles files off the CPUs of receive threads, and drops its capabilities, which cannot fail.
pub fn init_file_thread() {
    cpu::avoid_dedicated_cpus();
    let none = rustix::thread::CapabilitySet::empty();
    let sets = rustix::thread::CapabilitySets {
        effective: none,
        permitted: none,
        inheritable: none,
    };
    let _ = rustix::thread::set_capabilities(None, sets);
}

#[derive(Debug)]
pub(crate) struct Worker<T> {
    /// A simulation runs each job at once, in the caller's thread.
    is_inline: bool,
    result: Option<Receiver<T>>,
}

impl<T: Send + 'static> Worker<T> {
    pub fn new(is_inline: bool) -> Self {
        Self {
            is_inline,
            result: None,
        }
    }

    pub fn is_busy(&self) -> bool {
        self.result.is_some()
    }

    /// A job has no result if its thread cannot be created, or panics.
    pub fn start(&mut self, job: impl FnOnce() -> T + Send + 'static) {
        let (done, result) = channel();
        self.result = Some(result);
        if self.is_inline {
            return drop(done.send(job()));
        }
        let _ = threads::spawn("trawl-past", move || {
            init_file_thread();
            drop(done.send(job()));
        });
    }

    /// The result of the job, if the job ends within the timeout.
    pub fn take(&mut self, timeout: Duration) -> Option<T> {
        let result = threads::receive(self.result.as_ref()?, timeout);
        if !matches!(result, Err(RecvTimeoutError::Timeout)) {
            self.result = None;
        }
        result.ok()
    }
}
