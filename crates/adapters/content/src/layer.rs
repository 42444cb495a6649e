//! Writes files of outside origin into a directory. Only regular files are created, so no path can lead out of it.

use std::cell::Cell;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read};
use std::path::{Component, Path, PathBuf};

use flate2::bufread::MultiGzDecoder;
use rustix::fs::{Mode, OFlags};
use tar::EntryType;

use crate::{ContentError, tree};

const MAX_ENTRIES: usize = 10_000;
const MAX_DEPTH: usize = 16;
/// Most bytes of the headers of one entry. The tar reader keeps long names and attributes in memory.
const MAX_HEADER_BYTES: u64 = 64 << 10;
const GZIP_MAGIC: &[u8] = &[0x1f, 0x8b];
const NO_REGULAR_FILE: &str = "is a link or a special file";

/// A directory that takes a limited number of files and bytes. A later file replaces an earlier one of the same path.
pub struct LayerWriter {
    root: PathBuf,
    max_bytes: u64,
    bytes: u64,
    entries: usize,
}

impl LayerWriter {
    /// Writes into an existing directory without links.
    pub fn new(root: &Path, max_bytes: u64) -> Self {
        Self {
            root: root.into(),
            max_bytes,
            bytes: 0,
            entries: 0,
        }
    }

    /// The directory.
    pub fn root(&self) -> &Path {
        &self.root
    }

    /// Creates a file for `length` bytes.
    ///
    /// # Errors
    /// The path or the size is not allowed.
    pub fn create(&mut self, path: &Path, length: u64) -> Result<File, ContentError> {
        self.count(length)?;
        check_path(path)?;
        let target = self.root.join(path);
        let file = fs::create_dir_all(target.with_file_name("")).and_then(|()| File::create(&target));
        file.map_err(|error| match error.kind() {
            io::ErrorKind::IsADirectory | io::ErrorKind::NotADirectory | io::ErrorKind::AlreadyExists => {
                refuse(path, "uses one name for a file and a directory")
            }
            _ => error.into(),
        })
    }

    fn count(&mut self, length: u64) -> Result<(), ContentError> {
        self.bytes = self.bytes.saturating_add(length);
        self.entries += 1;
        if self.entries > MAX_ENTRIES {
            return Err(ContentError::TooManyFiles(MAX_ENTRIES));
        }
        self.check_size(self.bytes)
    }

    pub(crate) fn check_size(&self, bytes: u64) -> Result<(), ContentError> {
        (bytes <= self.max_bytes)
            .then_some(())
            .ok_or(ContentError::TooLarge(self.max_bytes))
    }

    /// A file without a name on the same disk.
    #[cfg(feature = "download")]
    pub(crate) fn temporary_file(&self) -> io::Result<File> {
        tempfile::tempfile_in(&self.root)
    }

    pub(crate) fn add(&mut self, path: &Path, length: u64, bytes: impl Read) -> Result<(), ContentError> {
        match io::copy(&mut bytes.take(length), &mut self.create(path, length)?)? == length {
            true => Ok(()),
            false => Err(refuse(path, "is truncated")),
        }
    }

    pub(crate) fn copy_directory(&mut self, source: &Path) -> Result<(), ContentError> {
        for path in tree::files(source)? {
            // A link would be resolved in the sensor's container, where its tokens are.
            let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
            let file = rustix::fs::open(source.join(&path), flags, Mode::empty());
            let file = File::from(file.map_err(|_| refuse(&path, "is a link or cannot be read"))?);
            match file.metadata()? {
                metadata if metadata.is_file() => self.add(&path, metadata.len(), file)?,
                _ => return Err(refuse(&path, NO_REGULAR_FILE)),
            }
        }
        Ok(())
    }

    /// Unpacks a tar archive, plain or with gzip.
    ///
    /// # Errors
    /// It is corrupt or too large, or an entry is not allowed.
    pub fn unpack(&mut self, archive: impl Read) -> Result<(), ContentError> {
        let mut archive = BufReader::new(archive);
        match archive.fill_buf()?.starts_with(GZIP_MAGIC) {
            true => self.unpack_tar(&mut MultiGzDecoder::new(archive)),
            false => self.unpack_tar(&mut archive),
        }
    }

    fn unpack_tar(&mut self, reader: &mut dyn Read) -> Result<(), ContentError> {
        // The errors of the tar reader quote what it has read.
        let corrupt = |_| ContentError::Invalid("not a valid tar or tar.gz archive; pack it again".into());
        let quota = &Cell::new(MAX_HEADER_BYTES);
        let mut is_first = true;
        for entry in tar::Archive::new(Limited { reader, quota })
            .entries()
            .map_err(corrupt)?
        {
            // Some image builders end a layer with the last byte of its last file, and runtimes accept that.
            if entry.is_err() && !is_first && quota.get() == MAX_HEADER_BYTES {
                break;
            }
            is_first = false;
            let entry = entry.map_err(corrupt)?;
            let (path, length) = (entry.path().map_err(corrupt)?.into_owned(), entry.size());
            quota.set(length.saturating_add(MAX_HEADER_BYTES));
            match entry.header().entry_type() {
                EntryType::Regular => self.add(&path, length, entry)?,
                EntryType::Directory | EntryType::XGlobalHeader => self.count(length)?,
                _ => return Err(refuse(&path, NO_REGULAR_FILE)),
            }
        }
        Ok(())
    }
}

/// Whether a file that begins so is gzip or tar.
pub fn is_archive(head: &[u8]) -> bool {
    head.starts_with(GZIP_MAGIC) || infer::archive::is_tar(head)
}

fn check_path(path: &Path) -> Result<(), ContentError> {
    let problem = if path
        .components()
        .any(|part| !matches!(part, Component::Normal(_) | Component::CurDir))
    {
        "leads out of the content"
    } else if path.components().count() > MAX_DEPTH {
        "is nested more than 16 deep"
    } else if path.to_str().is_none_or(|text| text.contains(char::is_control)) {
        "has an unprintable name"
    } else if path
        .file_name()
        .is_some_and(|name| name.as_encoded_bytes().starts_with(b".wh."))
    {
        "is a whiteout, which is not supported"
    } else {
        return Ok(());
    };
    Err(refuse(path, problem))
}

fn refuse(path: &Path, problem: &'static str) -> ContentError {
    ContentError::Entry {
        path: trawl_text::clean(&path.to_string_lossy(), 80),
        problem,
    }
}

/// Fails when more is read than the quota allows.
struct Limited<'a> {
    reader: &'a mut dyn Read,
    quota: &'a Cell<u64>,
}

impl Read for Limited<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.reader.read(buffer)?;
        self.quota.set(
            self.quota
                .get()
                .checked_sub(length as u64)
                .ok_or(io::ErrorKind::InvalidData)?,
        );
        Ok(length)
    }
}
