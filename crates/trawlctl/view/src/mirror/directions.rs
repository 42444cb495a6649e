//! Finds a mirror that copies only one direction.
//!
//! Many flows have no answer at all, such as syslog, scans and retransmissions to a dead host. So a TCP connection counts
//! only when its visible side proves that the other side has sent packets.

use std::collections::BTreeSet;
use std::fmt;

use ahash::HashMap;
use trawl_filter::Tcp;

use crate::flow::{Endpoint, FlowKey};

/// Later connections are not examined.
const MAX_CONNECTIONS: usize = 32_768;
/// The start and the end of a capture leave a few connections with one side.
const MIN_PERCENT: usize = 10;
const MIN_SEGMENTS: u8 = 3;
/// A number that advances further belongs to another connection, or to a scanner.
const MAX_ADVANCE: u32 = 1 << 22;
/// No sender gets this far without acknowledgments.
const MAX_UNACKNOWLEDGED: u32 = 128 << 10;
const SYN: u8 = 0x02;
const RST: u8 = 0x04;
const ACK: u8 = 0x10;

/// The connections of a file, regardless of their VLANs: some mirrors tag only one direction.
#[derive(Debug, Default)]
pub struct Directions(HashMap<FlowKey, Connection>);

#[derive(Debug)]
struct Connection {
    first_sender: Endpoint,
    first: Option<Tcp>,
    segments: u8,
    implies_peer: bool,
    has_peer: bool,
}

pub struct OneWay {
    pub connections: usize,
    /// All connections in which both sides have sent packets.
    answered: usize,
}

impl Directions {
    /// Adds a TCP packet. `tcp` is absent when its header cannot be read.
    pub fn add(&mut self, key: FlowKey, sender: Endpoint, tcp: Option<Tcp>) {
        if self.0.len() == MAX_CONNECTIONS && !self.0.contains_key(&key) {
            return;
        }
        let connection = self.0.entry(key).or_insert(Connection {
            first_sender: sender,
            first: tcp,
            segments: 0,
            implies_peer: false,
            has_peer: false,
        });
        connection.has_peer |= sender != connection.first_sender;
        connection.segments = connection.segments.saturating_add(1);
        connection.implies_peer |= connection
            .first
            .zip(tcp)
            .is_some_and(|(first, later)| implies_peer(first, later));
    }

    pub fn fault(&self) -> Option<OneWay> {
        let is_one_way = |c: &&Connection| !c.has_peer && c.implies_peer && c.segments >= MIN_SEGMENTS;
        let connections = self.0.values().filter(is_one_way).count();
        let answered = connections + self.0.values().filter(|c| c.has_peer).count();
        (connections > 0 && 100 * connections >= MIN_PERCENT * answered).then_some(OneWay {
            connections,
            answered,
        })
    }
}

/// Whether a host must have received a packet between two of its segments.
fn implies_peer(first: Tcp, later: Tcp) -> bool {
    let sent = later.sequence.wrapping_sub(first.sequence);
    let received = later.acknowledgment.wrapping_sub(first.acknowledgment);
    if later.flags & (SYN | RST | ACK) != ACK || sent > MAX_ADVANCE {
        return false;
    }
    match first.flags & SYN {
        0 => (1..MAX_ADVANCE).contains(&received) || (received == 0 && sent > MAX_UNACKNOWLEDGED),
        _ => sent > 0,
    }
}

/// Whether a filter treats both directions alike. In doubt it does not.
pub fn is_symmetric(filter: &str) -> bool {
    let filter = filter.replace("src or dst", "").replace("src and dst", "");
    let words: Vec<_> = filter
        .split([' ', '(', ')'])
        .filter(|word| !word.is_empty())
        .collect();
    let values = |side: &str| -> BTreeSet<_> {
        let tests = words.split(|word| matches!(*word, "and" | "or"));
        tests
            .filter_map(|test| Some(&test[test.iter().position(|word| *word == side)? + 1..]))
            .collect()
    };
    let tests_single_packets = filter.contains(['[', '<', '>', '=', '!'])
        || words
            .iter()
            .any(|word| matches!(*word, "less" | "greater" | "vlan" | "mpls"));
    let sources = values("src");
    !tests_single_packets && sources == values("dst") && (sources.is_empty() || !words.contains(&"not"))
}

impl fmt::Display for OneWay {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "one direction is missing from {} of {} TCP connections",
            self.connections, self.answered
        )
    }
}
