//! Detects stalled rings. A ring that receives nothing reports no error: only a count made before it shows that frames
//! arrive.

use trawl_dataplane::InterfaceName;

/// Checks, a second apart, in which a ring receives nothing of what arrives before it counts as stalled.
const CHECKS: u32 = 3;
/// Frames that must have missed the ring: a NIC may count a few (pause frames, for example) that no ring ever receives.
const MIN_MISSED: u64 = 10;

/// Frames counted before a ring and in it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FrameCounts {
    /// Counted by the interface, or by the XDP program on it.
    pub offered: u64,
    /// Frames that came out of the ring or were counted as lost in it.
    pub received: u64,
}

/// Watches one ring.
#[derive(Debug, Default)]
pub(crate) struct StallDetector {
    /// The counts when the ring last received something; while it does not, `offered` is what misses are counted from.
    reference: Option<FrameCounts>,
    /// `offered` of the last check.
    last_offered: u64,
    /// Whether the ring received nothing at the last check.
    idle: bool,
    /// Checks in which frames missed the ring.
    misses: u32,
}

/// The result of a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Finding {
    /// The ring receives frames, or none arrive.
    Fine,
    /// Frames miss the ring, but for so few checks that it may be chance.
    Suspect,
    /// The ring is stalled.
    Stalled,
}

impl StallDetector {
    /// Takes the current counts. Call it once a second.
    pub fn check(&mut self, counts: FrameCounts) -> Finding {
        let arriving = counts.offered > std::mem::replace(&mut self.last_offered, counts.offered);
        let Some(reference) = &mut self.reference else {
            self.reference = Some(counts);
            return Finding::Fine;
        };
        let receiving = counts.received != reference.received;
        if receiving || counts.offered < reference.offered {
            self.reference = Some(counts);
            self.misses = 0;
            self.idle = false;
            return Finding::Fine;
        }
        // The two counts are not read at the same moment: frames that the interface counts only now may have come out of
        // the ring before the last check.
        if !std::mem::replace(&mut self.idle, true) {
            reference.offered = counts.offered;
        }
        if counts.offered - reference.offered < MIN_MISSED || !arriving {
            return Finding::Fine;
        }
        self.misses += 1;
        if self.misses < CHECKS {
            Finding::Suspect
        } else {
            Finding::Stalled
        }
    }
}

/// Frames that the interface counts as received, in the network namespace of this process; `None` when it does not exist.
pub(crate) fn interface_packets(name: &InterfaceName) -> Option<u64> {
    let table = std::fs::read_to_string("/proc/thread-self/net/dev").ok()?;
    received_packets(&table, name.as_str())
}

/// Reads the second column behind the name: bytes come first, then packets.
fn received_packets(table: &str, name: &str) -> Option<u64> {
    let numbers = table.lines().find_map(|line| {
        let (interface, numbers) = line.split_once(':')?;
        (interface.trim() == name).then_some(numbers)
    })?;
    numbers.split_ascii_whitespace().nth(1)?.parse().ok()
}

#[cfg(test)]
mod tests;
