//! Writes progress records for the reporter. When one cannot be written, the capture goes on.

use jiff::Timestamp;
use parking_lot::Mutex;
use trawl_artifact::progress::{ProgressBody, ProgressError, ProgressWriter};

pub(crate) struct ProgressRecords {
    writer: ProgressWriter,
    /// Time of the last record: the reader refuses times that run backwards, and the clock may be set.
    latest: Mutex<Timestamp>,
}

impl ProgressRecords {
    pub(crate) fn new(writer: ProgressWriter) -> Self {
        Self {
            writer,
            latest: Mutex::new(Timestamp::UNIX_EPOCH),
        }
    }

    pub(crate) fn write(&self, body: ProgressBody) {
        let file = body.slot().file;
        let now = {
            let mut latest = self.latest.lock();
            *latest = Timestamp::now().max(*latest);
            *latest
        };
        match self.writer.write(body, now) {
            Ok(()) => tracing::info!(file, "progress"),
            Err(error @ ProgressError::AlreadyWritten { .. }) => tracing::debug!(%error, "progress"),
            Err(error) => tracing::error!(%error, "progress record not written"),
        }
    }
}
