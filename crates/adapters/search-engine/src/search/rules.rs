//! Groups alerts by rule, so that a noisy rule hides no other.

use std::collections::BTreeSet;
use std::time::Duration;

use jiff::SignedDuration;
use trawl_events::Observation;
use trawl_events::details::{Details, ObservationType};
use trawl_search::Filter;
use trawl_search::answer::{Ranking, RuleCount};
use trawl_search::join::shift;
use trawl_search::row::{self, Fields};

use super::{Search, text, value};
use crate::engine::EngineError;
use crate::logsql;

pub(super) const RULES: usize = 100;
const UNLISTED_RULES: usize = 10;
/// Most ids that the engine keeps for one rule. Beyond that it counts rows, so a repeated delivery counts again.
const MAX_IDS: u64 = 100_000;
/// How long a list waits for the rules that it lacks.
const UNLISTED_TIMEOUT: Duration = Duration::from_secs(3);

impl Search<'_> {
    /// The most severe rules among the `matching` alerts.
    pub(super) async fn rules(
        &self,
        matching: &str,
        limit: usize,
    ) -> Result<Ranking<RuleCount>, EngineError> {
        let query = format!(
            "{matching} | stats by (rule_id, severity) count_uniq_hash(id) limit {MAX_IDS} as total, count() stored, row_max(_time) newest \
             | format if (total:>={MAX_IDS}) \"<stored>\" as total \
             | sort by (severity, total desc, rule_id)"
        );
        self.top(&query, limit, read_rule).await
    }

    /// The rules whose alerts were all cut off a list. This reads the whole period, which the list did not need, so a
    /// failure leaves the rules unknown and the list intact.
    pub(super) async fn unlisted_rules(
        &self,
        filter: &Filter,
        listed: &Ranking<Observation>,
    ) -> Option<Ranking<RuleCount>> {
        if !listed.truncated || !filter.includes(ObservationType::Signature) {
            return None;
        }
        let mut older = filter.clone();
        older.types = vec![ObservationType::Signature];
        older.until = Some(shift(
            listed.items.last()?.event_time,
            SignedDuration::from_nanos(1),
        ));
        let shown = listed.items.iter().filter_map(|record| match &record.details {
            Details::Signature(alert) => Some(alert.rule_id),
            _ => None,
        });
        older.excluded.rules.extend(BTreeSet::from_iter(shown));
        let matching = logsql::observations(&older);
        let rules = self.rules(&matching, UNLISTED_RULES);
        tokio::time::timeout(UNLISTED_TIMEOUT, rules).await.ok()?.ok()
    }
}

fn read_rule(row: &Fields) -> Option<RuleCount> {
    Some(RuleCount {
        count: value(row, "total")?,
        newest: row::read_observation(&serde_json::from_str(text(row, "newest")).ok()?)?,
    })
}
