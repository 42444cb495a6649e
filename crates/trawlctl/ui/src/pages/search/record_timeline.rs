//! The minutes around a record: the timeline of one of its hosts.

use maud::{Markup, html};
use trawl_client::Failure;
use trawl_client::search::packets::{PacketJudge, Presence};
use trawl_client::search::timeline::{RecordTimeline, Row};
use trawl_search::timeline::hosts_of;

use super::packets::presence;
use super::record::period_with;
use super::{nothing_stored, observation};
use crate::html::{self, Level, badge, capitalized, notice, number, section};
use crate::pages::transcript::TranscriptQuery;
use crate::search_form::{Input, SearchForm, SearchPage};

const COLUMNS: [&str; 7] = [
    "Time (UTC)",
    "Type",
    "Record",
    "Flow",
    "Count",
    "Packets",
    "Payload",
];

/// Without a `nonce`, the user may not create captures, and gets no buttons. Files need no capture, and ignore its value.
pub fn content(found: &RecordTimeline<'_>, judge: &PacketJudge<'_>, nonce: Option<u32>) -> Markup {
    let (timeline, period) = (&found.answer, period_with(found.record.event_time, judge));
    let own_page = SearchForm::new(SearchPage::Record).with(Input::Id, &found.record.id);
    let seconds = timeline.until.duration_since(timeline.since).as_secs();
    let all = SearchForm::new(SearchPage::Records)
        .with(Input::Address, timeline.address)
        .during(seconds, timeline.until);
    let rows = found.rows(judge);
    let content = html! {
        p.muted {
            "From " (html::time(timeline.since)) " to " (html::time(timeline.elapsed_until(judge.now))) ". " a href=(all.link()) { "All records" }
            @for other in hosts_of(found.record).into_iter().filter(|host| *host != timeline.address) {
                " · " a href=(own_page.clone().with(Input::Address, other).link()) { "Timeline of " (other) }
            }
        }
        @for limit in found.limits() { (notice(Level::Warn, "This timeline was cut.", html! { (capitalized(&limit)) "." })) }
        @if rows.is_empty() {
            (nothing_stored("record of this host in these minutes"))
        } @else {
            (html::table("around", "Timeline", &COLUMNS, html! { @for shown in &rows { (row(shown, &period, nonce)) } }))
            form #rows aria-label="Transcripts of the timeline" method="post" {}
            small { (found.novelty()) @if judge.files.is_none() { " A connection appears after it has ended." } }
        }
    };
    section(&format!("Timeline of {}", timeline.address), content)
}

pub fn failed(failure: &Failure) -> Markup {
    section("Timeline", html::failure(failure))
}

fn row(row: &Row<'_>, period: &SearchForm, nonce: Option<u32>) -> Markup {
    let record = row.record;
    html! {
        tr aria-current=[row.is_own.then_some("true")] {
            td { (record.event_time.strftime("%T%.3f")) }
            td { (observation::kind(record)) }
            th.prose.wide scope="row" {
                (observation::summary(record))
                @for what in row.novelties() { " " (badge(Level::Warn, format!("new {what}"))) }
                @if let Some(hash) = row.file_hash() {
                    small { "SHA-256 " a href=(period.clone().with(Input::Hash, hash).link()) { (hash) } }
                }
            }
            td { (observation::flow(record.flow.as_ref(), period)) }
            td { (number(row.entry.count)) @if row.entry.count > 1 { small { "until " (row.entry.last.strftime("%T")) } } }
            td { span title=(row.packets.reason) { (presence(row.packets.presence)) } }
            td {
                @if let Some(action) = nonce.and_then(|nonce| transcript_action(row, nonce)) {
                    button form="rows" formaction=(action) { "Transcript" }
                }
            }
        }
    }
}

/// One capture of an alert's context serves all rows that it has.
fn transcript_action(row: &Row<'_>, nonce: u32) -> Option<String> {
    let alert = row.alert.map(|alert| alert.id.clone()).unwrap_or_default();
    let query = TranscriptQuery {
        alert,
        ..TranscriptQuery::of_record("", row.record)?
    };
    (row.packets.presence <= Presence::Unknown).then(|| query.action_with_capture(nonce))
}
