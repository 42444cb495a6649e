//! The timeline of a host, in the minutes around a record or a time.

use maud::{Markup, html};
use trawl_client::Failure;
use trawl_client::search::packets::{PacketJudge, Presence};
use trawl_client::search::timeline::{RecordTimeline, Row};
use trawl_search::timeline::hosts_of;
use trawl_text::shift;

use super::packets::presence;
use super::record::period_with;
use super::{nothing_stored, observation};
use crate::html::{self, Level, badge, capitalized, notice, section};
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
    let (timeline, period) = (&found.answer, period_with(found.answer.since, judge));
    let all = SearchForm::new(SearchPage::Records)
        .with(Input::Address, timeline.address)
        .between(timeline.since, timeline.until);
    let (rows, reach) = (
        found.rows(judge),
        timeline.until.duration_since(timeline.since) / 2,
    );
    let content = html! {
        p.muted {
            "From " (html::time(timeline.since)) " to " (html::time(timeline.elapsed_until(judge.now))) ". " a href=(all.link()) { "All records" }
            " · " a href=(SearchForm::of_timeline(timeline.address, shift(timeline.since, -reach)).link()) { "Earlier" }
            @if timeline.until < judge.now {
                " · " a href=(SearchForm::of_timeline(timeline.address, shift(timeline.until, reach)).link()) { "Later" }
            }
            @if let Some(record) = found.record {
                @let own_page = SearchForm::new(SearchPage::Record).with(Input::Id, &record.id);
                @for other in hosts_of(record).into_iter().filter(|host| *host != timeline.address) {
                    " · " a href=(own_page.clone().with(Input::Address, other).link()) { "Timeline of " (other) }
                }
            }
        }
        @if let Some(names) = found.names_of(timeline.address) { p { (timeline.address) " was observed as " (names) "." } }
        @for limit in found.limits() { (notice(Level::Warn, "This timeline was cut.", html! { (capitalized(&limit)) "." })) }
        @if rows.is_empty() {
            (nothing_stored("record of this host in these minutes"))
        } @else {
            (html::table("around", "Timeline", &COLUMNS, html! { @for shown in &rows { (row(found, shown, &period, nonce)) } }))
            form #rows aria-label="Transcripts of the timeline" method="post" {}
            small { (found.novelty()) @if judge.files.is_none() { " A connection appears after it has ended." } }
        }
    };
    section(&format!("Timeline of {}", timeline.address), content)
}

pub fn failed(failure: &Failure) -> Markup {
    section("Timeline", html::failure(failure))
}

fn row(found: &RecordTimeline<'_>, row: &Row<'_>, period: &SearchForm, nonce: Option<u32>) -> Markup {
    let record = row.record;
    let peer = hosts_of(record)
        .into_iter()
        .find(|host| *host != found.answer.address);
    html! {
        tr aria-current=[row.is_own.then_some("true")] {
            td { (record.event_time.strftime("%T%.3f")) }
            td { (observation::kind(record)) }
            th.prose.wide scope="row" {
                @if let Some(sweep) = row.entry.sweep { strong { (capitalized(&sweep.to_string())) } ". The first: " }
                (observation::summary(record, period))
                @for what in row.novelties() { " " (badge(Level::Warn, format!("new {what}"))) }
                @if let Some(hash) = row.file_hash() {
                    small { "SHA-256 " a href=(period.clone().with(Input::Hash, hash).link()) { (hash) } }
                }
            }
            td {
                (observation::flow(record.flow.as_ref(), period))
                @if let Some((peer, names)) = peer.and_then(|peer| Some((peer, found.names_of(peer)?))) {
                    small.prose { (peer) " observed as " (names) }
                }
            }
            td {
                @if row.entry.count > 1 {
                    (observation::count(row.entry.count, "records of this row", &SearchForm::of_records(row.entry.filter())))
                    small { "until " (row.entry.last.strftime("%T")) }
                } @else { "1" }
            }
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
