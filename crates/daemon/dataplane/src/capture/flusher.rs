//! Flushes the file of a running capture to its disk, so that a power cut costs little of it. The flushes have a thread of
//! their own, because the writer must not wait for them.

use std::fs::File;
use std::io;
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::Duration;

use crate::worker::init_file_thread;

const INTERVAL: Duration = Duration::from_secs(1);

/// The thread ends when this is dropped, and at its first error.
pub(super) struct Flusher {
    running: Sender<()>,
    thread: JoinHandle<io::Result<()>>,
}

impl Flusher {
    /// `None` for a pipe or a device, and if no thread can be created.
    pub fn start(file: &File) -> Option<Self> {
        let file = file.metadata().ok()?.is_file().then(|| file.try_clone().ok())??;
        let (running, ended) = channel();
        let flush = move || {
            init_file_thread();
            while ended.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Timeout) {
                match file.sync_data() {
                    // Some file systems cannot flush at all.
                    Err(error) if error.kind() == io::ErrorKind::InvalidInput => break,
                    flushed => flushed?,
                }
            }
            Ok(())
        };
        let thread = std::thread::Builder::new()
            .name("trawl-flusher".into())
            .spawn(flush)
            .ok()?;
        Some(Self { running, thread })
    }

    pub fn has_ended(&self) -> bool {
        self.thread.is_finished()
    }

    /// Waits for a flush that is under way, and returns the error of any. The kernel reports a failed write-back only once,
    /// so a later flush of the file would succeed.
    pub fn end(self) -> io::Result<()> {
        drop(self.running);
        self.thread.join().unwrap_or(Ok(()))
    }
}
