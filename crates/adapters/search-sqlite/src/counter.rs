//! A number in a file of its own, by which a reader knows what the database should have.

use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::{FileExt, PermissionsExt};
use std::path::Path;

/// Call it after what it counts is on disk. It is not flushed, because an earlier number raises no false alarm.
pub fn write(path: &Path, number: u64) -> io::Result<()> {
    let file = File::options()
        .write(true)
        .create(true)
        .truncate(false)
        .open(path)?;
    file.write_all_at([number, !number].map(u64::to_le_bytes).as_flattened(), 0)?;
    file.set_permissions(Permissions::from_mode(0o640))
}

/// Call it before reading what it counts. A missing or damaged file gives 0.
pub fn read(path: &Path) -> u64 {
    match fs::read(path).unwrap_or_default().as_chunks() {
        ([number, inverted], []) if u64::from_le_bytes(*number) == !u64::from_le_bytes(*inverted) => {
            u64::from_le_bytes(*number)
        }
        _ => 0,
    }
}
