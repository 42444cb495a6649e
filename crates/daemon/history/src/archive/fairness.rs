//! Decides what gives way when there is no room.

use std::collections::BTreeMap;

use trawl_control::ArchiveRule;

use super::group::{Group, TapRule};

/// A severity may have this many times as much as the next lower one.
const SEVERITY_FACTOR: u64 = 8;
/// A group below this fraction of its rule's largest group is from a quiet time, and stays.
const QUIET_FRACTION: u64 = 8;
/// The minimum share of a rule is this fraction of the archive, while all such shares fit into half of it.
const SHARE_FRACTION: u64 = 32;
/// The contexts of severe alerts have this fraction of the archive, divided among the taps.
const CONTEXT_FRACTION: u64 = 4;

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
        .max_by_key(|(_, rule, bytes)| (rule.is_context(), severities[&rule.severity], *bytes))
        .map(|(key, ..)| key)
}

/// The disk space of each group and rule.
#[derive(Debug, Default)]
pub(super) struct Usage {
    groups: BTreeMap<Group, u64>,
    rules: BTreeMap<TapRule, u64>,
}

impl Usage {
    pub fn of(segments: impl IntoIterator<Item = (Group, u64)>) -> Self {
        let mut usage = Self::default();
        for (group, bytes) in segments {
            *usage.groups.entry(group).or_default() += bytes;
            usage.add(group.tap_rule(), bytes);
        }
        usage
    }

    /// Counts bytes that are about to be written.
    pub fn add(&mut self, rule: TapRule, bytes: u64) {
        *self.rules.entry(rule).or_default() += bytes;
    }

    pub fn bytes(&self, rule: TapRule) -> u64 {
        self.rules.get(&rule).copied().unwrap_or(0)
    }

    /// Whether a rule is beyond its minimum share.
    pub fn is_noise(&self, rule: TapRule, archive_bytes: u64) -> bool {
        self.bytes(rule) > self.shares(archive_bytes)(rule.1)
    }

    /// Returns the minimum share of any rule, also of the one for the contexts of severe alerts.
    fn shares(&self, archive_bytes: u64) -> impl Fn(ArchiveRule) -> u64 + use<> {
        let taps = self
            .rules
            .keys()
            .filter(|(_, rule)| *rule == ArchiveRule::CONTEXT);
        let of_contexts = archive_bytes / CONTEXT_FRACTION / taps.count().max(1) as u64;
        let of_others = self.minimum_share(archive_bytes);
        move |rule| {
            if rule == ArchiveRule::CONTEXT {
                of_contexts
            } else {
                of_others
            }
        }
    }

    /// What each rule keeps in an archive of this size, however much the others write.
    pub fn minimum_share(&self, archive_bytes: u64) -> u64 {
        let rules = self
            .rules
            .iter()
            .filter(|((_, rule), _)| *rule != ArchiveRule::CONTEXT);
        let mut sizes = Vec::from_iter(rules.map(|(_, bytes)| *bytes));
        sizes.sort_unstable();
        let (mut left, most) = (archive_bytes / 2, archive_bytes / SHARE_FRACTION);
        for (at, bytes) in sizes.iter().enumerate() {
            let each = left / (sizes.len() - at) as u64;
            if *bytes > each {
                return each.min(most);
            }
            left -= bytes;
        }
        most
    }

    /// The group that loses its oldest segment to the `new` rule. `None` when the new bytes give way themselves.
    /// `limit_bytes` is below `size_bytes` on a full disk. A group `is_cut` if it has lost flows to eviction.
    pub fn victim(
        &self,
        new: TapRule,
        size_bytes: u64,
        limit_bytes: u64,
        is_cut: impl Fn(Group) -> bool,
    ) -> Option<Group> {
        let loser = self.loser(new, size_bytes, limit_bytes)?;
        let own = || self.groups.iter().filter(|(group, _)| group.tap_rule() == loser);
        let largest = own().map(|(_, bytes)| *bytes).max()?;
        // What is left of a loud day does not make it a quiet one.
        let mut loud = own().filter(|(group, bytes)| **bytes >= largest / QUIET_FRACTION || is_cut(**group));
        loud.next().map(|(group, _)| *group)
    }

    fn loser(&self, new: TapRule, size_bytes: u64, limit_bytes: u64) -> Option<TapRule> {
        let (share, full_share) = (self.shares(limit_bytes), self.shares(size_bytes));
        let is_new_quiet = self.bytes(new) <= share(new.1);
        let rules = self.rules.iter().map(|(key, bytes)| (*key, key.1, *bytes));
        let beyond_share = rules.clone().filter_map(|(key, rule, bytes)| {
            // Only a rule within its share takes room from a more severe one, and only from a noisy one.
            let may_lose = rule.severity >= new.1.severity || (is_new_quiet && bytes > full_share(rule));
            let kept = share(rule);
            (may_lose && bytes > kept).then(|| (key, rule, bytes - kept))
        });
        let less_severe = rules.filter(|(_, rule, _)| rule.severity > new.1.severity);
        noisiest(beyond_share).or_else(|| {
            Some(
                less_severe
                    .max_by_key(|(_, rule, bytes)| (rule.severity, *bytes))?
                    .0,
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn contexts_beyond_their_share_give_way_before_the_largest_rule() {
        let scan = ArchiveRule { severity: 4, id: 1 };
        assert_eq!(
            noisiest([(1, scan, 1 << 30), (2, ArchiveRule::CONTEXT, 1)].into_iter()),
            Some(2)
        );
    }
}
