//! The names of muted rules. A tap has only their IDs, so the names come from stored alerts.

use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

use futures::future::join_all;
use jiff::{SignedDuration, Timestamp};
use parking_lot::Mutex;
use trawl_api::NetworkTap;
use trawl_search::Filter;
use trawl_search::answer::AlertSummary;
use trawl_search::filter::MAX_VALUES;
use trawl_text::shift;

use crate::cluster::LiveCluster;

/// The page Mutes does not wait longer for names.
const TIMEOUT: Duration = Duration::from_secs(3);
const PERIOD: SignedDuration = SignedDuration::from_hours(30 * 24);
/// Searches for one page. The next page asks for the other rules.
const MAX_SEARCHES: usize = 2;

/// `None` for a rule that was searched in vain.
#[derive(Default)]
pub struct RuleNames(Mutex<HashMap<u32, Option<String>>>);

impl RuleNames {
    pub fn of(&self, rule: i64) -> Option<String> {
        self.0.lock().get(&u32::try_from(rule).ok()?)?.clone()
    }

    /// Takes the answer to a search for the alerts of `rules`.
    pub fn insert_from(&self, rules: &[u32], found: &AlertSummary) {
        let mut names = self.0.lock();
        for rule in rules {
            names.entry(*rule).or_default();
        }
        let alerts = found
            .rules
            .iter()
            .filter_map(trawl_search::answer::RuleCount::alert);
        names.extend(alerts.map(|alert| (alert.rule_id, Some(alert.message.as_str().into()))));
    }

    fn missing(&self, taps: &[NetworkTap]) -> Vec<u32> {
        let (names, mutes) = (self.0.lock(), taps.iter().flat_map(NetworkTap::mutes));
        let rules = BTreeSet::from_iter(mutes.filter_map(|mute| u32::try_from(mute.rule_id).ok()));
        rules
            .into_iter()
            .filter(|rule| !names.contains_key(rule))
            .collect()
    }
}

/// Searches for the muted rules that are not known yet. A failure costs only their names.
pub async fn fetch(cluster: &LiveCluster) {
    let missing = cluster
        .rule_names
        .missing(&cluster.tap_objects().unwrap_or_default());
    if missing.is_empty() || !cluster.connection.may("list", "observations", None).await {
        return;
    }
    let batches = Vec::from_iter(
        missing
            .chunks(MAX_VALUES)
            .take(MAX_SEARCHES)
            .map(|rules| search(cluster, rules)),
    );
    let _ = tokio::time::timeout(TIMEOUT, join_all(batches)).await;
}

async fn search(cluster: &LiveCluster, rules: &[u32]) {
    let filter = Filter {
        since: Some(shift(Timestamp::now(), -PERIOD)),
        rules: rules.to_vec(),
        ..Filter::default()
    };
    if let Ok(found) = cluster.search(async |client| client.alerts(&filter).await).await {
        cluster.rule_names.insert_from(rules, &found);
    }
}
