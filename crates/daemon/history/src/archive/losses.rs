//! Remembers which flows have left the archive early, until they would have expired.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::ops::Range;

use serde::{Deserialize, Serialize};
use trawl_control::{ArchiveLoss, ArchiveLossCause, ArchiveRule, ArchiveStatus, Period};

use super::TapKey;
use super::claims::POOL;
use super::group::{Group, RuleDay};

/// The events in some blocks.
#[derive(Clone, Debug)]
pub(super) struct EventRange {
    pub period: Range<u64>,
    pub count: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct GroupLoss {
    tap: TapKey,
    deadline: u64,
    loss: ArchiveLoss,
}

impl GroupLoss {
    fn is_evicted_context(&self) -> bool {
        self.loss.cause == ArchiveLossCause::Evicted && self.loss.rule.is_some_and(ArchiveRule::is_context)
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Losses(Vec<GroupLoss>);

impl Losses {
    pub fn add(&mut self, group: Group, cause: ArchiveLossCause, events: EventRange) {
        let (Group { tap, deadline, .. }, rule) = (group, (group.rule != POOL).then_some(group.rule));
        let period = Period {
            from_ns: events.period.start,
            until_ns: events.period.end,
        };
        let loss = ArchiveLoss {
            cause,
            rule,
            period,
            events: events.count,
        };
        let is_same = |known: &&mut GroupLoss| {
            (known.tap, known.deadline, known.loss.rule, known.loss.cause) == (tap, deadline, rule, cause)
        };
        let Some(known) = self.0.iter_mut().find(is_same) else {
            match cause {
                ArchiveLossCause::Evicted => tracing::info!(%group, "{loss}"),
                ArchiveLossCause::Damaged => tracing::warn!(%group, "{loss}"),
            }
            return self.0.push(GroupLoss { tap, deadline, loss });
        };
        let both = sum(known.loss, loss);
        // Every read finds the same damage again.
        if cause == ArchiveLossCause::Evicted || both.period != known.loss.period {
            known.loss = both;
        }
    }

    /// For each group that has lost flows to eviction, the time of the newest.
    pub fn evicted_until_ns(&self) -> HashMap<RuleDay, u64> {
        let evicted = self
            .0
            .iter()
            .filter(|known| known.loss.cause == ArchiveLossCause::Evicted);
        let until_ns = |known: &GroupLoss| {
            Some((
                ((known.tap, known.loss.rule?), known.deadline),
                known.loss.period.until_ns,
            ))
        };
        evicted.filter_map(until_ns).collect()
    }

    /// The periods in which the evicted parts of the contexts of a tap's severe alerts began.
    pub fn evicted_contexts(&self, tap: TapKey) -> Vec<Range<u64>> {
        let own = self
            .0
            .iter()
            .filter(|known| known.tap == tap && known.is_evicted_context());
        let severe = own.filter(|known| known.loss.rule == Some(ArchiveRule::CONTEXT));
        severe
            .map(|known| known.loss.period.from_ns..known.loss.period.until_ns)
            .collect()
    }

    pub fn expire(&mut self, now: u64) {
        self.0.retain(|known| known.deadline > now);
    }

    /// One for each cause and rule, the newest first. The last ones sum up the rules that have no room.
    /// Evicted contexts are not listed, because each export of a context names them.
    pub fn of(&self, tap: TapKey) -> Vec<ArchiveLoss> {
        const CAUSES: usize = 2;
        let mut own = Vec::from_iter(
            self.0
                .iter()
                .filter(|known| known.tap == tap && !known.is_evicted_context())
                .map(|known| ArchiveLoss {
                    rule: known.loss.rule.filter(|rule| !rule.is_context()),
                    ..known.loss
                }),
        );
        own.sort_by_key(|loss| (loss.rule.is_none(), Reverse(loss.period.until_ns)));
        let mut listed: Vec<ArchiveLoss> = Vec::new();
        for loss in own {
            let has_room = listed.len() < ArchiveStatus::MAX_LOSSES - CAUSES;
            let takes_it = |known: &&mut ArchiveLoss| {
                known.cause == loss.cause && (known.rule == loss.rule || known.rule.is_none())
            };
            match listed.iter_mut().find(takes_it) {
                Some(known) => *known = sum(*known, loss),
                None => listed.push(ArchiveLoss {
                    rule: loss.rule.filter(|_| has_room),
                    ..loss
                }),
            }
        }
        listed
    }
}

fn sum(known: ArchiveLoss, more: ArchiveLoss) -> ArchiveLoss {
    ArchiveLoss {
        period: Period {
            from_ns: known.period.from_ns.min(more.period.from_ns),
            until_ns: known.period.until_ns.max(more.period.until_ns),
        },
        events: known.events.saturating_add(more.events),
        ..known
    }
}
