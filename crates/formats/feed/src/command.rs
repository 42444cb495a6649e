//! Ties the life of a program to that of the process which feeds it.

use std::ffi::OsString;
use std::os::unix::process::CommandExt;
use std::process::Command;

use rustix::process::{Signal, getpid, getppid, set_parent_process_death_signal};
use trawl_control::Feed;

use crate::is_suricata;

/// Has the kernel send SIGTERM to the program when the thread that starts it ends. Otherwise it would go on without
/// packets, and look healthy.
pub fn end_with_parent(command: &mut Command) {
    let parent = getpid();
    let request = move || {
        set_parent_process_death_signal(Some(Signal::TERM))?;
        match getppid() == Some(parent) {
            true => Ok(()),
            false => Err(std::io::ErrorKind::Interrupted.into()),
        }
    };
    // SAFETY: it makes only system calls, and allocates nothing.
    unsafe { command.pre_exec(request) };
}

/// The name of the feed that a `trawl-captured feed` with this process ID opens for a program.
pub fn feed_name(id: u32, program: &[OsString]) -> String {
    let prefix = if is_suricata(program) {
        Feed::SURICATA
    } else {
        "feed-"
    };
    format!("{prefix}{id}")
}
