//! Gives a finished file its name.

use std::fs::File;
use std::io;
use std::path::Path;

use tempfile::TempPath;

/// Renames a file that was synced. It never replaces another file, and a failure leaves `from` in place.
pub fn publish(from: &Path, to: &Path) -> io::Result<()> {
    let mut finished = TempPath::try_from_path(from)?;
    finished.disable_cleanup(true);
    finished
        .persist_noclobber(to)
        .or_else(|_| rename_over_placeholder(from, to))?;
    let directory = to.parent().filter(|parent| !parent.as_os_str().is_empty());
    // Some file systems cannot sync a directory.
    let _ = File::open(directory.unwrap_or(Path::new("."))).and_then(|directory| directory.sync_all());
    Ok(())
}

/// For file systems without exclusive renames and hard links, such as exFAT over FUSE. An empty file reserves the name.
fn rename_over_placeholder(from: &Path, to: &Path) -> io::Result<()> {
    File::create_new(to)?;
    std::fs::rename(from, to).inspect_err(|_| drop(std::fs::remove_file(to)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn placeholder_becomes_the_file_or_is_removed() {
        let directory = tempfile::tempdir().unwrap();
        let [from, to] = ["from", "to"].map(|name| directory.path().join(name));
        assert!(rename_over_placeholder(&from, &to).is_err());
        assert!(!to.exists());
        std::fs::write(&from, b"abc").unwrap();
        rename_over_placeholder(&from, &to).unwrap();
        assert_eq!(std::fs::read(&to).unwrap(), b"abc");
    }
}
