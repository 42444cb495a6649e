//! Groups alerts by rule, so that a noisy rule hides no other.

use std::collections::BTreeSet;
use std::time::Duration;

use trawl_events::Observation;
use trawl_events::details::ObservationType;
use trawl_search::Filter;
use trawl_search::answer::{Ranking, RuleCount};
use trawl_search::filter::Position;
use trawl_search::plan::{Field, Grouping, Key, Measure, Predicate, RowStore, Shape, Sort};
use trawl_search::row::{self, Fields};

use super::{Search, keys, newest_row, value};

pub(super) const RULES: usize = 100;
const UNLISTED_RULES: usize = 10;
/// Bounds the ids that a store keeps for one rule.
const ALERTS: Measure = Measure::RecordsUpTo(100_000);
/// How long a list waits for the rules that it lacks.
const UNLISTED_TIMEOUT: Duration = Duration::from_secs(3);

impl<S: RowStore> Search<'_, S> {
    /// The most severe rules among the `matching` alerts.
    pub(super) async fn rules(
        &self,
        matching: &Predicate,
        limit: usize,
        timeout: Duration,
    ) -> Result<Ranking<RuleCount>, S::Error> {
        let by_rule = Grouping {
            keys: keys([Field::RuleId, Field::Severity]),
            measures: vec![ALERTS, Measure::NewestRow],
            order: vec![
                Sort::Ascending(Key::Field(Field::Severity)),
                Sort::Descending(ALERTS),
            ],
            limit: Some(limit),
            ..Grouping::default()
        };
        let found = self.run_within(timeout, matching, Shape::Groups(by_rule)).await?;
        Ok(self.read_all(&found, read_rule))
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
        older.before = Some(Position::of(listed.items.last()?));
        let shown = listed
            .items
            .iter()
            .filter_map(|record| Some(record.alert()?.rule_id));
        older.excluded.rules.extend(BTreeSet::from_iter(shown));
        self.rules(&older.predicate(), UNLISTED_RULES, UNLISTED_TIMEOUT)
            .await
            .ok()
    }
}

fn read_rule(row: &Fields) -> Option<RuleCount> {
    Some(RuleCount {
        count: value(row, ALERTS)?,
        newest: row::read_observation(&newest_row(row)?)?,
    })
}
