//! Counts the records that a search by pod cannot judge.

use trawl_search::Filter;
use trawl_search::answer::Unnamed;
use trawl_search::row::Fields;

use super::{Search, text, value};
use crate::engine::EngineError;
use crate::logsql;

const MAX_TAPS: usize = 200;

impl Search<'_> {
    /// The records that match all but the pods of the filter, and may lack a name.
    pub(super) async fn unnamed(&self, filter: &Filter) -> Result<Vec<Unnamed>, EngineError> {
        if filter.pods.is_empty() {
            return Ok(Vec::new());
        }
        let query = format!(
            "{}{} flow.source.ip:* !flow.pods.lookup:=Complete \
             | stats by (tap.name) min(_time) earliest, max(_time) latest, count() total | sort by (total desc)",
            logsql::observations(&Filter {
                pods: Vec::new(),
                ..filter.clone()
            }),
            logsql::not(&logsql::pods(&filter.pods)),
        );
        let read = |row: &Fields| {
            Some(Unnamed {
                tap: text(row, "tap.name").into(),
                from: value(row, "earliest")?,
                to: value(row, "latest")?,
                count: value(row, "total")?,
            })
        };
        Ok(self.top(&query, MAX_TAPS, read).await?.items)
    }
}
