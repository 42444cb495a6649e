//! Keeps the archive within the plan of its disk, and holds its room against other programs.
//!
//! The file `reserved` takes the room that no flow has yet. On a full disk it shrinks by what is about to be written.

use std::fs::{File, Metadata};
use std::io;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::PathBuf;

use rustix::fs::{Access, FallocateFlags, OFlags, fallocate};
use trawl_control::CaptureReserve;
use trawl_disk::{ArchiveUsage, Demand, Plan};

use super::Writer;
use crate::archive::ArchiveSettings;
use crate::{DiskSpace, FileSystem};

const RESERVED_FILE: &str = "reserved";
/// More than the index and the summary of a segment take.
pub(super) const SEAL_BYTES: u64 = 256 << 10;
/// While the disk has room, the file changes in steps of this size.
const RESERVED_STEP: u64 = 1 << 20;

pub(super) struct Space {
    disk: FileSystem,
    pub size_bytes: u64,
    pub plan: Plan,
    pub problem: Option<String>,
}

impl Space {
    fn on(
        disk: FileSystem,
        settings: &ArchiveSettings,
        demand: Demand,
        usage: ArchiveUsage,
    ) -> io::Result<Self> {
        if matches!(settings.size, DiskSpace::Bytes(0) | DiskSpace::Percent(0)) {
            return Err(io::Error::other("--archive-size is 0"));
        }
        let (plan, used) = (trawl_disk::plan(disk.space(), demand, usage), usage.flow_bytes);
        let directory = settings.directory.display();
        // The free space changes all the time, so it is a problem only when it is about to cost guaranteed room.
        let needed = plan
            .archive_guaranteed_bytes
            .min(used + used / 8 + ArchiveSettings::MIN_BYTES);
        let short = (plan.archive_limit_bytes < needed).then(|| {
            format!("the disk of {directory} is nearly full, so the archive cannot reach its size; free disk space, or lower --archive-keep-free")
        });
        let volatile = disk
            .is_in_memory
            .then(|| format!("{directory} is in memory, so a reboot erases it; mount a disk there"));
        Ok(Self {
            disk,
            size_bytes: demand.archive_bytes,
            plan,
            problem: short.or(volatile),
        })
    }

    /// The most that the archive evicts in a day while another program takes each block that it frees.
    pub fn max_daily_ceded_bytes(&self) -> u64 {
        4 * self.segment_bytes()
    }

    /// The archive gives up one segment at a time.
    pub fn segment_bytes(&self) -> u64 {
        (self.plan.archive_limit_bytes / 64).clamp(512 << 10, 64 << 20)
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
        let (disk, reserved_bytes) = ((self.measure_disk)(existing)?, self.reserved_bytes());
        let (flow_bytes, demand) = {
            let state = self.archive.state.lock();
            (state.bytes(), state.demand(settings, disk))
        };
        let usage = ArchiveUsage {
            flow_bytes,
            reserved_bytes,
            held_bytes: if self.held_bytes > 0 {
                self.held_bytes
            } else {
                flow_bytes + reserved_bytes
            },
        };
        let space = Space::on(disk, settings, demand, usage);
        let space = space.inspect_err(|_| self.resize_reserved(0))?;
        let mut state = self.archive.state.lock();
        (state.budget_bytes, state.plan) = (space.size_bytes, Some(space.plan));
        state.capture_reserve = self.is_used.then_some(CaptureReserve {
            disk_bytes: disk.bytes,
            keep_free_bytes: space.plan.captures_keep_free_bytes,
        });
        Ok(space)
    }

    /// What can be written, with the reserved room.
    pub(super) fn available_bytes(&self) -> u64 {
        self.free_bytes().saturating_add(self.reserved_bytes())
    }

    fn free_bytes(&self) -> u64 {
        (self.measure_disk)(&self.archive.settings.directory).map_or(u64::MAX, |disk| disk.free_bytes)
    }

    /// Gives up so much of the reserved room that the disk takes these bytes, and those of a seal or a small file.
    pub(super) fn release_room(&self, bytes: u64) {
        let lacking = (bytes + SEAL_BYTES).saturating_sub(self.free_bytes());
        if lacking > 0 {
            self.resize_reserved(self.reserved_bytes().saturating_sub(lacking));
        }
    }

    /// Takes the room of the plan that no flow has. Remembers only what it has really held.
    pub(super) fn hold_room(&mut self, space: &Space) {
        let (used, room) = (self.archive.state.lock().bytes(), space.plan.archive_held_bytes);
        let wanted = room.saturating_sub(used);
        let is_due =
            wanted.abs_diff(self.reserved_bytes()) >= RESERVED_STEP || space.disk.free_bytes < RESERVED_STEP;
        if self.is_used && is_due && !space.disk.is_in_memory {
            self.resize_reserved(wanted);
            // Some file systems allocate all or nothing.
            self.resize_reserved(wanted.min(self.available_bytes()));
        }
        let held = room.min(self.held_bytes.max(used + self.reserved_bytes()));
        self.held_bytes = held.max(used);
    }

    fn reserved_path(&self) -> PathBuf {
        self.archive.settings.directory.join(RESERVED_FILE)
    }

    /// A copy of the file may have holes, and then holds no room.
    fn reserved_bytes(&self) -> u64 {
        let found = self.reserved_path().symlink_metadata().ok();
        let is_allocated = |found: &Metadata| found.is_file() && found.blocks() * 512 >= found.len();
        found.filter(is_allocated).map_or(0, |found| found.len())
    }

    /// Where the file system cannot allocate, the archive works without the file.
    fn resize_reserved(&self, bytes: u64) {
        let before = self.reserved_bytes();
        if bytes == before || self.lock.is_none() {
            return;
        }
        let file = File::options()
            .write(true)
            .create(true)
            .truncate(before == 0)
            .custom_flags(OFlags::NOFOLLOW.bits().cast_signed())
            .mode(0o600)
            .open(self.reserved_path());
        let _ = file.and_then(|file| match bytes < before {
            true => file.set_len(bytes),
            false => Ok(fallocate(&file, FallocateFlags::empty(), before, bytes - before)?),
        });
    }
}

#[cfg(test)]
mod tests;
