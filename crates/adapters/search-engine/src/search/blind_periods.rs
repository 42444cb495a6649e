//! Finds the periods in which sensors missed traffic. A period has many rows, of which the newest counts.

use jiff::Timestamp;
use trawl_search::Filter;
use trawl_search::answer::{BlindPeriod, Ranking};
use trawl_search::delivery::Receipt;
use trawl_search::join::shift;
use trawl_search::row::{self, BLIND_LEASE};

use super::Search;
use crate::engine::EngineError;
use crate::logsql;

const MAX_PERIODS: usize = 500;

impl Search<'_> {
    /// The longest periods that concern the filter, among the rows that have arrived since `first_receipt`.
    pub(super) async fn blind_periods(
        &self,
        filter: &Filter,
        first_receipt: Receipt,
    ) -> Result<Ranking<BlindPeriod>, EngineError> {
        if !filter.depends_on(None) {
            return Ok(Ranking {
                items: Vec::new(),
                truncated: false,
            });
        }
        let mut analyzers = vec!["", "Suricata", "Zeek"];
        analyzers.retain(|name| filter.depends_on(Some(name)));
        // No row is older than the end that it states, and any later row can tell of the searched time.
        let query = format!(
            "{}{}{}{} receipt:>={first_receipt} \"from\":<={} \
             | sort by (_time desc) partition by (sender, kind, analyzer, \"from\") limit 1 \
             | math \"to\" - \"from\" as seconds | sort by (seconds desc, \"from\")",
            logsql::of_types(&[row::BLIND]),
            logsql::period(filter.since.map(|since| shift(since, -BLIND_LEASE)), None),
            logsql::sensors(filter),
            logsql::one_of("analyzer", &analyzers),
            filter.until.unwrap_or(Timestamp::MAX).as_second().max(0),
        );
        let mut periods = self
            .top(&query, MAX_PERIODS, |row| row::read_blind_period(row, self.now))
            .await?;
        periods.items.retain(|period| period.concerns(filter));
        periods.items.sort_by_key(|period| period.from);
        Ok(periods)
    }
}
