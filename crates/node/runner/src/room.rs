//! Keeps a directory store out of the room that the plan of its disk gives to others.

use std::path::Path;
use std::time::Duration;

use trawl_artifact::outcome::FailureReason;
use trawl_config::store::{StoreBackend, StoreConfig};
use trawl_control::Client;
use trawl_disk::{CaptureRoom, Space};

use crate::Failure;

const DAEMON_TIMEOUT: Duration = Duration::from_secs(2);

/// `None` for a bucket, and for a disk that cannot be measured.
pub(crate) async fn measure(store: &StoreConfig, socket: &Path) -> Option<CaptureRoom> {
    let StoreBackend::Directory(directory) = &store.backend else {
        return None;
    };
    let disk = rustix::fs::statvfs(&directory.path)
        .ok()
        .filter(|disk| disk.f_blocks > 0)?;
    let space = Space {
        total_bytes: disk.f_blocks * disk.f_frsize,
        free_bytes: disk.f_bavail * disk.f_frsize,
    };
    let status = Client::new(socket)
        .with_answer_timeout(DAEMON_TIMEOUT)
        .status()
        .await;
    let mut attachments = status.into_iter().flat_map(|status| status.attachments);
    let planned = attachments.find_map(|own| own.archive?.capture_reserve?.on_disk_of(space.total_bytes));
    Some(CaptureRoom::new(space, planned))
}

/// Why a file of this size is not stored.
pub(crate) fn refusal(room: CaptureRoom, bytes: u64) -> Option<Failure> {
    (bytes > room.bytes()).then(|| {
        let [free, reserve] = [room.space.free_bytes, room.keep_free_bytes].map(|bytes| bytes >> 20);
        let message = format!("the disk of the store has {free} MiB free, and captures leave {reserve} MiB; free disk space, or delete captures");
        Failure::new(FailureReason::UploadFailed, message)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_must_fit_beyond_the_room_of_the_archive() {
        let room = CaptureRoom::new(
            Space {
                total_bytes: 100 << 30,
                free_bytes: 20 << 30,
            },
            Some(19 << 30),
        );
        assert!(refusal(room, 1 << 30).is_none());
        assert!(
            refusal(room, (1 << 30) + 1)
                .unwrap()
                .message
                .contains("leave 19456 MiB")
        );
    }
}
