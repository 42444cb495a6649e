//! Chooses the ring of each frame, so that one thread of the analyzer gets a whole conversation.
//!
//! A later fragment has no ports, and follows the first fragment of its datagram. When it overtakes that, it waits for it.

use std::collections::{HashMap, VecDeque};

use trawl_filter::flow_table::FlowMark;
use trawl_filter::{Datagram, Fragment};
use trawl_inspection::Frame as FedFrame;

/// The newest datagrams are remembered until there are so many, or for so long, and then as long again.
const MAX_DATAGRAMS: usize = 1 << 13;
const DATAGRAM_NS: u64 = 15_000_000_000;
const MAX_WAITING: usize = 64;
const WAIT_NS: u64 = 1_000_000_000;

#[derive(Debug)]
struct Waiting {
    datagram: Datagram,
    stamp_ns: u64,
    wire_length: u32,
    bytes: Vec<u8>,
}

#[derive(Clone, Copy, Debug)]
struct Route {
    ring: usize,
    /// A later fragment has gone there without the first, which must follow it.
    is_binding: bool,
}

#[derive(Debug)]
pub(super) struct Router {
    rings: usize,
    /// The newer and the older ones.
    datagrams: [HashMap<Datagram, Route>; 2],
    newer_since_ns: u64,
    waiting: VecDeque<Waiting>,
}

impl Router {
    pub fn new(rings: usize) -> Self {
        Self {
            rings,
            datagrams: Default::default(),
            newer_since_ns: 0,
            waiting: VecDeque::new(),
        }
    }

    /// Passes the frame to `deliver` with its ring, now or later, and with it those that have waited for it.
    #[inline]
    pub fn steer(
        &mut self,
        frame: FedFrame<'_>,
        mark: FlowMark,
        deliver: &mut impl FnMut(usize, FedFrame<'_>),
    ) {
        if self.rings == 1 {
            return deliver(0, frame);
        }
        let ring = self.ring_of(mark);
        if mark.is_fragment {
            self.route_fragment(frame, ring, deliver);
        } else {
            deliver(ring, frame);
        }
    }

    #[inline]
    pub fn ring_of(&self, mark: FlowMark) -> usize {
        ((u64::from(mark.route) * self.rings as u64) >> 32) as usize
    }

    fn route_fragment(
        &mut self,
        frame: FedFrame<'_>,
        own_ring: usize,
        deliver: &mut dyn FnMut(usize, FedFrame<'_>),
    ) {
        let (mut ring, mut firsts, mut awaited) = (own_ring, Vec::new(), None);
        self.forget_old(frame.stamp_ns);
        Fragment::visit(frame.bytes, |Fragment { datagram, is_first }| {
            match self.datagrams.iter().find_map(|known| known.get(&datagram)) {
                Some(route) if route.is_binding || !is_first => ring = route.ring,
                None if !is_first => awaited = Some(datagram),
                _ => {}
            }
            firsts.extend(is_first.then_some(datagram));
        });
        if let Some(datagram) = awaited {
            self.waiting.push_back(Waiting {
                datagram,
                stamp_ns: frame.stamp_ns,
                wire_length: frame.wire_length,
                bytes: frame.bytes.to_vec(),
            });
            if self.waiting.len() > MAX_WAITING {
                self.give_up_oldest(deliver);
            }
            return;
        }
        for datagram in firsts {
            self.settle(
                datagram,
                Route {
                    ring,
                    is_binding: false,
                },
                deliver,
            );
        }
        deliver(ring, frame);
    }

    /// Delivers the fragments whose first has not come in time.
    pub fn expire(&mut self, now_ns: u64, deliver: &mut impl FnMut(usize, FedFrame<'_>)) {
        while self
            .waiting
            .front()
            .is_some_and(|oldest| now_ns.abs_diff(oldest.stamp_ns) >= WAIT_NS)
        {
            self.give_up_oldest(deliver);
        }
    }

    fn give_up_oldest(&mut self, deliver: &mut dyn FnMut(usize, FedFrame<'_>)) {
        if let Some(oldest) = self.waiting.front() {
            let ring = self.ring_of(FlowMark::of(&oldest.bytes));
            self.settle(
                oldest.datagram,
                Route {
                    ring,
                    is_binding: true,
                },
                deliver,
            );
        }
    }

    fn settle(&mut self, datagram: Datagram, route: Route, deliver: &mut dyn FnMut(usize, FedFrame<'_>)) {
        self.datagrams[0].insert(datagram, route);
        while let Some(at) = self.waiting.iter().position(|frame| frame.datagram == datagram)
            && let Some(waiting) = self.waiting.remove(at)
        {
            // In a tunnel it can be the first fragment of the outer datagram.
            Fragment::visit(&waiting.bytes, |outer| {
                if outer.is_first {
                    self.settle(outer.datagram, route, deliver);
                }
            });
            let frame = FedFrame {
                stamp_ns: waiting.stamp_ns,
                wire_length: waiting.wire_length,
                bytes: &waiting.bytes,
            };
            deliver(route.ring, frame);
        }
    }

    fn forget_old(&mut self, now_ns: u64) {
        let age_ns = now_ns.abs_diff(self.newer_since_ns);
        if age_ns >= 2 * DATAGRAM_NS {
            self.datagrams[0].clear();
        }
        if age_ns >= DATAGRAM_NS || self.datagrams[0].len() >= MAX_DATAGRAMS {
            self.datagrams.swap(0, 1);
            self.datagrams[0].clear();
            self.newer_since_ns = now_ns;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIRST: u16 = 0x2000;
    const LATER: u16 = 100;

    /// UDP of the flow with this port. Its datagram has that number too.
    fn frame(port: u16, fragment: u16) -> Vec<u8> {
        let ports = if fragment == LATER {
            [0xeeee; 2]
        } else {
            [port, 53]
        };
        let words = [
            0x0800, 0x4500, 28, port, fragment, 0x4011, 0, 0x0a00, 1, 0x0a00, 2, ports[0], ports[1], 8, 0,
        ];
        [&[0; 12], words.map(u16::to_be_bytes).as_flattened()].concat()
    }

    /// The ring and the bytes of what is delivered.
    fn route(router: &mut Router, bytes: &[u8], stamp_ns: u64) -> Vec<(usize, Vec<u8>)> {
        let mut delivered = Vec::new();
        let mut deliver = |ring, frame: FedFrame<'_>| delivered.push((ring, frame.bytes.to_vec()));
        router.expire(stamp_ns, &mut deliver);
        let frame = FedFrame {
            stamp_ns,
            wire_length: 60,
            bytes,
        };
        router.steer(frame, FlowMark::of(bytes), &mut deliver);
        delivered
    }

    #[test]
    fn fragments_reach_the_ring_of_their_flow_in_the_order_of_the_wire() {
        let mut router = Router::new(4);
        let mut used = [false; 4];
        for port in 1..=40 {
            let ring = route(&mut router, &frame(port, 0), 0)[0].0;
            let order = if port % 2 == 0 {
                [FIRST, LATER]
            } else {
                [LATER, FIRST]
            };
            let frames = order.map(|fragment| frame(port, fragment));
            let delivered: Vec<_> = frames
                .iter()
                .flat_map(|bytes| route(&mut router, bytes, 0))
                .collect();
            assert_eq!(delivered, frames.map(|bytes| (ring, bytes)));
            used[ring] = true;
        }
        assert_eq!(used, [true; 4]);
    }

    #[test]
    fn late_first_fragment_follows_the_others() {
        for port in 1..=8 {
            let mut router = Router::new(4);
            assert_eq!(route(&mut router, &frame(port, LATER), 0), []);
            let delivered = route(&mut router, &frame(port, FIRST), WAIT_NS);
            assert_eq!((delivered.len(), delivered[0].0), (2, delivered[1].0));
        }
    }

    #[test]
    fn flood_of_fragments_loses_none_and_takes_bounded_memory() {
        let mut router = Router::new(4);
        let delivered: usize = (0..30_000)
            .map(|id| route(&mut router, &frame(id, LATER), 0).len())
            .sum();
        assert_eq!(
            (delivered, router.waiting.len()),
            (30_000 - MAX_WAITING, MAX_WAITING)
        );
        assert!(router.datagrams.iter().all(|known| known.len() <= MAX_DATAGRAMS));
    }
}
