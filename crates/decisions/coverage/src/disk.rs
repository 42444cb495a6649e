//! How much of a disk captures may take. They leave a reserve, because Suricata often logs to the same disk.

use crate::{Kind, Problem};

const MIB: u64 = 1 << 20;
const GIB: u64 = 1 << 30;
/// The lowest size limit that the capture daemon accepts.
const MIN_CAPTURE_BYTES: u64 = MIB;
/// Large captures leave room for so many of the smallest.
const SMALL_CAPTURES: u64 = 128;

/// The space of a file system.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Space {
    pub total_bytes: u64,
    pub free_bytes: u64,
}

impl Space {
    /// 5 % of the file system, from 16 MiB to 1 GiB, but at most a quarter of it.
    pub fn reserve_bytes(self) -> u64 {
        (self.total_bytes / 20)
            .clamp(16 * MIB, GIB)
            .min(self.total_bytes / 4)
    }

    /// What is free beyond the reserve.
    pub fn room_bytes(self) -> u64 {
        self.free_bytes.saturating_sub(self.reserve_bytes())
    }

    /// The size limit of a new capture, while the running ones may still write `promised_bytes`. `None` refuses it.
    ///
    /// Most captures stay far below their limit, so none is promised all the room.
    pub fn size_limit(self, wanted_bytes: u64, promised_bytes: u64) -> Option<u64> {
        let available = self.room_bytes().saturating_sub(promised_bytes);
        let for_small = (SMALL_CAPTURES * MIN_CAPTURE_BYTES).min(self.room_bytes() / 2);
        let share = available.saturating_sub(for_small) / 2;
        (available >= MIN_CAPTURE_BYTES).then(|| share.max(MIN_CAPTURE_BYTES).min(wanted_bytes))
    }
}

pub fn of_space(space: Space) -> Option<Problem> {
    let low = (space.total_bytes / 10)
        .min(5 * GIB)
        .max(2 * space.reserve_bytes());
    let kind = match space.size_limit(MIN_CAPTURE_BYTES, 0) {
        None => Kind::DiskFull,
        Some(_) if space.free_bytes < low => Kind::DiskLow,
        Some(_) => return None,
    };
    let [free, reserve] = [space.free_bytes, space.reserve_bytes()].map(|bytes| bytes as f64 / MIB as f64);
    let message =
        format!("{free:.1} MiB are free, and a capture needs 1 MiB beyond the reserve of {reserve:.1} MiB");
    Some(Problem::new(kind, message))
}

#[cfg(test)]
mod tests {
    use super::*;

    const SIZES: [u64; 5] = [8 * MIB, 64 * MIB, GIB, 40 * GIB, 8000 * GIB];

    #[test]
    fn disk_of_any_size_is_low_before_it_is_full() {
        for total_bytes in SIZES {
            let free = std::iter::successors(Some(total_bytes), |free| (*free > 0).then_some(free * 9 / 10));
            let mut kinds = Vec::from_iter(free.map(|free_bytes| {
                Some(
                    of_space(Space {
                        total_bytes,
                        free_bytes,
                    })?
                    .kind,
                )
            }));
            kinds.dedup();
            assert_eq!(kinds, [None, Some(Kind::DiskLow), Some(Kind::DiskFull)]);
        }
    }

    #[test]
    fn many_captures_fit_and_together_leave_the_reserve() {
        for total_bytes in SIZES {
            let space = Space {
                total_bytes,
                free_bytes: total_bytes,
            };
            let (mut promised, mut captures) = (0, 0);
            while let Some(limit) = space.size_limit(100 * MIB, promised) {
                assert!(limit == 100 * MIB || total_bytes - promised < 2 * GIB);
                (promised, captures) = (promised + limit, captures + 1);
            }
            assert!(promised <= space.room_bytes());
            assert!(captures >= SMALL_CAPTURES.min(total_bytes / MIB / 3));
        }
    }
}
