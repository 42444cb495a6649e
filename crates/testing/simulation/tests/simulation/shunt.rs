//! A model of the kernel's shunt, for IPv4 without tags. The kernel tests of `trawl-dataplane` have the real one.

use std::sync::{Arc, Mutex};

use trawl_dataplane::ring::queue::{Frame, ReceivedTotals};
use trawl_dataplane::ring::shunt::{Fill, Shunt, ShuntReason, ShuntSlot};

use crate::scenario::SECOND;
use crate::wire::{FIN, RST, SYN, TCP, UDP};

#[derive(Debug, Default)]
struct State {
    is_overloaded: bool,
    /// The addresses, the ports and the protocol of each named direction, with the end of its shunt and its reason.
    named: Vec<(Vec<u8>, u64, ShuntReason)>,
    dropped: u64,
    cut: ReceivedTotals,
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

    pub fn cut(&self) -> ReceivedTotals {
        self.0.lock().unwrap().cut
    }

    fn reason_for(&self, stamp_ns: u64, frame: &[u8]) -> Option<ShuntReason> {
        let state = self.0.lock().unwrap();
        let mut in_force = state.named.iter().filter(|(_, until_ns, _)| stamp_ns < *until_ns);
        let own = in_force.find(|(named, ..)| key(frame).as_ref() == Some(named));
        own.map(|(.., reason)| *reason)
    }

    pub fn drops(&self, stamp_ns: u64, frame: &[u8]) -> bool {
        let reason = self.reason_for(stamp_ns, frame);
        let mut state = self.0.lock().unwrap();
        match reason {
            Some(ShuntReason::Overload) => state.dropped += 1,
            Some(ShuntReason::Unwanted) => {
                state.cut.frames += 1;
                state.cut.bytes += frame.len() as u64;
            }
            None => {}
        }
        reason.is_some()
    }
}

impl Shunt for SimulatedShunt {
    fn fill(&mut self) -> Fill {
        Fill {
            unread: 63 * u64::from(self.0.lock().unwrap().is_overloaded),
            capacity: 64,
        }
    }

    fn may_cut(&self) -> bool {
        true
    }

    fn can_name(&self, frame: &Frame<'_>) -> bool {
        key(frame.bytes).is_some() && self.reason_for(frame.stamp_ns, frame.bytes).is_none()
    }

    fn name(&mut self, frame: &Frame<'_>, reason: ShuntReason) -> Option<ShuntSlot> {
        let named = &mut self.0.lock().unwrap().named;
        named.push((key(frame.bytes)?, (frame.stamp_ns / SECOND + 1) * SECOND, reason));
        Some(ShuntSlot(named.len() as u32 - 1))
    }

    fn lift(&mut self, ShuntSlot(number): ShuntSlot) {
        self.0.lock().unwrap().named[number as usize].1 = 0;
    }
}
