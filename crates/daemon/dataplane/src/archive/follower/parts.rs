//! Turns what a follower has collected into parts for the archive, and decides when the follower ends.

use std::mem::take;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use trawl_control::validation::TOP_PRIORITY;
use trawl_control::{CaptureMode, OmissionCause};
use trawl_filter::timeouts;
use trawl_history::archive::{Deposit, FlowPart, Gap, TapKey};
use trawl_history::{Packet, RingAndNic, Stage};
use trawl_proof::{ConnectionState, FlowKind};

use super::{Follower, OpenFlow};
use crate::archive::{REORDER_NS, SAME_STAMP_NS, proof_frame, start};
use crate::capture::loss_samples::LossSamples;
use crate::capture::statistics::MeasuredLosses;
use crate::gaps;
use crate::ring::queue::Frame;

/// How long a silent connection is followed while it is open: a little longer than hosts wait with a keep-alive.
pub(super) const OPEN_TIMEOUT: Duration = Duration::from_secs(7500);
/// Each deposit can cost two pages of the disk. So frames wait for up to a quarter of the time since the last event, and at
/// most this long.
const MAX_DELAY: Duration = Duration::from_secs(60);
/// Frames after a reset may refute the end that is stored, so they wait only this long.
const MAX_DELAY_AFTER_END: Duration = Duration::from_secs(1);
/// After a kill, the flow history on disk has a slow flow but not a fast one. So this many bytes of a severe flow wait only
/// for [`MAX_DELAY_AFTER_END`].
const SEVERE_WAITING_BYTES: usize = 8 << 10;
/// A flow's first SYN may follow its event by this time, if the SYN was sent again or the clocks differ.
const LATE_OPENING_NS: u64 = 2_000_000_000;

/// What is known of the tap, whatever the flow.
pub(in crate::archive) struct TapState {
    pub key: TapKey,
    pub interface: String,
    pub mode: CaptureMode,
    pub measured: MeasuredLosses,
    /// For each queue.
    pub samples: Vec<LossSamples>,
    pub outages: Vec<Gap>,
    /// When live frames left the history before they were copied.
    pub drops: Vec<Gap>,
    /// All queues have sent their frames from before this time.
    pub reached_ns: u64,
}

impl TapState {
    /// Shunted frames count only for a flow that `is_shunted`.
    pub(super) fn losses(&self, period: &Range<u64>, is_shunted: bool) -> RingAndNic<Option<u64>> {
        let between = |queue: &LossSamples| queue.between(period.start, period.end);
        // Some drivers count seconds later, and the part does not wait for them.
        let so_far = |queue: &LossSamples| {
            queue
                .now()
                .nic_since(&queue.before(period.start))
                .filter(|lost| *lost > 0)
        };
        let nics = self
            .samples
            .iter()
            .filter(|queue| queue.now().nic_reading.is_some());
        let nic: Option<u64> = nics
            .map(|queue| between(queue).nic.or_else(|| so_far(queue)))
            .sum();
        RingAndNic {
            ring: self
                .samples
                .iter()
                .map(between)
                .map(|lost| {
                    if is_shunted {
                        lost.ring
                    } else {
                        lost.unshunted_ring()
                    }
                })
                .sum(),
            nic: nic.filter(|_| self.measured.nic),
        }
    }
}

impl Follower {
    /// Adds a deposit if one is due, or if `hurries`. Returns whether the flow is still followed.
    pub fn deposit_due(
        &mut self,
        tap: &TapState,
        now: Instant,
        hurries: bool,
        deposits: &mut Vec<Deposit>,
    ) -> bool {
        if self.past.is_some() {
            return true;
        }
        let timeout = match self.connection.state() {
            ConnectionState::Finished => timeouts::CLOSED_CONNECTION,
            _ if self.is_open() && !self.is_full() => OPEN_TIMEOUT,
            _ if self.kind == FlowKind::Tcp => timeouts::CONNECTION,
            _ => timeouts::CONNECTIONLESS,
        };
        // The last part must also state that much silence.
        let recorded = Duration::from_nanos(tap.reached_ns.saturating_sub(self.last_frame.wall_ns));
        let (is_silent, age) = (
            (now - self.last_frame.at).min(recorded) >= timeout,
            now - self.last_event.at,
        );
        if is_silent || age.as_secs() >= self.terms.retention_seconds.into() {
            self.end_at(tap.reached_ns);
        }
        let is_last = self.end_ns <= tap.reached_ns;
        let has_timed_out = is_last && is_silent && !self.has_stated_end;
        if !self.is_idle() {
            self.waiting_since_ns.get_or_insert(tap.reached_ns);
        }
        let is_pressing = self.has_stated_end
            || (self.terms.rule.severity == TOP_PRIORITY && self.records.bytes() >= SEVERE_WAITING_BYTES);
        let has_waited = (is_pressing && now - self.deposited_at >= MAX_DELAY_AFTER_END)
            || self.records.bytes() >= FlowPart::FULL_BYTES
            || self
                .waiting_since_ns
                .is_some_and(|ns| is_at_shared_write(ns..tap.reached_ns, age));
        if !self.events.is_empty() || has_timed_out || (!self.is_idle() && (has_waited || is_last || hurries))
        {
            (self.deposited_at, self.waiting_since_ns) = (now, None);
            deposits.push(self.deposit(tap, has_timed_out));
        }
        self.end_ns > tap.reached_ns
    }

    /// Whether the flow's connection is open. After a restart, no frame may have shown that yet.
    pub(super) fn is_open(&self) -> bool {
        match self.connection.state() {
            ConnectionState::Unestablished => self.resumed == Some(true),
            state => state == ConnectionState::Open,
        }
    }

    /// The last deposit when the tap closes, and what a later daemon needs to go on.
    pub fn close(mut self, tap: &TapState) -> (Option<Deposit>, Option<OpenFlow>) {
        let end_ns = self.end_ns;
        // A flow that goes on also stores its silence, so that its gap is only that of the restart.
        let is_due = self.past.is_none() && (!self.is_idle() || self.open_flow().is_some());
        self.end_ns = end_ns.min(tap.reached_ns);
        let deposit = is_due.then(|| self.deposit(tap, false));
        self.end_ns = end_ns;
        (deposit, self.open_flow())
    }

    /// The only deposit of an event whose flow is not known.
    pub fn deposit_single(
        mut self,
        frame: Option<Frame<'_>>,
        recorded_from_ns: u64,
        tap: &TapState,
    ) -> Deposit {
        let event_ns = self.last_event.wall_ns;
        self.start_ns = frame.map_or(event_ns, |frame| frame.stamp_ns.min(event_ns));
        self.from_ns = self.start_ns;
        self.end_ns = tap.reached_ns.min(event_ns + SAME_STAMP_NS + 1);
        match frame {
            Some(frame) => self.records.push(&frame.packet(self.snaplen())),
            None => self.gaps.push(Gap::new(
                OmissionCause::OnlyFlowStarts,
                event_ns..recorded_from_ns,
            )),
        }
        self.deposit(tap, true)
    }

    fn deposit(&mut self, tap: &TapState, has_timed_out: bool) -> Deposit {
        let records = take(&mut self.records);
        let packets = records.sorted();
        let count_before = |ns: u64| packets.partition_point(|packet| packet.stamp_ns < ns);
        // A fragment that overtakes its first is counted late, and its gap must not fall into a part that is stored.
        let lag_ns = if self.is_full() && self.end_ns > tap.reached_ns {
            REORDER_NS
        } else {
            0
        };
        let reached_ns = tap.reached_ns.saturating_sub(lag_ns);
        let is_replaced = self.track(&packets[..count_before(reached_ns.min(self.end_ns))]);
        let period = self.from_ns..reached_ns.min(self.end_ns).max(self.from_ns);
        let (packets, later) = packets.split_at(count_before(period.end));
        gaps::join(&mut self.gaps, 0);
        let gaps = gaps::of_part(self.gaps.iter().chain(&tap.outages).chain(&tap.drops), &period);
        (self.records, self.gaps, self.from_ns) = (
            later.into(),
            gaps::within(&self.gaps, &(period.end..u64::MAX)),
            period.end,
        );

        let mut parts = divide(&self.empty_part(period.clone()), packets, &gaps);
        if self.connection.has_opening() == Some(true) {
            self.loss_lead_ns = 0;
        }
        self.note_silence(packets, &gaps, tap, &mut parts[0]);
        let concerned = period.start.saturating_sub(take(&mut self.loss_lead_ns))..period.end;
        let is_shunted = gaps.iter().any(|gap| gap.cause == OmissionCause::Shunted);
        let (mut lost, last) = (tap.losses(&concerned, is_shunted), parts.len() - 1);
        for loss in take(&mut self.earlier_losses) {
            let total = if loss.stage == Stage::Nic {
                &mut lost.nic
            } else {
                &mut lost.ring
            };
            if loss.from_ns < concerned.end && loss.until_ns >= concerned.start {
                *total = total
                    .zip(loss.packets)
                    .map(|(total, more)| total.saturating_add(more));
            }
        }
        (parts[0].lost_ring, parts[0].lost_nic) = (lost.ring, lost.nic);
        let is_closed = matches!(
            self.connection.state(),
            ConnectionState::Finished | ConnectionState::Reset
        );
        self.has_stated_end =
            has_timed_out || is_replaced || (is_closed && later.is_empty() && self.gaps.is_empty());
        parts[last].has_ended = self.has_stated_end;
        let losses_from_ns = (lost.ring > Some(0) || lost.nic > Some(0)).then_some(period.start);
        let is_last = self.end_ns <= tap.reached_ns;
        let settled_ns = period.end.saturating_sub(if is_last { 0 } else { REORDER_NS });
        let holes = [
            self.connection.take_holes(settled_ns),
            self.decoder.take_holes(settled_ns),
        ]
        .concat();
        let gaps_from_ns = gaps
            .iter()
            .map(|gap| &gap.period)
            .chain(&holes)
            .map(|period| period.start)
            .chain(losses_from_ns);
        self.incomplete_from_ns = gaps_from_ns.fold(self.incomplete_from_ns, u64::min);

        let (due, waiting) = take(&mut self.events)
            .into_iter()
            .partition(|(ns, _)| is_last || ns + REORDER_NS < settled_ns);
        self.events = waiting;
        let receipts = self.add_events(due, packets, &gaps, tap, &mut parts);
        self.rules.note_deposit(&mut parts[0]);
        self.total_bytes += packets
            .iter()
            .map(|packet| packet.bytes.len() as u64)
            .sum::<u64>();
        Deposit {
            tap: tap.key,
            terms: self.terms,
            parts,
            receipts,
            has_failed: Arc::clone(&self.has_failed),
        }
    }

    /// Stores in the first part of a connectionless flow how far back its silence is known, because later pauses of the flow
    /// can show that the silence was too short. The gap lies before the part's period, and so is no gap of the part.
    fn note_silence(&mut self, packets: &[Packet<'_>], gaps: &[Gap], tap: &TapState, first: &mut FlowPart) {
        let Some(recorded_ns) = self.silent_since_ns.take() else {
            return;
        };
        let outages = tap
            .outages
            .iter()
            .filter(|outage| outage.period.start < self.start_ns);
        let since_ns = outages
            .map(|outage| outage.period.end.min(self.start_ns))
            .fold(recorded_ns, u64::max);
        if self.start_ns - since_ns < start::MAX_SILENCE_NS {
            first
                .gaps
                .push(Gap::new(OmissionCause::OpeningMissing, 0..since_ns));
        }
        if start::silent_from_ns(packets, &gaps::periods(gaps)).is_some_and(|ns| ns < since_ns) {
            self.incomplete_from_ns = 0;
        }
    }

    /// Follows the state of the connection. Ends the flow, and returns true, when another connection takes the ports.
    fn track(&mut self, packets: &[Packet<'_>]) -> bool {
        for packet in packets {
            let segment = self
                .decoder
                .add(proof_frame(packet))
                .filter(|_| self.kind == FlowKind::Tcp);
            self.first_ns = self.first_ns.min(packet.stamp_ns);
            let Some(syn) = segment.and_then(|segment| self.connection.add(segment).begun()) else {
                continue;
            };
            let tolerance_ns = match syn.stamp_ns > self.first_ns {
                true => SAME_STAMP_NS,
                false => LATE_OPENING_NS,
            };
            if syn.stamp_ns > self.last_event.wall_ns + tolerance_ns {
                self.end_at(syn.stamp_ns);
                return true;
            }
        }
        false
    }

    pub(super) fn empty_part(&self, period: Range<u64>) -> FlowPart {
        let mut part = FlowPart {
            flow: self.key,
            period,
            lost_ring: Some(0),
            lost_nic: Some(0),
            event_ns: self.last_event.wall_ns,
            has_unauthenticated_source: self.has_unauthenticated_past,
            ..FlowPart::default()
        };
        self.rules.claim(&mut part);
        part
    }
}

/// Whether frames that have waited for this period are due. Flows of a like age are due at the same times, and so share blocks.
fn is_at_shared_write(waited: Range<u64>, age: Duration) -> bool {
    let mut steps = std::iter::successors(Some(MAX_DELAY), |step| Some(*step / 2)).take(10);
    steps.find(|step| *step <= age / 4).is_none_or(|step| {
        let step_ns = step.as_nanos() as u64;
        waited.start / step_ns != waited.end / step_ns
    })
}

/// Divides an empty part, with these packets and gaps, into one or more parts, each between two different stamps.
pub(in crate::archive) fn divide(empty: &FlowPart, packets: &[Packet<'_>], gaps: &[Gap]) -> Vec<FlowPart> {
    let period = &empty.period;
    let part = |packets: &[Packet<'_>], period: Range<u64>| FlowPart {
        gaps: gaps::of_part(gaps, &period),
        records: packets.into(),
        period,
        ..empty.clone()
    };
    let (mut parts, mut first, mut from_ns, mut bytes) = (Vec::new(), 0, period.start, 0);
    for (at, packet) in packets.iter().enumerate() {
        if bytes >= FlowPart::FULL_BYTES && packet.stamp_ns > packets[at - 1].stamp_ns.max(from_ns) {
            parts.push(part(&packets[first..at], from_ns..packet.stamp_ns));
            (first, from_ns, bytes) = (at, packet.stamp_ns, 0);
        }
        bytes += packet.bytes.len();
    }
    parts.push(part(&packets[first..], from_ns..period.end));
    parts
}
