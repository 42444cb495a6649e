//! What the pages say about the files that they search.

use maud::{Markup, html};
use trawl_client::search::describe::visible;
use trawl_client::search::files::Files;
use trawl_view::table::bytes;

use super::transcript::flows;
use crate::html::{self, Level, capitalized, notice, section};
use crate::search_form::SearchPage;

/// The first page of a log, a directory or a handover.
pub fn overview(files: &Files) -> Markup {
    let captures = files.captures.iter().zip(&files.report.capture_spans);
    let rows = html! {
        @for (capture, span) in captures {
            tr {
                th.prose.wide scope="row" { (visible(&capture.name)) }
                td { "Capture" }
                td { (bytes(capture.size)) }
                td { @if let Some(span) = span { (html::time(*span.start())) " to " (html::time(*span.end())) } }
            }
        }
        @for log in &files.logs {
            tr { th.prose.wide scope="row" { (visible(&log.name)) } td { "Log" } td { (bytes(log.size)) } td {} }
        }
    };
    html! {
        (html::warnings("The records may be incomplete.", &files.warnings()))
        (section("Records", html! {
            (method(files))
            p { a href=(SearchPage::Alerts.path()) { "Show the alerts" } " · " a href=(SearchPage::Records.path()) { "Search all records" } }
        }))
        @if !files.captures.is_empty() { (section("Flows", flows::form("", ""))) }
        (section("Files", html::table("", "Files", &["Name", "Kind", "Size", "Packets"], rows)))
    }
}

/// What was searched, and how its records were made.
pub fn method(files: &Files) -> Markup {
    html! {
        p.muted { (files.description()) "." @for note in &files.report.notes { " " (capitalized(&visible(note))) "." } }
    }
}

pub fn importing() -> Markup {
    let details = html! { "This page reloads until that is done. The terminal shows the progress." };
    notice(
        Level::Info,
        "Finding the alerts and records in the capture…",
        details,
    )
}
