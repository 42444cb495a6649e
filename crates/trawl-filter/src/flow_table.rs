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
use std::mem::replace;

use crate::decode::Packets;
use crate::{CachedVerdicts, Conversation, ConversationHash, Segment};
use entry::{Entry, tick};
use handshake::Content;
use stream::Stream;

const WAYS: usize = 4;
const MIN_SETS: usize = 128;
/// Fixed, so that a flow keeps its analyzer thread when the daemon restarts.
const ROUTE_SEED: [u64; 2] = [0x9e37_79b9_7f4a_7c15, 0xbf58_476d_1ce4_e5b9];
const FIN: u8 = 0x01;
const SYN: u8 = 0x02;
const RST: u8 = 0x04;
const ACK: u8 = 0x10;

/// What the users of a table ask of it. Each part costs time, and all but the first cost memory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Needs {
    /// [`FlowMark::route`].
    pub routes: bool,
    /// [`FlowMark::payload_offset`] and [`FlowMark::is_encrypted_bulk`].
    pub streams: bool,
    /// [`FlowTable::verdicts`].
    pub verdicts: bool,
}

/// What the table needs of a frame.
#[derive(Clone, Copy, Debug, Default)]
pub struct FlowPacket {
    /// Identifies the flow within its table.
    pub hash: u64,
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
pub struct Tracked {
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
    /// It must not be cut, because the other fragments of its datagram are not.
    pub is_fragment: bool,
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
    /// Secret, so that a sender cannot choose addresses that collide.
    seed: [u64; 2],
    needs: Needs,
    sets: Vec<FlowSet>,
    max_sets: usize,
    /// The optional parts of the entries, at the same places. They are empty until they are needed.
    streams: Vec<[Stream; WAYS]>,
    verdicts: Vec<VerdictSet>,
    advise: fn(*const u8, usize),
}

impl FlowTable {
    /// A table whose entries take up to so much memory, 32 bytes for each flow. Streams add 40 bytes, and verdicts 16.
    #[must_use]
    pub fn new(bytes: usize) -> Self {
        let max_sets = (bytes / size_of::<FlowSet>()).max(MIN_SETS);
        Self {
            seed: secret_seed(),
            needs: Needs::default(),
            sets: vec![FlowSet::default(); max_sets >> (max_sets / MIN_SETS).ilog2()],
            max_sets,
            streams: Vec::new(),
            verdicts: Vec::new(),
            advise: |_, _| {},
        }
    }

    /// Passes the address and the size of new memory to `advise` before it is used, which can ask for huge pages.
    #[must_use]
    pub fn with_advice(self, advise: fn(*const u8, usize)) -> Self {
        Self { advise, ..self }
    }

    #[cold]
    fn allocate<T: Clone + Default>(&self, length: usize) -> Vec<T> {
        let mut items = Vec::<T>::with_capacity(length);
        (self.advise)(items.as_ptr().cast(), length * size_of::<T>());
        items.resize(length, T::default());
        items
    }

    /// Sets what the next frames are looked up for. Streams are followed from the next frame on.
    #[inline]
    pub fn set_needs(&mut self, needs: Needs) {
        if self.needs.streams != needs.streams {
            self.streams = self.allocate(if needs.streams { self.sets.len() } else { 0 });
        }
        self.needs = needs;
    }

    /// Reads the headers of a frame.
    #[must_use]
    #[inline]
    pub fn decode(&self, frame: &[u8], wire_length: u32, stamp_ns: u64) -> FlowPacket {
        let conversation = Conversation::of(frame);
        let ConversationHash { value, direction } = conversation.hash(self.seed);
        let portless = (!conversation.has_ports() && !conversation.is_fragment)
            .then(|| innermost_protocol(frame))
            .flatten();
        // The hash of a conversation is the same for 10.0.0.1 and ::10.0.0.1, and for all protocols without ports.
        let kind = (conversation.address_length() as u64) << 8 | u64::from(portless.unwrap_or(0));
        let inspected = conversation.segment.filter(|_| self.needs.streams);
        FlowPacket {
            hash: value.wrapping_add(self.seed[0].wrapping_mul(kind)),
            tick: tick(stamp_ns),
            wire_length,
            route: if self.needs.routes {
                route(&conversation)
            } else {
                0
            },
            segment: conversation.segment,
            content: inspected.map_or(Content::Other, |segment| {
                Content::of(segment.payload(frame), segment.tcp.is_some())
            }),
            direction: direction as u8,
            has_own_flow: conversation.has_ports() || portless.is_some(),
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
        if let Some(verdicts) = self.verdicts.get(index).filter(|_| self.needs.verdicts) {
            each(verdicts.0.as_ptr().cast(), size_of_val(verdicts));
        }
    }

    #[inline]
    fn index(&self, hash: u64) -> usize {
        ((u128::from(hash) * self.sets.len() as u128) >> 64) as usize
    }

    /// Counts a frame for its flow. `number` is its number among the frames of the queue.
    #[inline]
    pub fn track(&mut self, packet: &FlowPacket, number: u64) -> Tracked {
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
        }
        let keys_age = entry.renew_keys(number, mark.is_encrypted_bulk);
        Tracked {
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
            if worth == 0 || 2 * self.sets.len() > self.max_sets {
                return index * WAYS + way;
            }
            self.grow();
        }
    }

    /// Divides each set in two. An entry keeps its way.
    #[cold]
    fn grow(&mut self) {
        let (sets, streams) = (
            self.allocate(2 * self.sets.len()),
            self.allocate(2 * self.streams.len()),
        );
        let (sets, streams) = (replace(&mut self.sets, sets), replace(&mut self.streams, streams));
        self.verdicts = Vec::new();
        for (place, entry) in sets
            .iter()
            .flat_map(|set| &set.0)
            .enumerate()
            .filter(|(_, entry)| entry.hash != 0)
        {
            let index = self.index(entry.hash);
            self.sets[index].0[place % WAYS] = *entry;
            if let Some(stream) = streams.as_flattened().get(place) {
                self.streams[index][place % WAYS] = *stream;
            }
        }
    }

    /// Where a [`FilterSet`](crate::FilterSet) remembers its verdicts on a flow.
    #[inline]
    pub fn verdicts(&mut self, Slot(slot): Slot) -> &mut CachedVerdicts {
        if self.verdicts.is_empty() {
            self.verdicts = self.allocate(self.sets.len());
        }
        &mut self.verdicts[slot as usize / (2 * WAYS)].0[slot as usize % (2 * WAYS)]
    }

    /// Whether an analyzer may still raise an alert on a flow.
    #[must_use]
    pub fn is_open(&self, hash: u64, now_ns: u64) -> bool {
        let mut entries = self.sets[self.index(hash)].0.iter();
        entries.any(|entry| entry.hash == hash && entry.is_open(tick(now_ns)))
    }
}

pub(crate) fn secret_seed() -> [u64; 2] {
    let random = RandomState::new();
    [0, 1].map(|n: u8| random.hash_one(n))
}

fn innermost_protocol(frame: &[u8]) -> Option<u8> {
    Packets::of(frame).innermost_ip()?.protocol()
}
