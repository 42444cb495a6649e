//! Decides what gives way when there is no room.

use std::collections::BTreeMap;

use trawl_control::ArchiveRule;

use super::group::{Group, TapRule};

/// A rule may have this many times the bytes of a rule of the next lower severity.
const SEVERITY_FACTOR: u64 = 8;
/// A group below this fraction of its rule's largest group is from a quiet time, and stays.
const QUIET_SHARE: u64 = 8;

/// The rule with the highest weight gives way first.
#[must_use]
pub fn weight(rule: ArchiveRule, amount: u64) -> u64 {
    amount.saturating_mul(SEVERITY_FACTOR.pow(u32::from(rule.severity.clamp(1, 4)) - 1))
}

/// The group that loses its oldest segment, given the group and size of each. `None` when the new bytes give way themselves.
pub(super) fn victim(segments: impl Iterator<Item = (Group, u64)>, new: (TapRule, u64)) -> Option<Group> {
    let (mut rules, mut groups) = (BTreeMap::from([new]), BTreeMap::<Group, u64>::new());
    for (group, bytes) in segments {
        *rules.entry(group.tap_rule()).or_default() += bytes;
        *groups.entry(group).or_default() += bytes;
    }
    let (noisiest, _) = rules
        .into_iter()
        .max_by_key(|((_, rule), bytes)| weight(*rule, *bytes))?;
    groups.retain(|group, _| group.tap_rule() == noisiest);
    let largest = *groups.values().max()?;
    groups
        .into_iter()
        .find(|(_, bytes)| *bytes >= largest / QUIET_SHARE)
        .map(|(group, _)| group)
}
