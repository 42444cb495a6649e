//! The counters of an interface across its reopenings. If they restarted, the losses that caused a reopening would vanish
//! with it.

use trawl_control::Counters;

/// What an interface received and lost before its present rings were opened.
#[derive(Clone, Copy, Debug)]
pub(super) struct Totals {
    /// When counting began, in nanoseconds since the epoch.
    pub since_ns: u64,
    index: u32,
    /// Counted by former rings, or missed by all.
    before: Counters,
    /// The interface's own count of frames, less those that the present rings had counted at that time.
    offset: Option<i64>,
}

impl Totals {
    pub fn new(since_ns: u64, index: u32) -> Self {
        let before = Counters {
            dropped_ring: Some(0),
            dropped_nic: Some(0),
            ..Counters::default()
        };
        Self {
            since_ns,
            index,
            before,
            offset: None,
        }
    }

    pub fn is_of(&self, index: u32) -> bool {
        self.index == index
    }

    /// Notes what the interface and its rings have counted at one time. Missed frames are counted from then on.
    pub fn align(&mut self, interface_packets: Option<u64>, rings: Counters) {
        let counted = rings.packets + rings.dropped_ring.unwrap_or(0);
        self.offset = interface_packets.map(|all| all.wrapping_sub(counted).cast_signed());
    }

    /// Continues the totals of closed rings with these last counters, if they were of the same interface. Frames that the
    /// interface has counted since they were opened and they have not are lost.
    pub fn after(self, former: Self, mut rings: Counters) -> Self {
        if former.index != self.index {
            return self;
        }
        if let (Some(then), Some(now)) = (former.offset, self.offset) {
            let missed = u64::try_from(now - then)
                .unwrap_or(0)
                .saturating_sub(rings.packets);
            rings.dropped_ring = rings.dropped_ring.map(|counted| counted.max(missed));
        }
        // An interface that is away has no counters to read, which must not leave all later ones unknown.
        rings.dropped_nic.get_or_insert(0);
        Self {
            since_ns: former.since_ns,
            before: former.with(rings),
            ..self
        }
    }

    /// The totals including the counters of the present rings.
    pub fn with(&self, rings: Counters) -> Counters {
        let sum = |before: Option<u64>, now: Option<u64>| Some(before? + now?);
        Counters {
            packets: self.before.packets + rings.packets,
            bytes: self.before.bytes + rings.bytes,
            dropped_ring: sum(self.before.dropped_ring, rings.dropped_ring),
            dropped_nic: sum(self.before.dropped_nic, rings.dropped_nic),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn counters(packets: u64, lost: u64) -> Counters {
        Counters {
            packets,
            bytes: 100 * packets,
            dropped_ring: Some(lost),
            dropped_nic: None,
        }
    }

    fn opened(since_ns: u64, index: u32, interface_packets: Option<u64>) -> Totals {
        let mut totals = Totals::new(since_ns, index);
        totals.align(interface_packets, Counters::default());
        totals
    }

    #[test]
    fn frames_that_no_ring_counted_are_lost() {
        let first = opened(1, 7, Some(1000));
        // The last two: the interface's counter was reset, or cannot be read.
        for (interface_packets, lost) in [(Some(1100), 10), (Some(1150), 60), (Some(3), 10), (None, 10)] {
            let second = opened(2, 7, interface_packets).after(first, counters(90, 10));
            assert_eq!(
                (second.since_ns, second.with(counters(5, 0))),
                (1, counters(95, lost))
            );
        }
    }

    #[test]
    fn another_interface_of_the_name_counts_from_zero() {
        let second = opened(2, 8, Some(5000)).after(opened(1, 7, Some(0)), counters(90, 10));
        assert_eq!(
            (second.since_ns, second.with(counters(5, 0))),
            (2, counters(5, 0))
        );
    }
}
