//! Words the packets that a capture lacks, for the status of its job and for readers of its file.

use crate::manifest::DiskPart;

/// Warnings of the lost packets, and of what the history on disk lacks.
/// `lost` is [`Manifest::lost`](crate::manifest::Manifest::lost), which includes the packets that the history cut on purpose.
pub fn warnings(lost: u64, disk: Option<&DiskPart>) -> impl Iterator<Item = String> {
    let cut = disk.map_or(0, DiskPart::left_out);
    let besides = match cut {
        0 => String::new(),
        _ => format!(", besides the {cut} that the history cut"),
    };
    lost.checked_sub(cut)
        .filter(|lost| *lost > 0)
        .map(|lost| format!("{lost} packets of the interface were lost{besides}; see the manifest"))
        .into_iter()
        .chain(disk.into_iter().flat_map(DiskPart::shortfalls))
}
