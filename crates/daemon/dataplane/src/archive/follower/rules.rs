//! The rules that a flow has raised. It is stored once, under the most severe of them, and the others claim its parts.

use std::collections::HashMap;

use trawl_control::ArchiveRule;
use trawl_history::archive::FlowPart;

/// A further rule gets a follower of its own.
const MAX_RULES: usize = 64;
/// Parts expire by the time at which they were stored, so the first event of a rule does not rely on older ones.
pub(in crate::archive) const MAX_SHARING_AGE_NS: u64 = 15 * 60 * 1_000_000_000;

/// For each rule that has lately lost flows to eviction, the time of the newest event among them.
pub(in crate::archive) type EvictedRules = HashMap<ArchiveRule, u64>;

pub(in crate::archive) struct FlowRules {
    /// The most severe first, and otherwise in the order of their arrival.
    rules: Vec<ArchiveRule>,
    first_event_ns: u64,
    has_parts: bool,
    /// Whether a rule has not claimed those parts yet.
    has_new: bool,
}

impl FlowRules {
    pub fn new(rule: ArchiveRule, event_ns: u64) -> Self {
        Self {
            rules: vec![rule],
            first_event_ns: event_ns,
            has_parts: false,
            has_new: false,
        }
    }

    pub fn all(&self) -> &[ArchiveRule] {
        &self.rules
    }

    pub fn contains(&self, rule: ArchiveRule) -> bool {
        self.rules.contains(&rule)
    }

    pub fn has_room_for(&self, rule: ArchiveRule) -> bool {
        self.rules.len() < MAX_RULES || self.contains(rule)
    }

    pub fn has_new(&self) -> bool {
        self.has_new
    }

    pub fn add(&mut self, rule: ArchiveRule, event_ns: u64) {
        self.first_event_ns = self.first_event_ns.min(event_ns);
        if !self.contains(rule) {
            self.rules.insert(
                self.rules
                    .partition_point(|known| known.severity <= rule.severity),
                rule,
            );
            self.has_new = self.has_parts;
        }
    }

    /// Relies on the parts of an earlier follower, whose rules it has.
    pub fn continue_from(&mut self, earlier: &Self) {
        self.first_event_ns = self.first_event_ns.min(earlier.first_event_ns);
        (self.has_parts, self.has_new) = (true, self.rules.len() > earlier.rules.len());
    }

    /// Whether its parts are recent, and still in the archive.
    pub fn may_be_claimed(&self, evicted: &EvictedRules, now_ns: u64) -> bool {
        let has_lost = |rule| evicted.get(rule).is_some_and(|ns| *ns > self.first_event_ns);
        !self.has_parts
            || (now_ns < self.first_event_ns + MAX_SHARING_AGE_NS && !self.rules.iter().any(has_lost))
    }

    /// Gives a part the claims of a flow with several rules.
    pub fn claim(&self, part: &mut FlowPart) {
        part.add_claims(self.rules.iter().copied().filter(|_| self.rules.len() > 1));
    }

    /// Notes a deposit, whose first part also claims the earlier ones for the rules that are new.
    pub fn note_deposit(&mut self, first: &mut FlowPart) {
        first.claimed_from_ns = std::mem::take(&mut self.has_new).then_some(self.first_event_ns);
        self.has_parts = true;
    }
}
