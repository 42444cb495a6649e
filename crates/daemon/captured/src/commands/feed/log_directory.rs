//! The private log directory of a Suricata, and its rotation.

use std::fs::{self, DirBuilder, File, TryLockError};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, fchown, lchown};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

use rustix::fs::{Mode, OFlags};
use rustix::io::FdFlags;
use trawl_account::Account;

const ROTATE_BYTES: u64 = 32 << 20;
/// So many rotated files of each log are kept.
const GENERATIONS: usize = 8;
/// How long the Suricata of an earlier run may take to end.
const LOCK_TIMEOUT: Duration = Duration::from_secs(10);

/// Locked for as long as this process or its Suricata lives.
pub(super) struct LogDirectory {
    directory: File,
    owner: Account,
}

impl LogDirectory {
    /// Creates it where it is missing, and gives it to `owner`.
    pub fn open(path: &Path, owner: Account) -> io::Result<Self> {
        DirBuilder::new().recursive(true).mode(0o700).create(path)?;
        let flags = OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        let directory = File::from(rustix::fs::open(path, flags, Mode::empty())?);
        let began = Instant::now();
        while let Err(error) = directory.try_lock() {
            match error {
                TryLockError::Error(error) => return Err(error),
                TryLockError::WouldBlock if began.elapsed() >= LOCK_TIMEOUT => {
                    return Err(io::Error::other(
                        "another Suricata writes there; stop it, or name another directory with -l",
                    ));
                }
                TryLockError::WouldBlock => std::thread::sleep(Duration::from_millis(100)),
            }
        }
        let new = Self { directory, owner };
        fchown(&new.directory, Some(owner.uid), Some(owner.gid))?;
        for entry in fs::read_dir(new.path())? {
            let entry = entry?;
            // A further name may lie outside the directory.
            if entry.metadata()?.nlink() == 1 {
                lchown(entry.path(), Some(owner.uid), Some(owner.gid))?;
            }
        }
        new.rotate(|| ())?;
        Ok(new)
    }

    /// Leads to it through its descriptor, because Suricata may not enter the directories above it.
    pub fn path(&self) -> PathBuf {
        format!("/proc/self/fd/{}", self.directory.as_raw_fd()).into()
    }

    /// Makes that path valid in the programs that are started from here on.
    pub fn inherit(&self) -> io::Result<()> {
        Ok(rustix::io::fcntl_setfd(&self.directory, FdFlags::empty())?)
    }

    /// Renames the long logs, and deletes their oldest generations. Suricata writes to a renamed file until `reopen`.
    pub fn rotate(&self, reopen: impl Fn()) -> io::Result<()> {
        for entry in fs::read_dir(self.path())? {
            let log = entry?.path();
            let is_log = log
                .extension()
                .is_some_and(|ending| ending == "json" || ending == "log");
            if is_log
                && log
                    .symlink_metadata()
                    .is_ok_and(|file| file.len() >= ROTATE_BYTES)
            {
                let older = self.generations(&log)?;
                // A generation keeps its name, so that a reader can delete it without a race.
                let seconds = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
                let number = older
                    .last()
                    .map_or(seconds, |last| seconds.max(last.saturating_add(1)));
                let name = |number: u64| log.with_added_extension(number.to_string());
                fs::rename(&log, name(number))?;
                // Suricata would only create it with its next record, and the log would seem gone until then.
                let successor = File::options()
                    .write(true)
                    .create_new(true)
                    .mode(0o600)
                    .open(&log);
                let created =
                    successor.and_then(|file| fchown(file, Some(self.owner.uid), Some(self.owner.gid)));
                reopen();
                for number in older.into_iter().rev().skip(GENERATIONS - 1) {
                    fs::remove_file(name(number))?;
                }
                created?;
            }
        }
        Ok(())
    }

    /// The numbers of the rotated files of a log, the oldest first.
    fn generations(&self, log: &Path) -> io::Result<Vec<u64>> {
        let files = fs::read_dir(self.path())?.flatten().map(|entry| entry.path());
        let own = files.filter(|file| file.with_extension("") == log);
        let mut numbers = Vec::from_iter(own.filter_map(|file| file.extension()?.to_str()?.parse().ok()));
        numbers.sort_unstable();
        Ok(numbers)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_latest_generations_are_kept() {
        let root = tempfile::tempdir().unwrap();
        let directory = LogDirectory::open(root.path(), Account::unprivileged()).unwrap();
        let log = directory.path().join("eve.json");
        for round in 0..12 {
            File::create(&log).unwrap().set_len(ROTATE_BYTES + round).unwrap();
            directory.rotate(|| ()).unwrap();
        }
        let length = |number: u64| {
            log.with_added_extension(number.to_string())
                .metadata()
                .unwrap()
                .len()
        };
        let kept = directory.generations(&log).unwrap().into_iter().map(length);
        assert_eq!(
            Vec::from_iter(kept),
            Vec::from_iter(ROTATE_BYTES + 4..ROTATE_BYTES + 12)
        );
    }
}
