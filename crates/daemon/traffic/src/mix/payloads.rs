//! What transfers carry. Handshakes, text and ciphertext are made once, so that a frame costs only copies.

use super::quic::{self, ConnectionId};
use super::{Random, tls};
use crate::conversation::Side::{self, Client, Server};

const SITES: usize = 100;
const POOL_BYTES: usize = 1 << 16;
/// The shortest record or packet with ciphertext.
const MIN_BYTES: usize = 32;

#[derive(Debug)]
pub(super) struct Payloads {
    random: Random,
    text: Vec<u8>,
    noise: Vec<u8>,
    sites: Vec<Site>,
}

/// A server name, and the first payloads of client and server in QUIC.
#[derive(Debug)]
pub(super) struct Site {
    pub name: String,
    pub quic: [Vec<u8>; 2],
    ids: [ConnectionId; 2],
}

impl Site {
    fn new(number: usize, random: &mut Random) -> Self {
        let name = format!("w{number:02}.example.com");
        let ids = [random.next(), random.next()].map(u64::to_be_bytes);
        let over_quic = tls::hellos(&name, random);
        Self {
            quic: [Client, Server].map(|side| quic::initial(side, ids, &over_quic[side as usize])),
            name,
            ids,
        }
    }
}

impl Payloads {
    pub fn new(mut random: Random) -> Self {
        let noise = random.bytes(POOL_BYTES);
        let letter = |byte: &u8| b"etaoin shrdlu cm"[usize::from(byte % 16)];
        Self {
            text: noise.iter().map(letter).collect(),
            sites: (0..SITES).map(|number| Site::new(number, &mut random)).collect(),
            noise,
            random,
        }
    }

    pub fn site(&self, transfer: u32) -> &Site {
        &self.sites[transfer as usize % SITES]
    }

    pub fn text(&mut self, length: usize) -> &[u8] {
        excerpt(&self.text, length, &mut self.random)
    }

    pub fn ciphertext(&mut self, length: usize) -> &[u8] {
        excerpt(&self.noise, length, &mut self.random)
    }

    /// A record of application data with so many bytes in all.
    pub fn tls_record(&mut self, length: usize) -> Vec<u8> {
        let length = length.max(MIN_BYTES) - tls::RECORD_HEADER_BYTES;
        tls::application_data(self.ciphertext(length))
    }

    /// A packet with a short header and so many bytes in all.
    pub fn quic_packet(&mut self, transfer: u32, from: Side, length: usize) -> Vec<u8> {
        let destination = self.site(transfer).ids[1 - from as usize];
        let mut packet = excerpt(&self.noise, length.max(MIN_BYTES), &mut self.random).to_vec();
        packet[0] = 0x40 | packet[0] & 0x1f;
        packet[1..=destination.len()].copy_from_slice(&destination);
        packet
    }
}

fn excerpt<'a>(pool: &'a [u8], length: usize, random: &mut Random) -> &'a [u8] {
    &pool[random.below((pool.len() - length) as u64) as usize..][..length]
}
