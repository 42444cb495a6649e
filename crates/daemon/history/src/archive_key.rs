//! The key of the archive and of the histories on disk. Its file may appear, vanish or change while the daemon runs.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

use parking_lot::Mutex;

use crate::EncryptionKey;

/// Files beside the key whose names begin with this have keys that only read.
const REPLACED: &str = "replaced-";

/// Clones share the key.
#[derive(Clone, Debug)]
pub struct ArchiveKey {
    path: PathBuf,
    may_create: bool,
    /// Never locked during I/O.
    state: Arc<Mutex<State>>,
}

#[derive(Debug, Default)]
struct State {
    /// The last one that was read. It stays in use while its file is missing, so that no packet is lost meanwhile.
    key: Option<EncryptionKey>,
    replaced: Vec<EncryptionKey>,
    problem: Option<String>,
}

impl From<[u8; 32]> for ArchiveKey {
    /// A key without a file.
    fn from(bytes: [u8; 32]) -> Self {
        let own = Self::new(PathBuf::new(), false);
        own.state.lock().key = Some(bytes.into());
        own
    }
}

impl ArchiveKey {
    /// Touches no file. If it `may_create` the file, it does so when the first packets are stored.
    #[must_use]
    pub fn new(path: PathBuf, may_create: bool) -> Self {
        Self {
            path,
            may_create,
            state: Arc::default(),
        }
    }

    /// Reads the file, and the keys that it has replaced. Blocks.
    pub fn reload(&self) {
        if let Ok(replaced) = self.read_replaced() {
            self.state.lock().replaced = replaced;
        }
        match EncryptionKey::read(&self.path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound && self.is_due() => {}
            read => self.update("read", read),
        }
    }

    /// Leaves out the files of other users, because a key also vouches for what it opens.
    fn read_replaced(&self) -> io::Result<Vec<EncryptionKey>> {
        let (owner, path) = (self.path.metadata()?.uid(), std::path::absolute(&self.path)?);
        let keys = fs::read_dir(path.parent().unwrap_or(&path))?
            .flatten()
            .filter(|entry| entry.file_name().to_string_lossy().starts_with(REPLACED))
            .filter(|entry| entry.metadata().is_ok_and(|found| found.uid() == owner))
            .filter_map(|entry| EncryptionKey::read(&entry.path()).ok());
        Ok(keys.collect())
    }

    /// Whether the file is yet to be created.
    fn is_due(&self) -> bool {
        self.may_create && self.current().is_none()
    }

    fn update(&self, action: &str, read: io::Result<EncryptionKey>) {
        let path = self.path.display();
        let problem = read
            .as_ref()
            .err()
            .map(|error| format!("cannot {action} the archive key {path}: {error}"));
        let mut state = self.state.lock();
        if let Some(problem) = problem.as_ref().filter(|_| problem != state.problem) {
            tracing::error!(problem, "retrying");
        }
        state.problem = problem;
        if let Ok(key) = read
            && state
                .key
                .replace(key.clone())
                .is_none_or(|earlier| earlier.id() != key.id())
        {
            tracing::info!(file = %path, id = format!("{:016x}", key.id()), "using the archive key");
        }
    }

    pub(crate) fn current(&self) -> Option<EncryptionKey> {
        self.state.lock().key.clone()
    }

    /// The current key, and those that it has replaced.
    #[must_use]
    pub fn for_reading(&self) -> Vec<EncryptionKey> {
        let state = self.state.lock();
        state.key.iter().chain(&state.replaced).cloned().collect()
    }

    /// Blocks while it creates the file.
    pub(crate) fn for_writing(&self) -> io::Result<EncryptionKey> {
        if self.is_due() {
            // Other files of Trawl share the directory, so only the key is private.
            let directory = fs::create_dir_all(self.path.parent().unwrap_or(Path::new("")));
            self.update(
                "create",
                directory.and_then(|()| EncryptionKey::read_or_create(&self.path)),
            );
        }
        self.current()
            .ok_or_else(|| io::Error::other("the archive key is missing"))
    }

    /// Why the file cannot be read, or else how many of the files with these IDs of keys need another key.
    pub(crate) fn problem(&self, directory: &Path, key_ids: impl Iterator<Item = u64>) -> Option<String> {
        let known = Vec::from_iter(self.for_reading().iter().map(EncryptionKey::id));
        let others = key_ids.filter(|id| !known.contains(id)).count();
        let (directory, path) = (directory.display(), self.path.display());
        let changed = (others > 0).then(|| {
            format!("{others} files in {directory} have another key than {path}; they stay until they expire")
        });
        self.state.lock().problem.clone().or(changed)
    }
}
