//! Finds the frames of many flows in one pass over the rings on disk.

mod collector;

use std::net::IpAddr;
use std::ops::Range;
use std::time::Instant;

use trawl_filter::{Flow, timeouts};
use trawl_history::archive::Records;
use trawl_proof::{Decoder, FlowKind, Frame, Periods};

use super::STAMP_DELAY_NS;
use crate::past::{Limits, Past, Recorded, Stores};
use crate::ring::flow_history::whole_second;
use collector::FlowCollector;

/// A client repeats an unanswered SYN for up to this long.
const SYN_RETRIES_NS: u64 = 130_000_000_000;
/// The most flows of a pass that are looked for in the whole ring.
const MAX_EARLIER_FLOWS: usize = 16;

/// A flow whose past is wanted.
#[derive(Clone, Debug)]
pub(crate) struct FlowQuery {
    pub flow: Flow,
    /// Where the flow seems to begin.
    pub start_ns: u64,
    /// Whether earlier frames may belong to the flow, because nothing has shown its opening.
    pub may_begin_earlier: bool,
    /// Until when the starts of flows are wanted, and all frames. Memory has the later ones.
    pub starts_until_ns: u64,
    pub until_ns: u64,
    pub event_ns: u64,
    /// Whether the archived flows of other events are read too.
    pub reads_archive: bool,
    pub max_bytes: usize,
    pub snaplen: usize,
}

impl FlowQuery {
    fn kind(&self) -> FlowKind {
        FlowKind::of_protocol(self.flow.protocol)
    }

    fn addresses(&self) -> [IpAddr; 2] {
        self.flow.endpoints.map(|end| end.address)
    }

    /// Where the first look begins.
    fn first_look_ns(&self) -> u64 {
        let lead_ns = match self.kind() {
            _ if !self.may_begin_earlier => 0,
            FlowKind::Tcp => SYN_RETRIES_NS,
            FlowKind::Connectionless => timeouts::CONNECTIONLESS.as_nanos() as u64,
        };
        whole_second(self.start_ns.saturating_sub(lead_ns)).start
    }

    /// Whether the frames that were found leave the beginning of the flow open.
    fn needs_earlier(&self, found: &FoundFlow) -> bool {
        let (mut packets, mut decoder) = (found.records.packets(), Decoder::default());
        self.may_begin_earlier
            && match self.kind() {
                FlowKind::Tcp => !packets.any(|packet| {
                    let segment = decoder.add(Frame::whole(packet.stamp_ns, packet.bytes));
                    packet.stamp_ns <= self.start_ns + 2 * STAMP_DELAY_NS
                        && segment.is_some_and(trawl_proof::Segment::is_opening)
                }),
                FlowKind::Connectionless => {
                    packets.any(|packet| packet.stamp_ns + STAMP_DELAY_NS < self.start_ns)
                }
            }
    }
}

/// What the rings have of a flow.
#[derive(Debug, Default)]
pub(crate) struct FoundFlow {
    pub records: Records,
    /// When the flow history lacks frames of the flow.
    pub bulk: Vec<Range<u64>>,
    /// Where the flow's size limit has left out frames.
    pub cuts: Vec<Range<u64>>,
    /// Of the periods in which the flow was looked for. Only the losses of earlier engines count, as this engine has counters.
    pub recorded: Recorded,
}

/// The limits of a pass.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PassLimits {
    pub deadline: Instant,
    /// Whether flows without a beginning are looked for in the whole ring.
    pub looks_further: bool,
}

/// Also returns the bytes that were read to look further. Blocks.
pub(super) fn search(past: &Past, queries: &[FlowQuery], limits: PassLimits) -> (Vec<FoundFlow>, u64) {
    let mut found = Vec::from_iter(queries.iter().map(|_| FoundFlow::default()));
    let mut read_bytes = 0;
    // Live alerts come first, so that the long reads for hits do not take their time.
    for (reads_archive, stores) in [(false, Stores::Rings), (true, Stores::RingsAndArchive)] {
        let is_due = |(query, _): &(&FlowQuery, &mut FoundFlow)| query.reads_archive == reads_archive;
        let first = queries.iter().zip(&mut found).filter(is_due);
        let first = first.map(|(query, found)| (query, query.first_look_ns()..u64::MAX, found));
        read_periods(past, stores, first, limits.deadline);
        let earlier = (queries.iter().zip(&mut found).filter(is_due))
            .filter(|(query, found)| limits.looks_further && query.needs_earlier(found))
            .take(MAX_EARLIER_FLOWS)
            .map(|(query, found)| (query, 0..query.first_look_ns(), found));
        read_bytes += read_periods(past, stores, earlier, limits.deadline);
    }
    (found, read_bytes)
}

fn read_periods<'a>(
    past: &Past,
    stores: Stores,
    wanted: impl Iterator<Item = (&'a FlowQuery, Range<u64>, &'a mut FoundFlow)>,
    deadline: Instant,
) -> u64 {
    let has_bulk = past.history_ring.get().is_some();
    let mut wanted = Vec::from_iter(wanted);
    wanted.retain_mut(|(query, period, _)| {
        period.end = period.end.min(if has_bulk || query.reads_archive {
            query.until_ns
        } else {
            query.starts_until_ns
        });
        period.start < period.end
    });
    let Some(span) = Periods::from_iter(wanted.iter().map(|(_, period, _)| period.clone())).span() else {
        return 0;
    };
    let (opened_ns, mut collector) = (past.memory.opened_ns(), FlowCollector::new(wanted));
    let mut recorded = past.read(span, stores, &mut collector, Limits::until(Some(deadline)));
    recorded.losses.retain(|loss| loss.from_ns < opened_ns);
    collector.finish(&recorded);
    recorded.read_bytes
}
