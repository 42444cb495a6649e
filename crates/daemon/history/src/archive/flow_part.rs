//! A part of a flow, and its form in a block. Any change of these types needs a new format version.

use std::collections::BTreeSet;
use std::io;
use std::net::IpAddr;
use std::ops::Range;

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use trawl_control::{CaptureMode, FlowIdentity, Omission, OmissionCause};

use super::Claim;
use crate::pages::Pages;
use crate::{Packet, RecordHeader};

/// The expiry that marks an entry with the claims on the part before it.
const CLAIMS: u64 = 0;
/// A block is indexed by the times of its events. The index names the days of packets that are further from their event.
pub(super) const EVENT_REACH_NS: u64 = 20 * 60 * crate::SECOND_NS;
const DAY_NS: u64 = 86_400 * crate::SECOND_NS;

/// Frames, one behind the other.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Records(Vec<u8>);

impl Records {
    /// Appends a frame without its queue.
    pub fn push(&mut self, packet: &Packet<'_>) {
        let header = RecordHeader {
            stamp_ns: packet.stamp_ns,
            wire_length: packet.wire_length,
            length: packet.bytes.len(),
            padding: 0,
            unfinished_checksum: false,
            marks_bulk: false,
        };
        self.0.extend_from_slice(&header.to_bytes());
        self.0.extend_from_slice(packet.bytes);
    }

    /// Ends at the first incomplete record.
    pub fn packets(&self) -> impl Iterator<Item = Packet<'_>> {
        let mut rest = &self.0[..];
        std::iter::from_fn(move || {
            let header = RecordHeader::from_bytes(*rest.first_chunk()?);
            let record = rest.split_off(..RecordHeader::BYTES + header.length)?;
            Some(Packet {
                stamp_ns: header.stamp_ns,
                wire_length: header.wire_length,
                queue: None,
                bytes: &record[RecordHeader::BYTES..],
            })
        })
    }

    /// The packets in the order of their stamps.
    #[must_use]
    pub fn sorted(&self) -> Vec<Packet<'_>> {
        let mut packets = Vec::from_iter(self.packets());
        packets.sort_by_key(|packet| packet.stamp_ns);
        packets
    }

    #[must_use]
    pub fn bytes(&self) -> usize {
        self.0.len()
    }
}

impl From<&[Packet<'_>]> for Records {
    fn from(packets: &[Packet<'_>]) -> Self {
        let bytes = packets
            .iter()
            .map(|packet| RecordHeader::BYTES + packet.bytes.len());
        let mut records = Self(Vec::with_capacity(bytes.sum()));
        packets.iter().for_each(|packet| records.push(packet));
        records
    }
}

/// What the parts of one flow have in common, whichever rule archived them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FlowKey([u8; 16]);

impl FlowKey {
    const IDENTITY_BYTES: usize = 12;
    const CONNECTIONLESS: &[u8; 4] = b"\0dgm";

    /// A flow that does not state its start is told from others by the time of its first event.
    #[must_use]
    pub fn new(flow: &FlowIdentity, event_ns: u64) -> Self {
        let mut ends = [0, 1].map(|side| (flow.addresses[side], flow.ports.map(|ports| ports[side])));
        ends.sort();
        let identity = (
            ends,
            flow.protocol,
            &flow.vlans,
            flow.start_ns.unwrap_or(event_ns),
        );
        Self(digest(&postcard::to_allocvec(&identity).unwrap_or_default()))
    }

    /// The key of the context of a host, or of that between two.
    #[must_use]
    pub fn of_hosts(host: IpAddr, peer: Option<IpAddr>) -> Self {
        Self(digest(
            &postcard::to_allocvec(&("context", host, peer)).unwrap_or_default(),
        ))
    }

    /// Marks the key of a flow that is no TCP connection. The frames of a tunnel do not show which of their flows is meant.
    #[must_use]
    pub fn connectionless(mut self) -> Self {
        self.0[Self::IDENTITY_BYTES..].copy_from_slice(Self::CONNECTIONLESS);
        self
    }

    /// False for every key of 0.3.0, which archived only the innermost flow of a frame.
    #[must_use]
    pub fn is_connectionless(self) -> bool {
        self.0.ends_with(Self::CONNECTIONLESS)
    }

    /// Marks the key of a part that has the frame of an alert's log.
    #[must_use]
    pub fn logged(mut self) -> Self {
        self.0[Self::IDENTITY_BYTES..].copy_from_slice(b"\0log");
        self
    }

    pub(super) fn is_same_flow(self, other: Self) -> bool {
        self.0[..Self::IDENTITY_BYTES] == other.0[..Self::IDENTITY_BYTES]
    }

    pub(super) fn index_key(self) -> u64 {
        u128::from_le_bytes(self.0) as u64
    }
}

pub(super) fn digest<const N: usize>(bytes: &[u8]) -> [u8; N] {
    let hash = Sha256::digest(bytes);
    std::array::from_fn(|at| hash[at])
}

pub(super) fn event_key(fingerprint: &str) -> u64 {
    u64::from_le_bytes(digest(fingerprint.as_bytes()))
}

/// The index keys of the days that a period touches.
pub(super) fn day_keys(period: &Range<u64>) -> impl Iterator<Item = u64> + use<> {
    (period.start / DAY_NS..period.end.div_ceil(DAY_NS))
        .map(|day| (day + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15))
}

/// An event, and how its flow was received.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredEvent {
    pub fingerprint: String,
    pub time_ns: u64,
    /// Whether it may have been raised after the end of its flow.
    pub is_late: bool,
    pub description: String,
    /// Where the first part of its flow begins.
    pub flow_from_ns: u64,
    pub interface: String,
    pub mode: CaptureMode,
    /// False when the history did not have the packets at the event.
    pub has_packets: bool,
}

/// A period in which a part lacks packets, or may.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Gap {
    pub cause: OmissionCause,
    pub period: Range<u64>,
    /// The interface that received nothing.
    pub interface: Option<String>,
    /// What is known to be left out, with its length on the wire.
    pub packets: u64,
    pub bytes: u64,
}

impl Gap {
    #[must_use]
    pub fn new(cause: OmissionCause, period: Range<u64>) -> Self {
        Self {
            cause,
            period,
            interface: None,
            packets: 0,
            bytes: 0,
        }
    }
}

impl From<Omission> for Gap {
    fn from(outage: Omission) -> Self {
        Self {
            interface: outage.interface,
            ..Self::new(outage.cause, outage.from_ns..outage.until_ns)
        }
    }
}

/// All received packets of a flow in one period, except those in its gaps.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FlowPart {
    pub flow: FlowKey,
    pub period: Range<u64>,
    pub gaps: Vec<Gap>,
    /// The frames of any flow that were lost in the period. `None`: not measured.
    pub lost_ring: Option<u64>,
    pub lost_nic: Option<u64>,
    /// Whether the flow was closed, or no longer followed, at the end of the period. Only its frames prove a close.
    pub has_ended: bool,
    pub events: Vec<StoredEvent>,
    /// The time of the newest event for which it is kept. That event may be in another part.
    pub event_ns: u64,
    #[serde(skip)]
    pub records: Records,
    /// All rules of its flow, the most severe first. Empty for a flow of one rule.
    #[serde(skip)]
    pub claims: Vec<Claim>,
    /// Present if the claims also hold for the earlier parts of the flow, whose events begin at this time.
    #[serde(skip)]
    pub claimed_from_ns: Option<u64>,
    /// Set before storing a part whose source the key did not authenticate. The key then does not vouch for its block.
    #[serde(skip)]
    pub has_unauthenticated_source: bool,
}

impl FlowPart {
    /// Damage costs whole blocks, so a part and a block end at about this size.
    pub const FULL_BYTES: usize = 256 << 10;

    /// About the memory that it takes.
    pub(super) fn bytes(&self) -> usize {
        let events = self
            .events
            .iter()
            .map(|event| size_of_val(event) + event.fingerprint.len() + event.description.len());
        size_of::<Self>() + self.records.bytes() + events.sum::<usize>()
    }

    pub(super) fn index_keys(&self) -> impl Iterator<Item = u64> {
        let stamps = self.records.packets().map(|packet| packet.stamp_ns);
        let distant = stamps.filter(|ns| ns.abs_diff(self.event_ns) >= EVENT_REACH_NS);
        let days = BTreeSet::from_iter(distant.flat_map(|ns| day_keys(&(ns..ns.saturating_add(1)))));
        self.events
            .iter()
            .map(|event| event_key(&event.fingerprint))
            .chain([self.flow.index_key()])
            .chain(days)
    }

    /// Appends it to a block, with the second of the retention clock at which it expires.
    pub(super) fn encode(&self, expires_at: u64, block: &mut Pages) -> io::Result<()> {
        let mut add_entry = |expires_at: u64, part: &Self, bytes: &[u8]| {
            block.extend(&postcard::to_allocvec(&(expires_at, part, bytes.len()))?);
            block.extend(bytes);
            postcard::Result::Ok(())
        };
        add_entry(expires_at, self, &self.records.0).map_err(io::Error::other)?;
        if self.claims.is_empty() {
            return Ok(());
        }
        postcard::to_allocvec(&(&self.claims, self.claimed_from_ns))
            .and_then(|claims| add_entry(CLAIMS, &Self::default(), &claims))
            .map_err(io::Error::other)
    }

    /// The parts of a block that have not expired at this second. `None` when the block is invalid.
    #[must_use]
    pub fn decode(block: &[u8], now: u64) -> Option<Vec<Self>> {
        let entries = Self::decode_all(block)?.into_iter();
        Some(
            entries
                .filter_map(|(expires_at, part)| (now < expires_at).then_some(part))
                .collect(),
        )
    }

    /// All parts of a block, each with the second at which it expires.
    pub(super) fn decode_all(mut block: &[u8]) -> Option<Vec<(u64, Self)>> {
        let mut entries: Vec<(u64, Self)> = Vec::new();
        while !block.is_empty() {
            let ((expires_at, mut part, length), rest) =
                postcard::take_from_bytes::<(u64, Self, usize)>(block).ok()?;
            let (bytes, rest) = rest.split_at_checked(length)?;
            if expires_at == CLAIMS {
                let (_, claimed) = entries.last_mut()?;
                (claimed.claims, claimed.claimed_from_ns) = postcard::from_bytes(bytes).ok()?;
            } else {
                part.records = Records(bytes.into());
                entries.push((expires_at, part));
            }
            block = rest;
        }
        Some(entries)
    }
}
