//! Divides the memory limit of Suricata's container among its memory caps.

use crate::settings::MemoryCaps;

const MIB: u64 = 1 << 20;
/// For an update of 50,000 rules like those of ET Open.
const RULES_MIB: u64 = 1024;
/// What traffic keeps of a small limit, up to half of it.
const MIN_TRAFFIC_MIB: u64 = 256;
/// The peak for each rule when a check runs beside a Suricata that has reloaded. A reload leaves the heap fragmented and over
/// half as large again, so the peak is a quarter lower without one.
const BYTES_PER_RELOADED_RULE: u64 = 20 << 10;

/// Whether reloads of so many rules leave a quarter of the limit to traffic. Otherwise new rules take a restart.
pub fn can_reload(limit_bytes: u64, rules: u64) -> bool {
    rules.saturating_mul(BYTES_PER_RELOADED_RULE) <= limit_bytes / 4 * 3
}

pub fn caps(limit_bytes: u64, threads: u32) -> MemoryCaps {
    let limit = limit_bytes / MIB;
    let for_traffic = limit
        .saturating_sub(RULES_MIB)
        .max(MIN_TRAFFIC_MIB.min(limit / 2));
    // An open HTTP connection takes 6 kB for reassembly, 9 kB under the cap of HTTP, and 12 kB under no cap. The last third
    // is for that. Any flow takes 300 bytes and its TCP session 320, and there are fewer sessions than flows.
    // Suricata does not start with less than it allocates in advance.
    let share = |percent: u64| (for_traffic * percent / 100).max(16 + u64::from(threads));
    MemoryCaps {
        flow_mib: share(10),
        stream_mib: share(11),
        reassembly_mib: share(18),
        http_mib: share(24),
        defrag_mib: share(3).max(32),
        // A bucket of 64 bytes for about six flows.
        flow_buckets: (share(10) * MIB / 2048).clamp(1 << 16, 1 << 24),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_many_rules_in_little_memory_take_a_restart() {
        assert!(
            can_reload(2048 * MIB, 75_000) && can_reload(1024 * MIB, 39_000) && can_reload(256 * MIB, 500)
        );
        assert!(!can_reload(1024 * MIB, 50_000) && !can_reload(u64::MAX, u64::MAX));
    }

    #[test]
    fn caps_grow_with_the_limit_and_leave_room_for_the_rules() {
        let caps = |mib: u64| {
            let caps = caps(mib * MIB, 1);
            [
                caps.flow_mib,
                caps.stream_mib,
                caps.reassembly_mib,
                caps.http_mib,
                caps.defrag_mib,
                caps.flow_buckets,
            ]
        };
        assert_eq!(caps(2048), [102, 112, 184, 245, 32, 65_536]);
        assert_eq!(caps(1024), [25, 28, 46, 61, 32, 65_536]);
        assert_eq!(caps(64), [17, 17, 17, 17, 32, 65_536]);
        for limit in [512, 1024, 8192, 65_536] {
            assert!(
                caps(limit)[..5].iter().sum::<u64>() + RULES_MIB.min(limit / 2) <= limit,
                "{limit}"
            );
        }
    }
}
