//! Why observations were lost, and how many.

use std::collections::BTreeMap;

use trawl_search::delivery::Span;

/// Why observations were lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub enum Loss {
    #[error("the spool was full")]
    SpoolFull,
    #[error("the spool could not be written")]
    SpoolUnwritable,
    #[error("a file of the spool was damaged")]
    SpoolDamaged,
    #[error("the spool was deleted with its pod")]
    SpoolDeleted,
    #[error("the search engine discarded them, as it does with times outside its retention")]
    Discarded,
    #[error("the sensor skipped protocol records, to keep up with the alerts")]
    Skipped,
}

#[derive(Clone, Copy, Debug)]
pub struct Gap {
    pub count: u64,
    pub span: Span,
}

/// Losses that have no row yet.
#[derive(Debug, Default)]
pub struct Gaps(pub BTreeMap<Loss, Gap>);

impl Gaps {
    pub fn add(&mut self, loss: Loss, gap: Gap) {
        let sum = self.0.entry(loss).or_insert(Gap { count: 0, ..gap });
        sum.count = sum.count.saturating_add(gap.count);
        sum.span = sum.span.union(gap.span);
    }

    pub fn merge(&mut self, other: Self) {
        other.0.into_iter().for_each(|(loss, gap)| self.add(loss, gap));
    }
}
