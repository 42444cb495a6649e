//! The rule of fairness of the flow history, in memory and on disk: which flows are kept when not all can be.
//!
//! What is kept is charged to a budget that refills with time. The charge also goes to the flow's networks, hosts, services
//! and pairs of hosts. Each of those may hold only a multiple of what is still free one level above. A loud one therefore
//! stops while a part of its level is free, and a quiet one always finds room there. Unanswered flows share a small part of
//! the budget, so they give way first.

mod answers;
#[cfg(test)]
mod tests;

use std::net::IpAddr;
use std::time::Duration;

use trawl_filter::decode::Packets;
use trawl_filter::flow_table::flow_hash;
use trawl_filter::{Conversation, Endpoint, Flow};

pub use answers::Answers;

/// A key may hold this multiple of what is free one level above. One sender thus gets three quarters of the budget.
const MULTIPLE: i64 = 16;
/// Unanswered flows may hold this fraction of the free budget.
const UNANSWERED_SHARE: i64 = 4;
/// Ended flows may hold this fraction of the whole budget. It is fixed, or a loud open flow would block quiet ended ones.
const ENDED_SHARE: i64 = 3;
/// The charges are in a count-min sketch, where each key has two of these counters.
const COUNTERS: usize = 1 << 16;
/// The budget refills in this many steps, so that whole conversations of a loud host follow each step.
const REFILL_STEPS: u32 = 64;

/// What a sieve lets pass. In any time, that is at most `bytes`, and as much again for each `refill_time`.
#[derive(Clone, Copy, Debug, Default)]
pub struct Budget {
    pub bytes: u64,
    pub refill_time: Duration,
}

/// What the caller knows of a flow. Of the flows of one service, those with the earlier standings give way first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Standing {
    Unanswered,
    /// The flow was answered, and no alert can come of it any more.
    Ended,
    /// The flow is open, and none of its frames is kept yet.
    Open,
    Answered,
}

impl Standing {
    /// Stands in for [`MULTIPLE`] at the levels below a host.
    fn multiple(self) -> i64 {
        match self {
            Self::Ended => MULTIPLE / 4,
            Self::Open => MULTIPLE / 2,
            Self::Unanswered | Self::Answered => MULTIPLE,
        }
    }
}

/// A flow that gave way.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Refusal {
    /// The host of the flow that was too loud. `None` if the whole budget or the share of its standing was used up.
    pub host: Option<IpAddr>,
}

#[derive(Debug, Default)]
pub struct Sieve {
    pub budget: Budget,
    spent_bytes: u64,
    unanswered_bytes: u64,
    ended_bytes: u64,
    /// Empty until the first flow is judged.
    counters: Vec<u64>,
    seed: u64,
    refilled_ns: u64,
    /// The keys of the flow that is being judged.
    keys: Vec<u64>,
}

fn mix(key: u64, more: u64) -> u64 {
    let product = u128::from(key ^ more) * 0x9e37_79b9_7f4a_7c15;
    (product as u64 ^ (product >> 64) as u64).wrapping_add(key)
}

/// The /24 or /64 of an address, and the rest of the address.
fn split(address: IpAddr) -> [u64; 2] {
    match address.to_canonical() {
        IpAddr::V4(address) => [u64::from(address.to_bits() >> 8), address.to_bits().into()],
        IpAddr::V6(address) => [(address.to_bits() >> 64) as u64, address.to_bits() as u64],
    }
}

fn places(key: u64) -> [usize; 2] {
    [key as usize % COUNTERS, (key >> 32) as usize % COUNTERS]
}

impl Sieve {
    /// Charges what an earlier process has kept this long ago.
    pub fn charge_earlier(&mut self, bytes: u64, age: Duration) {
        let left = (bytes as f64 * self.share_left_after(age)) as u64;
        // More would stop the quiet flows too.
        self.spent_bytes = (self.spent_bytes + left).min(self.budget.bytes / 4 * 3);
    }

    fn share_left_after(&self, time: Duration) -> f64 {
        (-time.div_duration_f64(self.budget.refill_time.max(Duration::from_nanos(1)))).exp()
    }

    /// Refills the budget up to the time of the next frames.
    pub fn advance(&mut self, now_ns: u64) {
        if self.refilled_ns == 0 || now_ns < self.refilled_ns {
            self.refilled_ns = now_ns;
        }
        let passed = Duration::from_nanos(now_ns - self.refilled_ns);
        if passed < self.budget.refill_time / REFILL_STEPS {
            return;
        }
        let share = self.share_left_after(passed);
        let totals = [
            &mut self.spent_bytes,
            &mut self.unanswered_bytes,
            &mut self.ended_bytes,
        ];
        for bytes in totals.into_iter().chain(&mut self.counters) {
            *bytes = (*bytes as f64 * share) as u64;
        }
        self.refilled_ns = now_ns;
    }

    /// Whether flows may have to be judged soon.
    #[must_use]
    pub fn is_tight(&self) -> bool {
        self.spent_bytes > self.budget.bytes / 8 * 3
    }

    /// Charges frames without judging their flows, if half of the budget stays free.
    pub fn take_all(&mut self, bytes: u64) -> bool {
        let has_room = self.spent_bytes + bytes <= self.budget.bytes / 2;
        self.spent_bytes += if has_room { bytes } else { 0 };
        has_room
    }

    /// Charges bytes to the flow of a frame.
    ///
    /// # Errors
    /// The flow gives way, and nothing is charged.
    pub fn take(&mut self, frame: &[u8], bytes: u64, standing: Standing) -> Result<(), Refusal> {
        if self.counters.is_empty() {
            self.counters = vec![0; COUNTERS];
            // The hash of any flow is secret, so a sender cannot choose keys that collide.
            let endpoints = [Endpoint {
                address: [0; 4].into(),
                port: None,
            }; 2];
            self.seed = flow_hash(&Flow {
                protocol: 0,
                endpoints,
            });
        }
        self.keys.clear();
        self.check_flow(frame, bytes.cast_signed(), standing)?;
        for place in self.keys.iter().flat_map(|key| places(*key)) {
            self.counters[place] += bytes;
        }
        self.spent_bytes += bytes;
        match standing {
            Standing::Unanswered => self.unanswered_bytes += bytes,
            Standing::Ended => self.ended_bytes += bytes,
            Standing::Open | Standing::Answered => {}
        }
        Ok(())
    }

    /// The bytes that all flows of a standing may still take.
    fn room_of_standing(&self, standing: Standing) -> i64 {
        let budget = self.budget.bytes.cast_signed();
        let free = budget - self.spent_bytes.cast_signed();
        match standing {
            Standing::Unanswered => {
                (free - UNANSWERED_SHARE * self.unanswered_bytes.cast_signed()) / (UNANSWERED_SHARE + 1)
            }
            Standing::Ended => free.min(budget / ENDED_SHARE - self.ended_bytes.cast_signed()),
            Standing::Open | Standing::Answered => free,
        }
    }

    /// Collects the keys of a flow, and checks that each has room for the cost.
    fn check_flow(&mut self, frame: &[u8], cost: i64, standing: Standing) -> Result<(), Refusal> {
        let mut room = self.room_of_standing(standing);
        let mut root = mix(self.seed, (standing == Standing::Unanswered).into());
        let conversation = Conversation::of(frame);
        // A sender can forge any flows inside its tunnel, so the ends of each tunnel are a level above those flows.
        for hosts in tunnel_ends(frame, &conversation) {
            root = mix(root, 2);
            let rooms = hosts.map(split).map(|[network, rest]| {
                let of_network = self.room_of(mix(root, network), room, MULTIPLE);
                self.room_of(mix(mix(root, network), rest), of_network, MULTIPLE)
            });
            room = rooms[0].min(rooms[1]);
        }
        if room < cost {
            return Err(Refusal { host: None });
        }
        let (hosts, ports, multiple) = (
            conversation.ip_addresses(),
            conversation.ports(),
            standing.multiple(),
        );
        let addresses = hosts.map_or([[0; 2]; 2], |hosts| hosts.map(split));
        let refusal = |end: usize| Refusal {
            host: hosts.map(|hosts| hosts[end]),
        };
        let mut of_pair = room;
        for (own, other) in [(0, 1), (1, 0)] {
            let peer = mix(addresses[other][0], 3) ^ addresses[other][1];
            let network = mix(root, addresses[own][0]);
            let host = mix(network, addresses[own][1]);
            let service = mix(host, 1 << 32 | u64::from(ports[own]));
            let of_network = self.room_of(network, room, MULTIPLE);
            let of_host = self.room_of(host, of_network, MULTIPLE);
            let of_service = self.room_of(service, of_host, multiple);
            let of_peer_port = self.room_of(mix(host, 2 << 32 | u64::from(ports[other])), of_host, multiple);
            if of_service.min(of_peer_port) < cost {
                return Err(refusal(own));
            }
            let of_peer = self.room_of(mix(host, peer), of_host, multiple);
            of_pair = of_pair
                .min(self.room_of(mix(service, peer), of_service, multiple))
                .min(self.room_of(
                    mix(mix(host, peer), ports[0].min(ports[1]).into()),
                    of_peer,
                    multiple,
                ));
        }
        // The end with the higher port is mostly the client, which has fewer other flows.
        let client = usize::from(ports[1] > ports[0]);
        if of_pair < cost {
            Err(refusal(client))
        } else {
            Ok(())
        }
    }

    /// The bytes that a key may still take, if the level above may take `above`. Each byte also takes from that level.
    fn room_of(&mut self, key: u64, above: i64, multiple: i64) -> i64 {
        // The two ends of a flow may share their network.
        if !self.keys.contains(&key) {
            self.keys.push(key);
        }
        let [one, other] = places(key).map(|place| self.counters[place]);
        above.min(above - (above + one.min(other).cast_signed()) / (multiple + 1))
    }
}

/// The hosts of each tunnel around the innermost packet of a frame, from the outside in.
#[must_use]
pub fn tunnel_ends(frame: &[u8], conversation: &Conversation<'_>) -> Vec<[IpAddr; 2]> {
    if !conversation.is_tunneled {
        return Vec::new();
    }
    let mut ends = Vec::from_iter(Packets::of(frame).filter_map(|packet| packet.addresses()));
    ends.pop();
    ends
}
