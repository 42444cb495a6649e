//! Turns what a follower has collected into parts for the archive, and decides when the follower ends.

use std::mem::take;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use trawl_control::{ArchiveEvent, ArchiveOutcome, CaptureMode, Receipt};
use trawl_history::archive::{Deposit, FlowPart, Gap, StoredEvent, TapKey};
use trawl_history::{Packet, RingAndNic};

use super::Follower;
use crate::archive::{SAME_STAMP_NS, gaps, tcp};
use crate::capture::loss_samples::LossSamples;
use crate::capture::statistics::MeasuredLosses;

/// How long a silent flow is followed: a connection that both sides have closed, an open one, and any other flow.
const CLOSED_TIMEOUT: Duration = Duration::from_secs(10);
const ESTABLISHED_TIMEOUT: Duration = Duration::from_secs(660);
const TIMEOUT: Duration = Duration::from_secs(60);
/// Each deposit can cost two pages of the disk. So frames wait for a quarter of the time since the last event, up to this.
const MAX_DELAY: Duration = Duration::from_secs(60);
const MAX_PART_EVENTS: usize = 32;
/// A flow's first SYN may follow its event by so much, if it was sent again or the clocks differ.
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
    /// When live frames were dropped on their way to the archiver.
    pub drops: Vec<Gap>,
    /// All queues have sent their frames from before this time.
    pub reached_ns: u64,
}

impl TapState {
    fn losses(&self, period: &Range<u64>) -> RingAndNic<Option<u64>> {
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
            ring: self.samples.iter().map(|queue| between(queue).ring).sum(),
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
        let timeout = match self.connection {
            connection if connection.is_finished() => CLOSED_TIMEOUT,
            connection if connection.is_established && !connection.is_closed() => ESTABLISHED_TIMEOUT,
            _ => TIMEOUT,
        };
        let (is_silent, age) = (now - self.last_frame_at >= timeout, now - self.last_event.at);
        if is_silent || age.as_secs() >= self.terms.retention_seconds.into() {
            self.end_at(tap.reached_ns);
        }
        let is_last = self.end_ns <= tap.reached_ns;
        let has_timed_out = is_last && is_silent && !self.connection.is_closed();
        let has_waited = self.records.bytes() >= FlowPart::FULL_BYTES
            || now - self.deposited_at >= (age / 4).min(MAX_DELAY);
        if !self.events.is_empty() || has_timed_out || (!self.is_idle() && (has_waited || is_last || hurries))
        {
            self.deposited_at = now;
            deposits.push(self.deposit(tap, has_timed_out));
        }
        self.end_ns > tap.reached_ns
    }

    /// The last deposit, when the tap closes.
    pub fn close(mut self, tap: &TapState) -> Option<Deposit> {
        self.end_ns = self.end_ns.min(tap.reached_ns);
        (!self.is_idle() && self.past.is_none()).then(|| self.deposit(tap, false))
    }

    fn deposit(&mut self, tap: &TapState, has_timed_out: bool) -> Deposit {
        let records = take(&mut self.records);
        let packets = records.sorted();
        let count_before = |ns: u64| packets.partition_point(|packet| packet.stamp_ns < ns);
        let is_replaced = self.track(&packets[..count_before(tap.reached_ns.min(self.end_ns))]);
        let period = self.from_ns..tap.reached_ns.min(self.end_ns).max(self.from_ns);
        let (packets, later) = packets.split_at(count_before(period.end));
        gaps::join(&mut self.gaps, 0);
        let gaps = gaps::of_part(self.gaps.iter().chain(&tap.outages).chain(&tap.drops), &period);
        (self.records, self.gaps, self.from_ns) = (
            later.into(),
            gaps::within(&self.gaps, &(period.end..u64::MAX)),
            period.end,
        );

        let mut parts = self.divide(packets, &period, &gaps);
        let concerned = period.start.saturating_sub(take(&mut self.loss_lead_ns))..period.end;
        let (lost, last) = (tap.losses(&concerned), parts.len() - 1);
        (parts[0].lost_ring, parts[0].lost_nic) = (lost.ring, lost.nic);
        parts[last].has_ended = has_timed_out
            || is_replaced
            || (self.connection.is_closed() && later.is_empty() && self.gaps.is_empty());
        let losses_from_ns = (lost.ring > Some(0) || lost.nic > Some(0)).then_some(period.start);
        let holes = tcp::next_holes(&mut self.progress, packets).unwrap_or_default();
        let gaps_from_ns = gaps
            .iter()
            .map(|gap| &gap.period)
            .chain(&holes)
            .map(|period| period.start)
            .chain(losses_from_ns);
        self.incomplete_from_ns = gaps_from_ns.fold(self.incomplete_from_ns, u64::min);

        let is_last = self.end_ns <= tap.reached_ns;
        let (due, waiting) = take(&mut self.events)
            .into_iter()
            .partition(|(ns, _)| is_last || ns + SAME_STAMP_NS < period.end);
        self.events = waiting;
        let receipt = |(event_ns, event): &(u64, ArchiveEvent)| Receipt {
            serial: event.serial,
            outcome: self.outcome(*event_ns, event.is_late, packets, &gaps),
            miss: None,
        };
        let receipts = Vec::from_iter(due.iter().map(receipt));
        self.add_events(due, &receipts, tap, &mut parts);
        Deposit {
            tap: tap.key,
            terms: self.terms,
            parts,
            receipts,
            has_failed: Arc::clone(&self.has_failed),
        }
    }

    /// Follows the state of the connection. Ends the flow, and returns true, when another one takes its ports.
    fn track(&mut self, packets: &[Packet<'_>]) -> bool {
        for packet in packets {
            self.first_ns = self.first_ns.min(packet.stamp_ns);
            let tolerance_ns = match packet.stamp_ns > self.first_ns {
                true => SAME_STAMP_NS,
                false => LATE_OPENING_NS,
            };
            if self.connection.add(packet) && packet.stamp_ns > self.last_event.wall_ns + tolerance_ns {
                self.end_at(packet.stamp_ns);
                return true;
            }
        }
        false
    }

    fn empty_part(&self, period: Range<u64>) -> FlowPart {
        FlowPart {
            flow: self.key,
            period,
            lost_ring: Some(0),
            lost_nic: Some(0),
            event_ns: self.last_event.wall_ns,
            ..FlowPart::default()
        }
    }

    /// Divides a period into one or more parts, each between two different stamps.
    fn divide(&self, packets: &[Packet<'_>], period: &Range<u64>, gaps: &[Gap]) -> Vec<FlowPart> {
        let part = |packets: &[Packet<'_>], period: Range<u64>| FlowPart {
            gaps: gaps::of_part(gaps, &period),
            records: packets.into(),
            ..self.empty_part(period)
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

    /// Puts each event into the part that has its packets, or into a further part without a period if that is full.
    fn add_events(
        &self,
        events: Vec<(u64, ArchiveEvent)>,
        receipts: &[Receipt],
        tap: &TapState,
        parts: &mut Vec<FlowPart>,
    ) {
        let mut overflow = Vec::new();
        for ((event_ns, event), receipt) in events.into_iter().zip(receipts) {
            let place = parts
                .partition_point(|part| part.period.start <= event_ns)
                .saturating_sub(1);
            let own = &mut parts[place].events;
            let list = if own.len() < MAX_PART_EVENTS {
                own
            } else {
                &mut overflow
            };
            list.push(StoredEvent {
                fingerprint: event.fingerprint,
                time_ns: event_ns,
                is_late: event.is_late,
                description: event.description,
                flow_from_ns: self.start_ns,
                interface: tap.interface.clone(),
                mode: tap.mode,
                has_packets: receipt.outcome != ArchiveOutcome::Missing,
            });
        }
        let further = overflow.chunks(MAX_PART_EVENTS);
        parts.extend(further.map(|events| FlowPart {
            events: events.into(),
            ..self.empty_part(self.start_ns..self.start_ns)
        }));
    }

    fn outcome(&self, event_ns: u64, is_late: bool, packets: &[Packet<'_>], gaps: &[Gap]) -> ArchiveOutcome {
        let until_event =
            &packets[..packets.partition_point(|packet| packet.stamp_ns <= event_ns + SAME_STAMP_NS)];
        let is_near = until_event
            .last()
            .is_some_and(|last| last.stamp_ns + SAME_STAMP_NS >= event_ns);
        // An outage is rounded outwards, and the analyzer has seen no packet within it either.
        let is_in_gap = gaps
            .iter()
            .any(|gap| gap.interface.is_none() && gap.period.contains(&event_ns));
        if self.first_ns > event_ns + SAME_STAMP_NS || (is_in_gap && !is_near && !is_late) {
            ArchiveOutcome::Missing
        } else if self.incomplete_from_ns <= event_ns {
            ArchiveOutcome::Partial
        } else {
            ArchiveOutcome::Whole
        }
    }
}
