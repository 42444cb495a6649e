//! The flows of a receive queue, in a table of a bounded size. Each frame is decoded and looked up once, for the flow history,
//! the feeds, the filters of captures and the history on disk.
//!
//! The table doubles whenever a flow would displace another, up to its limit. Few flows thus stay in few pages, whose
//! addresses the CPU has cached. In doubt a frame counts as the start of its flow: a flow that has lost its place
//! begins anew.

mod entry;
mod handshake;
mod stream;
#[cfg(test)]
mod tests;

use std::hash::{BuildHasher, RandomState};
use std::mem::take;
use std::net::IpAddr;
use std::sync::OnceLock;

use crate::decode::Packets;
use crate::{CachedVerdicts, Conversation, ConversationHash, Flow, Segment};
use entry::{Entry, tick};
use handshake::Content;
use stream::Stream;

const WAYS: usize = 4;
const MIN_SETS: usize = 128;
/// Memory is taken for so many sets at a time. The page faults of a whole table would let the receive ring overflow.
const STEP_SETS: usize = 512;
/// Fixed, so that a flow keeps its analyzer thread when the daemon restarts.
const ROUTE_SEED: [u64; 2] = [0x9e37_79b9_7f4a_7c15, 0xbf58_476d_1ce4_e5b9];
/// Secret, so that a sender cannot choose addresses that collide.
static SEED: OnceLock<[u64; 2]> = OnceLock::new();
/// A probe of a scan is shorter, so its answer also lies before this offset.
const PROBE_BYTES: u32 = 128;
const FIN: u8 = 0x01;
const SYN: u8 = 0x02;
const RST: u8 = 0x04;
const ACK: u8 = 0x10;

/// What the users of a table ask of it. Each part costs time, and all but the first cost memory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TrackingOptions {
    /// [`FlowMark::route`].
    pub routes: bool,
    /// [`FlowMark::payload_offset`], [`FlowMark::is_encrypted_bulk`] and [`FlowMark::is_beyond_allowance`].
    pub streams: bool,
    /// [`FlowTable::verdicts`].
    pub verdicts: bool,
}

/// What the table needs of a frame.
#[derive(Clone, Copy, Debug, Default)]
pub struct FlowPacket {
    /// Identifies the flow within this process.
    pub hash: u64,
    /// Whether it also belongs to the flow of a tunnel.
    pub is_tunneled: bool,
    tick: u32,
    wire_length: u32,
    route: u32,
    segment: Option<Segment>,
    content: Content,
    direction: u8,
    has_own_flow: bool,
    is_fragment: bool,
    is_plain: bool,
}

/// Whether a frame is the start of its flow, or part of a slow one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Allowance {
    Within,
    /// The first frame beyond the allowance that its flow has in this second of the clock.
    FirstBeyond,
    Beyond,
}

/// What the table knows of a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TrackedFrame {
    /// The bytes on the wire that precede it in its flow, in both directions. 0 for frames without IP, and for later
    /// fragments, whose flow is not known.
    pub offset: u32,
    pub allowance: Allowance,
    /// How many frames ago the queue had one with all of its [index keys](crate::IndexKey). That frame has a smaller
    /// `offset`, and is no encrypted bulk. `u16::MAX` when no such frame is known.
    pub keys_age: u16,
    pub slot: Slot,
    pub mark: FlowMark,
}

/// The place of one direction of a flow in the table.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Slot(u32);

/// What travels with a frame to the feeds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FlowMark {
    /// A hash of its conversation that is the same for all queues and processes.
    pub route: u32,
    /// An analyzer needs the frame if it is to inspect more than so many bytes of the flow's payload. A retransmission and
    /// an acknowledgment have the offset of the data that they concern. Frames that open or close a connection have 0.
    pub payload_offset: u32,
    /// That offset lies behind the handshake of TLS, QUIC or SSH.
    pub is_encrypted_bulk: bool,
    /// The offset of its own payload, whatever it acknowledges, opens or closes.
    pub own_offset: u32,
    /// What lies at `own_offset`.
    pub encryption: Encryption,
    /// Its flow has used up its [`Allowance`], and the frame neither opens nor closes a connection. Needs
    /// [`TrackingOptions::streams`].
    pub is_beyond_allowance: bool,
    /// It must not be cut, because the other fragments of its datagram are not.
    pub is_fragment: bool,
}

/// Where a frame lies in TLS, QUIC or SSH.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Encryption {
    /// Its direction began with no such handshake, or it is text.
    #[default]
    Absent,
    BeforeBulk,
    /// It is no bulk, but the flow's next payload is.
    ReachesBulk,
    Bulk,
}

impl FlowMark {
    /// The mark of a frame that no table has seen, which is never cut.
    #[must_use]
    #[inline]
    pub fn of(frame: &[u8]) -> Self {
        let conversation = Conversation::of(frame);
        Self {
            route: route(&conversation),
            is_fragment: conversation.is_fragment,
            ..Self::default()
        }
    }
}

#[inline]
fn route(conversation: &Conversation<'_>) -> u32 {
    (conversation.hash(ROUTE_SEED).value >> 32) as u32
}

/// The entries among which a flow can be.
#[derive(Clone, Copy, Debug, Default)]
#[repr(align(128))]
struct FlowSet([Entry; WAYS]);

/// The verdicts on both directions of the flows in a set.
#[derive(Clone, Copy, Debug, Default)]
#[repr(align(64))]
struct VerdictSet([CachedVerdicts; 2 * WAYS]);

/// The flows of one receive queue.
#[derive(Debug)]
pub struct FlowTable {
    seed: [u64; 2],
    options: TrackingOptions,
    sets: Vec<FlowSet>,
    /// The sets that flows are spread over. The others are ready for the table to double.
    used_sets: usize,
    max_sets: usize,
    /// The optional parts of the entries, at the same places. They are empty until they are needed.
    streams: Vec<[Stream; WAYS]>,
    verdicts: Vec<VerdictSet>,
}

impl FlowTable {
    /// A table whose entries take up to so much memory, 32 bytes for each flow. Streams add 40 bytes, and verdicts 16.
    #[must_use]
    pub fn new(bytes: usize) -> Self {
        let max_sets = (bytes / size_of::<FlowSet>()).max(MIN_SETS);
        let used_sets = max_sets >> (max_sets / MIN_SETS).ilog2();
        Self {
            seed: seed(),
            options: TrackingOptions::default(),
            sets: vec![FlowSet::default(); used_sets],
            used_sets,
            max_sets,
            streams: Vec::new(),
            verdicts: Vec::new(),
        }
    }

    /// Sets what the next frames are looked up for, and takes some of the memory that the table needs next. Call it for
    /// each batch of frames.
    #[inline]
    pub fn prepare(&mut self, options: TrackingOptions) {
        self.options = options;
        let (wanted, most) = (self.max_sets.min(2 * self.used_sets), self.max_sets);
        extend(&mut self.sets, wanted, most);
        if options.streams {
            extend(&mut self.streams, wanted, most);
        } else {
            self.streams.clear();
        }
        if options.verdicts {
            extend(&mut self.verdicts, self.used_sets, most);
        }
    }

    /// Reads the headers of a frame.
    #[must_use]
    #[inline(always)]
    pub fn decode(&self, frame: &[u8], wire_length: u32, stamp_ns: u64) -> FlowPacket {
        let conversation = Conversation::of(frame);
        let ConversationHash { value, direction } = conversation.hash(self.seed);
        // A first fragment counts for its own flow, so that a mark of bulk names the flow that lacks the datagram.
        let portless = (!conversation.has_ports())
            .then(|| innermost_protocol(frame))
            .flatten();
        let inspected = conversation.segment.filter(|_| self.options.streams);
        FlowPacket {
            hash: value.wrapping_add(kind_hash(&conversation, portless, self.seed)),
            is_tunneled: conversation.is_tunneled,
            tick: tick(stamp_ns),
            wire_length,
            route: if self.options.routes {
                route(&conversation)
            } else {
                0
            },
            segment: conversation.segment,
            content: inspected.map_or(Content::Other, |segment| {
                Content::of(segment.payload(frame), segment.tcp.is_some())
            }),
            direction: direction as u8,
            has_own_flow: conversation.has_ports() || (portless.is_some() && !conversation.is_fragment),
            is_fragment: conversation.is_fragment,
            is_plain: conversation.is_plain,
        }
    }

    /// Passes the address and the size of the memory that a flow has in the table to `each`, which can prefetch it.
    #[inline]
    pub fn visit_memory(&self, hash: u64, each: impl Fn(*const u8, usize)) {
        let index = self.index(hash);
        each(
            self.sets.as_ptr().wrapping_add(index).cast(),
            size_of::<FlowSet>(),
        );
        if let Some(streams) = self.streams.get(index) {
            each(streams.as_ptr().cast(), size_of_val(streams));
        }
        if let Some(verdicts) = self.verdicts.get(index).filter(|_| self.options.verdicts) {
            each(verdicts.0.as_ptr().cast(), size_of_val(verdicts));
        }
    }

    #[inline]
    fn index(&self, hash: u64) -> usize {
        ((u128::from(hash) * self.used_sets as u128) >> 64) as usize
    }

    /// Counts a frame for its flow. `number` is its number among the frames of the queue.
    #[inline(always)]
    pub fn track(&mut self, packet: &FlowPacket, number: u64) -> TrackedFrame {
        let index = self.index(packet.hash);
        let FlowSet(set) = &self.sets[index];
        // Without a branch for each way, since the way of the next flow cannot be predicted.
        let found = (0..WAYS).fold(0u8, |bits, way| {
            bits | u8::from(set[way].hash == packet.hash) << way
        });
        let place = match found {
            0 => self.make_room(packet),
            _ => index * WAYS + found.trailing_zeros() as usize,
        };
        let entry = &mut self.sets[place / WAYS].0[place % WAYS];
        let counted = entry.add(packet);
        let mut mark = FlowMark {
            route: packet.route,
            is_fragment: packet.is_fragment,
            ..FlowMark::default()
        };
        if let Some(stream) = self.streams.as_flattened_mut().get_mut(place) {
            stream.add(packet, &counted, &mut mark);
            mark.is_beyond_allowance = counted.allowance != Allowance::Within
                && !counted.lacks_own_allowance
                && (mark.payload_offset > 0 || packet.segment.is_none());
        }
        let keys_age = entry.renew_keys(number, mark.is_encrypted_bulk);
        TrackedFrame {
            offset: if packet.has_own_flow { counted.offset } else { 0 },
            allowance: counted.allowance,
            keys_age: if packet.is_plain && counted.offset > 0 {
                keys_age
            } else {
                u16::MAX
            },
            slot: Slot(2 * place as u32 + u32::from(packet.direction)),
            mark,
        }
    }

    /// Returns the place of a new flow. It replaces the entry that is worth least, so a flood of single packets replaces
    /// only its own kind.
    #[inline(never)]
    fn make_room(&mut self, packet: &FlowPacket) -> usize {
        loop {
            let index = self.index(packet.hash);
            let worths = self.sets[index].0.iter().map(|entry| entry.worth(packet.tick));
            let (worth, way) = worths.zip(0..WAYS).min().unwrap_or_default();
            if worth == 0 || !self.can_grow() {
                return index * WAYS + way;
            }
            self.grow();
        }
    }

    fn can_grow(&self) -> bool {
        let wanted = 2 * self.used_sets;
        self.sets.len() >= wanted && (!self.options.streams || self.streams.len() >= wanted)
    }

    /// Divides each set in two, the last one first. An entry keeps its way.
    #[cold]
    fn grow(&mut self) {
        self.used_sets *= 2;
        for old in (0..self.used_sets / 2).rev() {
            let (FlowSet(entries), streams) = (take(&mut self.sets[old]), self.streams.get(old).copied());
            for (way, entry) in entries
                .into_iter()
                .enumerate()
                .filter(|(_, entry)| entry.hash != 0)
            {
                let new = self.index(entry.hash);
                self.sets[new].0[way] = entry;
                if let Some(streams) = &streams {
                    self.streams[new][way] = streams[way];
                }
            }
        }
    }

    /// Where a [`FilterSet`](crate::FilterSet) remembers its verdicts on a frame's flow, if they were asked for. The first
    /// frames get none: in a scan no further frame follows, and a miss takes a fifth longer than no lookup.
    #[inline]
    pub fn verdicts(&mut self, frame: &TrackedFrame) -> Option<&mut CachedVerdicts> {
        let Slot(slot) = frame.slot;
        let set = self
            .verdicts
            .get_mut(slot as usize / (2 * WAYS))
            .filter(|_| self.options.verdicts && frame.offset >= PROBE_BYTES)?;
        Some(&mut set.0[slot as usize % (2 * WAYS)])
    }

    /// Whether an analyzer may still raise an alert on a flow.
    #[must_use]
    pub fn is_open(&self, hash: u64, now_ns: u64) -> bool {
        let mut entries = self.sets[self.index(hash)].0.iter();
        entries.any(|entry| entry.hash == hash && entry.is_open(tick(now_ns)))
    }
}

/// Makes an array one step longer, up to the wanted length. It reserves the addresses for the most that it will have, so
/// that it never moves.
#[inline]
fn extend<T: Clone + Default>(sets: &mut Vec<T>, wanted: usize, most: usize) {
    if sets.len() < wanted {
        sets.reserve_exact(most - sets.len());
        sets.resize(wanted.min(sets.len() + STEP_SETS), T::default());
    }
}

/// Tells apart what the hash of a conversation does not: 10.0.0.1 from ::10.0.0.1, and the protocols without ports.
#[inline]
fn kind_hash(conversation: &Conversation<'_>, portless: Option<u8>, seed: [u64; 2]) -> u64 {
    seed[0].wrapping_mul((conversation.address_length() as u64) << 8 | u64::from(portless.unwrap_or(0)))
}

/// The [`FlowPacket::hash`] of the frames of a flow, apart from later fragments. The order of its endpoints does not matter.
#[must_use]
pub fn flow_hash(Flow { protocol, endpoints }: &Flow) -> u64 {
    let addresses = endpoints.map(|end| match end.address {
        IpAddr::V4(address) => (address.to_ipv6_mapped().octets(), 12),
        IpAddr::V6(address) => (address.octets(), 0),
    });
    let mut conversation =
        Conversation::between(addresses.each_ref().map(|(octets, first)| &octets[*first..]));
    if let [Some(first), Some(second)] = endpoints.map(|end| end.port) {
        (conversation.protocol, conversation.ports) = (*protocol, [first, second]);
    }
    let portless = (!conversation.has_ports()).then_some(*protocol);
    conversation
        .hash(seed())
        .value
        .wrapping_add(kind_hash(&conversation, portless, seed()))
}

fn seed() -> [u64; 2] {
    *SEED.get_or_init(secret_seed)
}

/// Gives up the secret seed of this process, so that the same flows displace each other in each run of a simulation.
/// Has no effect once a flow was hashed.
pub fn use_fixed_seed() {
    SEED.get_or_init(|| ROUTE_SEED);
}

pub(crate) fn secret_seed() -> [u64; 2] {
    let random = RandomState::new();
    [0, 1].map(|n: u8| random.hash_one(n))
}

/// `None` for a later fragment.
fn innermost_protocol(frame: &[u8]) -> Option<u8> {
    Some(
        Packets::of(frame)
            .innermost_ip()?
            .layers
            .transport(frame)?
            .protocol,
    )
}
