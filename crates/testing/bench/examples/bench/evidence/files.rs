//! The files that a contender has written.

use std::collections::HashSet;
use std::fs::{self, File};
use std::hash::{BuildHasher, RandomState};
use std::io::{self, BufReader};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use rustix::fs::{Advice, fadvise};
use trawl_history::archive::FlowPart;
use trawl_history::{EncryptionKey, Segment};
use trawl_traffic::capture_file::PacketReader;

use crate::Outcome;

const TIMEOUT: Duration = Duration::from_secs(120);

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

/// Without the empty room that the archive holds.
pub fn disk_bytes(directory: &Path) -> io::Result<u64> {
    files_below(directory)?
        .iter()
        .filter(|file| !file.ends_with("reserved"))
        .map(|file| Ok(512 * file.metadata()?.blocks()))
        .sum()
}

/// The bytes of an archive's segments for each byte of the distinct frames in them. `None` without any.
pub fn archive_overhead(directory: &Path, key_file: &Path) -> Outcome<Option<f64>> {
    // An earlier build makes no key.
    let key = EncryptionKey::read(key_file).ok();
    let is_own = |file: &PathBuf| {
        file.extension().is_some_and(|own| own == "segment") && !file.starts_with(directory.join("flows"))
    };
    let (mut stored, mut frames, hasher) = (0, HashSet::new(), RandomState::new());
    for file in files_below(directory)?.into_iter().filter(is_own) {
        stored += file.metadata()?.len();
        let blocks = Segment::read_blocks(&file, key.as_slice())?;
        for part in blocks
            .iter()
            .filter_map(|block| FlowPart::decode(block, 0))
            .flatten()
        {
            frames.extend(
                part.records
                    .packets()
                    .map(|frame| (frame.stamp_ns, frame.bytes.len(), hasher.hash_one(frame.bytes))),
            );
        }
    }
    let kept: usize = frames.iter().map(|(_, length, _)| length).sum();
    Ok((kept > 0).then(|| stored as f64 / kept as f64))
}

pub fn read_frames(file: &Path, mut on_frame: impl FnMut(&[u8])) -> Outcome<()> {
    let mut packets = PacketReader::new(BufReader::with_capacity(1 << 18, File::open(file)?))?;
    while let Some(packet) = packets.next_packet()? {
        on_frame(packet.bytes);
    }
    Ok(())
}

pub fn evict_from_cache(directory: &Path) -> Outcome<()> {
    for file in files_below(directory)? {
        // The daemon may have replaced it meanwhile.
        if let Ok(file) = File::open(file) {
            fadvise(file, 0, None, Advice::DontNeed)?;
        }
    }
    Ok(())
}

/// What a process has sent to disks.
pub fn written_bytes(process: u32) -> Outcome<u64> {
    let counts = fs::read_to_string(format!("/proc/{process}/io"))?;
    let count = counts.lines().find_map(|line| line.strip_prefix("write_bytes: "));
    Ok(count.ok_or("the kernel counts no writes")?.parse()?)
}

pub fn wait_until(what: &str, mut is_done: impl FnMut() -> Outcome<bool>) -> Outcome<()> {
    let began = Instant::now();
    while !is_done()? {
        if began.elapsed() > TIMEOUT {
            return Err(format!("timed out waiting for {what}").into());
        }
        std::thread::sleep(Duration::from_millis(5));
    }
    Ok(())
}
