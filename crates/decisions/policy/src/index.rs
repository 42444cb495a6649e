//! Finds the policies that may match an event without looking at the others.

use std::collections::HashMap;

use trawl_events::event::{Event, EventKind};

use super::Policy;

/// The policies of one source of events, each under the values of its most selective list.
#[derive(Debug, Default)]
pub(super) struct SourceIndex {
    by_rule: HashMap<u32, Vec<usize>>,
    by_category: HashMap<String, Vec<usize>>,
    by_severity: HashMap<i32, Vec<usize>>,
    by_namespace: HashMap<String, Vec<usize>>,
    by_reason: HashMap<String, Vec<usize>>,
    /// All of its policies, in order.
    pub policies: Vec<usize>,
    /// Events since the counts of its policies were brought up to date.
    pub events: i64,
}

/// Policies are known by their position.
#[derive(Debug, Default)]
pub(super) struct Index {
    /// By the name of the tap.
    alerts: HashMap<String, SourceIndex>,
    drops: SourceIndex,
}

impl Index {
    pub fn add(&mut self, position: usize, policy: &Policy) {
        fn add<K: Clone + Eq + std::hash::Hash>(
            index: &mut HashMap<K, Vec<usize>>,
            values: &[K],
            position: usize,
        ) {
            values
                .iter()
                .for_each(|value| index.entry(value.clone()).or_default().push(position));
        }
        let source = self.of_policy(policy);
        source.policies.push(position);
        match (
            &policy.spec.trigger.suricata_alert,
            &policy.spec.trigger.hubble_drop,
        ) {
            (Some(alerts), _) if !alerts.rule_ids.is_empty() => {
                add(&mut source.by_rule, &alerts.rule_ids, position);
            }
            (Some(alerts), _) if !alerts.categories.is_empty() => {
                add(&mut source.by_category, &alerts.categories, position);
            }
            (Some(alerts), _) => add(&mut source.by_severity, &alerts.severities, position),
            (_, Some(drops)) if !drops.source_namespaces.is_empty() => {
                add(&mut source.by_namespace, &drops.source_namespaces, position);
            }
            (_, Some(drops)) => add(&mut source.by_reason, &drops.reasons, position),
            (None, None) => {}
        }
    }

    pub fn of_policy(&mut self, policy: &Policy) -> &mut SourceIndex {
        match policy.spec.trigger.suricata_alert {
            Some(_) => self.alerts.entry(policy.source_tap.clone()).or_default(),
            None => &mut self.drops,
        }
    }

    pub fn of_event(&mut self, event: &Event) -> Option<&mut SourceIndex> {
        match &event.kind {
            EventKind::Alert { tap, .. } => self.alerts.get_mut(tap.name.as_str()),
            EventKind::Drop(_) => Some(&mut self.drops),
        }
    }

    pub fn reset_events(&mut self) {
        self.alerts
            .values_mut()
            .chain([&mut self.drops])
            .for_each(|source| source.events = 0);
    }

    /// In order, and at least those that match.
    pub fn candidates(&mut self, event: &Event) -> Vec<usize> {
        let Some(source) = self.of_event(event) else {
            return Vec::new();
        };
        let lists = match &event.kind {
            EventKind::Alert { signature, .. } => [
                source.by_rule.get(&signature.rule_id),
                source.by_category.get(signature.category.as_str()),
                source.by_severity.get(&signature.severity.level().into()),
            ],
            EventKind::Drop(packet) => [
                packet
                    .source
                    .namespace
                    .as_ref()
                    .and_then(|name| source.by_namespace.get(name.as_str())),
                source.by_reason.get(packet.reason.as_str()),
                None,
            ],
        };
        let mut positions: Vec<_> = lists.into_iter().flatten().flatten().copied().collect();
        positions.sort_unstable();
        // A policy may list a category by both its names.
        positions.dedup();
        positions
    }
}
