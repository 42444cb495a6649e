//! Divides the memory limit of Suricata's container among its memory caps.

use trawl_config::suricata_memory;

use crate::settings::MemoryCaps;

const MIB: u64 = 1 << 20;
/// The peak for each rule when a check runs beside a Suricata that has reloaded. A reload leaves the heap fragmented and over
/// half as large again, so the peak is a quarter lower without one.
const BYTES_PER_RELOADED_RULE: u64 = 20 << 10;

/// Whether reloads of so many rules leave a quarter of the limit to traffic. Otherwise new rules take a restart.
pub fn can_reload(limit_bytes: u64, rules: u64) -> bool {
    rules.saturating_mul(BYTES_PER_RELOADED_RULE) <= limit_bytes / 4 * 3
}

pub fn caps(limit_bytes: u64, threads: u32) -> MemoryCaps {
    let connections = suricata_memory::connections(limit_bytes / MIB);
    // Suricata does not start with less than it allocates in advance.
    let mib = |bytes_each: u64| (connections * bytes_each / MIB).max(16 + u64::from(threads));
    // For four times as many flows, because most flows of a link are short or not TCP.
    let flow_mib = mib(1400);
    MemoryCaps {
        flow_mib,
        stream_mib: mib(1600),
        // For TLS in each connection, and for a sixth as many closed ones.
        reassembly_mib: mib(14_300),
        // For HTTP in a fifth of the connections. More would overrun the limit, because most of its state is under no cap.
        http_mib: mib(2300),
        defrag_mib: mib(500).max(32),
        // A bucket of 64 bytes for about six flows.
        flow_buckets: (flow_mib * MIB / 2048).clamp(1 << 16, 1 << 24),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::managed::suricata::eviction::MAX_PRESSURE;

    #[test]
    fn only_many_rules_in_little_memory_take_a_restart() {
        assert!(
            can_reload(2048 * MIB, 75_000) && can_reload(1024 * MIB, 39_000) && can_reload(256 * MIB, 500)
        );
        assert!(!can_reload(1024 * MIB, 50_000) && !can_reload(u64::MAX, u64::MAX));
    }

    #[test]
    fn caps_grow_with_the_limit() {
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
        assert_eq!(caps(2048), [80, 91, 818, 131, 32, 65_536]);
        assert_eq!(caps(1024), [20, 22, 204, 32, 32, 65_536]);
        assert_eq!(caps(64), [17, 17, 25, 17, 32, 65_536]);
    }

    /// The bytes are those of `docs/reference/performance.md`.
    #[test]
    fn promised_connections_start_no_eviction_and_full_caps_fit_the_limit() {
        for limit in [1024, 2048, 3072, 8192, 65_536] {
            let (caps, open) = (caps(limit * MIB, 1), suricata_memory::connections(limit));
            let is_below_eviction = |bytes: u64, cap_mib: u64| bytes * 100 < cap_mib * MIB * MAX_PRESSURE;
            assert!(is_below_eviction(
                open * 10_400 + open / 5 * 6400,
                caps.reassembly_mib
            ));
            assert!(is_below_eviction(open / 5 * 9150, caps.http_mib));
            assert!(is_below_eviction(
                open * 3 * 320,
                caps.flow_mib.min(caps.stream_mib)
            ));

            // HTTP fills its cap, and TLS the rest of the cap for reassembly. A quarter of TLS is TLS 1.2.
            let http = caps.http_mib * MIB / 9150;
            let tls = (caps.reassembly_mib * MIB - http * 6400) / 10_400;
            let resident = http * 28_400 + tls * (19_700 + 3 * 13_300) / 4;
            assert!(resident / MIB + 512 <= limit, "{limit}");
        }
    }
}
