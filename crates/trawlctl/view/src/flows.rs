//! The largest flows, in bounded memory.

use indexmap::IndexMap;

use crate::flow::{Endpoint, FlowKey, Vlans};

/// Most flows in memory: about 12 MiB.
const MOST: usize = 65_536;

/// Keeps its entries side by side, so that a file of many new flows does not miss the CPU's caches for each.
type Table = IndexMap<(FlowKey, Vlans), Flow, ahash::RandomState>;

/// Packets and bytes on the wire.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Count {
    pub packets: u64,
    pub bytes: u64,
}

impl Count {
    pub fn add(&mut self, bytes: u64) {
        self.packets += 1;
        self.bytes += bytes;
    }
}

/// Packets in both directions between two endpoints, in one VLAN.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Flow {
    pub key: FlowKey,
    pub vlans: Vlans,
    /// Sender of the first packet in the file.
    pub initiator: Endpoint,
    pub count: Count,
    /// Nanoseconds since the epoch.
    pub first_ns: Option<u64>,
    pub last_ns: Option<u64>,
}

impl Flow {
    pub fn new(key: FlowKey, vlans: Vlans, initiator: Endpoint) -> Self {
        Self {
            key,
            vlans,
            initiator,
            count: Count::default(),
            first_ns: None,
            last_ns: None,
        }
    }

    /// Counts one packet.
    pub fn add(&mut self, from: Endpoint, bytes: u64, time_ns: Option<u64>) {
        self.count.add(bytes);
        if time_ns.is_some_and(|time| self.first_ns.is_none_or(|first| time < first)) {
            (self.first_ns, self.initiator) = (time_ns, from);
        }
        self.last_ns = self.last_ns.max(time_ns);
    }

    /// Sorts the largest first, and equal ones in a fixed order.
    pub fn rank(&self) -> impl Ord + use<> {
        (std::cmp::Reverse(self.count.bytes), self.key, self.vlans)
    }
}

/// All flows. When the table is full, the smaller half is merged into one sum.
#[derive(Debug)]
pub struct Flows {
    table: Table,
    most: usize,
    rest: Count,
    /// Most bytes of one flow in the sum.
    uncertain: u64,
}

impl Default for Flows {
    fn default() -> Self {
        Self::bounded(MOST)
    }
}

impl Flows {
    fn bounded(most: usize) -> Self {
        Self {
            table: Table::default(),
            most,
            rest: Count::default(),
            uncertain: 0,
        }
    }

    /// Counts one packet.
    pub fn add(&mut self, key: FlowKey, vlans: Vlans, from: Endpoint, bytes: u64, time_ns: Option<u64>) {
        if self.table.len() == self.most && !self.table.contains_key(&(key, vlans)) {
            self.shrink();
        }
        let flow = self.table.entry((key, vlans));
        flow.or_insert_with(|| Flow::new(key, vlans, from))
            .add(from, bytes, time_ns);
    }

    fn shrink(&mut self) {
        let mut sizes: Vec<u64> = self.table.values().map(|flow| flow.count.bytes).collect();
        let middle = sizes.len() / 2;
        let (_, median, _) = sizes.select_nth_unstable(middle);
        let median = *median;
        let (rest, mut largest) = (&mut self.rest, 0);
        self.table.retain(|_, flow| {
            let stays = flow.count.bytes > median;
            if !stays {
                rest.packets += flow.count.packets;
                rest.bytes += flow.count.bytes;
                largest = largest.max(flow.count.bytes);
            }
            stays
        });
        self.uncertain += largest;
    }

    /// The largest by bytes, equal ones in a fixed order; then the sum of all others.
    pub fn largest(&self, most: usize) -> (Vec<Flow>, Count) {
        let mut all: Vec<Flow> = self.table.values().copied().collect();
        if most < all.len() {
            all.select_nth_unstable_by_key(most, Flow::rank);
        }
        let mut others = self.rest;
        for flow in all.iter().skip(most) {
            others.packets += flow.count.packets;
            others.bytes += flow.count.bytes;
        }
        all.truncate(most);
        all.sort_unstable_by_key(Flow::rank);
        (all, others)
    }

    /// Every flow; `None` when there were too many to keep.
    pub fn all(&self) -> Option<&Table> {
        self.number().map(|_| &self.table)
    }

    /// Number of flows; `None` when there were too many to tell.
    pub fn number(&self) -> Option<usize> {
        (self.rest.packets == 0).then_some(self.table.len())
    }

    /// Bytes by which the count of a shown flow may be too small.
    pub fn uncertain(&self) -> u64 {
        self.uncertain
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::flow::key;

    #[test]
    fn lists_largest_flows_and_sums_the_others() {
        let mut flows = Flows::default();
        for number in 0..20 {
            let (key, from) = key(number);
            for _ in 0..=number {
                flows.add(key, Vlans::default(), from, 100, Some(u64::from(number)));
            }
        }
        let (top, others) = flows.largest(3);
        let sizes: Vec<u64> = top.iter().map(|flow| flow.count.bytes).collect();
        assert_eq!(sizes, [2000, 1900, 1800]);
        assert_eq!(others.bytes + sizes.iter().sum::<u64>(), 21_000);
        assert_eq!((flows.number(), flows.uncertain()), (Some(20), 0));
    }

    #[test]
    fn flow_times_do_not_depend_on_packet_order() {
        let mut flows = Flows::default();
        let (key, from) = key(1);
        for time in [Some(5), None, Some(3), Some(9), Some(4)] {
            flows.add(key, Vlans::default(), from, 1, time);
        }
        let flow = flows.largest(1).0[0];
        assert_eq!((flow.first_ns, flow.last_ns), (Some(3), Some(9)));
    }

    #[test]
    fn large_flow_is_found_among_a_million_in_bounded_memory() {
        let mut flows = Flows::bounded(1024);
        let (late, from) = key(5_000_000);
        let mut sent = 0;
        for number in 0..1_000_000 {
            let (key, from_it) = key(number);
            flows.add(key, Vlans::default(), from_it, 60, None);
            sent += 60;
            if number >= 500_000 && number % 50 == 0 {
                flows.add(late, Vlans::default(), from, 1500, None);
                sent += 1500;
            }
            assert!(flows.table.len() <= 1024);
        }
        let (top, others) = flows.largest(1);
        assert_eq!(top[0].key, late, "though it began when the table was full");
        assert!(top[0].count.bytes + flows.uncertain() >= 10_000 * 1500);
        assert_eq!(top[0].count.bytes + others.bytes, sent);
        assert_eq!(flows.number(), None, "too many to tell");
    }
}
