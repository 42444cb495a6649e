//! Keeps the reserve of the disk free.
//!
//! The daemon writes faster than a check could stop it. So each file gets a size limit at its start, and all limits
//! together fit. The periodic check is for the space that other programs take meanwhile.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use trawl_api::{CaptureJobStatus, FailureReason, Outcome, RunnerResult, StopReason};
use trawl_config::pods::RecordingSpec;
use trawl_control::CaptureReserve;
use trawl_coverage::disk::of_room;
use trawl_coverage::{Kind, Problem};
use trawl_disk::{CaptureRoom, Space};
use trawl_policy::sources::SHOWN_FOR;
use trawl_recorder::{Failure, Recorder, Recording, SigtermTime};

const CHECK_INTERVAL: Duration = Duration::from_millis(200);
/// The problem of a recording that the budget has ended.
pub const CUT_SHORT: &str = "cut short to keep the reserve of the disk free";

pub struct DiskBudget {
    directory: PathBuf,
    /// The size limits of the files that are being written.
    limits: Mutex<HashMap<PathBuf, u64>>,
    last_cut: Mutex<Option<Instant>>,
    /// What the daemon last asked for. Exports leave only the plain reserve.
    reserve: Mutex<Option<CaptureReserve>>,
}

impl DiskBudget {
    pub fn new(directory: &Path) -> Self {
        Self {
            directory: directory.into(),
            limits: Mutex::default(),
            last_cut: Mutex::default(),
            reserve: Mutex::default(),
        }
    }

    pub fn set_reserve(&self, reserve: CaptureReserve) {
        *self.reserve.lock() = Some(reserve);
    }

    fn room(&self) -> Result<CaptureRoom, String> {
        let reserve = *self.reserve.lock();
        measure(&self.directory, reserve)
    }

    fn has_cut_recently(&self) -> bool {
        self.last_cut.lock().is_some_and(|at| at.elapsed() < SHOWN_FOR)
    }

    pub fn problem(&self) -> Option<Problem> {
        self.room()
            .map_or_else(|cause| Some(Problem::new(Kind::DiskFull, cause)), of_room)
            .or(self.has_cut_recently().then(|| {
                Problem::new(
                    Kind::DiskLow,
                    "a recent capture was cut short to keep the reserve free",
                )
            }))
    }

    /// The limit that a new file would get, or why there is no room for one.
    pub fn size_limit(&self, wanted_bytes: u64) -> Result<u64, String> {
        let unwritten = |(file, limit): (&PathBuf, &u64)| {
            limit.saturating_sub(file.metadata().map_or(0, |file| file.len()))
        };
        let promised = self.limits.lock().iter().map(unwritten).sum();
        let limit = self.room()?.size_limit(wanted_bytes, promised);
        limit.ok_or_else(|| "the disk has no room beyond its reserve; free disk space".into())
    }

    /// [`Recorder::record`] within the budget.
    pub async fn record(
        &self,
        recorder: &Recorder,
        spec: &RecordingSpec,
        file: &Path,
        mut sigterm: watch::Receiver<SigtermTime>,
    ) -> Result<Recording, Failure> {
        let limit = self
            .size_limit(spec.max_size_bytes)
            .map_err(|cause| Failure::new(FailureReason::CaptureFailed, cause))?;
        self.limits.lock().insert(file.into(), limit);
        let limited = RecordingSpec {
            max_size_bytes: limit,
            ..spec.clone()
        };
        let (cancel, cancelled) = watch::channel(*sigterm.borrow());
        let mut is_exhausted = false;
        let cancellation = async {
            tokio::select! {
                Ok(_) = sigterm.wait_for(Option::is_some) => {}
                () = self.exhaustion() => is_exhausted = true,
            }
            cancel.send_replace(Some(Instant::now()));
            std::future::pending().await
        };
        let result = tokio::select! {
            result = recorder.record(&limited, file, &drop, cancelled) => result,
            never = cancellation => never,
        };
        self.limits.lock().remove(file);
        let mut recording = result?;
        let is_cut_short = match recording.manifest.stop_reason {
            StopReason::Size => limit < spec.max_size_bytes,
            StopReason::Cancelled => is_exhausted,
            _ => false,
        };
        if is_cut_short {
            *self.last_cut.lock() = Some(Instant::now());
            recording.problem = Some(CUT_SHORT.into());
            tracing::warn!(capture = spec.job.name, "a capture was {CUT_SHORT}");
        }
        Ok(recording)
    }

    /// Returns when no more than the reserve is free.
    async fn exhaustion(&self) {
        while !self.room().is_ok_and(|room| room.bytes() == 0) {
            sleep(CHECK_INTERVAL).await;
        }
    }
}

/// The result to store with the job, if the budget has ended its recording.
pub fn result_of_cut(recording: &Recording) -> Option<RunnerResult> {
    (recording.problem.as_deref() == Some(CUT_SHORT)).then(|| RunnerResult {
        outcome: Outcome::Failed,
        reason: Some(FailureReason::CaptureFailed),
        stop_reason: Some(recording.manifest.stop_reason),
        packet_count: None,
        size_bytes: None,
        sha256: None,
        store_room_bytes: Some(0),
        exit_code: FailureReason::CaptureFailed.exit_code(),
        message: recording.problem.clone(),
    })
}

/// Whether a stored status has the [`result_of_cut`].
pub fn was_cut(status: &CaptureJobStatus) -> bool {
    let result = status.runner_result.as_ref();
    result.is_some_and(|result| result.store_room_bytes == Some(0))
}

pub fn measure(directory: &Path, reserve: Option<CaptureReserve>) -> Result<CaptureRoom, String> {
    let found = rustix::fs::statvfs(directory)
        .map_err(|error| format!("cannot measure the free space of the output directory: {error}"))?;
    if found.f_flag.contains(rustix::fs::StatVfsMountFlags::RDONLY) {
        return Err("the disk is read-only".into());
    }
    // A file system without a limit reports a total of zero.
    if found.f_files > 0 && found.f_favail == 0 {
        return Err("the disk has no free inode".into());
    }
    let bytes = |blocks: u64| {
        if found.f_blocks == 0 {
            u64::MAX
        } else {
            blocks.saturating_mul(found.f_frsize)
        }
    };
    let space = Space {
        total_bytes: bytes(found.f_blocks),
        free_bytes: bytes(found.f_bavail),
    };
    Ok(CaptureRoom::new(
        space,
        reserve.and_then(|reserve| reserve.on_disk_of(space.total_bytes)),
    ))
}
