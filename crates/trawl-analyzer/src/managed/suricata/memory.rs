//! Divides the memory limit of Suricata's container among its memory caps.

use crate::settings::MemoryCaps;

const MIB: u64 = 1 << 20;
/// For a rule set like ET Open, which is held twice during a reload and once more by the check of new rules.
const RULES_MIB: u64 = 768;

pub fn caps(limit_bytes: u64, threads: u32) -> MemoryCaps {
    let limit = limit_bytes / MIB;
    let for_traffic = limit - RULES_MIB.min(limit / 2);
    // Suricata does not start with less than it allocates in advance. The last 10 % are for protocol parsers.
    let share = |percent: u64| (for_traffic * percent / 100).max(16 + u64::from(threads));
    MemoryCaps {
        flow_mib: share(25),
        stream_mib: share(25),
        reassembly_mib: share(35),
        defrag_mib: share(5).max(32),
        // A bucket of 64 bytes for about six flows.
        flow_buckets: (share(25) * MIB / 2048).clamp(1 << 16, 1 << 24),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn caps_grow_with_the_limit_and_leave_room_for_the_rules() {
        let caps = |mib: u64| {
            let caps = caps(mib * MIB, 1);
            [
                caps.flow_mib,
                caps.stream_mib,
                caps.reassembly_mib,
                caps.defrag_mib,
                caps.flow_buckets,
            ]
        };
        assert_eq!(caps(2048), [320, 320, 448, 64, 163_840]);
        assert_eq!(caps(64), [17, 17, 17, 32, 65_536]);
        for limit in [512, 1024, 8192, 65_536] {
            assert!(
                caps(limit)[..4].iter().sum::<u64>() + RULES_MIB.min(limit / 2) <= limit,
                "{limit}"
            );
        }
    }
}
