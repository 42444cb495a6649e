//! Traffic that resembles a link: DNS, HTTP, TLS, SSH and QUIC conversations whose sizes have a heavy tail, among many idle
//! connections. Those over TCP begin as the [recorded](crate::recorded) ones do. The same seed gives the same frames.
//!
//! A run of seconds is too short to meet the rare large flows by chance. So each class of sizes has its own transfers, and
//! gets the share of the bytes that it has in the long run.

mod dns;
mod payloads;
mod quic;
mod sizes;
#[cfg(test)]
mod tests;
mod tls;
mod transfer;

use std::collections::VecDeque;

use crate::conversation::{Connection, Packet, ethernet};
use payloads::Payloads;
use sizes::{CLASSES, SizeClass};
use transfer::Transfer;

/// The path of a few HTTP requests, for rules to alert on.
pub const NEEDLE_PATH: &str = "/needle.php";
/// The name in a few DNS queries, for rules to alert on.
pub const NEEDLE_NAME: &str = "bad.example.net";

/// The transfers that each class has at a time.
const TRANSFERS: usize = 8;
/// One in so many transfers of HTTP continues an idle connection.
const REUSE: u64 = 4;

/// An endless sequence of Ethernet frames.
#[derive(Debug)]
pub struct Mix {
    random: Random,
    payloads: Payloads,
    classes: Vec<Class>,
    /// TCP connections whose transfer is over, the oldest first. Plain and encrypted ones are kept apart.
    idle: [VecDeque<Connection>; 2],
    open_connections: usize,
    connections: u32,
    ready: VecDeque<Packet>,
}

#[derive(Debug)]
struct Class {
    sizes: SizeClass,
    transfers: Vec<Transfer>,
    sent_bytes: u64,
}

/// The generator SplitMix64.
#[derive(Debug)]
struct Random(u64);

impl Random {
    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let x = (self.0 ^ self.0 >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let x = (x ^ x >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        x ^ x >> 31
    }

    fn below(&mut self, end: u64) -> u64 {
        self.next() % end
    }

    fn bytes(&mut self, length: usize) -> Vec<u8> {
        (0..length).map(|_| self.next() as u8).collect()
    }

    /// From 0 to 1.
    fn fraction(&mut self) -> f64 {
        (self.next() >> 11) as f64 / (1u64 << 53) as f64
    }
}

impl Mix {
    /// The first [`Self::opening_frames`] open so many connections, and as many stay open from then on.
    #[must_use]
    pub fn new(seed: u64, open_connections: usize) -> Self {
        let mut random = Random(seed);
        let class = |number| Class {
            sizes: SizeClass::new(number),
            transfers: Vec::new(),
            sent_bytes: 0,
        };
        let mut mix = Self {
            payloads: Payloads::new(Random(random.next())),
            random,
            classes: (0..CLASSES).map(class).collect(),
            idle: Default::default(),
            open_connections,
            connections: 0,
            ready: VecDeque::new(),
        };
        for _ in 0..open_connections {
            mix.connections += 1;
            let mut connection = transfer::http_connection(mix.connections, &mut mix.random);
            mix.ready.extend(connection.open());
            mix.idle[0].push_back(connection);
        }
        mix
    }

    /// The frames before the first transfer.
    #[must_use]
    pub fn opening_frames(&self) -> u64 {
        3 * self.open_connections as u64
    }

    /// Makes the next packets of the class that is furthest behind its share.
    fn advance(&mut self) {
        let progress =
            |class: &usize| self.classes[*class].sent_bytes as f64 / self.classes[*class].sizes.mean_bytes;
        let number = (0..CLASSES)
            .min_by(|a, b| progress(a).total_cmp(&progress(b)))
            .unwrap_or(0);
        while self.classes[number].transfers.len() < TRANSFERS {
            let bytes = self.classes[number].sizes.at(self.random.fraction());
            self.connections += 1;
            let reused = (self.random.below(REUSE) == 0).then_some(&mut self.idle[0]);
            let transfer = Transfer::new(self.connections, bytes, reused, &mut self.random);
            self.classes[number].transfers.push(transfer);
        }
        let (class, place) = (
            &mut self.classes[number],
            self.random.below(TRANSFERS as u64) as usize,
        );
        class.sent_bytes += class.transfers[place].advance(&mut self.payloads, &mut self.ready);
        if class.transfers[place].is_done()
            && let Some((is_encrypted, connection)) = class.transfers.swap_remove(place).into_idle()
        {
            let excess = self.idle.iter().map(VecDeque::len).sum::<usize>() >= self.open_connections;
            let idle = &mut self.idle[usize::from(is_encrypted)];
            idle.push_back(connection);
            if excess && let Some(mut oldest) = idle.pop_front() {
                let closing = oldest.close();
                class.sent_bytes += closing.iter().map(transfer::frame_bytes).sum::<u64>();
                self.ready.extend(closing);
            }
        }
    }
}

impl Iterator for Mix {
    type Item = Vec<u8>;

    fn next(&mut self) -> Option<Vec<u8>> {
        while self.ready.is_empty() {
            self.advance();
        }
        self.ready.pop_front().map(|(_, packet)| ethernet(&packet))
    }
}
