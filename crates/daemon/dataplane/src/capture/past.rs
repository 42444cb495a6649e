//! Decides which packets from before an event get room in its file.
//!
//! A file is written from its oldest packet on, so a large past would fill it before the trigger packet. The past is
//! therefore read twice. A [`Survey`] measures it, and yields a [`Plan`] that keeps the newest packets, the event's flow
//! first. A [`PastFilter`] applies that plan while the file is written.

#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use trawl_control::{Omission, OmissionCause};
use trawl_filter::{Filter, Selection, decode};
use trawl_history::Keys;

use crate::ring::queue::Frame;

/// A survey measures in steps of this fraction of its budget.
const STEPS: u64 = 128;
/// The start of a flow has its handshake and its first request, so it keeps this fraction of the budget.
const START_SHARE: u64 = 8;

/// The packets from before an event that its capture asks for.
#[derive(Clone, Debug)]
pub(crate) struct EventPast {
    /// Matches the event's flow.
    pub flow: Filter,
    pub vlans: Vec<u16>,
    /// Other flows belong to the capture from this time on.
    pub others_from_ns: u64,
    pub until_ns: u64,
}

impl EventPast {
    /// Whether a block on disk matters to a reader that discards the event's flow and the other flows before these times.
    pub fn needs_block(
        &self,
        period: &Range<u64>,
        keys: Keys<'_>,
        flow_from_ns: u64,
        others_from_ns: u64,
    ) -> bool {
        period.end > others_from_ns
            || (period.end > flow_from_ns && (keys.may_match(&self.flow) || keys.has_fragments()))
    }
}

/// Tells the frames of the event's flow from others.
#[derive(Debug)]
pub(super) struct EventFlow {
    pub selection: Selection,
    vlans: Vec<u16>,
}

impl EventFlow {
    pub fn of(past: &EventPast) -> Self {
        Self {
            selection: past.flow.clone().into(),
            vlans: past.vlans.clone(),
        }
    }

    pub fn has(&mut self, frame: &Frame<'_>) -> bool {
        self.selection.keeps(frame.bytes, frame.wire_length)
            && !decode::is_in_other_vlan(frame.bytes, &self.vlans, None)
    }
}

/// The bytes of a file that the past may take.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Budget {
    /// For the event's flow.
    pub flow: u64,
    /// Other flows get what the event's flow leaves of this.
    pub shared: u64,
}

impl Budget {
    /// Leaves an eighth of `room` to what follows the event, and a quarter unless the event's own flow needs it.
    pub fn of(room: u64) -> Self {
        Self {
            flow: room / 8 * 7,
            shared: room / 4 * 3,
        }
    }

    pub fn at_most(self, other: Self) -> Self {
        Self {
            flow: self.flow.min(other.flow),
            shared: self.shared.min(other.shared),
        }
    }

    /// What is left for the time before the part that `later` is about.
    pub fn before(self, later: &Plan) -> Self {
        Self {
            flow: self.flow.saturating_sub(later.bytes),
            shared: if later.others.from_ns > 0 {
                0
            } else {
                self.shared.saturating_sub(later.bytes)
            },
        }
    }
}

/// Consecutive packets.
#[derive(Clone, Copy, Debug)]
struct Step {
    last_ns: u64,
    bytes: u64,
}

/// The sizes of the newest packets of one kind.
#[derive(Debug, Default)]
struct Sizes {
    steps: VecDeque<Step>,
    bytes: u64,
}

impl Sizes {
    /// Forgets old steps as long as the others exceed `budget`.
    fn add(&mut self, stamp_ns: u64, bytes: u64, budget: u64) {
        self.bytes += bytes;
        match self.steps.back_mut().filter(|step| step.bytes < budget / STEPS) {
            Some(step) => (step.last_ns, step.bytes) = (step.last_ns.max(stamp_ns), step.bytes + bytes),
            None => self.steps.push_back(Step {
                last_ns: stamp_ns,
                bytes,
            }),
        }
        while let Some(oldest) = self
            .steps
            .front()
            .filter(|oldest| self.bytes - oldest.bytes > budget)
        {
            self.bytes -= oldest.bytes;
            self.steps.pop_front();
        }
    }

    fn merge(&mut self, other: Self) {
        self.bytes += other.bytes;
        self.steps.extend(other.steps);
        self.steps.make_contiguous().sort_by_key(|step| step.last_ns);
    }

    /// The time from which all packets fit into `budget`, and their bytes.
    fn newest(&self, budget: u64) -> (u64, u64) {
        let mut bytes = 0;
        for step in self.steps.iter().rev() {
            if bytes + step.bytes > budget {
                return (step.last_ns + 1, bytes);
            }
            bytes += step.bytes;
        }
        (0, bytes)
    }
}

/// Measures the packets of the past that the capture's filter matches.
#[derive(Debug)]
pub(crate) struct Survey {
    event_flow: EventFlow,
    others_from_ns: u64,
    budget: Budget,
    flow: Sizes,
    others: Sizes,
}

impl Survey {
    pub fn new(past: &EventPast, budget: Budget) -> Self {
        Self {
            event_flow: EventFlow::of(past),
            others_from_ns: past.others_from_ns,
            budget,
            flow: Sizes::default(),
            others: Sizes::default(),
        }
    }

    /// Counts the next frame, which takes `bytes` in the file.
    pub fn add(&mut self, frame: &Frame<'_>, bytes: u64) {
        if self.event_flow.has(frame) {
            self.flow.add(frame.stamp_ns, bytes, self.budget.flow);
        } else if frame.stamp_ns >= self.others_from_ns {
            self.others.add(frame.stamp_ns, bytes, self.budget.shared);
        }
    }

    /// Adds the survey of another queue or period.
    pub fn merge(&mut self, other: Self) {
        self.flow.merge(other.flow);
        self.others.merge(other.others);
    }

    pub fn has_flow(&self) -> bool {
        self.flow.bytes > 0
    }

    /// The plan for a past that was surveyed whole. The room for the start of the event's flow is divided among the
    /// `readers` of this plan and the `earlier_readers`, which have a plan of their own.
    pub fn plan(&self, readers: u64, earlier_readers: u64) -> Plan {
        let fits = self.flow.bytes <= self.budget.flow;
        let start = if fits { 0 } else { self.budget.flow / START_SHARE };
        let (flow_from_ns, flow_bytes) = self.flow.newest(self.budget.flow - start);
        let (others_from_ns, others_bytes) = self
            .others
            .newest(self.budget.shared.saturating_sub(self.flow.bytes));
        let earlier_bytes = start.checked_div(readers + earlier_readers).unwrap_or(0);
        Plan {
            flow: Quota {
                // The frames of one batch can share their stamp with the trigger packet.
                from_ns: flow_from_ns.min(self.flow.steps.back().map_or(0, |step| step.last_ns)),
                earlier_bytes,
            },
            others: Quota {
                from_ns: others_from_ns,
                earlier_bytes: 0,
            },
            bytes: flow_bytes + earlier_bytes * readers + others_bytes,
        }
    }

    /// The plan for one reader, if only the time since `from_ns` was surveyed. Earlier packets share what is left.
    pub fn plan_since(&self, from_ns: u64) -> Plan {
        let mut plan = self.plan(1, 0);
        if plan.others.from_ns == 0 && self.others_from_ns < from_ns {
            let earlier_bytes = self.budget.shared.saturating_sub(plan.bytes) / 2;
            plan.others = Quota {
                from_ns,
                earlier_bytes,
            };
            plan.bytes += earlier_bytes;
        }
        if plan.flow.from_ns == 0 {
            let earlier_bytes = self.budget.flow.saturating_sub(plan.bytes);
            plan.flow = Quota {
                from_ns,
                earlier_bytes,
            };
            plan.bytes += earlier_bytes;
        }
        plan
    }
}

/// What is kept of one kind of packets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Quota {
    /// All from this time on. 0 when the whole past fits.
    pub from_ns: u64,
    /// Of the earlier ones, each reader keeps this many bytes from the start.
    earlier_bytes: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Plan {
    pub flow: Quota,
    pub others: Quota,
    /// The most bytes that the past takes.
    pub bytes: u64,
}

/// The packets of one kind that had no room, over all readers.
#[derive(Debug)]
struct OmittedPackets {
    from_ns: AtomicU64,
    until_ns: AtomicU64,
    count: AtomicU64,
}

impl Default for OmittedPackets {
    fn default() -> Self {
        Self {
            from_ns: u64::MAX.into(),
            until_ns: 0.into(),
            count: 0.into(),
        }
    }
}

/// What the readers of one capture have left out.
#[derive(Debug, Default)]
pub(crate) struct Omitted {
    flow: OmittedPackets,
    others: OmittedPackets,
    unread: OmittedPackets,
}

impl Omitted {
    pub fn list(&self) -> Vec<Omission> {
        let kinds = [
            (&self.flow, OmissionCause::NoRoomForEventFlow),
            (&self.others, OmissionCause::NoRoomForOtherFlows),
            (&self.unread, OmissionCause::ReadTimedOut),
        ];
        let omissions = kinds.into_iter().map(|(packets, cause)| Omission {
            cause,
            from_ns: packets.from_ns.load(Relaxed),
            until_ns: packets.until_ns.load(Relaxed),
            interface: None,
            packets: Some(packets.count.load(Relaxed)).filter(|count| *count > 0),
        });
        omissions
            .filter(|omission| omission.from_ns < omission.until_ns)
            .collect()
    }
}

/// A quota as one reader uses it up.
#[derive(Debug)]
struct Allowance {
    quota: Quota,
    is_spent: bool,
}

impl Allowance {
    fn take(&mut self, stamp_ns: u64, bytes: u64, omitted: &OmittedPackets) -> bool {
        if stamp_ns >= self.quota.from_ns {
            return true;
        }
        if !self.is_spent {
            if let Some(left) = self.quota.earlier_bytes.checked_sub(bytes) {
                self.quota.earlier_bytes = left;
                return true;
            }
            self.is_spent = true;
            omitted.from_ns.fetch_min(stamp_ns, Relaxed);
            omitted.until_ns.fetch_max(self.quota.from_ns, Relaxed);
        }
        omitted.count.fetch_add(1, Relaxed);
        false
    }

    /// The time before which the reader takes no further packet.
    fn resumes_at_ns(&self) -> u64 {
        if self.is_spent { self.quota.from_ns } else { 0 }
    }
}

/// Applies a plan in one reader of the history.
#[derive(Debug)]
pub(crate) struct PastFilter {
    event_flow: EventFlow,
    others_from_ns: u64,
    /// From this time on, every frame is kept.
    open_from_ns: u64,
    flow: Allowance,
    others: Allowance,
    omitted: Arc<Omitted>,
    /// The number of frames that were not kept.
    pub rejected: u64,
}

impl PastFilter {
    pub fn new(past: &EventPast, plan: &Plan, omitted: Arc<Omitted>) -> Self {
        let [flow, others] = [plan.flow, plan.others].map(|quota| Allowance {
            quota,
            is_spent: false,
        });
        Self {
            event_flow: EventFlow::of(past),
            others_from_ns: past.others_from_ns,
            open_from_ns: past
                .others_from_ns
                .max(plan.flow.from_ns)
                .max(plan.others.from_ns),
            flow,
            others,
            omitted,
            rejected: 0,
        }
    }

    /// Whether the next frame is written, which takes `bytes` in the file.
    #[inline]
    pub fn keeps(&mut self, frame: &Frame<'_>, bytes: u64) -> bool {
        frame.stamp_ns >= self.open_from_ns || self.keeps_early(frame, bytes)
    }

    fn keeps_early(&mut self, frame: &Frame<'_>, bytes: u64) -> bool {
        let is_kept = if self.event_flow.has(frame) {
            self.flow.take(frame.stamp_ns, bytes, &self.omitted.flow)
        } else {
            frame.stamp_ns >= self.others_from_ns
                && self.others.take(frame.stamp_ns, bytes, &self.omitted.others)
        };
        self.rejected += u64::from(!is_kept);
        is_kept
    }

    /// Gives up the packets from `reached_ns` up to those that the plan keeps whole.
    pub fn skip_to_newest(&mut self, reached_ns: u64) {
        for allowance in [&mut self.flow, &mut self.others] {
            let Quota {
                from_ns,
                earlier_bytes,
            } = allowance.quota;
            if !allowance.is_spent && earlier_bytes > 0 && reached_ns < from_ns {
                allowance.is_spent = true;
                self.omitted.unread.from_ns.fetch_min(reached_ns, Relaxed);
                self.omitted.unread.until_ns.fetch_max(from_ns, Relaxed);
            }
        }
    }

    /// The time before which the filter keeps no further frame of the event's flow.
    pub fn flow_resumes_at_ns(&self) -> u64 {
        self.flow.resumes_at_ns()
    }

    /// The same for other flows.
    pub fn others_resume_at_ns(&self) -> u64 {
        self.others.resumes_at_ns().max(self.others_from_ns)
    }
}
