//! Finds the periods in which sensors missed traffic. A period has many rows, of which the newest counts.

use jiff::Timestamp;
use trawl_search::Filter;
use trawl_search::answer::{BlindPeriod, Ranking};
use trawl_search::delivery::Receipt;
use trawl_search::plan::{Field, Grouping, Measure, Predicate, RowStore, Sort};
use trawl_search::row::{self, BLIND_LEASE};
use trawl_text::shift;

use super::{Search, keys, newest_row, of_type, second};

const MAX_PERIODS: usize = 500;

impl<S: RowStore> Search<'_, S> {
    /// The longest periods that concern the filter, among the rows that have arrived since `first_receipt`.
    pub(super) async fn blind_periods(
        &self,
        filter: &Filter,
        first_receipt: Receipt,
    ) -> Result<Ranking<BlindPeriod>, S::Error> {
        if !filter.depends_on(None) {
            return Ok(Ranking {
                items: Vec::new(),
                truncated: false,
            });
        }
        let mut analyzers = vec!["", "Suricata", "Zeek"];
        analyzers.retain(|name| filter.depends_on(Some(name)));
        // No row is older than the end that it states, and any later row can tell of the searched time.
        let matching = Predicate::all([
            of_type(row::BLIND),
            Predicate::period(filter.since.map(|since| shift(since, -BLIND_LEASE)), None),
            filter.sensors(),
            Predicate::texts(Field::Analyzer, analyzers),
            Predicate::Between(Field::Receipt, first_receipt..=u64::MAX),
            Predicate::Between(Field::From, 0..=second(filter.until.unwrap_or(Timestamp::MAX))),
        ]);
        let by_period = Grouping {
            keys: keys([Field::From, Field::Sender, Field::Kind, Field::Analyzer]),
            measures: vec![
                Measure::NewestRow,
                Measure::Least(Field::From),
                Measure::Greatest(Field::To),
            ],
            order: vec![Sort::Longest],
            limit: Some(MAX_PERIODS),
            ..Grouping::default()
        };
        let mut periods = self
            .groups(&matching, by_period, |row| {
                row::read_blind_period(&newest_row(row)?, self.now)
            })
            .await?;
        periods.items.retain(|period| period.concerns(filter));
        periods.items.sort_by_key(|period| period.from);
        Ok(periods)
    }
}
