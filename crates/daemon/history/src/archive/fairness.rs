//! Decides what gives way when there is no room.

use std::collections::BTreeMap;

use trawl_control::ArchiveRule;

use super::group::{Group, TapRule};

/// A severity may have this many times as much as the next lower one.
const SEVERITY_FACTOR: u64 = 8;
/// A group below this fraction of its rule's largest group is from a quiet time, and stays.
const QUIET_SHARE: u64 = 8;

/// What an amount counts for when rules of different severities are compared.
#[must_use]
pub fn weight(rule: ArchiveRule, amount: u64) -> u64 {
    amount.saturating_mul(SEVERITY_FACTOR.pow(u32::from(rule.severity.clamp(1, 4)) - 1))
}

/// The key with the most bytes, within the severity that has the highest weight. A scan may raise hundreds of rules.
/// Contexts come before all of them.
pub(super) fn noisiest<K>(shares: impl Iterator<Item = (K, ArchiveRule, u64)> + Clone) -> Option<K> {
    let mut severities = BTreeMap::<u8, u64>::new();
    for (_, rule, bytes) in shares.clone() {
        *severities.entry(rule.severity).or_default() += weight(rule, bytes);
    }
    shares
        .max_by_key(|(_, rule, bytes)| (*rule == ArchiveRule::CONTEXT, severities[&rule.severity], *bytes))
        .map(|(key, ..)| key)
}

/// The group that loses its oldest segment, given the group and size of each. `None` when the new bytes give way themselves.
pub(super) fn victim(segments: impl Iterator<Item = (Group, u64)>, new: (TapRule, u64)) -> Option<Group> {
    let (mut rules, mut groups) = (BTreeMap::from([new]), BTreeMap::<Group, u64>::new());
    for (group, bytes) in segments {
        *rules.entry(group.tap_rule()).or_default() += bytes;
        *groups.entry(group).or_default() += bytes;
    }
    let noisiest = noisiest(rules.iter().map(|(&key @ (_, rule), bytes)| (key, rule, *bytes)))?;
    groups.retain(|group, _| group.tap_rule() == noisiest);
    let largest = *groups.values().max()?;
    groups
        .into_iter()
        .find(|(_, bytes)| *bytes >= largest / QUIET_SHARE)
        .map(|(group, _)| group)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn smallest_context_gives_way_before_the_largest_rule() {
        let scan = ArchiveRule { severity: 4, id: 1 };
        assert_eq!(
            noisiest([(1, scan, 1 << 30), (2, ArchiveRule::CONTEXT, 1)].into_iter()),
            Some(2)
        );
    }
}
