//! The directory in which the flow histories continue. It is created when the first tap asks for it.

use std::io;
use std::path::PathBuf;
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use trawl_history::{ArchiveKey, Directory, DiskSpace, EncryptionKey, FileSystem, FlowStartLimits, Settings};

use crate::cli::archive::ArchiveArgs;
use crate::cli::history::DiskArgs;
use crate::daemon::archive::settings;
use crate::daemon::disk_history::OPEN_TIMEOUT;

const RETRY_INTERVAL: Duration = Duration::from_secs(10);

enum State {
    Closed,
    /// In a thread, so that a disk that hangs holds up nothing else. With the problem of the attempt before.
    Opening(mpsc::Receiver<io::Result<Directory>>, Instant, Option<String>),
    Unusable(String, Instant),
    Open(Arc<Directory>),
}

pub(crate) struct FlowDisk {
    archive: ArchiveArgs,
    history: DiskArgs,
    key: ArchiveKey,
    state: Mutex<State>,
}

impl FlowDisk {
    /// Opens a directory that exists, so that its packets are read and expire whether or not a tap still writes there. Blocks.
    pub fn new(archive: &ArchiveArgs, history: &DiskArgs, key: &ArchiveKey) -> Self {
        let (done, result) = mpsc::channel();
        let own = (archive.clone(), history.clone(), key.clone());
        let open_existing = move || path(&own.0).exists() && done.send(open(&own.0, &own.1, own.2)).is_ok();
        let _ = std::thread::Builder::new().spawn(open_existing);
        let began = Instant::now();
        let state = match result.recv_timeout(OPEN_TIMEOUT) {
            Ok(opened) => State::after(opened, archive),
            Err(mpsc::RecvTimeoutError::Timeout) => State::Opening(result, began, None),
            Err(mpsc::RecvTimeoutError::Disconnected) => State::Closed,
        };
        Self {
            archive: archive.clone(),
            history: history.clone(),
            key: key.clone(),
            state: Mutex::new(state),
        }
    }

    /// The directory, if it is open. If it `is_wanted`, this begins to open it. Does not block.
    pub fn directory(&self, is_wanted: bool) -> Option<Arc<Directory>> {
        let mut state = self.state.lock();
        match &*state {
            State::Closed if is_wanted => *state = self.begin(None),
            State::Unusable(problem, at) if is_wanted && at.elapsed() > RETRY_INTERVAL => {
                *state = self.begin(Some(problem.clone()));
            }
            State::Opening(result, ..) => match result.try_recv() {
                Ok(opened) => *state = State::after(opened, &self.archive),
                Err(mpsc::TryRecvError::Disconnected) => *state = State::Closed,
                Err(mpsc::TryRecvError::Empty) => {}
            },
            _ => {}
        }
        match &*state {
            State::Open(directory) => Some(Arc::clone(directory)),
            _ => None,
        }
    }

    /// Why the directory is not open.
    pub fn problem(&self) -> Option<String> {
        match &*self.state.lock() {
            State::Opening(_, at, _) if at.elapsed() >= OPEN_TIMEOUT => {
                Some(problem(&self.archive, &io::ErrorKind::TimedOut.into()))
            }
            State::Opening(_, _, before) => before.clone(),
            State::Unusable(problem, _) => Some(problem.clone()),
            State::Closed | State::Open(_) => None,
        }
    }

    fn begin(&self, before: Option<String>) -> State {
        let (done, result) = mpsc::channel();
        let own = (self.archive.clone(), self.history.clone(), self.key.clone());
        match std::thread::Builder::new().spawn(move || done.send(open(&own.0, &own.1, own.2)).is_ok()) {
            Ok(_) => State::Opening(result, Instant::now(), before),
            Err(error) => State::after(Err(error), &self.archive),
        }
    }
}

impl State {
    fn after(opened: io::Result<Directory>, args: &ArchiveArgs) -> Self {
        match opened {
            Ok(directory) => Self::Open(Arc::new(directory)),
            Err(error) => Self::Unusable(problem(args, &error), Instant::now()),
        }
    }
}

fn path(args: &ArchiveArgs) -> PathBuf {
    args.archive_dir.join("flows")
}

fn problem(args: &ArchiveArgs, error: &io::Error) -> String {
    format!(
        "the flow history on disk: cannot use {}: {error}",
        path(args).display()
    )
}

fn open(args: &ArchiveArgs, history: &DiskArgs, key: ArchiveKey) -> io::Result<Directory> {
    let is_zero = |size| matches!(size, DiskSpace::Bytes(0) | DiskSpace::Percent(0));
    if is_zero(args.archive_size) {
        return Err(io::Error::other(
            "--archive-size is 0, so this sensor stores no flows",
        ));
    }
    Directory::create(&args.archive_dir)?;
    let disk = FileSystem::of(&args.archive_dir)?;
    if disk.is_in_memory && matches!(args.flow_history_disk, DiskSpace::Percent(_)) {
        return Err(io::Error::other(
            "it is in memory; mount a disk there, or give --flow-history-disk a size",
        ));
    }
    let plan = trawl_disk::plan(
        disk.space(),
        settings(args, history, key.clone()).demand(disk),
        trawl_disk::ArchiveUsage::default(),
    );
    let settings = Settings {
        bytes: args.flow_history_disk.bytes(disk.bytes).max(Settings::MIN_BYTES),
        max_age: history.max_age,
        keep_free_bytes: plan.flow_history_keep_free_bytes,
        max_rate: None,
        max_cpu_percent: 100,
        cut_off_bytes: None,
        cut_encrypted: false,
        key,
        // Release 0.4.0 wrote this ring with that key if the archive had none.
        volatile_key: history
            .key
            .as_deref()
            .and_then(|path| EncryptionKey::volatile(path).ok()),
        flow_starts: Some(FlowStartLimits {
            daily_bytes: args.flow_history_daily_writes.bytes(disk.bytes),
        }),
    };
    Directory::open(&path(args), settings)
}
