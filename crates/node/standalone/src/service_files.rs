//! Reads and deletes files in a directory that a service's user controls. `setup` and `status` do that as root.
//!
//! That user can replace any entry with a symbolic link or a FIFO, also between a check and an open. So each component of a
//! `name` is opened relative to its parent, and no link is followed. The path of the `directory` itself is the administrator's.

use std::fs::File;
use std::io::{self, Read};
use std::os::fd::OwnedFd;
use std::path::Path;

use rustix::fs::{AtFlags, Mode, OFlags, openat, unlinkat};
use rustix::io::Errno;

const MAX_READ_BYTES: u64 = 64 << 20;
const DIRECTORY: OFlags = OFlags::PATH.union(OFlags::DIRECTORY).union(OFlags::CLOEXEC);

fn open_parent(directory: &Path, name: &Path) -> Result<OwnedFd, Errno> {
    let top = rustix::fs::open(directory, DIRECTORY, Mode::empty())?;
    name.parent()
        .into_iter()
        .flatten()
        .try_fold(top, |parent, component| {
            openat(parent, component, DIRECTORY | OFlags::NOFOLLOW, Mode::empty())
        })
}

fn open_with(directory: &Path, name: &Path, flags: OFlags) -> Result<OwnedFd, Errno> {
    let (parent, last) = (
        open_parent(directory, name)?,
        name.file_name().ok_or(Errno::INVAL)?,
    );
    openat(
        parent,
        last,
        flags | OFlags::NOFOLLOW | OFlags::CLOEXEC,
        Mode::empty(),
    )
}

/// Returns an `O_PATH` descriptor, which a socket can have too.
pub fn locate(directory: &Path, name: &Path) -> io::Result<OwnedFd> {
    Ok(open_with(directory, name, OFlags::PATH)?)
}

/// Opens a regular file for reading.
pub fn open(directory: &Path, name: &Path) -> io::Result<File> {
    let file = File::from(open_with(directory, name, OFlags::RDONLY | OFlags::NONBLOCK)?);
    match file.metadata()?.is_file() {
        true => Ok(file),
        false => Err(io::Error::other("not a regular file")),
    }
}

/// Reads a small file.
pub fn read(directory: &Path, name: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    open(directory, name)?
        .take(MAX_READ_BYTES)
        .read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Succeeds also if the directory has no such file, or has one only behind a link.
pub fn delete(directory: &Path, name: &Path) -> io::Result<()> {
    let last = name.file_name().ok_or(Errno::INVAL)?;
    match open_parent(directory, name).and_then(|parent| unlinkat(parent, last, AtFlags::empty())) {
        Ok(()) | Err(Errno::NOENT | Errno::NOTDIR | Errno::LOOP | Errno::ISDIR) => Ok(()),
        Err(error) => Err(error.into()),
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn only_regular_files_behind_no_link_are_read() {
        let root = tempfile::tempdir().unwrap();
        let path = |name| root.path().join(name);
        fs::create_dir_all(path("output/real")).unwrap();
        fs::write(path("output/real/file"), "text").unwrap();
        symlink("real", path("output/directory")).unwrap();
        symlink("real/file", path("output/file")).unwrap();
        symlink("output", path("moved")).unwrap();
        rustix::fs::mkfifoat(rustix::fs::CWD, path("output/fifo"), Mode::RWXU).unwrap();
        assert_eq!(read(&path("moved"), "real/file".as_ref()).unwrap(), b"text");
        for name in ["directory/file", "file", "fifo", "real"] {
            assert!(read(&path("output"), name.as_ref()).is_err(), "{name}");
        }
        assert!(locate(&path("output"), "directory/file".as_ref()).is_err());
    }
}
