//! How many open connections a memory limit of Suricata holds. The sensor's memory caps and the appliance's sizes follow it.
//!
//! `docs/contributing/node/sensor.md` derives the figures.

/// What 50,000 rules like those of ET Open take.
const RULES_MIB: u64 = 512;
/// The same during an update.
const UPDATE_MIB: u64 = 1024;
/// The connections in a GiB, which must fit beside an update.
const CONNECTIONS_PER_GIB: u64 = 60_000;
/// The same if a GiB must also hold the overload that fills every memory cap.
const CONNECTIONS_PER_GIB_IN_OVERLOAD: u64 = 40_000;
/// What traffic keeps of a small limit, up to half of it.
const MIN_TRAFFIC_MIB: u64 = 256;

/// The open connections that Suricata inspects without ending idle ones.
pub fn connections(limit_mib: u64) -> u64 {
    let beside_update = limit_mib.saturating_sub(UPDATE_MIB) * CONNECTIONS_PER_GIB;
    let in_overload = limit_mib.saturating_sub(RULES_MIB) * CONNECTIONS_PER_GIB_IN_OVERLOAD;
    let least = MIN_TRAFFIC_MIB.min(limit_mib / 2) * CONNECTIONS_PER_GIB;
    beside_update.min(in_overload).max(least) / 1024
}

/// A limit that holds so many open connections beside ET Open.
pub fn limit_mib(connections: u64) -> u64 {
    let mib = |per_gib| (connections * 1024).div_ceil(per_gib);
    (UPDATE_MIB + mib(CONNECTIONS_PER_GIB)).max(RULES_MIB + mib(CONNECTIONS_PER_GIB_IN_OVERLOAD))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_hold_the_connections_that_the_manual_states() {
        let manual = include_str!("../../../../docs/detect/analyzers.md");
        let thousands = |mib| connections(mib) / 1000;
        for words in [
            format!("for {},000 open connections", thousands(2048)),
            format!("Each further GiB adds {},000", thousands(3072) - thousands(2048)),
            format!("1Gi holds {},000", thousands(1024)),
        ] {
            assert!(manual.contains(&words), "{words}");
        }
    }

    #[test]
    fn limit_is_the_smallest_that_holds_the_connections() {
        for wanted in [20_000, 60_000, 91_000, 1_000_000] {
            let limit = limit_mib(wanted);
            assert!(
                connections(limit - 1) < wanted && wanted <= connections(limit),
                "{wanted}"
            );
        }
    }
}
