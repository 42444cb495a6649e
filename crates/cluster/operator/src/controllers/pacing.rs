//! Spaces the reconciliations of a tap by its size. While its pods start, each of them triggers several, and each
//! reconciliation reads them all.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use kube::ResourceExt;
use trawl_api::NetworkTap;

/// For each node but the first.
const PAUSE_PER_NODE: Duration = Duration::from_millis(40);
const MAX_PAUSE: Duration = Duration::from_secs(10);

/// When each tap may be reconciled again, by its UID.
#[derive(Default)]
pub(super) struct Pacing(HashMap<String, Instant>);

impl Pacing {
    /// How long a reconciliation has to wait. Without a wait, it counts as begun.
    pub fn wait(&mut self, tap: &NetworkTap, now: Instant) -> Option<Duration> {
        self.0.retain(|_, next| *next > now);
        let uid = tap.uid().unwrap_or_default();
        if let Some(next) = self.0.get(&uid) {
            return Some(*next - now);
        }
        let nodes = tap.status.as_ref().and_then(|status| status.matched_targets);
        let further = nodes.unwrap_or(0).unsigned_abs().saturating_sub(1);
        self.0
            .insert(uid, now + (PAUSE_PER_NODE * further).min(MAX_PAUSE));
        None
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn burst_of_triggers_causes_few_reconciliations_of_a_large_tap() {
        let reconciliations = |nodes: i32| {
            let tap = json!({"metadata": {"uid": "u"}, "spec": {"type": "NodeInterface", "analyzers": {}},
                "status": {"matchedTargets": nodes}});
            let (tap, mut pacing) = (serde_json::from_value(tap).unwrap(), Pacing::default());
            let start = Instant::now();
            let triggers = (0..100).map(|n| start + n * Duration::from_millis(100));
            triggers.filter(|now| pacing.wait(&tap, *now).is_none()).count()
        };
        assert_eq!([1, 10, 100].map(reconciliations), [100, 25, 3]);
    }
}
