//! The frames of real connections, as the hosts have sent them and as the tap gets them.

use std::collections::HashMap;
use std::net::IpAddr;

use etherparse::{NetSlice, SlicedPacket, TcpSlice, TransportSlice};
use trawl_fixtures::encapsulations::encapsulated;

use super::cases::{Case, Checksums};
use crate::run_conversations;

/// Offsets in the TCP header.
const FLAGS: usize = 13;
const CHECKSUM: usize = 16;
const RST: u8 = 0x04;

pub struct Frame {
    pub bytes: Vec<u8>,
    /// The index of its case.
    pub case: usize,
    /// The place of its TCP connection among those of its case.
    pub place: usize,
    is_request: bool,
    /// Whether it has the first data that its client sends in the connection.
    is_first_data: bool,
    /// Whether it is the client's first segment after its SYN.
    ends_handshake: bool,
}

/// The latest TCP connection of a client.
#[derive(Default)]
struct Progress {
    count: usize,
    initial_sequence: Option<u32>,
    is_open: bool,
    has_data: bool,
}

fn addresses(frame: &[u8]) -> [IpAddr; 2] {
    match SlicedPacket::from_ethernet(frame).unwrap().net {
        Some(NetSlice::Ipv4(ip)) => {
            [ip.header().source_addr(), ip.header().destination_addr()].map(IpAddr::V4)
        }
        Some(NetSlice::Ipv6(ip)) => {
            [ip.header().source_addr(), ip.header().destination_addr()].map(IpAddr::V6)
        }
        other => panic!("the recording has a frame without IP: {other:?}"),
    }
}

fn segment(frame: &[u8]) -> Option<TcpSlice<'_>> {
    match SlicedPacket::from_ethernet(frame).unwrap().transport {
        Some(TransportSlice::Tcp(segment)) => Some(segment),
        _ => None,
    }
}

/// Lets the clients make their connections.
pub fn record(cases: &[Case]) -> Vec<Frame> {
    let indexes: HashMap<_, _> = cases.iter().map(|case| case.client).zip(0_usize..).collect();
    let mut progress = Vec::from_iter(cases.iter().map(|_| Progress::default()));
    let mut frames = Vec::new();
    run_conversations("--plan", &serde_json::to_vec(cases).unwrap(), |bytes| {
        let [source, destination] = addresses(bytes);
        let is_request = indexes.contains_key(&source);
        let case = indexes[if is_request { &source } else { &destination }];
        let (latest, mut is_first_data, mut ends_handshake) = (&mut progress[case], false, false);
        match segment(bytes).filter(|_| is_request) {
            Some(syn) if syn.syn() && latest.initial_sequence != Some(syn.sequence_number()) => {
                *latest = Progress {
                    count: latest.count + 1,
                    initial_sequence: Some(syn.sequence_number()),
                    ..Progress::default()
                };
            }
            Some(segment) if segment.ack() => {
                ends_handshake = !latest.is_open && segment.payload().is_empty();
                is_first_data = !latest.has_data && !segment.payload().is_empty();
                latest.is_open = true;
                latest.has_data |= is_first_data;
            }
            _ => {}
        }
        frames.push(Frame {
            bytes: bytes.to_vec(),
            case,
            place: latest.count.saturating_sub(1),
            is_request,
            is_first_data,
            ends_handshake,
        });
    });
    frames
}

impl Frame {
    /// Whether it has SYN, FIN or RST, which the kernel's shunt lets pass.
    pub fn opens_or_closes(&self) -> bool {
        segment(&self.bytes).is_some_and(|segment| segment.syn() || segment.fin() || segment.rst())
    }

    /// The frames that the link of its case makes of it.
    pub fn on_link(&self, cases: &[Case]) -> Vec<Vec<u8>> {
        let case = &cases[self.case];
        let frames = self.with_checksums(case.checksums).into_iter();
        Vec::from_iter(frames.map(|frame| encapsulated(&frame, &case.nesting, self.is_request)))
    }

    fn with_checksums(&self, checksums: Checksums) -> Vec<Vec<u8>> {
        let real = self.bytes.clone();
        let Some(segment) = segment(&self.bytes).filter(|_| self.is_request) else {
            return vec![real];
        };
        // A veth pads no frame, so the segment ends with it.
        let (mut changed, start) = (real.clone(), real.len() - segment.slice().len());
        match checksums {
            Checksums::Offloaded => {
                let sum = pseudo_header_sum(addresses(&real), segment.slice().len());
                changed[start + CHECKSUM..][..2].copy_from_slice(&sum.to_be_bytes());
                vec![changed]
            }
            Checksums::WrongSegment if self.is_first_data => {
                changed[start + segment.header_len()..].fill(b'x');
                vec![changed, real]
            }
            Checksums::WrongReset if self.ends_handshake => {
                changed[start + FLAGS] |= RST;
                vec![real, changed]
            }
            _ => vec![real],
        }
    }
}

/// What Linux leaves in the checksum of a TCP segment for the NIC to complete.
fn pseudo_header_sum(addresses: [IpAddr; 2], length: usize) -> u16 {
    let sum_of = |address: IpAddr| match address {
        IpAddr::V4(address) => u128::from(address.to_bits()) % 0xffff,
        IpAddr::V6(address) => address.to_bits() % 0xffff,
    };
    let sum = sum_of(addresses[0]) + sum_of(addresses[1]) + 6 + length as u128;
    ((sum - 1) % 0xffff + 1) as u16
}
