//! The counters of an interface across its reopenings. If they restarted, the losses that caused a reopening would vanish
//! with it.

use trawl_control::{Counters, NicLossKinds};

/// What an interface received and lost before its present rings were opened.
#[derive(Clone, Copy, Debug)]
pub(super) struct Totals {
    /// When counting began, in nanoseconds since the epoch.
    pub since_ns: u64,
    index: u32,
    /// Counted by former rings, or missed by all.
    before: Counters,
    /// The last counters of the present rings in which the NIC was measured.
    last_measured: Counters,
    /// The interface's own count of frames, less those that the present rings had counted at that time.
    offset: Option<i64>,
}

impl Totals {
    pub fn new(since_ns: u64, index: u32) -> Self {
        let before = Counters {
            dropped_ring: Some(0),
            dropped_nic: Some(0),
            nic_losses: or_zero(NicLossKinds::default()),
            ..Counters::default()
        };
        Self {
            since_ns,
            index,
            before,
            last_measured: before,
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
    pub fn after(self, mut former: Self, mut rings: Counters) -> Self {
        if former.index != self.index {
            return self;
        }
        if let (Some(then), Some(now)) = (former.offset, self.offset) {
            let missed = u64::try_from(now - then)
                .unwrap_or(0)
                .saturating_sub(rings.packets);
            rings.dropped_ring = rings.dropped_ring.map(|counted| counted.max(missed));
        }
        // An interface that is away has no counters to read, which must not lower the totals or leave them unknown.
        if rings.dropped_nic.is_none() {
            let last = former.last_measured;
            (rings.dropped_nic, rings.nic_losses) = (last.dropped_nic, last.nic_losses);
        }
        rings.nic_losses = or_zero(rings.nic_losses);
        Self {
            since_ns: former.since_ns,
            before: former.with(rings),
            ..self
        }
    }

    /// The totals including the counters of the present rings.
    pub fn with(&mut self, rings: Counters) -> Counters {
        if rings.dropped_nic.is_some() {
            self.last_measured = rings;
        }
        let sum = |before: Option<u64>, now: Option<u64>| Some(before? + now?);
        let of_either = |before: Option<u64>, now| before.into_iter().chain(now).reduce(u64::saturating_add);
        Counters {
            packets: self.before.packets + rings.packets,
            bytes: self.before.bytes + rings.bytes,
            dropped_ring: sum(self.before.dropped_ring, rings.dropped_ring),
            cut_in_kernel: of_either(self.before.cut_in_kernel, rings.cut_in_kernel),
            shunted: of_either(self.before.shunted, rings.shunted),
            dropped_nic: sum(self.before.dropped_nic, rings.dropped_nic),
            nic_losses: self.before.nic_losses.plus(rings.nic_losses),
        }
    }
}

/// For former rings only: the present ones decide whether a kind is measured.
fn or_zero(kinds: NicLossKinds) -> NicLossKinds {
    NicLossKinds {
        full_ring: kinds.full_ring.or(Some(0)),
        oversize: kinds.oversize.or(Some(0)),
        crc: kinds.crc.or(Some(0)),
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
            ..Counters::default()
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
            let mut second = opened(2, 7, interface_packets).after(first, counters(90, 10));
            assert_eq!(
                (second.since_ns, second.with(counters(5, 0))),
                (1, counters(95, lost))
            );
        }
    }

    #[test]
    fn nic_losses_stay_when_the_interface_was_away() {
        let nic = |lost| Counters {
            dropped_nic: Some(lost),
            nic_losses: NicLossKinds {
                full_ring: Some(lost),
                ..NicLossKinds::default()
            },
            ..counters(0, 0)
        };
        let mut first = opened(1, 7, None);
        assert_eq!(first.with(nic(50)), nic(50));
        let mut second = opened(2, 7, None).after(first, counters(0, 0));
        assert_eq!(second.with(nic(1)), nic(51));
    }

    #[test]
    fn another_interface_of_the_name_counts_from_zero() {
        let mut second = opened(2, 8, Some(5000)).after(opened(1, 7, Some(0)), counters(90, 10));
        assert_eq!(
            (second.since_ns, second.with(counters(5, 0))),
            (2, counters(5, 0))
        );
    }
}
