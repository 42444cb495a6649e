//! Keeps the archive within its size, and out of the reserve of its disk.
//!
//! When another program fills the disk, the archive keeps the room that it has. To shrink would let that program erase it.

use std::io;

use rustix::fs::Access;
use trawl_control::ArchiveLossCause;

use super::Writer;
use crate::archive::group::Group;
use crate::archive::segment::events_in;
use crate::archive::{ArchiveSettings, fairness};
use crate::{DiskSpace, FileSystem};

/// More than the index and the summary of a segment take.
const SEAL_BYTES: u64 = 256 << 10;

pub(super) struct Space {
    budget_bytes: u64,
    /// The size, or less when the disk has no room for that.
    pub limit_bytes: u64,
    pub problem: Option<String>,
}

/// The archive gives up one segment at a time.
pub(super) fn segment_bytes(limit_bytes: u64) -> u64 {
    (limit_bytes / 64).clamp(512 << 10, 64 << 20)
}

impl Space {
    /// For an archive that takes `used` bytes, and has taken `peak_bytes`.
    fn on(disk: FileSystem, settings: &ArchiveSettings, used: u64, peak_bytes: u64) -> io::Result<Self> {
        let size = match settings.size {
            DiskSpace::Bytes(0) | DiskSpace::Percent(0) => {
                return Err(io::Error::other("--archive-size is 0"));
            }
            // Such files count against the memory limit of the daemon.
            DiskSpace::Percent(_) if disk.is_in_memory => ArchiveSettings::MIN_BYTES,
            size => size.bytes(disk.bytes).max(ArchiveSettings::MIN_BYTES),
        };
        let reserve = ArchiveSettings::reserve_bytes(settings.keep_free, disk.bytes);
        let limit_bytes = size.min(peak_bytes.max(used + disk.free_bytes.saturating_sub(reserve)));
        let directory = settings.directory.display();
        // The free space changes all the time, so it is a problem only when it is about to cost flows.
        let is_short = limit_bytes < size && limit_bytes < used + used / 8 + ArchiveSettings::MIN_BYTES;
        let short = is_short.then(|| {
            format!("the disk of {directory} is nearly full, so the archive cannot reach its size; free disk space, or lower --archive-keep-free")
        });
        let volatile = disk
            .is_in_memory
            .then(|| format!("{directory} is in memory, so a reboot erases it; mount a disk there"));
        Ok(Self {
            budget_bytes: size,
            limit_bytes,
            problem: short.or(volatile),
        })
    }
}

impl Writer {
    /// Fails when nothing can be stored.
    pub(super) fn measure_space(&mut self) -> io::Result<Space> {
        let settings = &self.archive.settings;
        let existing = settings
            .directory
            .ancestors()
            .find(|path| path.exists())
            .unwrap_or(".".as_ref());
        rustix::fs::access(existing, Access::WRITE_OK)?;
        let disk = FileSystem::of(existing)?;
        let mut state = self.archive.state.lock();
        let used = state.bytes();
        let space = Space::on(disk, settings, used, self.peak_bytes)?;
        (state.budget_bytes, self.peak_bytes) = (space.budget_bytes, self.peak_bytes.max(used));
        Ok(space)
    }

    /// Evicts segments until a block of this size fits.
    pub(super) fn make_room(&mut self, group: Group, bytes: u64, limit_bytes: u64) -> io::Result<()> {
        let full = |why: &str| io::Error::new(io::ErrorKind::StorageFull, format!("no space left {why}"));
        let others_bytes = limit_bytes
            .checked_sub(bytes + SEAL_BYTES)
            .ok_or_else(|| full("beyond --archive-keep-free"))?;
        loop {
            let mut state = self.archive.state.lock();
            if state.bytes() <= others_bytes {
                return Ok(());
            }
            let sizes = state
                .segments
                .values()
                .map(|segment| (segment.group, segment.disk_bytes()));
            let victim = fairness::victim(sizes, (group.tap_rule(), bytes));
            let oldest = state
                .segments
                .values()
                .find(|segment| Some(segment.group) == victim)
                .cloned();
            let oldest = oldest.ok_or_else(|| full("beside the flows of quieter or more severe rules"))?;
            if oldest.file.bytes > 0 {
                state.saved.losses.add(
                    oldest.group,
                    ArchiveLossCause::Evicted,
                    events_in(&oldest.file.summary.contents),
                );
            }
            drop(state);
            // Saved first, so that no crash hides the loss. On a full disk the end of the step tries again.
            let _ = self.save();
            self.delete(&oldest)?;
        }
    }
}

#[cfg(test)]
mod tests;
