//! The page Captures: a list to search, the newest first.

use std::cmp::Reverse;

use maud::{Markup, html};
use trawl_api::JobPhase;
use trawl_view::table::bytes;

use super::warning::Warning;
use crate::capture_row::{CaptureRow, PAGE_SIZE};
use crate::html::{self, Level, badge, number};
use crate::watch::{Listing, Snapshot};

pub fn content(captures: &Snapshot<CaptureRow>, query: &str, page: usize, shows_temporary: bool) -> Markup {
    html! {
        div.card {
            form role="search" action="captures" {
                label for="search" { "Search" }
                input #search type="search" name="q" value=(query) placeholder="name, address, person, alert, tap, phase, date, hash";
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
    let lower_case = query.to_lowercase();
    let words = Vec::from_iter(lower_case.split_whitespace());
    let mut found = newest_first(listing, |row| row.matches(&words));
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
            @if !words.is_empty() {
                (number(found.len())) " of " (number(listing.items.len())) " captures have all of these words."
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
                        (None, None) => span.muted { "not recorded" },
                    }
                }
                td.prose { (row.why) small {
                        @match (&row.flow, &row.filter) {
                            (Some(flow), _) => (flow),
                            (None, Some(filter)) => code { (filter) },
                            (None, None) => "all packets",
                        }
                    } }
                td { (html::time(row.trigger_time)) small { (row.window) } }
                td { @if let Some(size) = row.size { (bytes(size)) } @else { span.muted { "not known" } } }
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

pub fn phase(phase: Option<JobPhase>) -> Markup {
    let level = match phase {
        Some(JobPhase::Completed) => Level::Good,
        Some(JobPhase::Failed) => Level::Bad,
        Some(JobPhase::Pending | JobPhase::Capturing | JobPhase::Storing) => Level::Info,
        Some(JobPhase::Expired) | None => Level::Unknown,
    };
    badge(level, phase.map_or("No status yet", JobPhase::as_str))
}
