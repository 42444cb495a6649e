//! Renames the long log of the managed Suricata. Its readers delete the renamed files.

use std::fs;
use std::path::PathBuf;
use std::time::Instant;

use jiff::Timestamp;
use tokio::sync::watch;
use trawl_analyzer::logs::LogState;
use trawl_feed::suricata::EVE_FILE;

const ROTATE_BYTES: u64 = 8 << 20;

/// Passes on each state of the reader, with the state of the directory. Returns when the reader has ended.
pub async fn run(
    directory: PathBuf,
    mut reader: watch::Receiver<LogState>,
    complete: watch::Sender<LogState>,
) {
    let (log, mut volume_full_at) = (directory.join(EVE_FILE), None);
    while reader.changed().await.is_ok() {
        let length = log.symlink_metadata().ok().map(|file| file.len());
        let rename = || {
            fs::rename(
                &log,
                log.with_added_extension(Timestamp::now().as_microsecond().to_string()),
            )
        };
        let error = (length >= Some(ROTATE_BYTES)).then(rename).and_then(Result::err);
        if rustix::fs::statvfs(&directory).is_ok_and(|disk| disk.f_blocks > 0 && disk.f_bavail == 0) {
            volume_full_at = Some(Instant::now());
        }
        complete.send_replace(LogState {
            needs_reopen: length.is_none(),
            problem: error.map(|error| error.to_string()),
            volume_full_at,
            ..reader.borrow_and_update().clone()
        });
    }
}
