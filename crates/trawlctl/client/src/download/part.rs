//! The unfinished file `<output>.part`: private, locked, and hashed while it grows.

use std::fs::File;
use std::io::{self, Read, Seek, Write};
use std::path::{Path, PathBuf};

use rustix::fs::{FlockOperation, Mode, OFlags};
use sha2::{Digest, Sha256};

use crate::{Failure, new_file};

fn part_path(output: &Path) -> PathBuf {
    let mut path = output.as_os_str().to_owned();
    path.push(".part");
    path.into()
}

/// Whether an earlier download of `output` was interrupted.
pub fn is_unfinished(output: &Path) -> bool {
    part_path(output).symlink_metadata().is_ok()
}

/// The unfinished file with its hash so far.
pub struct PartFile {
    file: File,
    path: PathBuf,
    output: PathBuf,
    hash: Sha256,
    len: u64,
    /// Bytes of an earlier run.
    resumed_bytes: u64,
}

impl PartFile {
    /// Creates `<output>.part`, or resumes the one of an earlier download by this user.
    pub fn open(output: &Path) -> Result<Self, Failure> {
        let path = part_path(output);
        let fail = |error: io::Error| {
            Failure::new(format!("cannot write {}: {error}", path.display()))
                .hint("is the directory there, writable, and on a disk with space?")
        };
        let private = Mode::RUSR | Mode::WUSR;
        let flags = OFlags::RDWR | OFlags::NOFOLLOW | OFlags::CLOEXEC | OFlags::NONBLOCK;
        let fresh = rustix::fs::open(&path, flags | OFlags::CREATE | OFlags::EXCL, private);
        let (fd, fresh) = match fresh {
            Ok(fd) => (fd, true),
            Err(rustix::io::Errno::EXIST) => {
                let fd = rustix::fs::open(&path, flags, Mode::empty());
                (
                    fd.map_err(|error| not_resumable(&path, &error.to_string()))?,
                    false,
                )
            }
            Err(error) => return Err(fail(error.into())),
        };
        if !fresh {
            check_resumable(
                &path,
                &rustix::fs::fstat(&fd).map_err(|error| fail(error.into()))?,
            )?;
        }
        rustix::fs::flock(&fd, FlockOperation::NonBlockingLockExclusive).map_err(|_| {
            Failure::usage(format!("{} is in use by another download", path.display()))
                .hint("wait for it, or choose another --output")
        })?;
        let mut part = Self::new(File::from(fd), path.clone(), output.into());
        part.resume().map_err(fail)?;
        Ok(part)
    }

    /// A file in the directory for temporary files that has no name, so that nothing is left after a crash.
    pub fn unnamed() -> Result<Self, Failure> {
        let file = tempfile::tempfile().map_err(|error| {
            Failure::new(format!("cannot create a temporary file: {error}"))
                .hint("set TMPDIR to a writable directory with space for the capture")
        })?;
        Ok(Self::new(file, PathBuf::new(), PathBuf::new()))
    }

    fn new(file: File, path: PathBuf, output: PathBuf) -> Self {
        Self {
            file,
            path,
            output,
            hash: Sha256::new(),
            len: 0,
            resumed_bytes: 0,
        }
    }

    /// The file, to be read from its start.
    pub fn into_file(mut self) -> io::Result<File> {
        self.file.rewind().map(|()| self.file)
    }

    /// Hashes the bytes of an earlier run.
    fn resume(&mut self) -> io::Result<()> {
        let mut buffer = vec![0; 256 * 1024];
        loop {
            let count = self.file.read(&mut buffer)?;
            if count == 0 {
                break;
            }
            self.hash.update(&buffer[..count]);
            self.len += count as u64;
        }
        self.resumed_bytes = self.len;
        Ok(())
    }

    pub(crate) fn len(&self) -> u64 {
        self.len
    }

    /// Whether the file has bytes of an earlier run, which may be the cause of a wrong hash.
    pub fn is_resumed(&self) -> bool {
        self.resumed_bytes > 0
    }

    /// Appends; after an error `bytes` are not counted.
    pub fn append(&mut self, bytes: &[u8]) -> Result<(), Failure> {
        self.file
            .write_all(bytes)
            .map_err(|error| self.write_failure(&error))?;
        self.hash.update(bytes);
        self.len += bytes.len() as u64;
        Ok(())
    }

    /// Empties the file.
    pub fn restart(&mut self) -> Result<(), Failure> {
        let emptied = self.file.set_len(0).and_then(|()| self.file.rewind());
        emptied.map_err(|error| self.write_failure(&error))?;
        self.hash = Sha256::new();
        self.len = 0;
        self.resumed_bytes = 0;
        Ok(())
    }

    fn write_failure(&self, error: &io::Error) -> Failure {
        if self.path.as_os_str().is_empty() {
            let directory = std::env::temp_dir();
            return Failure::new(format!(
                "cannot write a temporary file in {}: {error}",
                directory.display()
            ))
            .hint("free space there, or start trawlctl with another TMPDIR");
        }
        Failure::new(format!("cannot write {}: {error}", self.output.display()))
            .hint("free disk space, then run the same command to resume")
    }

    /// SHA-256 so far, in lower-case hex.
    pub fn sha256(&self) -> String {
        hex::encode(self.hash.clone().finalize())
    }

    /// Syncs the file and renames it; never replaces another file.
    pub fn publish(self) -> Result<(), Failure> {
        let fail = |error: io::Error| {
            Failure::new(format!("cannot finish {}: {error}", self.output.display()))
                .hint(format!("the complete file is {}", self.path.display()))
        };
        self.file.sync_all().map_err(fail)?;
        new_file::publish(&self.path, &self.output).map_err(fail)
    }

    /// Removes the file if it is empty.
    pub fn discard_if_empty(self) {
        if self.len == 0 {
            self.discard();
        }
    }

    /// Removes the file.
    pub fn discard(self) {
        // If this fails, the next run finds the wrong hash again.
        let _ = std::fs::remove_file(&self.path);
    }
}

fn not_resumable(path: &Path, problem: &str) -> Failure {
    Failure::usage(format!("{} cannot be resumed: {problem}", path.display()))
        .hint("move it away, or choose another --output")
}

fn check_resumable(path: &Path, stat: &rustix::fs::Stat) -> Result<(), Failure> {
    let kind = rustix::fs::FileType::from_raw_mode(stat.st_mode);
    if kind != rustix::fs::FileType::RegularFile {
        return Err(not_resumable(path, "it is not a regular file"));
    }
    if stat.st_uid != rustix::process::geteuid().as_raw() {
        return Err(not_resumable(path, "it belongs to another user"));
    }
    if stat.st_mode & 0o077 != 0 || stat.st_nlink != 1 {
        return Err(not_resumable(path, "other users have access to it"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};

    use super::*;

    fn place() -> (tempfile::TempDir, PathBuf, PathBuf) {
        let dir = tempfile::tempdir().expect("directory");
        let (output, part) = (dir.path().join("x.pcapng"), dir.path().join("x.pcapng.part"));
        (dir, output, part)
    }

    #[test]
    fn keeps_the_part_file_only_if_it_has_bytes() {
        let (_dir, output, path) = place();
        PartFile::open(&output).expect("part").discard_if_empty();
        assert!(!path.exists());
        let mut part = PartFile::open(&output).expect("part");
        part.append(b"ab").expect("append");
        part.discard_if_empty();
        assert!(path.exists());
    }

    #[test]
    fn part_file_is_private_and_renamed_at_the_end() {
        let (_dir, output, path) = place();
        let mut part = PartFile::open(&output).expect("part");
        part.append(b"abc").expect("append");
        assert_eq!(path.metadata().expect("part").mode() & 0o777, 0o600);
        assert!(!output.exists());
        part.publish().expect("publish");
        assert_eq!(std::fs::read(&output).expect("output"), b"abc");
        assert!(!path.exists());
    }

    #[test]
    fn an_interrupted_file_is_taken_up_with_its_hash() {
        let (_dir, output, _) = place();
        PartFile::open(&output)
            .expect("part")
            .append(b"ab")
            .expect("append");
        let mut part = PartFile::open(&output).expect("again");
        assert_eq!((part.len(), part.is_resumed()), (2, true));
        part.append(b"c").expect("append");
        assert_eq!(
            part.sha256(),
            "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"
        );
        part.restart().expect("restart");
        assert_eq!((part.len(), part.is_resumed()), (0, false));
        assert_eq!(
            part.sha256(),
            "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"
        );
    }

    #[test]
    fn a_file_that_appeared_meanwhile_is_not_replaced() {
        let (_dir, output, path) = place();
        let part = PartFile::open(&output).expect("part");
        std::fs::write(&output, b"precious").expect("write");
        assert!(part.publish().is_err());
        assert_eq!(std::fs::read(&output).expect("output"), b"precious");
        assert!(path.exists(), "what was fetched is kept");
    }

    #[test]
    fn only_a_private_ordinary_file_is_taken_up() {
        let (dir, output, path) = place();
        let victim = dir.path().join("victim");
        std::fs::write(&victim, b"v").expect("write");
        symlink(&victim, &path).expect("symlink");
        assert!(PartFile::open(&output).is_err(), "a symlink");
        std::fs::remove_file(&path).expect("remove");
        std::fs::write(&path, b"x").expect("write");
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o644)).expect("mode");
        assert!(PartFile::open(&output).is_err(), "readable by others");
        std::fs::remove_file(&path).expect("remove");
        std::fs::create_dir(&path).expect("directory");
        assert!(PartFile::open(&output).is_err(), "a directory");
        assert_eq!(std::fs::read(&victim).expect("victim"), b"v");
    }

    #[test]
    fn full_disk_is_resumable_only_with_a_named_file() {
        let (_dir, output, _) = place();
        for (part, advice) in [
            (PartFile::open(&output), "resume"),
            (PartFile::unnamed(), "TMPDIR"),
        ] {
            let mut part = part.expect("part");
            part.file = File::options().write(true).open("/dev/full").expect("device");
            let failure = part.append(b"a").expect_err("full");
            assert!(
                failure.advice().is_some_and(|text| text.ends_with(advice)),
                "{failure:?}"
            );
        }
    }

    #[test]
    fn two_downloads_do_not_share_one_unfinished_file() {
        let (_dir, output, _) = place();
        let _first = PartFile::open(&output).expect("first");
        assert!(PartFile::open(&output).is_err());
    }
}
