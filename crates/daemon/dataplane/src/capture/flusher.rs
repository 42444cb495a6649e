//! Flushes the file of a running capture to its disk, so that a power cut costs little of it. The flushes have a thread of
//! their own, because the writer must not wait for them.

use std::fs::File;
use std::io;
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use crate::worker::init_file_thread;

const INTERVAL: Duration = Duration::from_secs(1);

/// The thread ends when this is dropped.
pub(super) struct Flusher {
    _running: Sender<()>,
    /// The kernel reports a failed write-back only once, so whoever flushes the file later would not learn of it.
    failure: Arc<OnceLock<io::Error>>,
}

impl Flusher {
    /// `None` for a pipe or a device, and if no thread can be created.
    pub fn start(file: &File) -> Option<Self> {
        let file = file.metadata().ok()?.is_file().then(|| file.try_clone().ok())??;
        let ((running, ended), failure) = (channel(), Arc::<OnceLock<io::Error>>::default());
        let failed = Arc::clone(&failure);
        let flush = move || {
            init_file_thread();
            while ended.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Timeout) {
                // Some file systems cannot flush at all.
                if let Err(error) = file.sync_data()
                    && error.kind() != io::ErrorKind::InvalidInput
                {
                    let _ = failed.set(error);
                }
            }
        };
        std::thread::Builder::new()
            .name("trawl-flusher".into())
            .spawn(flush)
            .ok()?;
        Some(Self {
            _running: running,
            failure,
        })
    }

    pub fn failure(&self) -> Option<&io::Error> {
        self.failure.get()
    }
}
