//! The flows of a file, to search and to choose a transcript from.

#[cfg(test)]
mod tests;

use std::net::SocketAddr;

use http::StatusCode;
use maud::{Markup, html};
use trawl_client::Failure;
use trawl_transcript::Capture;
use trawl_view::flow::{FlowKey, Vlans};
use trawl_view::{FlowId, FlowPage, FlowTable, View};

use super::TranscriptQuery;
use crate::flow_search::{FlowSearch, SearchedFlow};
use crate::html::{self, Level, capitalized, counted, notice, number};

const PAGE_SIZE: usize = 100;
const EXAMPLES: &str = "443, 192.0.2.7:51234, 192.0.2.0/24, udp, vlan 10";

/// One page of the flows that match `query.q`.
pub fn content(query: &TranscriptQuery, view: Option<&View>, file: &dyn Capture) -> (StatusCode, Markup) {
    let (status, list) = match find(query, view, file) {
        Ok(page) => (
            StatusCode::OK,
            list(query, view.and_then(View::flow_count), &page),
        ),
        Err(failure) => (StatusCode::UNPROCESSABLE_ENTITY, html::failure(&failure)),
    };
    (
        status,
        html! { div.card { (form(&query.name, &query.q)) (list) } },
    )
}

fn find(query: &TranscriptQuery, view: Option<&View>, file: &dyn Capture) -> Result<FlowPage, Failure> {
    let search = FlowSearch::new(&query.q);
    if let Some(problem) = search.problem() {
        return Err(Failure::usage(problem).hint(format!("search for values such as {EXAMPLES}")));
    }
    let unknown = || Failure::usage("the address names no page of this list").hint("search again");
    let after = (!query.after.is_empty()).then(|| parse_cursor(&query.after).ok_or_else(unknown));
    let after = after.transpose()?;
    let is_wanted = |(flow, vlans): &FlowId| {
        search.matches(&SearchedFlow {
            protocol: Some(flow.protocol),
            ends: &[flow.low, flow.high],
            vlans: vlans.ids(),
        })
    };
    match view.and_then(|view| view.flow_page(is_wanted, after, PAGE_SIZE)) {
        Some(page) => Ok(page),
        None => FlowPage::read(file.reader(), is_wanted, after, PAGE_SIZE)
            .map_err(|error| Failure::new(format!("cannot list the flows: {error}"))),
    }
}

fn list(query: &TranscriptQuery, in_file: Option<usize>, page: &FlowPage) -> Markup {
    let (is_search, current) = (!query.q.trim().is_empty(), query.page.unwrap_or(1));
    let link = |after: String, page| {
        query.link_with(|query| (query.list, query.after, query.page) = (true, after, page))
    };
    let next = page.table.keys.last().filter(|_| page.has_more).map(cursor);
    let pager = html! {
        @if next.is_some() || !query.after.is_empty() {
            p.pager {
                strong { "Page " (number(current)) @if let Some(total) = page.total { " of " (number(total.div_ceil(PAGE_SIZE))) } }
                @if !query.after.is_empty() { a href=(link(String::new(), None)) { "First page" } }
                @if let Some(next) = next { a href=(link(next, Some(current.saturating_add(1)))) rel="next" { "Next page" } }
            }
        }
    };
    html! {
        @if let Some(damage) = &page.damage { (notice(Level::Bad, "The file was read only in part:", html! { (damage) "." })) }
        p.muted {
            @match (page.total, in_file.filter(|_| is_search)) {
                (Some(0), _) if !is_search => "The file has no IP packets",
                (Some(total), Some(all)) => { (number(total)) " of " (counted(all, "flow")) }
                (Some(total), None) => (counted(total, "flow")),
                (None, _) => { "More than " (counted(PAGE_SIZE, "flow")) }
            }
            @if is_search { " with " code { (query.q) } }
            @if page.table.rows.len() > 1 { @if page.is_by_size { ", the largest first" } @else { ", by protocol and address" } }
            "."
        }
        (pager)
        @if !page.table.rows.is_empty() { (table("Flows", &page.table, Some(query))) }
        (pager)
    }
}

/// With the address `from` of a page of the capture, each flow links to its transcript.
pub fn table(label: &str, flows: &FlowTable, from: Option<&TranscriptQuery>) -> Markup {
    let columns = Vec::from_iter(flows.columns.iter().copied().chain(from.map(|_| "Payload")));
    let rows = html! {
        @for (row, (flow, vlans)) in flows.rows.iter().zip(&flows.keys) {
            tr {
                // With its keyword, the cell can be pasted into the search. A bare number is a port.
                @for (cell, column) in row.iter().zip(&columns) { td { @if *column == "VLAN" && !vlans.ids().is_empty() { "VLAN " } (cell) } }
                @if let Some(from) = from { td { a href=(from.flow_link((*flow).into(), vlans.ids())) { "Transcript" } } }
            }
        }
    };
    html! {
        (html::table("flows", label, &columns, rows))
        small { "First and Last count from the first packet of the file." }
        @for note in &flows.notes { p.muted { (capitalized(note)) } }
    }
}

/// `name` is that of the capture, and empty for a local file.
pub fn form(name: &str, search: &str) -> Markup {
    html! {
        form.actions role="search" aria-label="Flows" action="transcript" {
            input type="hidden" name="name" value=(name);
            input type="hidden" name="list" value="true";
            label for="flow" { "Search the flows" }
            input #flow type="search" name="q" value=(search) placeholder=(EXAMPLES);
            button { "Search" }
            a href=(TranscriptQuery::of_list(name).link()) { "All flows" }
        }
    }
}

fn cursor((flow, vlans): &FlowId) -> String {
    let [low, high] = [flow.low, flow.high].map(SocketAddr::from);
    let vlans = String::from_iter(vlans.ids().iter().map(|id| format!("_{id}")));
    format!("{}_{low}_{high}{vlans}", flow.protocol)
}

fn parse_cursor(text: &str) -> Option<FlowId> {
    let mut parts = text.split('_');
    let protocol = parts.next()?.parse().ok()?;
    let mut end = || {
        parts
            .next()?
            .parse()
            .ok()
            .map(|end: SocketAddr| (end.ip(), end.port()))
    };
    let (low, high) = (end()?, end()?);
    let vlans: Vec<u16> = parts.map(|id| id.parse().ok()).collect::<Option<_>>()?;
    Some((FlowKey { protocol, low, high }, Vlans::from_ids(&vlans)))
}
