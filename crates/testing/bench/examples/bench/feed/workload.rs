//! The traffic and the rules of the comparison.

use trawl_traffic::conversation::{Connection, HEADERS, Packet, Side, ethernet};
use trawl_traffic::frame::{NEEDLE_PORT, Shape, Template};

use super::Case;
use crate::Outcome;

/// Patterns that match no packet, so that every payload is searched.
const PATTERNS: u64 = 2000;
const EXPRESSIONS: u64 = 40;
const FLOWS: u16 = 256;
/// Connections that are open at a time.
const CONNECTIONS: usize = 40;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mix {
    Udp,
    /// HTTP downloads of 100 segments.
    Tcp,
    /// HTTP downloads of which a tenth carry nine tenths of the bytes.
    CutOff,
}

impl Mix {
    pub fn name(self) -> &'static str {
        match self {
            Self::Udp => "udp",
            Self::Tcp => "tcp",
            Self::CutOff => "cut-off",
        }
    }
}

pub fn rules(case: Case) -> String {
    let (protocol, needle) = match case.mix {
        Mix::Udp => (
            "udp",
            format!("alert udp any any -> any {NEEDLE_PORT} (content:\"TRWL\"; sid:1;)\n"),
        ),
        _ => (
            "tcp",
            "alert http any any -> any any (http.uri; content:\"/needle\"; sid:1;)\n".into(),
        ),
    };
    let rule = |sid: u64| {
        let option = match sid {
            ..=PATTERNS => format!("content:\"{:x}\"", sid.wrapping_mul(0x9e37_79b9_7f4a_7c15)),
            _ => format!("pcre:\"/[a-f]{{9}}={sid}/\""),
        };
        format!("alert {protocol} any any -> any any ({option}; sid:{sid};)\n")
    };
    let last = PATTERNS + if case.is_heavy { EXPRESSIONS } else { 0 };
    (2..=last).map(rule).chain([needle]).collect()
}

pub struct Workload {
    mix: Mix,
    datagram: Template,
    payload: Vec<u8>,
    /// Of the next datagram or connection.
    number: u32,
}

impl Workload {
    pub fn new(mix: Mix, bytes: usize) -> Outcome<Self> {
        let shape = Shape {
            flows: FLOWS,
            needle_every: 1000,
            ..Shape::default()
        };
        let random = |at: u64| {
            (at.wrapping_mul(0x9e37_79b9_7f4a_7c15)
                .rotate_left(29)
                .wrapping_mul(at)
                >> 56) as u8
        };
        Ok(Self {
            mix,
            datagram: Template::new(shape, bytes)?,
            payload: (HEADERS..bytes).map(|at| random(at as u64)).collect(),
            number: 0,
        })
    }

    /// At least so many frames, of whole connections.
    pub fn next(&mut self, count: usize) -> Vec<Vec<u8>> {
        let mut frames = Vec::with_capacity(count);
        while frames.len() < count {
            if self.mix == Mix::Udp {
                frames.push(self.datagram.number(self.number.into()).to_vec());
                self.number += 1;
                continue;
            }
            let mut open: Vec<_> = (0..CONNECTIONS).map(|_| self.download().into_iter()).collect();
            while !open.is_empty() {
                open.retain_mut(|packets| {
                    packets
                        .next()
                        .map(|(_, packet)| frames.push(ethernet(&packet)))
                        .is_some()
                });
            }
        }
        frames
    }

    fn download(&mut self) -> Vec<Packet> {
        self.number += 1;
        let segments = match self.mix {
            Mix::CutOff if self.number.is_multiple_of(10) => 810,
            Mix::CutOff => 10,
            _ => 100,
        };
        let path = if self.number.is_multiple_of(5) {
            "needle"
        } else {
            "file"
        };
        let mut connection = Connection::new(self.number);
        let mut packets = connection.open().to_vec();
        let request = format!("GET /{path} HTTP/1.1\r\nHost: example.com\r\n\r\n");
        let response = format!(
            "HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n",
            segments * self.payload.len()
        );
        packets.push(connection.send(Side::Client, request.as_bytes()));
        packets.push(connection.send(Side::Server, response.as_bytes()));
        for segment in 0..segments {
            packets.push(connection.send(Side::Server, &self.payload));
            packets.extend((segment % 2 == 1).then(|| connection.acknowledge(Side::Client)));
        }
        packets.extend(connection.close());
        packets
    }
}
