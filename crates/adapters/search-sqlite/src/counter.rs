//! A number in a file of its own, by which a reader knows what the database should have.

use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::{FileExt, PermissionsExt};
use std::path::Path;

/// Stores the number, once the counted data is on disk. Does not flush, because an earlier number raises no false alarm.
pub fn write(path: &Path, number: u64) -> io::Result<()> {
    let file = File::options()
        .write(true)
        .create(true)
        .truncate(false)
        .open(path)?;
    file.write_all_at([number, !number].map(u64::to_le_bytes).as_flattened(), 0)?;
    file.set_permissions(Permissions::from_mode(0o640))
}

/// Returns the number, or `None` without a readable file. Content that a crash has left empty or torn counts as 0.
/// Must precede the reading of the counted data.
pub fn read(path: &Path) -> Option<u64> {
    match fs::read(path).ok()?.as_chunks() {
        ([number, inverted], []) if u64::from_le_bytes(*number) == !u64::from_le_bytes(*inverted) => {
            Some(u64::from_le_bytes(*number))
        }
        _ => Some(0),
    }
}
