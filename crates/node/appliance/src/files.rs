//! Operations on files that a step can repeat after a power cut.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

/// A file, a link, or a directory with all in it. One that is absent is no error.
pub fn remove(path: &Path) -> Result<()> {
    let removed = match fs::symlink_metadata(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        Ok(found) if found.is_dir() => fs::remove_dir_all(path),
        _ => fs::remove_file(path),
    };
    removed.with_context(|| format!("cannot delete {}", path.display()))
}

/// What a directory holds, sorted. One that is absent holds nothing.
pub fn entries(directory: &Path) -> Result<Vec<PathBuf>> {
    let listed = match fs::read_dir(directory) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
        listed => listed.and_then(|all| all.map(|entry| Ok(entry?.path())).collect()),
    };
    let mut paths = listed.with_context(|| format!("cannot list {}", directory.display()))?;
    paths.sort();
    Ok(paths)
}

/// Makes the directory of `to`.
pub fn rename(from: &Path, to: &Path) -> Result<()> {
    let renamed = to
        .parent()
        .map_or(Ok(()), fs::create_dir_all)
        .and_then(|()| fs::rename(from, to));
    renamed.with_context(|| format!("cannot move {} to {}", from.display(), to.display()))
}

pub fn write(path: &Path, mode: u32, bytes: &[u8]) -> Result<()> {
    let write = || {
        path.parent().map_or(Ok(()), fs::create_dir_all)?;
        File::options()
            .write(true)
            .create(true)
            .truncate(true)
            .mode(mode)
            .open(path)?
            .write_all(bytes)
    };
    write().with_context(|| format!("cannot write {}", path.display()))
}

/// `-` is the standard input.
pub fn open(path: &Path) -> Result<Box<dyn Read>> {
    if path == Path::new("-") {
        return Ok(Box::new(io::stdin()));
    }
    Ok(Box::new(
        File::open(path).with_context(|| format!("cannot open {}", path.display()))?,
    ))
}

/// Passes on what it reads, and hashes it.
pub struct Hashed<R> {
    reader: R,
    hash: sha2::Sha256,
}

impl<R: Read> Hashed<R> {
    pub fn new(reader: R) -> Self {
        Self {
            reader,
            hash: sha2::Digest::new(),
        }
    }

    /// SHA-256 in hex of what was read.
    pub fn finish(self) -> String {
        hex::encode(sha2::Digest::finalize(self.hash))
    }
}

impl<R: Read> Read for Hashed<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.reader.read(buffer)?;
        sha2::Digest::update(&mut self.hash, &buffer[..length]);
        Ok(length)
    }
}
