//! The files that a contender has written.

use std::fs::{self, File};
use std::io::{self, BufReader};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use trawl_traffic::capture_file::PacketReader;

use crate::Outcome;

/// All files in a directory and below it. A missing directory has none.
pub fn files_below(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let mut files = vec![];
    if directory.exists() {
        for entry in fs::read_dir(directory)? {
            match entry?.path() {
                path if path.is_dir() => files.extend(files_below(&path)?),
                path => files.push(path),
            }
        }
    }
    Ok(files)
}

pub fn disk_bytes(directory: &Path) -> io::Result<u64> {
    files_below(directory)?
        .iter()
        .map(|file| Ok(512 * file.metadata()?.blocks()))
        .sum()
}

pub fn read_frames(file: &Path, mut on_frame: impl FnMut(&[u8])) -> Outcome<()> {
    let mut packets = PacketReader::new(BufReader::with_capacity(1 << 18, File::open(file)?))?;
    while let Some(packet) = packets.next_packet()? {
        on_frame(packet.bytes);
    }
    Ok(())
}
