//! Keeps the records of files in a private directory, so that each file is imported once.
//!
//! An entry is a directory that is named by the hash of all that its records depend on. The report is written last, so
//! an entry without a report is the rest of a run that was killed. The maker of an entry locks the directory exclusively
//! and each user shares the lock, so two runs make an entry once, and no run removes an entry that is in use.
//!
//! Hashing the database in each command would take longer than the search. The report therefore lists only the size and
//! the time of each file, and a search finds damage within a file. A damaged entry is renamed, because another run may
//! hold its lock for hours.

mod checksummed;

use std::collections::BTreeMap;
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
use trawl_client::search::files::{CachedDatabase, Report, Version};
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
    /// The temporary directory that replaces a cache that cannot be used.
    _temporary: Option<Arc<TempDir>>,
}

/// The entry is not removed while this value exists.
pub struct Entry {
    /// `None` if the records are still to be made. The entry is empty then, and belongs to this run.
    pub report: Option<Report>,
    directory: PathBuf,
    lock: File,
    /// The files of the database as they were written.
    database_files: FileList,
    cache: Cache,
}

/// The size and the time of modification of each file, by its path in a directory.
type FileList = BTreeMap<PathBuf, (u64, i64, i64)>;

#[derive(Serialize, Deserialize)]
struct EntryMetadata<R> {
    report: R,
    database_files: FileList,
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

    /// The hash of the contents. Hashing takes long, so the hash of files that do not change is cached.
    fn digest(&self, inputs: &Inputs) -> Result<String, Failure> {
        let settled = Timestamp::now().as_second() - SETTLED_SECONDS;
        let versions = inputs
            .contents()
            .map(|content| content.version().filter(|(file, _)| file.ctime < settled));
        let memo = versions.collect::<Option<Vec<_>>>().map(|versions| {
            let name = hex::encode(Sha256::digest(format!("{versions:?}")));
            self.directory.join(name).with_extension("digest")
        });
        if let Some(digest) = memo.as_deref().and_then(checksummed::read) {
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
            // After a failure, the next run hashes again.
            let _ = checksummed::write(&memo, &key.name());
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
        let Some(lock) = locked(&directory, File::try_lock_shared)? else {
            return Ok(None);
        };
        let (lock, report, database_files) = match read_metadata(&directory) {
            Some(metadata) => (lock, Some(metadata.report), metadata.database_files),
            None if !is_empty(&directory) => {
                self.discard(&directory, &lock)?;
                drop(lock);
                return self.try_entry(name);
            }
            None => {
                drop(lock);
                // Another run can have made the entry between the two locks.
                let Some(exclusive) = locked(&directory, File::try_lock)?.filter(|_| is_empty(&directory))
                else {
                    return Ok(None);
                };
                create_private(&directory.join(DATABASE))?;
                (exclusive, None, FileList::new())
            }
        };
        lock.set_modified(SystemTime::now())?;
        Ok(Some(Entry {
            report,
            directory,
            lock,
            database_files,
            cache: self.clone(),
        }))
    }

    /// Frees the name of the entry that `lock` belongs to, and leaves the entry to the next eviction.
    fn discard(&self, directory: &Path, lock: &File) -> io::Result<()> {
        // Two runs can find the same damage, and the second must not discard the new entry of the first.
        let cache_lock = File::open(&self.directory)?;
        cache_lock.lock()?;
        if is_at(lock, directory)? {
            let _ = remove(&rename_to_unique(directory, lock)?.join(REPORT));
        }
        Ok(())
    }

    /// Removes the unused entries that are unfinished, old, or beyond `max_bytes`. The next run repeats a removal that fails.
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
    /// Lets other runs use the entry. Without a report, the entry serves only this run.
    pub fn finish(&mut self, report: Option<&Report>) -> Result<(), Failure> {
        self.database_files = list_files(&self.path());
        let Some(report) = report else {
            // Under the name of the key, other runs would wait for this run.
            let renamed = rename_to_unique(&self.directory, &self.lock);
            self.directory = renamed.map_err(|error| self.cache.failure(&error))?;
            return Ok(());
        };
        let metadata = EntryMetadata {
            report,
            database_files: self.database_files.clone(),
        };
        checksummed::write(&self.directory.join(REPORT), &metadata)
            .and_then(|()| self.lock.lock_shared())
            .map_err(|error| self.cache.failure(&error))?;
        self.cache.evict(MAX_BYTES, SystemTime::now());
        Ok(())
    }
}

impl CachedDatabase for Entry {
    fn path(&self) -> PathBuf {
        self.directory.join(DATABASE)
    }

    fn is_unchanged(&self) -> bool {
        list_files(&self.path()) == self.database_files
    }

    fn discard(&self) {
        // If the entry stays, the next search fails with the damage.
        let _ = self.cache.discard(&self.directory, &self.lock);
    }
}

/// `None` unless the entry is finished, and the files of its database are unchanged.
fn read_metadata(entry: &Path) -> Option<EntryMetadata<Report>> {
    let metadata: EntryMetadata<Report> = checksummed::read(&entry.join(REPORT))?;
    (metadata.database_files == list_files(&entry.join(DATABASE))).then_some(metadata)
}

fn is_empty(directory: &Path) -> bool {
    fs::read_dir(directory).is_ok_and(|mut entries| entries.next().is_none())
}

/// Whether `path` still names the open file.
fn is_at(file: &File, path: &Path) -> io::Result<bool> {
    let inode = file.metadata()?.ino();
    Ok(path.metadata().is_ok_and(|found| found.ino() == inode))
}

/// Gives an open directory a name that no other run asks for. Returns the new path.
fn rename_to_unique(path: &Path, directory: &File) -> io::Result<PathBuf> {
    let unique = path.with_extension(directory.metadata()?.ino().to_string());
    fs::rename(path, &unique).map(|()| unique)
}

/// `None` if another run has the lock, or has removed the file.
fn locked(path: &Path, lock: fn(&File) -> Result<(), TryLockError>) -> io::Result<Option<File>> {
    let file = match File::open(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        opened => opened?,
    };
    match lock(&file) {
        Ok(()) => Ok(is_at(&file, path)?.then_some(file)),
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

/// Leaves out the shared memory of SQLite, which readers change, and which SQLite rebuilds.
fn list_files(directory: &Path) -> FileList {
    let is_lasting = |entry: &DirEntry| !entry.file_name().as_encoded_bytes().ends_with(b"-shm");
    let describe = |entry: DirEntry| {
        let file = entry.metadata().ok().filter(fs::Metadata::is_file)?;
        let path = entry.path().strip_prefix(directory).ok()?;
        Some((path.into(), (file.len(), file.mtime(), file.mtime_nsec())))
    };
    let all = WalkDir::new(directory).into_iter().flatten();
    all.filter(is_lasting).filter_map(describe).collect()
}

fn bytes_below(path: &Path) -> u64 {
    list_files(path).values().map(|(size, ..)| size).sum()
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
        fs::write(entry.path().join("a"), [0; 10_000]).unwrap();
        entry.finish(Some(&Report::default())).unwrap();
        entry
    }

    fn is_cached(cache: &Cache, name: &str) -> bool {
        read_metadata(&cache.directory.join(name)).is_some()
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
        fs::write(killed.path().join("half"), "x").unwrap();
        drop(killed);
        let database = made(&cache, "a").path();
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
        let database = own.path();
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
