//! A model of the kernel's shunt, for IPv4 without tags. The kernel tests of `trawl-dataplane` have the real one.

use std::sync::{Arc, Mutex};

use trawl_dataplane::ring::queue::Frame;
use trawl_dataplane::ring::shunt::{Fill, Shunt, ShuntSlot};

use crate::scenario::SECOND;
use crate::wire::{FIN, RST, SYN, TCP, UDP};

#[derive(Debug, Default)]
struct State {
    is_overloaded: bool,
    /// The addresses, the ports and the protocol of each named direction, with the end of its shunt.
    named: Vec<(Vec<u8>, u64)>,
    dropped: u64,
}

#[derive(Clone, Debug, Default)]
pub struct SimulatedShunt(Arc<Mutex<State>>);

fn key(frame: &[u8]) -> Option<Vec<u8>> {
    let head: &[u8; 48] = frame.first_chunk()?;
    let is_whole_ip4 = head[12..15] == [8, 0, 0x45] && head[20..22] == [0, 0];
    let is_inner = head[23] == UDP || (head[23] == TCP && head[47] & (SYN | FIN | RST) == 0);
    (is_whole_ip4 && is_inner).then(|| [&head[26..38], &head[23..24]].concat())
}

impl SimulatedShunt {
    pub fn set_overloaded(&self, is_overloaded: bool) {
        self.0.lock().unwrap().is_overloaded = is_overloaded;
    }

    pub fn dropped(&self) -> u64 {
        self.0.lock().unwrap().dropped
    }

    fn has(&self, stamp_ns: u64, frame: &[u8]) -> bool {
        let state = self.0.lock().unwrap();
        let mut in_force = state.named.iter().filter(|(_, until_ns)| stamp_ns < *until_ns);
        in_force.any(|(named, _)| key(frame).as_ref() == Some(named))
    }

    pub fn drops(&self, stamp_ns: u64, frame: &[u8]) -> bool {
        let is_dropped = self.has(stamp_ns, frame);
        self.0.lock().unwrap().dropped += u64::from(is_dropped);
        is_dropped
    }
}

impl Shunt for SimulatedShunt {
    fn fill(&mut self) -> Fill {
        Fill {
            unread: 63 * u64::from(self.0.lock().unwrap().is_overloaded),
            capacity: 64,
        }
    }

    fn can_name(&self, frame: &Frame<'_>) -> bool {
        key(frame.bytes).is_some() && !self.has(frame.stamp_ns, frame.bytes)
    }

    fn name(&mut self, frame: &Frame<'_>) -> Option<ShuntSlot> {
        let named = &mut self.0.lock().unwrap().named;
        named.push((key(frame.bytes)?, (frame.stamp_ns / SECOND + 1) * SECOND));
        Some(ShuntSlot(named.len() as u32 - 1))
    }

    fn lift(&mut self, ShuntSlot(number): ShuntSlot) {
        self.0.lock().unwrap().named[number as usize].1 = 0;
    }
}
