//! The bytes of a file, or of a part of an archive, which can be read many times.

use std::fs::{File, Metadata};
use std::io::{self, Read};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The content ends where the file ended when the file was found, so that every pass over a growing file reads the same.
#[derive(Clone)]
pub struct Content {
    /// For messages.
    pub name: String,
    pub size: u64,
    offset: u64,
    storage: Storage,
}

#[derive(Clone)]
enum Storage {
    /// The file is not kept open, because a directory can have more files than a process may open.
    Path(PathBuf, Version),
    Temporary(Arc<File>),
}

/// Differs after each change of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Version {
    device: u64,
    inode: u64,
    size: u64,
    pub ctime: i64,
    ctime_nsec: i64,
}

impl Version {
    pub fn of(found: &Metadata) -> Self {
        Self {
            device: found.dev(),
            inode: found.ino(),
            size: found.size(),
            ctime: found.ctime(),
            ctime_nsec: found.ctime_nsec(),
        }
    }
}

impl Content {
    pub fn of_path(name: String, path: &Path) -> io::Result<Self> {
        let version = Version::of(&File::open(path)?.metadata()?);
        Ok(Self {
            name,
            size: version.size,
            offset: 0,
            storage: Storage::Path(path.into(), version),
        })
    }

    /// Copies a stream to a temporary file that has no name.
    pub fn of_stream(name: String, mut stream: impl Read) -> io::Result<Self> {
        let mut file = tempfile::tempfile()?;
        let size = io::copy(&mut stream, &mut file)?;
        Ok(Self {
            name,
            size,
            offset: 0,
            storage: Storage::Temporary(file.into()),
        })
    }

    #[must_use]
    pub fn part(&self, name: String, offset: u64, size: u64) -> Self {
        Self {
            name,
            size,
            offset: self.offset + offset,
            storage: self.storage.clone(),
        }
    }

    /// The path, if this is a whole file.
    pub fn path(&self) -> Option<&Path> {
        match &self.storage {
            Storage::Path(path, _) if self.offset == 0 => Some(path),
            _ => None,
        }
    }

    /// The version and the offset, which together identify the bytes. `None` for a stream.
    pub fn version(&self) -> Option<(Version, u64)> {
        match &self.storage {
            Storage::Path(_, version) => Some((*version, self.offset)),
            Storage::Temporary(_) => None,
        }
    }

    pub fn has_changed(&self) -> bool {
        match &self.storage {
            Storage::Path(path, version) => {
                !path.metadata().is_ok_and(|found| Version::of(&found) == *version)
            }
            Storage::Temporary(_) => false,
        }
    }

    pub fn file(&self) -> io::Result<Arc<File>> {
        match &self.storage {
            Storage::Path(path, _) => File::open(path).map(Arc::new),
            Storage::Temporary(file) => Ok(file.clone()),
        }
    }

    /// Reads from the first byte. The first read opens the file.
    pub fn reader(&self) -> impl Read + Send + use<> {
        let reader = Reader {
            content: self.clone(),
            file: None,
            at: self.offset,
        };
        reader.take(self.size)
    }
}

struct Reader {
    content: Content,
    file: Option<Arc<File>>,
    at: u64,
}

impl Read for Reader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let file = match &self.file {
            Some(file) => file,
            None => self.file.insert(self.content.file()?),
        };
        let count = file.read_at(buffer, self.at)?;
        self.at += count as u64;
        Ok(count)
    }
}
