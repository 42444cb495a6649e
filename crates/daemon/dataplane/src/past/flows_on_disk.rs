//! Finds the frames of many flows in one pass over each ring on disk.

mod collector;

use std::net::IpAddr;
use std::ops::Range;
use std::time::Instant;

use trawl_filter::{Flow, timeouts};
use trawl_history::archive::Records;
use trawl_history::{DiskRing, Loss, Stage};
use trawl_proof::{Decoder, FlowKind, Frame, Periods};

use super::{PastReader, from_whole_seconds, period_of, stored_periods};
use crate::archive::STAMP_DELAY_NS;
use crate::ring::flow_history::whole_second;
use collector::FlowCollector;

/// A client repeats an unanswered SYN for up to this long.
const SYN_RETRIES_NS: u64 = 130_000_000_000;
/// At most so many flows of a pass are looked for in the whole ring.
const MAX_EARLIER_FLOWS: usize = 16;

/// A flow whose past is wanted.
#[derive(Clone, Debug)]
pub(crate) struct FlowQuery {
    pub flow: Flow,
    /// Where the flow seems to begin.
    pub start_ns: u64,
    /// Whether earlier frames may belong to it, because nothing has shown its opening.
    pub may_begin_earlier: bool,
    /// Until when the starts of flows are wanted, and all frames. Memory has the later ones.
    pub starts_until_ns: u64,
    pub until_ns: u64,
    pub event_ns: u64,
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
        let (mut packets, mut decoder) = (
            found.records.iter().flat_map(Records::packets),
            Decoder::default(),
        );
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
    /// Those of different rings overlap.
    pub records: Vec<Records>,
    /// It has every frame of these periods, except in `cuts`.
    pub whole: Vec<Range<u64>>,
    /// The same, except also in `bulk`.
    pub starts: Vec<Range<u64>>,
    pub bulk: Vec<Range<u64>>,
    /// Where its size limit has left out frames.
    pub cuts: Vec<Range<u64>>,
    /// What earlier engines lost before they received it. This one has its own counters.
    pub losses: Vec<Loss>,
    /// The rings have no encryption before this time.
    pub unauthenticated_until_ns: u64,
}

impl FoundFlow {
    pub fn bytes(&self) -> usize {
        self.records.iter().map(Records::bytes).sum()
    }
}

/// The limits of a pass.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PassLimits {
    pub deadline: Instant,
    /// Whether flows without a beginning are looked for in the whole ring.
    pub looks_further: bool,
}

impl PastReader {
    /// The ring of the flow history, and that of all frames.
    pub(crate) fn rings(&self) -> [Option<&DiskRing>; 2] {
        [&self.flow_ring, &self.history_ring].map(|ring| ring.get().map(AsRef::as_ref))
    }

    /// Also returns the bytes that were read to look further. Blocks.
    pub(crate) fn read_flows(&self, queries: &[FlowQuery], limits: PassLimits) -> (Vec<FoundFlow>, u64) {
        let mut found = Vec::from_iter(queries.iter().map(|_| FoundFlow::default()));
        let first = queries
            .iter()
            .enumerate()
            .map(|(place, query)| (place, query.first_look_ns()..u64::MAX));
        self.read_periods(queries, first.collect(), limits, &mut found);
        let earlier = (0..queries.len())
            .filter(|place| limits.looks_further && queries[*place].needs_earlier(&found[*place]))
            .take(MAX_EARLIER_FLOWS)
            .map(|place| (place, 0..queries[place].first_look_ns()));
        let read_bytes = self.read_periods(queries, earlier.collect(), limits, &mut found);
        (found, read_bytes)
    }

    fn read_periods(
        &self,
        queries: &[FlowQuery],
        wanted: Vec<(usize, Range<u64>)>,
        limits: PassLimits,
        found: &mut [FoundFlow],
    ) -> u64 {
        let (opened_ns, mut read_bytes) = (self.memory.opened_ns(), 0);
        for ring in self.rings().into_iter().flatten() {
            let has_only_starts = ring.settings().flow_starts.is_some();
            let periods = Vec::from_iter(wanted.iter().filter_map(|(place, period)| {
                let query = &queries[*place];
                let until_ns = if has_only_starts {
                    query.starts_until_ns
                } else {
                    query.until_ns
                };
                Some((*place, period.start..period.end.min(until_ns)))
                    .filter(|(_, period)| !period.is_empty())
            }));
            let starts = periods.iter().map(|(_, period)| period.start);
            let Some((from_ns, until_ns)) = starts
                .min()
                .zip(periods.iter().map(|(_, period)| period.end).max())
            else {
                continue;
            };
            let mut collector = FlowCollector::new(
                periods
                    .iter()
                    .map(|(place, period)| (&queries[*place], period.clone())),
            );
            let snapshot = ring.recovered_snapshot();
            let plain_until_ns = snapshot
                .unauthenticated()
                .map(|period| period.end)
                .fold(0, u64::max);
            let scan = snapshot.scan(from_ns..until_ns, &mut collector, limits.deadline);
            if scan.has_met_damage {
                ring.note_damage();
            }
            let stored = match has_only_starts {
                true => from_whole_seconds(stored_periods(&scan)),
                false => Periods::from_iter(stored_periods(&scan)),
            };
            read_bytes += scan.read_bytes;
            for ((place, period), collected) in periods.iter().zip(collector.finish()) {
                let found = &mut found[*place];
                let known = Periods::from_iter(found.starts.iter().cloned());
                let is_own = |loss: &&Loss| {
                    let of_loss = period_of(loss);
                    loss.stage != Stage::Disk
                        && loss.from_ns < opened_ns.min(period.end)
                        && of_loss.end > period.start
                        && (has_only_starts || !known.missing_in(&of_loss).is_empty())
                };
                found.losses.extend(scan.losses.iter().filter(is_own));
                let covered = stored.within(period);
                match has_only_starts {
                    true => found.starts.extend(covered),
                    false => found.whole.extend(covered),
                }
                found.unauthenticated_until_ns = found.unauthenticated_until_ns.max(plain_until_ns);
                found.records.push(collected.records);
                found.bulk.extend(collected.bulk);
                found.cuts.extend(collected.cuts);
            }
        }
        read_bytes
    }
}
