//! Keeps stored observations from a search engine whose clock has jumped.
//!
//! VictoriaLogs deletes old days by the machine's clock, at its start and about once an hour, and cannot be told to wait. It
//! keeps each day in a directory. Days that are old only because of a jump are therefore moved out of its sight, until the
//! clock is corrected or they expire by [`trawl_clock`]. So are days from the future, which its size limit would spare.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use anyhow::{Context, Result};
use jiff::civil::Date;
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};
use rustix::process::{Pid, Signal, kill_process};
use trawl_clock::ClockFile;

use crate::configuration::Configuration;
use crate::settings::Settings;
use crate::{applied, facts};

const ENGINE: &str = "/var/lib/trawl/search";
/// The free space in MiB below which the engine stops storing. `nixos-modules/install.sh` writes it.
const ENGINE_MIN_FREE: &str = "/var/lib/trawl-install/search-min-free";
/// Outside the directory that the engine can write.
pub const SET_ASIDE: &str = "/var/lib/trawl/search-set-aside";
/// The worker accepts rows that are two days ahead, whose day ends within a third.
const MAX_AHEAD: SignedDuration = SignedDuration::from_hours(72);
const DAY: Duration = Duration::from_secs(86_400);

/// The stored days of one engine.
#[derive(Debug)]
pub struct StoredDays<'a> {
    pub engine: &'a Path,
    pub set_aside: &'a Path,
    pub retention: Duration,
    /// With less free space, days that were set aside are deleted, the oldest first.
    pub min_free_bytes: u64,
}

pub fn run(settings: &Settings) -> Result<()> {
    let Some(retention) = retention(applied::configuration(settings)) else {
        println!("the retention is unknown without a valid trawl.json, so no day is moved or deleted");
        return Ok(());
    };
    fs::create_dir_all(SET_ASIDE)?;
    let disk = rustix::fs::statvfs(SET_ASIDE)?;
    let engine_mib = fs::read_to_string(ENGINE_MIN_FREE).unwrap_or_default();
    let days = StoredDays {
        engine: Path::new(ENGINE),
        set_aside: Path::new(SET_ASIDE),
        retention,
        min_free_bytes: min_free_bytes(&engine_mib, disk.f_blocks * disk.f_frsize),
    };
    let is_synchronized = facts::is_clock_synchronized(settings).unwrap_or(false);
    days.protect(Timestamp::now(), is_synchronized)
}

fn retention(file: Option<Result<Configuration, Vec<String>>>) -> Option<Duration> {
    Some(DAY * file?.ok()?.search.unwrap_or_default().retention_days)
}

/// Up to 1 GiB more than the engine needs to store, and less than the 17 % that a full archive leaves. An unknown limit
/// deletes no day.
fn min_free_bytes(engine_mib: &str, disk_bytes: u64) -> u64 {
    let with_margin = |mib: u32| ((u64::from(mib) + 1024) << 20).min(disk_bytes / 1000 * 169);
    engine_mib.trim().parse().map_or(0, with_margin)
}

pub fn days_set_aside() -> usize {
    days_in(Path::new(SET_ASIDE)).map_or(0, |days| days.len())
}

impl StoredDays<'_> {
    /// Sets days aside, brings them back, or deletes them. Stops the engine for a move; the kubelet starts it again.
    ///
    /// # Errors
    /// Those of the file system.
    pub fn protect(&self, now: Timestamp, is_synchronized: bool) -> Result<()> {
        fs::create_dir_all(self.set_aside)?;
        let clock = ClockFile::new(self.set_aside).advance(now.into()).clone();
        let age = |time| Duration::try_from(now.duration_since(time)).unwrap_or_default();
        let looks_expired = |end| age(end) >= self.retention;
        let skipped = |end: SystemTime| clock.skipped_after(end - DAY..=end);
        let is_expired = |end: Timestamp| age(end).saturating_sub(skipped(end.into())) >= self.retention;
        let is_ahead = |end: Timestamp| end.duration_since(now) > MAX_AHEAD;

        let (partitions, mut moves) = (self.engine.join("partitions"), Vec::new());
        for (end, name) in days_in(self.set_aside)? {
            let path = self.set_aside.join(&name);
            // A day from the future ages from its move on.
            let moved = Timestamp::from_second(path.symlink_metadata()?.ctime())?;
            if !looks_expired(end) && !is_ahead(end) && !partitions.join(&name).exists() {
                moves.push((path, partitions.join(name)));
            } else if is_expired(end.min(moved)) || self.lacks_space()? {
                fs::remove_dir_all(&path)?;
                println!("deleted {}", path.display());
            }
        }
        for (end, name) in days_in(&partitions)? {
            let is_misplaced = looks_expired(end) && !is_expired(end) || is_ahead(end) && is_synchronized;
            if is_misplaced && !self.set_aside.join(&name).exists() {
                moves.push((partitions.join(&name), self.set_aside.join(name)));
            }
        }
        if moves.is_empty() {
            return Ok(());
        }
        let _lock = stop_engine(self.engine).context("cannot stop the search engine")?;
        // The engine may have created or deleted a day meanwhile.
        for (from, to) in moves.iter().filter(|(from, to)| from.exists() && !to.exists()) {
            fs::rename(from, to).with_context(|| format!("cannot move {}", from.display()))?;
            println!("moved {} to {}", from.display(), to.display());
        }
        Ok(())
    }

    fn lacks_space(&self) -> io::Result<bool> {
        let disk = rustix::fs::statvfs(self.set_aside)?;
        Ok(disk.f_bavail * disk.f_frsize < self.min_free_bytes)
    }
}

/// The end and the name of each day, oldest first. Follows no link, since the engine could have made it.
fn days_in(directory: &Path) -> io::Result<Vec<(Timestamp, PathBuf)>> {
    if !directory.symlink_metadata().is_ok_and(|found| found.is_dir()) {
        return Ok(Vec::new());
    }
    let mut days = Vec::from_iter(fs::read_dir(directory)?.flatten().filter_map(|entry| {
        let next = Date::strptime("%Y%m%d", entry.file_name().to_str()?)
            .ok()?
            .tomorrow()
            .ok()?;
        Some((
            next.to_zoned(TimeZone::UTC).ok()?.timestamp(),
            PathBuf::from(entry.file_name()),
        ))
    }));
    days.sort();
    Ok(days)
}

/// Ends the process that has locked the engine's directory, and takes over its lock.
fn stop_engine(directory: &Path) -> Result<File> {
    let flags = rustix::fs::OFlags::NOFOLLOW | rustix::fs::OFlags::CLOEXEC;
    let lock = File::from(rustix::fs::open(
        directory.join("flock.lock"),
        flags,
        rustix::fs::Mode::empty(),
    )?);
    let found = lock.metadata()?;
    let (major, minor) = (rustix::fs::major(found.dev()), rustix::fs::minor(found.dev()));
    let file = format!("{major:02x}:{minor:02x}:{}", found.ino());
    for line in fs::read_to_string("/proc/locks")?.lines() {
        if let [_, "FLOCK", _, _, pid, locked, ..] = Vec::from_iter(line.split_whitespace())[..]
            && locked == file
            && let Some(pid) = Pid::from_raw(pid.parse()?)
        {
            kill_process(pid, Signal::TERM)?;
        }
    }
    lock.lock()?;
    Ok(lock)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn day_of_a_clock_in_the_past_is_set_aside_at_the_correction() {
        let root = tempfile::tempdir().unwrap();
        let days = StoredDays {
            engine: root.path(),
            set_aside: &root.path().join("aside"),
            retention: Duration::from_secs(30 * 86_400),
            min_free_bytes: 0,
        };
        let protect = |date| {
            days.protect(format!("{date}T08:00:00Z").parse().unwrap(), false)
                .unwrap();
        };
        File::create(root.path().join("flock.lock")).unwrap();
        protect("2026-06-01");
        protect("2020-01-01");
        fs::create_dir_all(root.path().join("partitions/20200101")).unwrap();
        for _ in 0..2 {
            protect("2026-06-01");
            assert!(days.set_aside.join("20200101").exists());
        }
    }

    #[test]
    fn only_a_valid_file_has_a_retention() {
        let valid = crate::configuration::tests::joining(&serde_json::json!({}));
        assert_eq!(
            [None, Some(Err(Vec::new())), Some(Ok(valid))].map(retention),
            [None, None, Some(30 * DAY)]
        );
    }

    #[test]
    fn days_yield_before_the_engine_stops_storing() {
        for disk in [8u64, 60, 90, 4000].map(|gib| gib << 30) {
            let engine = (disk / 6).min(10 << 30);
            let limit = min_free_bytes(&(engine >> 20).to_string(), disk);
            assert!(engine < limit && limit < disk * 17 / 100, "{limit} of {disk}");
        }
        assert_eq!(min_free_bytes("10240\n", 4000 << 30), 11 << 30);
        assert_eq!(min_free_bytes("", 4000 << 30), 0);
    }
}
