//! Whether the disk has room for captures.

use trawl_disk::{CaptureRoom, MIN_CAPTURE_BYTES};

use crate::{Kind, Problem};

pub fn of_room(room: CaptureRoom) -> Option<Problem> {
    let kind = match room.size_limit(MIN_CAPTURE_BYTES, 0) {
        None => Kind::DiskFull,
        Some(_) if room.is_low() => Kind::DiskLow,
        Some(_) => return None,
    };
    let [free, reserve] =
        [room.space.free_bytes, room.keep_free_bytes].map(|bytes| bytes as f64 / f64::from(1 << 20));
    let purpose = if room.keep_free_bytes > room.space.reserve_bytes() {
        ", which leaves the archive its room"
    } else {
        ""
    };
    let message = format!(
        "{free:.1} MiB are free, and a capture needs 1 MiB beyond the reserve of {reserve:.1} MiB{purpose}"
    );
    Some(Problem::new(kind, message))
}

#[cfg(test)]
mod tests {
    use trawl_disk::Space;

    use super::*;

    #[test]
    fn disk_of_any_size_is_low_before_it_is_full() {
        for total_bytes in [8 << 20, 64 << 20, 1 << 30, 40 << 30, 8000 << 30] {
            for planned in [None, Some(total_bytes / 4)] {
                let free = (0..=10_000).rev().map(|share| total_bytes / 10_000 * share);
                let room = |free_bytes| {
                    CaptureRoom::new(
                        Space {
                            total_bytes,
                            free_bytes,
                        },
                        planned,
                    )
                };
                let mut kinds = Vec::from_iter(free.map(|free| Some(of_room(room(free))?.kind)));
                kinds.dedup();
                assert_eq!(kinds, [None, Some(Kind::DiskLow), Some(Kind::DiskFull)]);
            }
        }
    }
}
