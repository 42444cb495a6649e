//! Keeps the records of files in a private directory, so that each file is imported once.
//!
//! An entry is a directory that is named by the hash of all that its records depend on. Its report is written last, so
//! an entry without one is the rest of a run that was killed. The maker of an entry locks that directory exclusively and
//! each user shares the lock, so two runs make it once, and none removes an entry that is in use.

use std::fs::{self, DirBuilder, File, Permissions, TryLockError};
use std::io::{self, ErrorKind, Read};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use tempfile::TempDir;
use trawl_client::Failure;
use trawl_client::output::note;
use trawl_client::progress::Meter;
use trawl_client::search::describe::visible;
use trawl_client::search::files::{Report, Version};
use trawl_util::{Flush, replace_file};
use walkdir::{DirEntry, WalkDir};

use super::inputs::Inputs;
use crate::source::{no_temporary_file, unreadable};

/// Beyond this size, the entries that were not used for the longest time are removed.
const MAX_BYTES: u64 = 4 << 30;
const MAX_UNUSED: Duration = Duration::from_secs(7 * 86_400);
/// A file that has changed this recently can change again, and keep its times.
const SETTLED_SECONDS: i64 = 2;
const LOCK_INTERVAL: Duration = Duration::from_millis(100);
const DATABASE: &str = "records";
const REPORT: &str = "report.json";

/// Hashes what the records of an entry depend on.
#[derive(Clone, Default)]
pub struct Key(Sha256);

impl Key {
    pub fn add(&mut self, part: impl AsRef<[u8]>) {
        self.0.update(Sha256::digest(part));
    }

    pub fn add_stream(&mut self, mut stream: impl Read) -> io::Result<()> {
        let (mut hash, mut buffer) = (Sha256::new(), vec![0; 256 << 10]);
        while let count @ 1.. = stream.read(&mut buffer)? {
            hash.update(&buffer[..count]);
        }
        self.0.update(hash.finalize());
        Ok(())
    }

    pub fn name(&self) -> String {
        hex::encode(self.0.clone().finalize())
    }
}

#[derive(Clone)]
pub struct Cache {
    directory: PathBuf,
    /// In the place of a cache that cannot be used.
    _temporary: Option<Arc<TempDir>>,
}

/// It stays as long as this value does.
pub struct Entry {
    /// `None` if the records are still to be made. The entry is empty then, and belongs to this run.
    pub report: Option<Report>,
    directory: PathBuf,
    lock: File,
    cache: Cache,
}

#[derive(Serialize, Deserialize)]
struct Stored<R> {
    report: R,
    database_bytes: u64,
}

impl Cache {
    pub fn open() -> Result<Self, Failure> {
        let base = std::env::var_os("XDG_CACHE_HOME")
            .map(PathBuf::from)
            .filter(|path| path.is_absolute());
        let base = base
            .or_else(|| Some(std::env::home_dir()?.join(".cache")))
            .unwrap_or_default();
        match private_directory(&base) {
            Ok(directory) => Ok(Self {
                directory,
                _temporary: None,
            }),
            Err(error) => {
                note(&visible(&format!(
                    "warning: the records are not cached, because {} cannot be used: {error}; set XDG_CACHE_HOME",
                    base.display()
                )));
                let mut builder = tempfile::Builder::new();
                let temporary = builder
                    .prefix("trawlctl-records-")
                    .permissions(Permissions::from_mode(0o700))
                    .tempdir();
                let temporary = temporary.map_err(no_temporary_file)?;
                Ok(Self {
                    directory: temporary.path().into(),
                    _temporary: Some(temporary.into()),
                })
            }
        }
    }

    /// The key of these files, as this program reads them.
    pub fn key_of(&self, inputs: &Inputs) -> Result<Key, Failure> {
        let program = std::env::current_exe()
            .and_then(fs::metadata)
            .map(|found| Version::of(&found));
        let mut key = Key::default();
        key.add(format!(
            "{} {:?} {:?}",
            env!("CARGO_PKG_VERSION"),
            program.ok(),
            trawl_filter::decode::configured_ports()
        ));
        inputs.contents().for_each(|content| key.add(&content.name));
        key.add(self.digest(inputs)?);
        Ok(key)
    }

    /// The hash of the contents. It is remembered for files that do not change, because hashing them takes long.
    fn digest(&self, inputs: &Inputs) -> Result<String, Failure> {
        let settled = Timestamp::now().as_second() - SETTLED_SECONDS;
        let versions = inputs
            .contents()
            .map(|content| content.version().filter(|(file, _)| file.ctime < settled));
        let memo = versions.collect::<Option<Vec<_>>>().map(|versions| {
            let name = hex::encode(Sha256::digest(format!("{versions:?}")));
            self.directory.join(name).with_extension("digest")
        });
        if let Some(Ok(digest)) = memo.as_ref().map(fs::read_to_string) {
            return Ok(digest);
        }
        let (mut key, meter) = (
            Key::default(),
            Meter::new("hashing", inputs.contents().map(|content| content.size).sum()),
        );
        for content in inputs.contents() {
            key.add_stream(meter.count(content.reader()))
                .map_err(|error| unreadable(&content.name, error))?;
        }
        if let Some(memo) = memo.filter(|_| !inputs.has_changed()) {
            // Without it, the next run hashes again.
            let _ = replace_file(&memo, key.name().as_bytes(), 0o600, Flush::Data);
        }
        Ok(key.name())
    }

    /// Waits while another run makes this entry.
    pub async fn entry(&self, key: &Key) -> Result<Entry, Failure> {
        for attempt in 0.. {
            if let Some(entry) = self
                .try_entry(&key.name())
                .map_err(|error| self.failure(&error))?
            {
                self.evict(MAX_BYTES, SystemTime::now());
                return Ok(entry);
            }
            if attempt == 10 {
                note("waiting for another trawlctl that reads the same file");
            }
            tokio::time::sleep(LOCK_INTERVAL).await;
        }
        unreachable!("the attempts do not end")
    }

    /// `None` while another run has a lock that is in the way.
    fn try_entry(&self, name: &str) -> io::Result<Option<Entry>> {
        let directory = self.directory.join(name);
        create_private(&directory)?;
        let Some(mut lock) = locked(&directory, File::try_lock_shared)? else {
            return Ok(None);
        };
        let report = stored_report(&directory);
        if report.is_none() {
            drop(lock);
            // Another run can have made it between the two locks.
            match locked(&directory, File::try_lock)?.filter(|_| stored_report(&directory).is_none()) {
                Some(exclusive) => lock = exclusive,
                None => return Ok(None),
            }
            fs::read_dir(&directory)?.try_for_each(|rest| remove(&rest?.path()))?;
            create_private(&directory.join(DATABASE))?;
        }
        lock.set_modified(SystemTime::now())?;
        Ok(Some(Entry {
            report,
            directory,
            lock,
            cache: self.clone(),
        }))
    }

    /// Removes what is unfinished, old, or beyond `max_bytes`, unless it is in use. What fails is tried again next time.
    fn evict(&self, max_bytes: u64, now: SystemTime) {
        let found = fs::read_dir(&self.directory).into_iter().flatten().flatten();
        let mut all = Vec::from_iter(
            found.filter_map(|entry| Some((entry.metadata().ok()?.modified().ok()?, entry.path()))),
        );
        all.sort_unstable_by(|a, b| b.cmp(a));
        let mut kept = 0;
        for (used, path) in all {
            let (size, is_old) = (
                bytes_below(&path),
                now.duration_since(used).is_ok_and(|age| age > MAX_UNUSED),
            );
            let is_unfinished = || path.is_dir() && !path.join(REPORT).exists();
            let is_unwanted = || is_old || is_unfinished() || kept > 0 && kept + size > max_bytes;
            match is_unwanted().then(|| locked(&path, File::try_lock)) {
                Some(Ok(Some(_lock))) if is_unwanted() => drop(remove(&path)),
                _ if path.is_dir() => kept += size,
                _ => {}
            }
        }
    }

    fn failure(&self, error: &io::Error) -> Failure {
        Failure::new(visible(&format!(
            "cannot write to {}: {error}",
            self.directory.display()
        )))
        .hint("make space there, or set XDG_CACHE_HOME to another directory")
    }
}

impl Entry {
    pub fn database(&self) -> PathBuf {
        self.directory.join(DATABASE)
    }

    /// Lets other runs use the entry. Without a report, it serves only this run.
    pub fn finish(&mut self, report: Option<&Report>) -> Result<(), Failure> {
        let Some(report) = report else {
            // Other runs would wait for this one under its name.
            let own = self.directory.with_extension(std::process::id().to_string());
            fs::rename(&self.directory, &own).map_err(|error| self.cache.failure(&error))?;
            self.directory = own;
            return Ok(());
        };
        let stored = Stored {
            report,
            database_bytes: bytes_below(&self.database()),
        };
        let json = serde_json::to_vec(&stored).expect("all keys are strings");
        let written = replace_file(&self.directory.join(REPORT), &json, 0o600, Flush::Data);
        written
            .and_then(|()| self.lock.lock_shared())
            .map_err(|error| self.cache.failure(&error))?;
        self.cache.evict(MAX_BYTES, SystemTime::now());
        Ok(())
    }
}

/// `None` unless the entry is finished, and its database still has its size.
fn stored_report(entry: &Path) -> Option<Report> {
    let stored: Stored<Report> = serde_json::from_slice(&fs::read(entry.join(REPORT)).ok()?).ok()?;
    (stored.database_bytes == bytes_below(&entry.join(DATABASE))).then_some(stored.report)
}

/// `None` if another run has the lock, or has removed the file.
fn locked(path: &Path, lock: fn(&File) -> Result<(), TryLockError>) -> io::Result<Option<File>> {
    let file = match File::open(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        opened => opened?,
    };
    match lock(&file) {
        Ok(()) => {
            let inode = file.metadata()?.ino();
            Ok(path
                .metadata()
                .is_ok_and(|found| found.ino() == inode)
                .then_some(file))
        }
        Err(TryLockError::WouldBlock) => Ok(None),
        Err(TryLockError::Error(error)) => Err(error),
    }
}

/// Creates the directory of the cache below `base`, but no home directory.
fn private_directory(base: &Path) -> io::Result<PathBuf> {
    let directory = base.join("trawlctl/files");
    // Under sudo, HOME can be that of the caller, who could replace what root keeps there.
    let owners = [0, rustix::process::geteuid().as_raw()];
    let nearest = directory
        .ancestors()
        .find_map(|path| path.symlink_metadata().ok());
    if nearest.is_none_or(|found| !owners.contains(&found.uid())) {
        return Err(io::Error::other("it belongs to another user"));
    }
    create_private(base)?;
    for own in [&base.join("trawlctl"), &directory] {
        create_private(own)?;
        // The cache removes whatever it finds in its directory.
        if own.is_symlink() {
            return Err(io::Error::other(format!("{} is a link", own.display())));
        }
    }
    fs::set_permissions(&directory, Permissions::from_mode(0o700))?;
    Ok(directory)
}

fn create_private(directory: &Path) -> io::Result<()> {
    match DirBuilder::new().mode(0o700).create(directory) {
        Err(error) if error.kind() == ErrorKind::AlreadyExists => Ok(()),
        result => result,
    }
}

fn remove(path: &Path) -> io::Result<()> {
    if path.is_dir() {
        fs::remove_dir_all(path)
    } else {
        fs::remove_file(path)
    }
}

/// Leaves out the shared memory of SQLite, which its readers make and remove.
fn bytes_below(path: &Path) -> u64 {
    let is_lasting = |entry: &DirEntry| !entry.file_name().as_encoded_bytes().ends_with(b"-shm");
    let all = WalkDir::new(path)
        .into_iter()
        .flatten()
        .filter(is_lasting)
        .filter_map(|entry| entry.metadata().ok());
    all.filter(fs::Metadata::is_file).map(|found| found.len()).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cache() -> Cache {
        let temporary = TempDir::new().unwrap();
        Cache {
            directory: temporary.path().into(),
            _temporary: Some(temporary.into()),
        }
    }

    fn made(cache: &Cache, name: &str) -> Entry {
        let mut entry = cache.try_entry(name).unwrap().unwrap();
        assert!(entry.report.is_none());
        fs::write(entry.database().join("a"), [0; 10_000]).unwrap();
        entry.finish(Some(&Report::default())).unwrap();
        entry
    }

    fn is_cached(cache: &Cache, name: &str) -> bool {
        stored_report(&cache.directory.join(name)).is_some()
    }

    #[test]
    fn link_to_other_files_is_not_taken_for_the_cache() {
        let (base, other) = (TempDir::new().unwrap(), TempDir::new().unwrap());
        fs::create_dir(base.path().join("trawlctl")).unwrap();
        std::os::unix::fs::symlink(other.path(), base.path().join("trawlctl/files")).unwrap();
        assert!(
            private_directory(base.path())
                .unwrap_err()
                .to_string()
                .ends_with("files is a link")
        );
    }

    #[test]
    fn second_run_waits_for_the_maker_and_then_shares_the_entry() {
        let cache = cache();
        let mut first = cache.try_entry("a").unwrap().unwrap();
        assert!(cache.try_entry("a").unwrap().is_none());
        first.finish(Some(&Report::default())).unwrap();
        assert!(cache.try_entry("a").unwrap().unwrap().report.is_some());
    }

    #[test]
    fn unfinished_or_truncated_entry_is_made_again() {
        let cache = cache();
        let killed = cache.try_entry("a").unwrap().unwrap();
        fs::write(killed.database().join("half"), "x").unwrap();
        drop(killed);
        let database = made(&cache, "a").database();
        assert!(!database.join("half").exists());
        fs::write(database.join("a"), "x").unwrap();
        made(&cache, "a");
    }

    #[test]
    fn entry_of_a_changing_file_serves_only_its_own_run() {
        let cache = cache();
        let mut own = cache.try_entry("a").unwrap().unwrap();
        own.finish(None).unwrap();
        made(&cache, "a");
        let database = own.database();
        assert!(database.exists());
        drop(own);
        cache.evict(MAX_BYTES, SystemTime::now());
        assert!(!database.exists());
    }

    #[test]
    fn eviction_takes_the_least_recently_used_that_is_not_in_use() {
        let (cache, now) = (cache(), SystemTime::now());
        let entries = [("open", 40), ("old", 30), ("newer", 20), ("newest", 10)].map(|(name, age)| {
            let entry = made(&cache, name);
            entry.lock.set_modified(now - Duration::from_secs(age)).unwrap();
            entry
        });
        let _open = entries.into_iter().next();
        let left = || ["open", "old", "newer", "newest"].map(|name| is_cached(&cache, name));
        cache.evict(25_000, now);
        assert_eq!(left(), [true, false, true, true]);
        cache.evict(1, now);
        assert_eq!(left(), [true, false, false, true]);
        cache.evict(MAX_BYTES, now + MAX_UNUSED);
        assert_eq!(left(), [true, false, false, false]);
    }
}
