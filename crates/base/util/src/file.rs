//! Atomic replacement of a file.

use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use tempfile::TempPath;

/// What [`replace_file`] flushes to the disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flush {
    /// A power loss can damage the file.
    Nothing,
    /// With `fdatasync`, a power loss leaves the old or the new content.
    Data,
    /// With `fsync`, the file's metadata is flushed too.
    File,
    /// A power loss after the call leaves the new content.
    FileAndDirectory,
}

/// Writes a file with the extension `partial` and renames it to `path`, so that readers see the old or the new content.
/// The umask applies to `mode`.
pub fn replace_file(path: &Path, bytes: &[u8], mode: u32, flush: Flush) -> io::Result<()> {
    let partial = path.with_extension("partial");
    replace_file_with(path, &partial, mode, flush, |file| file.write_all(bytes))
}

/// Like [`replace_file`], with the content that `write` puts into the file `partial`. A failure removes `partial`, and
/// the next call overwrites what a crash leaves of it.
pub fn replace_file_with<T>(
    path: &Path,
    partial: &Path,
    mode: u32,
    flush: Flush,
    write: impl FnOnce(&mut File) -> io::Result<T>,
) -> io::Result<T> {
    let partial = TempPath::try_from_path(partial)?;
    let mut options = File::options();
    options.write(true).create(true).truncate(true).mode(mode);
    let mut file = options.open(&partial)?;
    let written = write(&mut file)?;
    match flush {
        Flush::Nothing => {}
        Flush::Data => file.sync_data()?,
        Flush::File | Flush::FileAndDirectory => file.sync_all()?,
    }
    partial.persist(path)?;
    if flush == Flush::FileAndDirectory {
        File::open(path.with_file_name("."))?.sync_all()?;
    }
    Ok(written)
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::MetadataExt;

    use super::*;

    #[test]
    fn replaces_a_file_whole_or_not_at_all() -> io::Result<()> {
        let directory = tempfile::tempdir()?;
        let [path, partial] = ["state.json", "state.partial"].map(|name| directory.path().join(name));
        fs::write(&path, "older")?;
        let reader = File::open(&path)?;
        replace_file(&path, b"new", 0o600, Flush::FileAndDirectory)?;
        assert_eq!(io::read_to_string(reader)?, "older");
        assert_eq!(path.metadata()?.mode() & 0o777, 0o600);

        std::os::unix::fs::symlink("/dev/full", &partial)?;
        assert!(replace_file(&path, b"newer", 0o600, Flush::Nothing).is_err());
        assert_eq!(fs::read(&path)?, b"new");
        assert!(!partial.exists());
        Ok(())
    }

    #[test]
    fn overwrites_what_a_crash_left() -> io::Result<()> {
        let directory = tempfile::tempdir()?;
        let path = directory.path().join("state.json");
        fs::write(directory.path().join("state.partial"), "cut off by a cra")?;
        replace_file(&path, b"new", 0o666, Flush::Nothing)?;
        assert_eq!(fs::read(&path)?, b"new");
        assert_eq!(fs::read_dir(&directory)?.count(), 1);
        Ok(())
    }
}
