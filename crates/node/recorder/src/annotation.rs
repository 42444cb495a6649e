//! Annotates a capture file so that no interruption leads to a signed packet that never existed.
//!
//! A comment moves packets. Where a move has stopped, the start of one block and the end of another can form a valid
//! block, and a power cut leaves such a seam at any page. No check of the file finds them all. So a file that can be
//! salvaged is never changed: either an annotated copy replaces it, or it first loses its run record.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use trawl_util::{Flush, replace_file_with};

use crate::{capture_file, run_record_path};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Annotation {
    /// An interruption costs nothing. Without room for the copy, this becomes `InPlace`.
    OnCopy,
    /// What an interruption leaves is not signed.
    InPlace,
}

/// The copy of the capture file `capture` that a killed recorder can leave. The caller of the recorder deletes it.
pub fn annotated_copy_path(capture: &Path) -> PathBuf {
    capture.with_added_extension("copy")
}

impl Annotation {
    pub(crate) fn apply<T>(
        self,
        path: &Path,
        annotate: impl Fn(&mut File) -> io::Result<T>,
    ) -> io::Result<T> {
        if self == Self::OnCopy {
            // One at a time, because copies that each leave half of the free space can fill the disk together.
            static COPYING: Mutex<()> = Mutex::new(());
            let _only_copy = COPYING.lock().unwrap_or_else(PoisonError::into_inner);
            match replace_by_copy(path, &annotate) {
                Ok(result) => return flush_directory(path).map(|()| result),
                Err(error) => {
                    tracing::warn!(%error, "cannot annotate a copy of the capture file; annotating it in place");
                }
            }
        }
        match fs::remove_file(run_record_path(path)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            removed => removed.and_then(|()| flush_directory(path))?,
        }
        annotate(&mut capture_file::open(path)?)
    }
}

fn replace_by_copy<T>(path: &Path, annotate: impl Fn(&mut File) -> io::Result<T>) -> io::Result<T> {
    let (mut original, copy_path) = (File::open(path)?, annotated_copy_path(path));
    replace_file_with(path, &copy_path, 0o600, Flush::File, |copy| {
        // To fill the disk, even for a moment, would end the captures that still run.
        let disk = rustix::fs::fstatvfs(&*copy)?;
        if original.metadata()?.len() > disk.f_bavail.saturating_mul(disk.f_frsize) / 2 {
            return Err(io::ErrorKind::StorageFull.into());
        }
        io::copy(&mut original, copy)?;
        annotate(&mut capture_file::open(&copy_path)?)
    })
}

fn flush_directory(file: &Path) -> io::Result<()> {
    File::open(file.with_file_name("."))?.sync_all()
}

#[cfg(test)]
mod tests;
