//! The history on disk of the daemon: its settings, and the deletion of what no writer deletes.

use std::io;
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use anyhow::bail;
use trawl_control::DiskHistoryStatus;
use trawl_dataplane::clock;
use trawl_history::{ArchiveKey, Directory, DiskSpace, EncryptionKey, FileSystem, Settings};

use crate::WrongUsage;
use crate::cli::history::DiskArgs;

/// How long a disk that hangs may delay the start.
pub(super) const OPEN_TIMEOUT: Duration = Duration::from_secs(10);
const EXPIRY_INTERVAL: Duration = Duration::from_secs(10);
/// How long the last blocks may take at shutdown.
const FINISH_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Clone)]
pub(crate) enum DiskHistory {
    Off,
    /// With the reason. The daemon runs anyway, so that a broken disk does not end live captures.
    Unusable(String),
    On(Arc<Directory>),
}

impl DiskHistory {
    /// Fails only for wrong options.
    pub fn open(args: &DiskArgs, key: &ArchiveKey) -> anyhow::Result<Self> {
        let Some(size) = args.size.filter(|size| *size != DiskSpace::Bytes(0)) else {
            return Ok(Self::Off);
        };
        if matches!(
            size,
            DiskSpace::Bytes(..Settings::MIN_BYTES) | DiskSpace::Percent(0)
        ) {
            bail!(WrongUsage("--disk-history must be 64Mi or more"));
        }
        let ((done, opened), own, key) = (mpsc::channel(), args.clone(), key.clone());
        std::thread::Builder::new().spawn(move || done.send(open_directory(&own, size, key)).is_ok())?;
        let opened = opened
            .recv_timeout(OPEN_TIMEOUT)
            .unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()));
        Ok(match opened {
            Ok(directory) => Self::On(Arc::new(directory)),
            Err(error) => {
                let problem = format!(
                    "cannot use {}: {error}; repair that, and restart trawl-captured",
                    args.directory.display()
                );
                tracing::error!(problem, "keeping no history on disk");
                Self::Unusable(problem)
            }
        })
    }

    /// What an attachment without a ring reports.
    pub fn status_without_ring(&self) -> Option<DiskHistoryStatus> {
        let Self::Unusable(problem) = self else {
            return None;
        };
        Some(DiskHistoryStatus {
            problem: Some(problem.clone()),
            ..DiskHistoryStatus::default()
        })
    }

    pub fn directory(&self) -> Option<Arc<Directory>> {
        match self {
            Self::On(directory) => Some(Arc::clone(directory)),
            Self::Off | Self::Unusable(_) => None,
        }
    }
}

/// Deletes the old packets of rings that have no writer, until it is dropped.
pub(super) async fn expire(directory: impl Fn() -> Option<Arc<Directory>>) {
    loop {
        tokio::time::sleep(EXPIRY_INTERVAL).await;
        if let Some(directory) = directory() {
            let _ = tokio::task::spawn_blocking(move || directory.expire(clock::realtime_ns())).await;
        }
    }
}

/// Waits for the writers of closed interfaces. What they have not written by then is a gap, as after a crash.
pub(super) async fn finish(directory: Option<Arc<Directory>>) {
    let deadline = Instant::now() + FINISH_TIMEOUT;
    let wait = move || {
        for ring in directory.iter().flat_map(|directory| directory.rings()) {
            if !ring.wait_for(u64::MAX, deadline.saturating_duration_since(Instant::now())) {
                tracing::warn!(
                    directory = %ring.directory().display(),
                    "timed out writing the newest packets to disk; captures of that time will state a gap"
                );
            }
        }
    };
    let _ = tokio::task::spawn_blocking(wait).await;
}

fn open_directory(args: &DiskArgs, size: DiskSpace, key: ArchiveKey) -> io::Result<Directory> {
    Directory::create(&args.directory)?;
    let file_system = FileSystem::of(&args.directory)?;
    // As on an appliance whose state partition is missing.
    if file_system.is_in_memory && matches!(size, DiskSpace::Percent(_)) {
        return Err(io::Error::other(
            "it is in memory, where the size cannot be a percentage; mount a disk there, or give a size",
        ));
    }
    let volatile_key = args.key.as_ref().map(|path| {
        EncryptionKey::volatile(path)
            .map_err(|e| io::Error::other(format!("its key {}: {e}", path.display())))
    });
    let settings = Settings {
        bytes: size.bytes(file_system.bytes).max(Settings::MIN_BYTES),
        max_age: args.max_age,
        keep_free_bytes: args.keep_free.bytes(file_system.bytes),
        max_rate: args.max_rate,
        max_cpu_percent: args.max_cpu_percent,
        cut_off_bytes: args.cut_off,
        cut_encrypted: args.cut_encrypted,
        key,
        volatile_key: volatile_key.transpose()?,
        flow_starts: None,
    };
    tracing::info!(
        directory = %args.directory.display(), bytes = settings.bytes,
        "keeping the history of each tap on disk"
    );
    Directory::open(&args.directory, settings)
}
