//! Starts a program without privileges. Changing to another account needs Linux.

use std::io;
use std::os::unix::fs::MetadataExt;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

use rustix::fs::Mode;
use rustix::process::{getegid, geteuid, umask};

/// The user and the group of a program that parses traffic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Account {
    pub uid: u32,
    pub gid: u32,
}

impl Account {
    /// The account that runs programs for root. Neither Debian nor systemd gives its number to a user.
    /// It is not the user `nobody`, whose other processes could read the traffic.
    const UNPRIVILEGED: Self = Self {
        uid: 65530,
        gid: 65530,
    };

    /// That of this process, or for root on Linux one that owns nothing.
    pub fn unprivileged() -> Self {
        match geteuid().as_raw() {
            0 if cfg!(target_os = "linux") => Self::UNPRIVILEGED,
            uid => Self {
                uid,
                gid: getegid().as_raw(),
            },
        }
    }

    /// Runs the program with this account, and makes its files private. Unless this is root, the program has no
    /// capabilities and cannot gain any. Call it before `trawl_feed::end_with_parent`, whose request a change of the user cancels.
    pub fn confine(self, command: &mut Command) {
        let confine = move || {
            umask(Mode::RWXG | Mode::RWXO);
            self.drop_privileges()
        };
        // SAFETY: it makes only system calls, and allocates nothing.
        unsafe { command.pre_exec(confine) };
    }

    #[cfg(target_os = "linux")]
    fn drop_privileges(self) -> io::Result<()> {
        use rustix::process::{Gid, Uid};
        use rustix::thread::{self, CapabilitySet};

        let (uid, gid) = (Uid::from_raw(self.uid), Gid::from_raw(self.gid));
        if !uid.is_root() {
            thread::set_no_new_privs(true)?;
            for bit in 0..u64::BITS {
                // Fails for an unknown capability, and without CAP_SETPCAP. `no_new_privs` suffices then.
                let _ =
                    thread::remove_capability_from_bounding_set(CapabilitySet::from_bits_retain(1 << bit));
            }
        }
        if (uid, gid) != (geteuid(), getegid()) {
            thread::set_thread_groups(&[])?;
            thread::set_thread_res_gid(gid, gid, gid)?;
            thread::set_thread_res_uid(uid, uid, uid)?;
        }
        if !uid.is_root() {
            clear_capabilities()?;
        }
        Ok(())
    }

    #[cfg(not(target_os = "linux"))]
    fn drop_privileges(self) -> io::Result<()> {
        match self == Self::unprivileged() {
            true => Ok(()),
            false => Err(io::ErrorKind::Unsupported.into()),
        }
    }

    /// A directory above `path` whose mode does not let this account pass.
    pub fn closed_ancestor(self, path: &Path) -> Option<&Path> {
        path.ancestors()
            .skip(1)
            .find(|directory| self.is_denied(directory, 0o1))
    }

    /// Whether a mode keeps this account from reading the file at this absolute path, although this process may read it.
    pub fn is_locked_out(self, path: &Path) -> bool {
        self.uid != geteuid().as_raw() && (self.is_denied(path, 0o4) || self.closed_ancestor(path).is_some())
    }

    fn is_denied(self, path: &Path, permission: u32) -> bool {
        path.metadata().is_ok_and(|found| {
            let shift = match (found.uid() == self.uid, found.gid() == self.gid) {
                (true, _) => 6,
                (false, true) => 3,
                (false, false) => 0,
            };
            self.uid != 0 && (found.mode() >> shift) & permission == 0
        })
    }
}

/// Runs the program with the user of this process, but without capabilities, even if that user is root.
#[cfg(target_os = "linux")]
pub fn without_capabilities(command: &mut Command) {
    let confine = || {
        rustix::thread::set_no_new_privs(true)?;
        clear_capabilities()
    };
    // SAFETY: it makes only system calls, and allocates nothing.
    unsafe { command.pre_exec(confine) };
}

#[cfg(target_os = "linux")]
fn clear_capabilities() -> io::Result<()> {
    let none = rustix::thread::CapabilitySet::empty();
    let sets = rustix::thread::CapabilitySets {
        effective: none,
        permitted: none,
        inheritable: none,
    };
    Ok(rustix::thread::set_capabilities(None, sets)?)
}
