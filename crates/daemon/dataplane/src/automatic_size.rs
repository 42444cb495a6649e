//! The size of a history for which no size is given.
//!
//! All histories together get an eighth of the machine, and half of a cgroup's limit at most, because reservations can take the
//! size of a history once more. It is not known how many taps will come, so each one takes half of what is left.
//! Late taps may exceed the eighth to get a useful size, and the half only by the least size.

use trawl_control::validation::MAX_HISTORY_BYTES;

use crate::sys::available_memory;

const MIN_BYTES: u64 = 64 << 20;
/// What a late tap still gets on a machine with room for it.
const FAIR_BYTES: u64 = 256 << 20;
/// Sizes are multiples of this, so that they do not follow every change of the free memory.
const STEP_BYTES: u64 = 32 << 20;

/// Bytes for the history of one more tap. `promised` is the sum of the other histories of this process.
#[must_use]
pub fn history_bytes(promised: u64) -> u64 {
    let cgroup = available_memory::in_cgroup();
    let free = [cgroup, available_memory::on_machine()].into_iter().flatten();
    share(
        machine_bytes().unwrap_or(0),
        cgroup.and_then(|cgroup| cgroup.cgroup_limit),
        free.map(|free| free.bytes).min(),
        promised,
    )
}

/// Not by `sysinfo`, which the seccomp profiles of captured refuse.
fn machine_bytes() -> Option<u64> {
    let table = std::fs::read_to_string("/proc/meminfo").ok()?;
    let total = table.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
    Some(total.trim().trim_end_matches(" kB").parse::<u64>().ok()? << 10)
}

fn share(machine: u64, cgroup_limit: Option<u64>, free: Option<u64>, promised: u64) -> u64 {
    let allowed = cgroup_limit.map_or(u64::MAX, |limit| limit / 2);
    let all = (machine / 8).min(allowed);
    let own = (all.saturating_sub(promised) / 2).max(FAIR_BYTES.min(all / 2));
    let fitting = own.min(free.map_or(u64::MAX, |free| free / 3));
    let rounded = fitting.next_multiple_of(STEP_BYTES);
    rounded
        .min(allowed.saturating_sub(promised))
        .clamp(MIN_BYTES, MAX_HISTORY_BYTES)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The sizes of three taps, all in MiB.
    fn sizes(machine: u64, limit: Option<u64>, free: u64) -> [u64; 3] {
        let mut promised = 0;
        [(); 3].map(|()| {
            let bytes = share(
                machine << 20,
                limit.map(|mib| mib << 20),
                Some(free << 20),
                promised,
            );
            promised += bytes;
            bytes >> 20
        })
    }

    #[test]
    fn size_follows_the_machine_and_leaves_room_for_more_taps() {
        assert_eq!(sizes(512, None, 400), [64; 3]);
        assert_eq!(sizes(4096, None, 3000), [256; 3]);
        assert_eq!(sizes(16_384, None, 15_000), [1024, 512, 256]);
        assert_eq!(sizes(1 << 20, None, 1 << 19), [4096; 3]);
    }

    #[test]
    fn limit_of_the_cgroup_and_scarce_memory_make_it_smaller() {
        assert_eq!(sizes(65_536, Some(1536), 1500), [384, 256, 128]);
        assert_eq!(sizes(65_536, Some(768), 750), [192, 192, 64]);
        assert_eq!(sizes(65_536, None, 384), [128; 3]);
    }
}
