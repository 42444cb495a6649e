//! Reads the finished file once: computes its SHA-256, and compares it with what was written.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::{Context, anyhow, bail};
use trawl_control::checksum::Hasher;
use trawl_control::{Checksum, ChecksumAlgorithm};

use super::report::ProgressLine;
use crate::quantity::format_bytes;

/// Bytes read at a time.
const CHUNK: usize = 1 << 20;

/// The SHA-256 of a file that was written with this checksum. Prints progress when it takes more than a moment, and gives up
/// when `stop` is ready.
pub(super) async fn sha256(
    file: File,
    written: Checksum,
    stop: impl Future<Output = ()>,
) -> anyhow::Result<String> {
    let read = Arc::new(AtomicU64::new(0));
    let position = Arc::clone(&read);
    let mut hashing = tokio::task::spawn_blocking(move || hash(&file, &written, &position));
    let (mut progress, mut printed) = (ProgressLine::new().await, false);
    let mut stop = pin!(stop);
    let result = loop {
        tokio::select! {
            biased;
            () = &mut stop => break Ok(Err(anyhow!("interrupted; the file is whole, run sha256sum on it"))),
            result = &mut hashing => break result,
            () = progress.tick() => {
                progress.print(&format!("hashing the file: {}", format_bytes(read.load(Ordering::Relaxed))));
                printed = true;
            }
        }
    };
    if printed {
        progress.finish();
    }
    result.context("hashing the file failed unexpectedly")?
}

fn hash(file: &File, written: &Checksum, position: &AtomicU64) -> anyhow::Result<String> {
    let mut sha256 = Hasher::new(ChecksumAlgorithm::Sha256);
    let mut compared = Hasher::new(written.algorithm());
    let mut chunk = vec![0; CHUNK];
    let mut at = 0;
    loop {
        let length = match file.read_at(&mut chunk, at) {
            Ok(0) => break,
            Ok(length) => length,
            Err(e) if e.kind() == std::io::ErrorKind::Interrupted => continue,
            Err(e) => return Err(e).context("cannot read the file again"),
        };
        sha256.update(&chunk[..length]);
        compared.update(&chunk[..length]);
        at += length as u64;
        position.store(at, Ordering::Relaxed);
    }
    if compared.finish() != *written {
        bail!("the file differs from what was written; check the disk and record again");
    }
    Ok(sha256.finish().to_string())
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use super::*;

    fn crc32(bytes: &[u8]) -> Checksum {
        Checksum::of(bytes, ChecksumAlgorithm::Crc32)
    }

    #[tokio::test]
    async fn hashes_whole_file_and_refuses_one_that_changed() {
        let file = tempfile::tempfile().unwrap();
        let bytes = vec![7; CHUNK + 1];
        file.write_all_at(&bytes, 0).unwrap();
        let hash = sha256(file.try_clone().unwrap(), crc32(&bytes), pending())
            .await
            .unwrap();
        let wanted = Checksum::of(&bytes, ChecksumAlgorithm::Sha256);
        assert_eq!(hash, wanted.to_string());
        file.write_all_at(b"x", 5).unwrap();
        let error = sha256(file, crc32(&bytes), pending()).await.unwrap_err();
        assert!(error.to_string().contains("differs"), "{error}");
    }

    #[tokio::test]
    async fn signal_ends_hashing() {
        let file = tempfile::tempfile().unwrap();
        let error = sha256(file, crc32(&[]), ready(())).await.unwrap_err();
        assert!(error.to_string().contains("interrupted"), "{error}");
    }
}
