//! A ledger in a local file, `ledger.jsonl`: one record a line, appended and never changed.

use std::fs::{File, OpenOptions, TryLockError};
use std::io;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use tokio::sync::{mpsc, oneshot};

use crate::writer::{Request, Writer};
use crate::{Entry, Ledger, LedgerError, LedgerReport, Record, VerifyError};

/// Name of the file in the ledger's directory.
const FILE: &str = "ledger.jsonl";
/// Requests in the queue of the writer thread; further ones wait to be queued.
const MAX_QUEUED: usize = 1024;

/// A ledger in a local file. Cheap to clone; the file is closed when the last clone is dropped.
///
/// Concurrent commits share one `fdatasync`. Memory is bounded: only the positions of the newest 100,000 stable keys
/// are kept, about 8 MB.
#[derive(Clone, Debug)]
pub struct LocalLedger {
    requests: mpsc::Sender<Request>,
}

/// What opening a ledger found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Opened {
    /// The file.
    pub path: PathBuf,
    /// What it contains. `unfinished` bytes were truncated: a record whose writer was killed, never acknowledged.
    pub report: LedgerReport,
}

impl LocalLedger {
    /// Opens the ledger in `directory`, which must exist, and verifies it from its first line to its last. This blocks.
    ///
    /// # Errors
    /// The file cannot be read or written, another process has locked it, or it is not valid. It is not changed then.
    pub fn open(directory: &Path) -> Result<(Self, Opened), LedgerError> {
        let path = directory.join(FILE);
        let failed = |why: String| LedgerError::Unavailable(format!("{}: {why}", path.display()));
        let file = lock(&path).map_err(|e| failed(e.to_string()))?;
        let (writer, report) = Writer::open(file, path.clone()).map_err(|error| match error {
            VerifyError::Read(error) => failed(error.to_string()),
            other => failed(format!(
                "{other}; see docs/operate/audit.md before you move the file aside"
            )),
        })?;
        let (requests, queue) = mpsc::channel(MAX_QUEUED);
        std::thread::Builder::new()
            .name("audit-ledger".into())
            .spawn(move || writer.run(queue))
            .map_err(|e| failed(e.to_string()))?;
        Ok((Self { requests }, Opened { path, report }))
    }

    /// Whether the ledger was closed because the file was moved, removed or truncated; open it again then.
    #[must_use]
    pub fn is_closed(&self) -> bool {
        self.requests.is_closed()
    }

    async fn request<T>(
        &self,
        request: impl FnOnce(oneshot::Sender<T>) -> Request,
    ) -> Result<T, LedgerError> {
        let closed = || LedgerError::Unavailable("the thread that writes it has ended".into());
        let (reply, response) = oneshot::channel();
        self.requests.send(request(reply)).await.map_err(|_| closed())?;
        response.await.map_err(|_| closed())
    }
}

/// Opens or creates the file and locks it for this process. Syncs the directory, so that a new file survives a crash.
fn lock(path: &Path) -> io::Result<File> {
    let file = OpenOptions::new()
        .read(true)
        .write(true)
        .create(true)
        .truncate(false)
        .mode(0o600)
        .open(path)?;
    file.try_lock().map_err(|e| match e {
        TryLockError::WouldBlock => io::Error::other("another process writes to it"),
        TryLockError::Error(error) => error,
    })?;
    if let Some(directory) = path.parent() {
        File::open(directory)?.sync_all()?;
    }
    Ok(file)
}

#[async_trait::async_trait]
impl Ledger for LocalLedger {
    async fn commit(&self, entry: Entry) -> Result<Record, LedgerError> {
        let entry = Box::new(entry);
        self.request(|reply| Request::Commit { entry, reply }).await?
    }

    async fn contains(&self, stable_key: &str) -> Result<bool, LedgerError> {
        let stable_key = stable_key.to_owned();
        self.request(|reply| Request::Contains { stable_key, reply })
            .await
    }

    async fn health(&self) -> Result<(), LedgerError> {
        if self.is_closed() {
            let why = "the file was moved, removed or truncated";
            return Err(LedgerError::Unavailable(why.into()));
        }
        Ok(())
    }
}
