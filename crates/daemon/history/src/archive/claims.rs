//! A flow is stored under one rule. The other rules that it has raised claim its parts, and inherit them on eviction.

use std::collections::HashMap;

use serde::{Deserialize, Serialize};
use trawl_control::ArchiveRule;

use super::FlowPart;
use super::fairness::Usage;
use super::group::{Group, RuleDay};

/// Stores the few later packets of flows of several rules in one block. Each part is claimed by its real rule.
pub(super) const POOL: ArchiveRule = ArchiveRule {
    severity: 4,
    id: u32::MAX,
};

/// A rule that needs a part. A claim is a stored format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Claim {
    pub rule: ArchiveRule,
    /// How many of the part's events the rule has raised.
    pub events: u32,
}

impl FlowPart {
    /// Adds the rules that do not claim the part yet.
    pub fn add_claims(&mut self, rules: impl IntoIterator<Item = ArchiveRule>) {
        for rule in rules {
            if self.claims.iter().all(|claim| claim.rule != rule) {
                self.claims.push(Claim { rule, events: 0 });
            }
        }
    }
}

/// Decides which rule inherits each flow of a segment that is evicted.
pub(super) struct Heirs {
    evicted: Group,
    usage: Usage,
    share_bytes: u64,
    evicted_until_ns: HashMap<RuleDay, u64>,
    /// By the index key of the flow, so that its parts stay together.
    chosen: HashMap<u64, ArchiveRule>,
}

impl Heirs {
    pub fn new(
        evicted: Group,
        usage: Usage,
        limit_bytes: u64,
        evicted_until_ns: HashMap<RuleDay, u64>,
    ) -> Self {
        Self {
            evicted,
            share_bytes: usage.minimum_share(limit_bytes),
            usage,
            evicted_until_ns,
            chosen: HashMap::new(),
        }
    }

    /// The quietest claimant that is more severe or below its minimum share, and has kept its own flows of that time.
    pub fn choose(&mut self, part: &FlowPart) -> Option<ArchiveRule> {
        let (tap, key) = (self.evicted.tap, part.flow.index_key());
        let may_inherit = |rule: &ArchiveRule| {
            let lost_until_ns = self.evicted_until_ns.get(&self.evicted.with_rule(*rule).day());
            (rule.severity < self.evicted.rule.severity || self.usage.bytes((tap, *rule)) < self.share_bytes)
                && lost_until_ns.is_none_or(|ns| *ns <= part.event_ns)
        };
        let claimants = part.claims.iter().map(|claim| claim.rule).filter(may_inherit);
        let quietest = claimants.min_by_key(|rule| self.usage.bytes((tap, *rule)));
        let heir = self.chosen.get(&key).copied().or(quietest)?;
        self.chosen.insert(key, heir);
        self.usage.add((tap, heir), part.bytes() as u64);
        Some(heir)
    }
}
