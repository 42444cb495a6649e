//! The files below a directory.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read};
use std::path::{Path, PathBuf};

use sha2::{Digest, Sha256};

/// The relative paths of all that is no directory, sorted, without hidden names such as `.git`. Links are not followed.
///
/// # Errors
/// A directory cannot be read.
pub fn files(root: &Path) -> io::Result<Vec<PathBuf>> {
    let (mut files, mut directories) = (Vec::new(), vec![PathBuf::new()]);
    while let Some(directory) = directories.pop() {
        for entry in fs::read_dir(root.join(&directory))? {
            let entry = entry?;
            let list = if entry.file_type()?.is_dir() {
                &mut directories
            } else {
                &mut files
            };
            if !entry.file_name().as_encoded_bytes().starts_with(b".") {
                list.push(directory.join(entry.file_name()));
            }
        }
    }
    files.sort();
    Ok(files)
}

/// A hash of `salt` and of the names and bytes of the selected files.
///
/// # Errors
/// A file cannot be read.
pub fn fingerprint(root: &Path, salt: &str, select: impl Fn(&Path) -> bool) -> io::Result<String> {
    let mut listing = salt.to_owned();
    for path in files(root)?.iter().filter(|path| select(path)) {
        listing += &format!("\n{} {}", sha256(File::open(root.join(path))?)?, path.display());
    }
    sha256(listing.as_bytes())
}

pub(crate) fn sha256(bytes: impl Read) -> io::Result<String> {
    let mut hash = Sha256::new();
    for_each_chunk(bytes, |chunk| hash.update(chunk))?;
    Ok(hex::encode(hash.finalize()))
}

pub(crate) fn for_each_chunk(bytes: impl Read, mut consume: impl FnMut(&[u8])) -> io::Result<()> {
    let mut reader = BufReader::with_capacity(1 << 16, bytes);
    while !reader.fill_buf()?.is_empty() {
        consume(reader.buffer());
        reader.consume(reader.buffer().len());
    }
    Ok(())
}

/// Creates a directory, or empties it.
pub(crate) fn recreate(directory: &Path) -> io::Result<()> {
    if directory.exists() {
        fs::remove_dir_all(directory)?;
    }
    fs::create_dir_all(directory)
}
