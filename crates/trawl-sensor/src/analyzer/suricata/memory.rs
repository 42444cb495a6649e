//! Divides the memory limit of Suricata's container among its memory caps.

const MIB: u64 = 1 << 20;
/// For a rule set like ET Open, which is held twice during a reload and once more by the check of new rules.
const RULES_MIB: u64 = 768;

/// The settings, by the names of their placeholders in `suricata.yaml`.
pub fn settings(limit_bytes: u64, threads: u32) -> [(&'static str, u64); 5] {
    let limit = limit_bytes / MIB;
    let for_traffic = limit - RULES_MIB.min(limit / 2);
    // Suricata does not start with less than it allocates in advance. The last 10 % are for protocol parsers.
    let share = |percent: u64| (for_traffic * percent / 100).max(16 + u64::from(threads));
    [
        ("{flow-mib}", share(25)),
        ("{stream-mib}", share(25)),
        ("{reassembly-mib}", share(35)),
        ("{defrag-mib}", share(5).max(32)),
        // A bucket of 64 bytes for about six flows.
        ("{flow-buckets}", (share(25) * MIB / 2048).clamp(1 << 16, 1 << 24)),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn caps_grow_with_the_limit_and_leave_room_for_the_rules() {
        let caps = |mib: u64| settings(mib * MIB, 1).map(|(_, value)| value);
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
