//! Fast path: code as a graph of steps, each of which reads one value and looks for it in a list of ranges.
//!
//! An interpreter pays for every instruction, and libpcap needs many to move values between its two registers. So the
//! [`builder`] follows the code once, when it is compiled, and finds the [`value`] that each comparison sees. It does so
//! for each usual EtherType apart, which removes the tests that the EtherType decides. Comparisons of the same value, as
//! in a list of hosts or ports, are then joined in the [`graph`].

mod builder;
mod graph;
mod liveness;
mod ranges;
mod registers;
mod scale;
mod shortcuts;
mod source;
#[cfg(test)]
mod tests;
mod value;

use crate::interpreter::Code;
use crate::view::{ARP, IP4, IP6};
use builder::Builder;
use graph::Graph;
use ranges::Span;
use source::{Frame, Source};

const ACCEPT: u32 = u32::MAX;
const REJECT: u32 = u32::MAX - 1;
/// Shorter frames are left to the interpreter, so that loads before this offset cannot fail and may be removed.
pub(crate) const MIN_FRAME_BYTES: usize = 24;

/// Goes on at `yes` when the masked source is in one of the spans.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Step {
    source: Source,
    mask: u32,
    first: Span,
    more: Box<[Span]>,
    yes: u32,
    no: u32,
}

/// What the caller of [`FastPath::accepts`] does with frames.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Usage {
    pub(crate) cuts_tags: bool,
    /// Later fragments of IPv4 go to other code.
    pub(crate) excludes_later_fragments: bool,
}

/// Code as a graph of steps. An index outside of `steps` ends it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct FastPath {
    steps: Vec<Step>,
    /// For each of [`ENTRIES`].
    entries: [u32; 4],
}

const ENTRIES: [Option<u16>; 4] = [Some(IP4), Some(IP6), Some(ARP[0]), None];

impl FastPath {
    /// `None` when the graph would be too large, or a load may lie on both sides of the tags that are cut out.
    pub(crate) fn of(code: &Code, usage: Usage) -> Option<Self> {
        let mut builder = Builder::new(code, usage);
        let mut entries = [REJECT; 4];
        for (entry, ethertype) in entries.iter_mut().zip(ENTRIES) {
            *entry = builder.build(ethertype)?;
        }
        let nodes = builder.into_nodes();
        let Graph { nodes, entries } = Graph { nodes, entries }.simplified();
        let steps = nodes.into_iter().map(graph::Node::into_step).collect();
        Some(Self { steps, entries })
    }

    /// Runs on a frame as if `cut` bytes were missing before its EtherType, which then is `ethertype`. At least
    /// [`MIN_FRAME_BYTES`] must be left.
    #[inline(always)]
    pub(crate) fn accepts(&self, bytes: &[u8], cut: usize, ethertype: u16, wire_length: u32) -> bool {
        let [ip4, ip6, arp, other] = self.entries;
        let entry = match ethertype {
            IP4 => ip4,
            IP6 => ip6,
            _ if ethertype == ARP[0] => arp,
            _ => other,
        };
        if entry >= REJECT {
            return entry == ACCEPT;
        }
        self.run::<false>(bytes, cut, entry, wire_length)
    }

    /// Begins without `CALCULATES`, where it calls nothing and so has few registers to save, and changes over at the first
    /// step that needs it.
    #[inline(never)]
    fn run<const CALCULATES: bool>(&self, bytes: &[u8], cut: usize, mut at: u32, wire_length: u32) -> bool {
        let frame = Frame {
            bytes,
            cut,
            wire_length,
        };
        while let Some(step) = self.steps.get(at as usize) {
            let read = match &step.source {
                Source::Nested(_) if !CALCULATES => return self.run::<true>(bytes, cut, at, wire_length),
                Source::Nested(value) => value.calculate(frame),
                source => source.read(frame),
            };
            let Some(value) = read.map(|read| read & step.mask) else {
                return false;
            };
            let holds = step.first.contains(value) || step.more.iter().any(|span| span.contains(value));
            at = if holds { step.yes } else { step.no };
        }
        at == ACCEPT
    }
}
