//! The page Captures: a list to search, the newest first.

#[cfg(test)]
mod tests;

use std::cmp::Reverse;

use maud::{Markup, html};
use trawl_api::JobPhase;
use trawl_client::Failure;
use trawl_view::table::bytes;

use super::warning::Warning;
use crate::capture_row::{CaptureRow, PAGE_SIZE};
use crate::flow_search::FlowSearch;
use crate::html::{self, Level, badge, counted, number};
use crate::watch::{Listing, Snapshot};

const NO_PHASE: &str = "No status yet";
const NO_REQUESTER: &str = "not recorded";
const NO_FILTER: &str = "all packets";
const NO_SIZE: &str = "not known";

pub fn content(captures: &Snapshot<CaptureRow>, query: &str, page: usize, shows_temporary: bool) -> Markup {
    html! {
        div.card {
            form role="search" action="captures" {
                label for="search" { "Search" }
                input #search type="search" name="q" value=(query) placeholder="name, address, port, alert or its ID, person, date, hash";
                button.primary { "Search" }
            }
            @match captures {
                Ok(listing) => (results(listing, query, page, shows_temporary)),
                Err(why) => (html::placeholder("captures", why)),
            }
        }
    }
}

fn results(listing: &Listing<CaptureRow>, query: &str, page: usize, shows_temporary: bool) -> Markup {
    let search = FlowSearch::new(query);
    let mut found = newest_first(listing, |row| row.matches(&search));
    // The message of a rule may have such a word, as in a version number.
    if let Some(problem) = search.bad_address().filter(|_| found.is_empty()) {
        return html::failure(&Failure::usage(problem));
    }
    let temporary = found.iter().filter(|row| row.is_temporary).count();
    found.retain(|row| shows_temporary || !row.is_temporary);
    let pages = found.len().div_ceil(PAGE_SIZE).max(1);
    let page = page.clamp(1, pages);
    let address = |page: usize, shows_temporary: bool| {
        format!(
            "captures?q={}&page={page}{}",
            html::encode(query),
            if shows_temporary { "&temporary=true" } else { "" }
        )
    };
    let link = |page: usize| address(page, shows_temporary);
    html! {
        div { (incomplete(listing)) }
        p.muted {
            @if !search.words.is_empty() {
                (number(found.len())) " of " (counted(listing.items.len(), "capture"))
                @if listing.items.len() == 1 { " has" } @else { " have" } " all of these words."
            } @else if found.is_empty() {
                "There are no captures" @if temporary > 0 { " to keep" } ". Make one with " code { "trawlctl capture create" } ", or arm a policy."
            } @else {
                (number(listing.total_while_loading.unwrap_or(found.len()))) " in all, the newest first."
            }
            @if temporary > 0 {
                " Temporary captures of transcripts: " (number(temporary)) ". "
                a href=(address(1, !shows_temporary)) { @if shows_temporary { "Hide them" } @else { "Show them" } }
            }
        }
        div { @if let Some(rows) = found.chunks(PAGE_SIZE).nth(page - 1) { (table(rows)) } }
        @if pages > 1 {
            nav.actions aria-label="Pages of the list" {
                span { "Page " (page) " of " (pages) }
                @if page > 1 { a href=(link(page - 1)) rel="prev" { "Newer" } }
                @if page < pages { a href=(link(page + 1)) rel="next" { "Older" } }
            }
        }
    }
}

pub fn newest_first(listing: &Listing<CaptureRow>, wanted: impl Fn(&CaptureRow) -> bool) -> Vec<&CaptureRow> {
    let mut rows = Vec::from_iter(listing.items.iter().map(AsRef::as_ref).filter(|row| wanted(row)));
    rows.sort_by_key(|row| Reverse(row.created));
    rows
}

/// Shows a notice while only some captures are loaded.
pub fn incomplete(listing: &Listing<CaptureRow>) -> Markup {
    html! {
        @if let Some(all) = listing.total_while_loading {
            @let title = format!("Loaded {} of {} captures so far.", number(listing.items.len()), number(all));
            (html::notice(Level::Unknown, &title, html! { "Beyond the newest " (PAGE_SIZE) ", this list and its search are incomplete." }))
        }
    }
}

pub fn table(rows: &[&CaptureRow]) -> Markup {
    let rows = html! {
        @for row in rows {
            tr id={ "capture-" (row.name) } {
                th.prose scope="row" { a href=(html::link("capture", &row.name)) { (row.name) } small { "on " (row.tap) @if row.is_temporary { ", temporary" } } }
                td {
                    (phase(row.phase))
                    @if let Some(reason) = &row.reason { small { (reason) } }
                    @if let Some(warning) = Warning::of_row(row) {
                        small { (badge(warning.level, warning.title)) " " (warning.reason) }
                    }
                }
                td.prose {
                    @match (&row.policy, &row.requester) {
                        (Some(policy), _) => { "Policy " (policy.name) }
                        (None, Some(requester)) => (requester),
                        (None, None) => span.muted { (NO_REQUESTER) },
                    }
                }
                td.prose { (row.why) small {
                        @match (&row.flow, &row.filter) {
                            (Some(flow), _) => (flow),
                            (None, Some(filter)) => code { (filter) },
                            (None, None) => (NO_FILTER),
                        }
                    } }
                td { (html::time(row.trigger_time)) small { (row.window) } }
                td { @if let Some(size) = row.size { (bytes(size)) } @else { span.muted { (NO_SIZE) } } }
            }
        }
    };
    html::table(
        "captures",
        "Captures",
        &["Capture", "Phase", "Who", "Why", "Requested window", "Size"],
        rows,
    )
}

/// What [`table`] shows of a row besides its name, its flow and its filter.
pub fn row_text(row: &CaptureRow) -> String {
    let who = match &row.policy {
        Some(policy) => format!("Policy {}", policy.name),
        None => row.requester.as_deref().unwrap_or(NO_REQUESTER).into(),
    };
    let parts = [
        Some(format!("on {}", row.tap)),
        row.is_temporary.then(|| "temporary".into()),
        Some(row.phase.map_or(NO_PHASE, JobPhase::as_str).into()),
        row.reason.clone(),
        Warning::of_row(row).map(|warning| format!("{} {}", warning.title, warning.reason)),
        Some(who),
        Some(row.why.clone()),
        (row.flow.is_none() && row.filter.is_none()).then(|| NO_FILTER.into()),
        Some(row.trigger_time.strftime("%F %T UTC").to_string()),
        Some(row.window.clone()),
        Some(row.size.map_or(NO_SIZE.into(), bytes)),
    ];
    Vec::from_iter(parts.into_iter().flatten()).join(" ")
}

pub fn phase(phase: Option<JobPhase>) -> Markup {
    let level = match phase {
        Some(JobPhase::Completed) => Level::Good,
        Some(JobPhase::Failed) => Level::Bad,
        Some(JobPhase::Pending | JobPhase::Capturing | JobPhase::Storing) => Level::Info,
        Some(JobPhase::Expired) | None => Level::Unknown,
    };
    badge(level, phase.map_or(NO_PHASE, JobPhase::as_str))
}
