//! Judges each frame for many filters at once, and remembers the verdicts in the entry of its flow. Frames with unusual
//! headers, and filters that depend on more than the headers of a flow, are judged each time.

mod cached_verdicts;
mod frame_shape;
mod relevant_bytes;

use std::collections::BTreeSet;

pub use cached_verdicts::CachedVerdicts;
use cached_verdicts::Combinations;
use frame_shape::FrameShape;
use relevant_bytes::RelevantBytes;

use crate::addresses::AddressSet;
use crate::selection::is_fragment;
use crate::view::FrameStart;
use crate::{Filter, Program, decode};

/// The verdicts of a flow are found in the time that about so many filters take to judge a frame.
const LOOKUP_COST: usize = 3;

/// Filters that are applied to the same frames.
#[derive(Debug)]
pub struct FilterSet {
    filters: Vec<Filter>,
    /// How frames of each shape are judged, from the first one on.
    plans: [Option<Plan>; FrameShape::COUNT],
    combinations: Combinations,
    /// Verdicts that are not in the cache, one bit for each filter.
    verdicts: Vec<u64>,
    /// All filters look at the frame inside ERSPAN and TZSP, and at its carrier only for `carrier_addresses`.
    skips_erspan: bool,
    /// A filter looks into tunnels, whose flows the key of the cache does not tell apart.
    opens_tunnels: bool,
    /// The values of all programs, sorted.
    tunnel_ports: Vec<u16>,
    carrier_addresses: AddressSet,
}

/// Eight bytes of a frame, of which a mask selects those for the key.
#[derive(Clone, Copy, Debug, Default)]
struct KeyWord {
    at: usize,
    mask: u64,
}

/// What is cached for frames of one shape.
#[derive(Debug, Default)]
struct Plan {
    min_length: usize,
    key: Vec<KeyWord>,
    cached: Vec<usize>,
    /// Filters that depend on more than the key.
    judged: Vec<usize>,
}

impl FilterSet {
    /// A set of filters, which are numbered from 0 in this order.
    #[must_use]
    pub fn new(filters: Vec<Filter>) -> Self {
        let verdict_words = filters.len().div_ceil(64);
        let programs = || filters.iter().filter_map(Filter::program);
        let ports: BTreeSet<_> = programs().filter_map(|program| program.tunnel_port).collect();
        let addresses = programs().flat_map(|program| program.carrier_addresses.ranges());
        Self {
            plans: [const { None }; FrameShape::COUNT],
            combinations: Combinations::new(verdict_words),
            verdicts: vec![0; verdict_words],
            skips_erspan: programs().all(|program| program.skipped_layers().erspan),
            opens_tunnels: filters.iter().any(Filter::opens_tunnels),
            tunnel_ports: Vec::from_iter(ports),
            carrier_addresses: AddressSet::new(addresses),
            filters,
        }
    }

    /// Whether a frame is a fragment that the [`Selection`](crate::Selection) of each filter must judge instead.
    #[must_use]
    #[inline]
    pub fn needs_selection(&self, frame: &[u8]) -> bool {
        is_fragment(frame, self.opens_tunnels, &self.tunnel_ports)
    }

    /// Whether it has so many filters that cached verdicts save time.
    #[must_use]
    #[inline]
    pub fn uses_cache(&self) -> bool {
        self.filters.len() > LOOKUP_COST
    }

    /// The filters that keep a frame: for each of them the result is that of [`Filter::matches`]. `cached` should belong
    /// to the frame's flow, but any other is only slower.
    #[inline]
    pub fn matches(
        &mut self,
        frame: &[u8],
        wire_length: u32,
        cached: Option<&mut CachedVerdicts>,
    ) -> Matches<'_> {
        if let [filter] = self.filters.as_slice() {
            return Matches {
                word: filter.matches(frame, wire_length).into(),
                index: 0,
                words: &[],
            };
        }
        let words = match cached.and_then(|cached| Some((self.cacheable_frame(frame)?, cached))) {
            Some(((frame, shape), cached)) => self.look_up(frame, shape, wire_length, cached),
            None => {
                for (word, filters) in self.verdicts.iter_mut().zip(self.filters.chunks(64)) {
                    *word = filters.iter().rev().fold(0, |verdicts, filter| {
                        verdicts << 1 | u64::from(filter.matches(frame, wire_length))
                    });
                }
                &self.verdicts
            }
        };
        Matches {
            word: words.first().copied().unwrap_or(0),
            index: 0,
            words,
        }
    }

    /// The frame, or the mirrored one, when verdicts on it can be cached.
    #[inline]
    fn cacheable_frame<'f>(&mut self, frame: &'f [u8]) -> Option<(&'f [u8], FrameShape)> {
        let (frame, shape) = match FrameShape::of(frame) {
            Some(shape) if !shape.is_tzsp(frame) => (frame, shape),
            _ if self.skips_erspan => {
                let mirrored = decode::mirrored_frame(frame)
                    .filter(|_| !self.carrier_addresses.has_outer_address(frame))?;
                (mirrored, FrameShape::of(mirrored)?)
            }
            _ => return None,
        };
        if self.opens_tunnels
            && FrameStart::of(frame)
                .is_some_and(|start| decode::may_carry_packet(frame, &start, &self.tunnel_ports))
        {
            return None;
        }
        let plan = self.plans[shape.index()].get_or_insert_with(|| Plan::new(&self.filters, shape));
        (plan.cached.len() > LOOKUP_COST && frame.len() >= plan.min_length).then_some((frame, shape))
    }

    /// Finds the verdicts of the flow, or judges its first frame.
    #[inline]
    fn look_up(
        &mut self,
        frame: &[u8],
        shape: FrameShape,
        wire_length: u32,
        cached: &mut CachedVerdicts,
    ) -> &[u64] {
        let Some(plan) = &self.plans[shape.index()] else {
            return &[];
        };
        let hash = self
            .combinations
            .hash(plan.read_key(frame).chain([shape.index() as u64]));
        let judge = |verdicts: &mut [u64], filters: &[usize]| {
            for i in filters {
                assign(verdicts, *i, self.filters[*i].matches_itself(frame, wire_length));
            }
        };
        match self.combinations.find(*cached, hash) {
            Some(number) if plan.judged.is_empty() => return self.combinations.get(number),
            Some(number) => self.verdicts.copy_from_slice(self.combinations.get(number)),
            None => {
                self.verdicts.fill(0);
                judge(&mut self.verdicts, &plan.cached);
                *cached = self.combinations.entry(hash, &self.verdicts);
            }
        }
        judge(&mut self.verdicts, &plan.judged);
        &self.verdicts
    }
}

impl Plan {
    fn new(filters: &[Filter], shape: FrameShape) -> Self {
        let mut plan = Self::default();
        let mut bytes = 0;
        for (i, filter) in filters.iter().enumerate() {
            match filter.relevant_bytes(shape) {
                Some(relevant) => {
                    bytes |= relevant.bytes;
                    plan.min_length = plan.min_length.max(relevant.min_length);
                    plan.cached.push(i);
                }
                None => plan.judged.push(i),
            }
        }
        plan.min_length = plan.min_length.max(8);
        while bytes != 0 {
            let at = (bytes.trailing_zeros() as usize).min(plan.min_length - 8);
            let taken = (bytes >> at) as u8;
            let mask = std::array::from_fn(|bit| if taken >> bit & 1 == 1 { 0xff } else { 0 });
            plan.key.push(KeyWord {
                at,
                mask: u64::from_ne_bytes(mask),
            });
            bytes &= !(0xff << at);
        }
        plan
    }

    #[inline]
    fn read_key(&self, frame: &[u8]) -> impl Iterator<Item = u64> {
        self.key.iter().map(|KeyWord { at, mask }| {
            let bytes = frame.get(*at..).and_then(|rest| rest.first_chunk());
            bytes.map_or(0, |bytes| u64::from_ne_bytes(*bytes)) & mask
        })
    }
}

impl Filter {
    pub(crate) fn program(&self) -> Option<&Program> {
        match self {
            Self::Everything => None,
            Self::Program(program) => Some(program),
        }
    }

    /// Whether it may keep a frame that has the tags, the addresses, the protocol and the ports of this one, and is no
    /// fragment. `false` is certain.
    #[must_use]
    pub fn may_match_flow_of(&self, frame: &[u8], wire_length: u32) -> bool {
        let (Some(program), Some(shape), Some(start)) =
            (self.program(), FrameShape::of(frame), FrameStart::of(frame))
        else {
            return true;
        };
        self.matches(frame, wire_length)
            || decode::may_carry_packet(frame, &start, program.tunnel_port.as_slice())
            || self.relevant_bytes(shape).is_none_or(|relevant| {
                (0..127).any(|at| relevant.bytes >> at & 1 == 1 && !shape.identifies_flow(at))
            })
    }

    /// Whether a frame is kept that is not seen as a carrier.
    #[inline]
    fn matches_itself(&self, frame: &[u8], wire_length: u32) -> bool {
        self.program()
            .is_none_or(|program| program.matches_itself(frame, wire_length))
    }

    /// `None` when a flow has different verdicts.
    fn relevant_bytes(&self, shape: FrameShape) -> Option<RelevantBytes> {
        let Some(program) = self.program() else {
            return Some(RelevantBytes::default());
        };
        let skipped = program.skipped_layers();
        let found = RelevantBytes::of(program.code(), shape, skipped.tags)?;
        let is_stable = (0..127).all(|at| found.bytes >> at & 1 == 0 || shape.is_stable(at));
        is_stable.then_some(found)
    }
}

#[inline]
fn assign(words: &mut [u64], i: usize, verdict: bool) {
    if let Some(word) = words.get_mut(i / 64) {
        *word = *word & !(1 << (i % 64)) | u64::from(verdict) << (i % 64);
    }
}

/// Numbers of the filters that keep a frame, in ascending order.
#[derive(Clone, Debug)]
pub struct Matches<'a> {
    words: &'a [u64],
    /// What is left of the word at `index`.
    word: u64,
    index: usize,
}

impl Iterator for Matches<'_> {
    type Item = usize;

    #[inline]
    fn next(&mut self) -> Option<usize> {
        while self.word == 0 {
            self.index += 1;
            self.word = *self.words.get(self.index)?;
        }
        let bit = self.word.trailing_zeros() as usize;
        self.word &= self.word - 1;
        Some(64 * self.index + bit)
    }
}

#[cfg(test)]
mod tests;
