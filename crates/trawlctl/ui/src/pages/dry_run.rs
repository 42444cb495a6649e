//! The result of a dry run: what `trawlctl policy test` prints, with the counts of each policy.

use std::collections::BTreeMap;
use std::io::BufRead;

use maud::{Markup, html};
use parking_lot::Mutex;

use crate::html::{self, Level, number, section};
use trawl_client::Failure;
use trawl_client::policy::dry_run::{Finding, Policies, Totals};

/// Rows of each table.
const MAX_ROWS: usize = 200;
const MAX_RECENT: usize = 8;

/// The pages of the last dry runs by their numbers, so that reloading one needs no second upload.
#[derive(Default)]
pub struct RecentRuns(Mutex<BTreeMap<u64, Markup>>);

impl RecentRuns {
    /// Returns the number of the run.
    pub fn add(&self, run: &DryRun) -> u64 {
        let (content, mut runs) = (run.content(), self.0.lock());
        let number = runs.last_key_value().map_or(1, |(last, _)| last + 1);
        runs.insert(number, content);
        if runs.len() > MAX_RECENT {
            runs.pop_first();
        }
        number
    }

    pub fn get(&self, number: u64) -> Option<Markup> {
        self.0.lock().get(&number).cloned()
    }
}

#[derive(Default)]
pub struct DryRun {
    notes: Vec<String>,
    totals: Totals,
    /// Events by policy and outcome.
    counts: BTreeMap<(String, &'static str), u64>,
    captured: Rows,
    others: Rows,
}

/// The first findings of a kind, and the number of all.
#[derive(Default)]
struct Rows {
    first: Vec<Finding>,
    count: u64,
}

impl DryRun {
    pub fn evaluate(policies: Policies, events: impl BufRead) -> Result<Self, Failure> {
        let mut run = Self {
            notes: policies.notes.clone(),
            ..Self::default()
        };
        let unreadable = |error| Failure::new(format!("cannot read the events: {error}"));
        run.totals = policies.evaluate(events, unreadable, &mut |finding| {
            run.add(finding);
            Ok(())
        })?;
        run.totals.check()?;
        Ok(run)
    }

    fn add(&mut self, finding: Finding) {
        if let Some(decision) = &finding.decision {
            *self
                .counts
                .entry((decision.policy.clone(), finding.outcome))
                .or_default() += 1;
        }
        let rows = if finding.is_captured() {
            &mut self.captured
        } else {
            &mut self.others
        };
        rows.count += 1;
        if rows.first.len() < MAX_ROWS {
            rows.first.push(finding);
        }
    }

    pub fn content(&self) -> Markup {
        let rows = html! {
            @for ((policy, outcome), count) in &self.counts { tr { th scope="row" { (policy) } td { (number(count)) } td { (outcome) } } }
        };
        let summary = html! {
            p { (html::capitalized(&self.totals.to_string())) "." }
            p.muted { "All policies are treated as armed and as belonging to the same tap. Limits use the timestamps of the events. Nothing was captured." }
            @for warning in self.totals.warnings() { (html::notice(Level::Warn, "Warning:", html! { (warning) })) }
            @for note in &self.notes { (html::notice(Level::Info, "Note:", html! { (note) })) }
            (html::table("counts", "Outcomes", &["Policy", "Events", "Outcome"], rows))
        };
        html! {
            (section("Summary", summary))
            (section("Would be captured", self.captured.table("Filter")))
            (section("Would not be captured", self.others.table("Why not")))
        }
    }
}

pub fn failed(failure: &Failure) -> Markup {
    html! { (html::failure(failure)) p { a href="policies#events" { "Try another file" } } }
}

impl Rows {
    fn table(&self, last_column: &str) -> Markup {
        let rows = html! {
            @for finding in &self.first {
                @let decision = finding.decision.as_ref();
                tr {
                    th scope="row" { (finding.line) }
                    @if let Some(decision) = decision {
                        td { (html::time(decision.time)) }
                        td.prose { (decision.event) small { (decision.flow_text()) } }
                        td { (decision.policy) }
                    } @else {
                        td.muted colspan="3" { "reached no policy" }
                    }
                    td.prose {
                        @match decision.filter(|decision| decision.is_captured) {
                            Some(decision) => code { (decision.filter.as_deref().unwrap_or("none: all packets")) },
                            None => { (finding.outcome) ": " (finding.reason) }
                        }
                        @if decision.is_some_and(|decision| decision.archived) { small { "Its flow would be archived." } }
                    }
                }
            }
        };
        html! {
            @if self.count == 0 { p { "None." } } @else { (html::table("findings", "Events", &["Line", "Time", "Event", "Policy", last_column], rows)) }
            @if self.count > MAX_ROWS as u64 { p { "The first " (MAX_ROWS) " of " (number(self.count)) "; " code { "trawlctl policy test" } " prints all." } }
        }
    }
}
