//! Merges the packets of several receive queues by their stamps. Knows neither channels nor clocks.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};
use std::ops::{Deref, Range};
use std::rc::Rc;

use crate::clock::STEP_NS;

/// Packets of one queue, in the order of their stamps.
pub(crate) trait Run {
    /// Number of packets, at least one.
    fn packets(&self) -> usize;

    /// Stamp of the packet with this index, in nanoseconds since the epoch.
    fn stamp_ns(&self, packet: usize) -> u64;
}

impl<P: Deref<Target: Run>> Run for P {
    fn packets(&self) -> usize {
        (**self).packets()
    }

    fn stamp_ns(&self, packet: usize) -> u64 {
        (**self).stamp_ns(packet)
    }
}

/// Consecutive packets of a run. The run is dropped with its last slice.
#[derive(Debug)]
pub(crate) struct Slice<R> {
    pub run: Rc<R>,
    pub packets: Range<usize>,
}

#[derive(Debug)]
struct PendingQueue<R> {
    runs: VecDeque<Rc<R>>,
    /// Index of the next packet in the first run.
    next: usize,
    /// No later packet has an earlier stamp.
    complete_until_ns: u64,
}

/// Packets that wait until no queue can send an earlier one.
#[derive(Debug)]
pub(crate) struct Merge<R> {
    queues: Vec<PendingQueue<R>>,
    /// The next stamp of each queue that has packets here, so that a switch of queues costs little with 64 of them.
    heads: BinaryHeap<Reverse<(u64, usize)>>,
    /// Time until which all queues without packets are complete.
    complete_until_ns: u64,
    newest_ns: u64,
    /// Packets from before the clock was set back, in order.
    before_step: VecDeque<Slice<R>>,
}

impl<R: Run> Merge<R> {
    pub fn new(queues: usize) -> Self {
        let pending = || PendingQueue {
            runs: VecDeque::new(),
            next: 0,
            complete_until_ns: 0,
        };
        Self {
            queues: std::iter::repeat_with(pending).take(queues).collect(),
            heads: BinaryHeap::with_capacity(queues),
            complete_until_ns: 0,
            newest_ns: 0,
            before_step: VecDeque::new(),
        }
    }

    /// Adds the next packets of a queue.
    pub fn push(&mut self, queue: usize, run: R) {
        let (first_ns, last_ns) = (run.stamp_ns(0), run.stamp_ns(run.packets() - 1));
        let known_ns = self.queues[queue].complete_until_ns;
        if known_ns != u64::MAX && first_ns + STEP_NS < known_ns {
            self.restart();
        }
        let pending = &mut self.queues[queue];
        if pending.runs.is_empty() {
            self.heads.push(Reverse((first_ns, queue)));
        }
        pending.runs.push_back(Rc::new(run));
        self.newest_ns = self.newest_ns.max(last_ns);
        self.complete(queue, last_ns);
    }

    /// Notes that a queue will send no packet with an earlier stamp; `u64::MAX`: that the queue will send none at all.
    pub fn complete(&mut self, queue: usize, until_ns: u64) {
        let known_ns = &mut self.queues[queue].complete_until_ns;
        *known_ns = until_ns.max(*known_ns);
        self.update_complete();
    }

    fn update_complete(&mut self) {
        let silent = self.queues.iter().filter(|q| q.runs.is_empty());
        self.complete_until_ns = silent.map(|q| q.complete_until_ns).min().unwrap_or(u64::MAX);
    }

    /// The clock was set back: later stamps cannot be compared with those that are known.
    fn restart(&mut self) {
        self.complete_all(self.newest_ns);
        while let Some(slice) = self.next_in_order() {
            self.before_step.push_back(slice);
        }
        self.newest_ns = 0;
        for queue in self.queues.iter_mut().filter(|q| q.complete_until_ns != u64::MAX) {
            queue.complete_until_ns = 0;
        }
    }

    /// Returns the next packets: as many as one queue has before the next packet of any other.
    pub fn next(&mut self) -> Option<Slice<R>> {
        self.before_step.pop_front().or_else(|| self.next_in_order())
    }

    fn next_in_order(&mut self) -> Option<Slice<R>> {
        let Reverse((head_ns, queue)) = *self.heads.peek()?;
        if head_ns > self.complete_until_ns {
            return None;
        }
        self.heads.pop();
        let others_ns = self.heads.peek().map_or(u64::MAX, |Reverse((ns, _))| *ns);
        let until_ns = others_ns.min(self.complete_until_ns);
        let pending = &mut self.queues[queue];
        let run = Rc::clone(pending.runs.front()?);
        let (start, count) = (pending.next, run.packets());
        let end = if run.stamp_ns(count - 1) <= until_ns {
            count
        } else {
            let late = (start + 1..count).find(|i| run.stamp_ns(*i) > until_ns);
            late.unwrap_or(count)
        };
        if end < count {
            pending.next = end;
            self.heads.push(Reverse((run.stamp_ns(end), queue)));
        } else {
            pending.next = 0;
            pending.runs.pop_front();
            match pending.runs.front() {
                Some(next) => self.heads.push(Reverse((next.stamp_ns(0), queue))),
                None => self.update_complete(),
            }
        }
        Some(Slice {
            run,
            packets: start..end,
        })
    }

    /// Whether packets wait for other queues, once [`Merge::next`] has returned `None`.
    pub fn is_waiting(&self) -> bool {
        !self.heads.is_empty()
    }

    /// The queues that must be complete until later before all packets here are returned: also those that have packets
    /// here, since they will be waited for next.
    pub fn lagging(&self) -> impl Iterator<Item = usize> {
        let queues = self.queues.iter().enumerate();
        queues
            .filter(|(_, q)| q.complete_until_ns < self.newest_ns)
            .map(|(i, _)| i)
    }

    /// Stops waiting for earlier packets than those of this queue that are here. Such packets are returned as soon as they
    /// come. Later packets of other queues still wait.
    pub fn stop_waiting(&mut self, queue: usize) {
        self.complete_all(self.queues[queue].complete_until_ns.min(self.newest_ns));
    }

    fn complete_all(&mut self, until_ns: u64) {
        for queue in &mut self.queues {
            queue.complete_until_ns = queue.complete_until_ns.max(until_ns);
        }
        self.update_complete();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// Queue, number in the queue, and stamp of each packet.
    type Packets = Vec<(usize, usize, u64)>;

    impl Run for [(usize, usize, u64)] {
        fn packets(&self) -> usize {
            self.len()
        }

        fn stamp_ns(&self, packet: usize) -> u64 {
            self[packet].2
        }
    }

    fn drain(merge: &mut Merge<Packets>, out: &mut Packets) {
        while let Some(slice) = merge.next() {
            assert!(!slice.packets.is_empty());
            out.extend_from_slice(&slice.run[slice.packets]);
        }
    }

    fn stamps(packets: &Packets) -> Vec<u64> {
        packets.iter().map(|p| p.2).collect()
    }

    proptest! {
        #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn every_packet_comes_once_and_in_order_of_stamps(
            gaps in prop::collection::vec(prop::collection::vec(0u64..50, 0..60), 1..6),
            steps in prop::collection::vec((0usize..6, 1usize..20, any::<bool>()), 0..120),
        ) {
            let mut queues: Vec<Packets> = Vec::new();
            for (queue, gaps) in gaps.iter().enumerate() {
                let mut stamp_ns = 0;
                queues.push(gaps.iter().enumerate().map(|(number, gap)| {
                    stamp_ns += gap;
                    (queue, number, stamp_ns)
                }).collect());
            }
            let (mut merge, mut out, mut sent) = (Merge::new(queues.len()), Packets::new(), vec![0; queues.len()]);
            for (queue, count, reports) in steps {
                let queue = queue % queues.len();
                let rest = &queues[queue][sent[queue]..];
                let run = rest[..count.min(rest.len())].to_vec();
                sent[queue] += run.len();
                if !run.is_empty() {
                    merge.push(queue, run);
                }
                if reports {
                    merge.complete(queue, queues[queue].get(sent[queue]).map_or(u64::MAX, |p| p.2));
                }
                drain(&mut merge, &mut out);
                // What is left waits for a queue that may still send an earlier packet.
                prop_assert!(!merge.is_waiting() || merge.lagging().count() > 0, "waits for nothing");
            }
            for (queue, all) in queues.iter().enumerate() {
                if sent[queue] < all.len() {
                    merge.push(queue, all[sent[queue]..].to_vec());
                }
                merge.complete(queue, u64::MAX);
            }
            drain(&mut merge, &mut out);
            prop_assert!(out.is_sorted_by_key(|p| p.2), "{out:?}");
            for (queue, all) in queues.iter().enumerate() {
                prop_assert!(out.iter().filter(|p| p.0 == queue).eq(all), "queue {queue}");
            }
        }
    }

    #[test]
    fn neighbours_of_one_queue_stay_in_one_slice() {
        let mut merge = Merge::new(2);
        merge.push(0, vec![(0, 0, 1), (0, 1, 2), (0, 2, 9)]);
        merge.push(1, vec![(1, 0, 5), (1, 1, 6)]);
        let slices: Vec<_> = std::iter::from_fn(|| merge.next()).map(|s| s.packets).collect();
        assert_eq!(slices, [0..2, 0..2]);
        merge.complete(1, 9);
        assert_eq!(merge.next().unwrap().packets, 2..3);
    }

    #[test]
    fn queues_that_will_be_waited_for_are_asked_at_once() {
        let mut merge = Merge::new(4);
        merge.push(0, vec![(0, 0, 1), (0, 1, 9)]);
        merge.push(1, vec![(1, 0, 5)]);
        merge.push(2, vec![(2, 0, 7)]);
        assert!(merge.next().is_none());
        assert_eq!(merge.lagging().collect::<Vec<_>>(), [1, 2, 3]);
    }

    #[test]
    fn a_late_packet_is_returned_at_once() {
        let (mut merge, mut out) = (Merge::new(2), Packets::new());
        merge.push(0, vec![(0, 0, 10), (0, 1, 20)]);
        drain(&mut merge, &mut out);
        assert_eq!((out.len(), merge.lagging().collect()), (0, vec![1]));
        merge.stop_waiting(0);
        drain(&mut merge, &mut out);
        merge.push(1, vec![(1, 0, 15)]);
        drain(&mut merge, &mut out);
        assert_eq!(stamps(&out), [10, 20, 15]);
    }

    #[test]
    fn a_queue_that_cannot_wait_is_not_overtaken_by_others() {
        let (mut merge, mut out) = (Merge::new(2), Packets::new());
        merge.push(0, vec![(0, 0, 10), (0, 1, 20)]);
        merge.push(1, vec![(1, 0, 15), (1, 1, 90)]);
        merge.stop_waiting(0);
        drain(&mut merge, &mut out);
        merge.push(0, vec![(0, 2, 30), (0, 3, 95)]);
        drain(&mut merge, &mut out);
        assert_eq!(stamps(&out), [10, 15, 20, 30, 90]);
    }

    #[test]
    fn a_clock_that_was_set_back_delays_no_packet() {
        const HOUR: u64 = 3600 * STEP_NS;
        let (mut merge, mut out) = (Merge::new(2), Packets::new());
        merge.push(0, vec![(0, 0, HOUR), (0, 1, HOUR + 2)]);
        merge.push(1, vec![(1, 0, HOUR + 1)]);
        merge.push(1, vec![(1, 1, 5)]);
        drain(&mut merge, &mut out);
        assert_eq!(stamps(&out), [HOUR, HOUR + 1, HOUR + 2]);
        merge.push(0, vec![(0, 2, 4), (0, 3, 6)]);
        merge.complete(1, 6);
        drain(&mut merge, &mut out);
        assert_eq!(stamps(&out)[3..], [4, 5, 6]);
    }
}
