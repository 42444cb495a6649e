//! Notices logs that leave their directory.
//!
//! While the reader hangs, a log can be created, written and rotated away, as with logrotate's `olddir`. No cursor then shows
//! that the log has existed. But its predecessor is still open, and the kernel tells where that file has gone, and when.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use super::{FileSet, Loss, Member};

/// The longest ordinary time without a log. Suricata creates the next log with its next record, and writes statistics every 8 s.
pub(super) const MAX_PAUSE: Duration = Duration::from_secs(10);

/// A log that was renamed into another directory, where its successors will probably go too.
#[derive(Clone, Debug)]
pub struct Move {
    pub from: PathBuf,
    pub to: PathBuf,
    /// The user who owns the log.
    pub owner: u32,
}

impl Member {
    fn moved(&self) -> Option<Move> {
        let file = self.file.as_ref().filter(|_| !self.is_listed)?;
        let (to, owner) = (file.present_path()?, file.metadata().ok()?.uid());
        let directory = self.path.parent()?.canonicalize().ok();
        let from = self.path.clone();
        (to.parent() != directory.as_deref()).then_some(Move { from, to, owner })
    }

    /// When the open file was last written, renamed or deleted.
    fn changed(&self) -> Option<SystemTime> {
        let file = self.file.as_ref()?.metadata().ok()?;
        let time = Duration::new(file.ctime().try_into().ok()?, file.ctime_nsec().try_into().ok()?);
        SystemTime::UNIX_EPOCH.checked_add(time)
    }
}

impl FileSet {
    /// The open files that have left their directory, the one that was written last at the end.
    pub fn moves(&self) -> Vec<Move> {
        let mut members = Vec::from_iter(self.members().filter(|member| !member.is_listed));
        members.sort_by_key(|member| member.modified());
        members.into_iter().filter_map(Member::moved).collect()
    }

    /// Finds the logs that were created long after their predecessors had left, while nothing watched their names. A log in
    /// between has then been deleted or moved to another file system, unless a generation was `last_written` in that time.
    pub(super) fn skipped_logs(
        &self,
        searched_at: SystemTime,
        last_written: Option<SystemTime>,
    ) -> Vec<Loss> {
        let departed = Vec::from_iter(self.members().filter(|member| !member.is_listed));
        let has_skipped = |log: &Member| {
            let predecessors = departed.iter().filter(|other| other.path == log.path);
            let left_at = predecessors.filter_map(|other| other.changed()).max()?;
            let created = fs::symlink_metadata(&log.path).ok()?.created().ok()?;
            let pause = created.duration_since(left_at.max(searched_at)).ok()?;
            Some(pause > self.rotated.max_pause && last_written <= Some(left_at))
        };
        let skipped = self
            .members()
            .filter(|log| log.is_listed && has_skipped(log) == Some(true));
        skipped.map(|log| Loss::Skipped(log.path.clone())).collect()
    }
}
