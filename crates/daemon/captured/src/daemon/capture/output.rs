//! Checks the output descriptor of a capture.

use rustix::fs::{FileType, OFlags, SeekFrom};
use trawl_control::{ErrorCode, ErrorReply, PeerFd};

/// Accepts an empty regular file that is open for writing; anything else could block the writer without end.
///
/// Runs on a blocking thread, because a file system that does not answer (a dead NFS server) blocks every call. There is
/// no deadline: the connection keeps its permit, which limits how many threads can hang.
pub(crate) async fn check(fd: Option<PeerFd>) -> Result<PeerFd, ErrorReply> {
    let checked = tokio::task::spawn_blocking(move || check_blocking(fd)).await;
    checked.unwrap_or_else(|_| {
        Err(ErrorReply::for_field(
            ErrorCode::Internal,
            "output",
            "checking the output failed unexpectedly",
        ))
    })
}

fn check_blocking(fd: Option<PeerFd>) -> Result<PeerFd, ErrorReply> {
    let fail = |message: &str| Err(ErrorReply::for_field(ErrorCode::OutputFailed, "output", message));
    let Some(fd) = fd else {
        return Err(ErrorReply::for_field(
            ErrorCode::MissingDescriptor,
            "output",
            "send the output file as one descriptor",
        ));
    };
    let Ok(flags) = rustix::fs::fcntl_getfl(&fd) else {
        return fail("cannot read the flags of the output descriptor");
    };
    if !flags.intersects(OFlags::WRONLY | OFlags::RDWR) || flags.contains(OFlags::PATH) {
        return fail("the output descriptor is not open for writing; open the file for writing");
    }
    match rustix::fs::fstat(&fd) {
        Ok(stat) if !FileType::from_raw_mode(stat.st_mode).is_file() => {
            fail("the output is not a regular file; pass a regular file")
        }
        Ok(stat) if stat.st_size != 0 => fail("the output file is not empty; pass a new file"),
        // The client shares the file position and may have moved it.
        Ok(_) => match rustix::fs::seek(&fd, SeekFrom::Start(0)) {
            Ok(_) => Ok(fd),
            Err(_) => fail("the output cannot be written from its beginning; pass a regular file"),
        },
        Err(_) => fail("cannot read the type and size of the output"),
    }
}
