//! Writes the preloaded library, and names the variables with which a program uses it.

use std::fs::{self, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use trawl_util::{Flush, replace_file_with};

use crate::preload::{PROBE_VARIABLE, SOCKET_VARIABLE};

/// File name of the library.
pub const LIBRARY: &str = "libtrawl-feed.so";
/// What the library writes in the working directory of a program that is run with [`probe_environment`], if that program
/// can read a feed.
pub const PROBE_FILE: &str = "can-read-feed";
const BYTES: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/libtrawl-feed.so"));

/// Writes the library into a directory, and returns its path. Programs that have loaded an earlier copy keep that.
///
/// # Errors
/// It cannot be written.
pub fn install_library(directory: &Path) -> io::Result<PathBuf> {
    let path = directory.join(LIBRARY);
    let partial = path.with_extension("partial");
    replace_file_with(&path, &partial, 0o755, Flush::Nothing, |file| {
        // By path, because the seccomp profile of the capture daemon lacks `fchmod`.
        fs::set_permissions(&partial, Permissions::from_mode(0o755))?;
        file.write_all(BYTES)
    })?;
    Ok(path)
}

/// The variables with which a program reads the feed of the relay at `socket`.
pub fn environment(library: &Path, socket: &Path) -> Vec<(String, String)> {
    with_library(library, SOCKET_VARIABLE, socket)
}

/// The variables with which any run of a program tells whether it loads both the library and a shared libpcap.
pub fn probe_environment(library: &Path) -> Vec<(String, String)> {
    with_library(library, PROBE_VARIABLE, Path::new(PROBE_FILE))
}

fn with_library(library: &Path, name: &std::ffi::CStr, value: &Path) -> Vec<(String, String)> {
    vec![
        ("LD_PRELOAD".into(), library.display().to_string()),
        (name.to_string_lossy().into(), value.display().to_string()),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_user_can_load_the_installed_library() {
        let directory = tempfile::tempdir().unwrap();
        let leftover = directory.path().join(LIBRARY).with_extension("partial");
        fs::write(&leftover, "cut off by a cra").unwrap();
        let library = install_library(directory.path()).unwrap();
        assert_eq!(library.metadata().unwrap().permissions().mode() & 0o777, 0o755);
        assert!(fs::read(library).unwrap() == BYTES && !leftover.exists());
    }
}
