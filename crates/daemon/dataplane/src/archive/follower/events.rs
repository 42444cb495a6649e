//! Stores the events of a deposit, and decides what their receipts say.

use trawl_control::{ArchiveEvent, ArchiveOutcome, MissCause, Receipt};
use trawl_history::Packet;
use trawl_history::archive::{FlowPart, Gap, StoredEvent};
use trawl_proof::FlowKind;

use super::{Follower, TapState};
use crate::archive::{SAME_STAMP_NS, logged_frame};

const MAX_PART_EVENTS: usize = 32;

impl Follower {
    /// Puts each event into the part that has its packets, or into a further part without a period if that is full.
    pub(super) fn add_events(
        &self,
        events: Vec<(u64, ArchiveEvent)>,
        packets: &[Packet<'_>],
        gaps: &[Gap],
        tap: &TapState,
        parts: &mut Vec<FlowPart>,
    ) -> Vec<Receipt> {
        let (mut receipts, mut overflow, mut logged_parts) = (Vec::new(), Vec::<FlowPart>::new(), Vec::new());
        let without_period = || self.empty_part(self.start_ns..self.start_ns);
        let lacks_opening = self.kind == FlowKind::Tcp && self.connection.has_opening() != Some(true);
        for (event_ns, event) in events {
            let until_event =
                &packets[..packets.partition_point(|packet| packet.stamp_ns <= event_ns + SAME_STAMP_NS)];
            let is_near = until_event
                .last()
                .is_some_and(|last| last.stamp_ns + SAME_STAMP_NS >= event_ns);
            let (logged, miss) = if is_near {
                (None, None)
            } else {
                // An earlier deposit may have the packet. The export decides.
                (
                    logged_frame::part(&event, event_ns, self.snaplen(), without_period()),
                    self.miss(event_ns, event.is_late, gaps, tap),
                )
            };
            let outcome = match miss {
                Some(_) if logged.is_none() => ArchiveOutcome::Missing,
                None if !lacks_opening && self.incomplete_from_ns > event_ns + SAME_STAMP_NS => {
                    ArchiveOutcome::Whole
                }
                _ => ArchiveOutcome::Partial,
            };
            receipts.push(Receipt {
                serial: event.serial,
                outcome,
                miss,
            });
            logged_parts.extend(logged);
            let place = parts
                .partition_point(|part| part.period.start <= event_ns)
                .saturating_sub(1);
            let mut part = &mut parts[place];
            if part.events.len() >= MAX_PART_EVENTS {
                if overflow
                    .last()
                    .is_none_or(|last| last.events.len() >= MAX_PART_EVENTS)
                {
                    overflow.push(without_period());
                }
                part = overflow.last_mut().unwrap_or(part);
            }
            if let Some(claim) = part
                .claims
                .iter_mut()
                .find(|claim| claim.rule == event.terms.rule)
            {
                claim.events += 1;
            }
            part.events.push(StoredEvent {
                fingerprint: event.fingerprint,
                time_ns: event_ns,
                is_late: event.is_late,
                description: event.description,
                flow_from_ns: self.start_ns,
                interface: tap.interface.clone(),
                mode: tap.mode,
                has_packets: outcome != ArchiveOutcome::Missing,
            });
        }
        parts.extend(overflow);
        parts.extend(logged_parts);
        receipts
    }

    /// Why an event lacks its packets, if no packet has its time.
    fn miss(&self, event_ns: u64, is_late: bool, gaps: &[Gap], tap: &TapState) -> Option<MissCause> {
        if self.first_ns > event_ns + SAME_STAMP_NS {
            let lost = tap.losses(&(self.start_ns..event_ns + SAME_STAMP_NS), false);
            let is_recorded = lost.ring.max(lost.nic) <= Some(0)
                && gaps
                    .iter()
                    .all(|gap| gap.period.start > event_ns || (!is_late && gap.period.end <= event_ns));
            return Some(if is_recorded {
                MissCause::NoMatchingPacket
            } else {
                MissCause::NotRecorded
            });
        }
        // An outage is rounded outwards, and the analyzer has seen no packet within the outage either.
        let is_in_gap = gaps
            .iter()
            .any(|gap| gap.interface.is_none() && gap.period.contains(&event_ns));
        (is_in_gap && !is_late).then_some(MissCause::NotRecorded)
    }
}
