//! An archive for simulations. Its writer runs in the caller's thread, by the caller's clock and on the caller's disk.

use std::sync::Arc;
use std::time::Duration;

use super::writer::Writer;
use super::{Archive, ArchiveSettings};
use crate::FileSystem;

pub struct SteppedArchive {
    pub archive: Arc<Archive>,
    writer: Writer,
}

impl SteppedArchive {
    /// `disk` stands for the file system of its directory.
    pub fn new(settings: ArchiveSettings, disk: impl Fn(&Archive) -> FileSystem + Send + 'static) -> Self {
        let archive = Archive::new(settings);
        let (mut writer, measured) = (Writer::new(Arc::clone(&archive)), Arc::clone(&archive));
        writer.measure_disk = Box::new(move |_| Ok(disk(&measured)));
        Self { archive, writer }
    }

    /// Lets time pass, and writes all that waits. `wall` is the node's clock, since the epoch.
    pub fn advance(&mut self, passed: Duration, wall: Duration) {
        self.writer.step(passed, wall);
        while self.archive.backlog_bytes() > 0 {
            self.writer.step(Duration::ZERO, wall);
        }
    }
}
