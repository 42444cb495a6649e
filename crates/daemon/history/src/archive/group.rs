//! A group: the segments of one tap and rule that expire together. The name of its directory says all that expiry and
//! eviction need, so both work on files that are damaged or have another key.

use std::fmt;

use serde::{Deserialize, Serialize};
use trawl_control::{ArchiveRule, ArchiveTerms, TapIdentity};

use super::flow_part::digest;

/// Flows stay on disk for up to this fraction of their retention after they have expired.
const GROUPS_PER_RETENTION: u64 = 30;

/// A tap by its namespace and name, so that a tap that is created again finds its flows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub struct TapKey(pub(super) u64);

impl From<&TapIdentity> for TapKey {
    fn from(tap: &TapIdentity) -> Self {
        Self(u64::from_be_bytes(digest(
            format!("{}/{}", tap.namespace, tap.name).as_bytes(),
        )))
    }
}

impl TapKey {
    /// The key of the tap's second resume state, which has only what is most urgent.
    #[must_use]
    pub fn urgent(self) -> Self {
        Self(!self.0)
    }
}

/// What gets a fair share of the archive.
pub(super) type TapRule = (TapKey, ArchiveRule);

/// A rule of a tap, with the deadline of a group.
pub(super) type RuleDay = (TapRule, u64);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Group {
    pub tap: TapKey,
    pub rule: ArchiveRule,
    /// The second of the retention clock at which all of its flows have expired.
    pub deadline: u64,
    pub retention_seconds: u64,
}

impl Group {
    pub fn new(tap: TapKey, terms: ArchiveTerms, expires_at: u64) -> Self {
        let retention_seconds = u64::from(terms.retention_seconds);
        let deadline = expires_at.next_multiple_of(span(retention_seconds));
        Self {
            tap,
            rule: terms.rule,
            deadline,
            retention_seconds,
        }
    }

    /// The group of another rule with the same tap and deadline.
    pub fn with_rule(self, rule: ArchiveRule) -> Self {
        Self { rule, ..self }
    }

    pub fn tap_rule(self) -> TapRule {
        (self.tap, self.rule)
    }

    pub fn day(self) -> RuleDay {
        (self.tap_rule(), self.deadline)
    }

    /// Whether another group of its tap and retention may have been written during it, or within an hour after it.
    pub fn is_followed_closely_by(self, other: Self) -> bool {
        let latest = self.deadline + span(self.retention_seconds) + 3600;
        (other.tap, other.retention_seconds) == (self.tap, self.retention_seconds)
            && (self.deadline..=latest).contains(&other.deadline)
    }

    /// The earliest second at which the group can have been written.
    pub fn begun_at(self) -> u64 {
        self.deadline
            .saturating_sub(self.retention_seconds + span(self.retention_seconds))
    }

    /// For how long the group is written.
    pub fn span_ns(self) -> u64 {
        span(self.retention_seconds) * crate::SECOND_NS
    }

    pub fn parse(text: &str) -> Option<Self> {
        let mut parts = text.split('-');
        let tap = TapKey(u64::from_str_radix(parts.next()?, 16).ok()?);
        let mut number = || parts.next()?.parse::<u32>().ok();
        let group = Self {
            tap,
            rule: ArchiveRule {
                severity: number()?.try_into().ok()?,
                id: number()?,
            },
            retention_seconds: number()?.into(),
            deadline: number()?.into(),
        };
        (group.to_string() == text).then_some(group)
    }
}

fn span(retention_seconds: u64) -> u64 {
    (retention_seconds / GROUPS_PER_RETENTION).max(1)
}

impl fmt::Display for Group {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ArchiveRule { severity, id } = self.rule;
        write!(
            f,
            "{:016x}-{severity}-{id}-{}-{}",
            self.tap.0, self.retention_seconds, self.deadline
        )
    }
}
