//! The transcript of one flow of a capture.

pub mod flows;
pub mod matched;
mod query;

use http::StatusCode;
use jiff::Timestamp;
use maud::{Markup, html};
use trawl_api::CaptureJob;
use trawl_artifact::verdict::Verdict;
use trawl_client::Failure;
use trawl_transcript::{Capture, Error, Line, Note, Page, Row, Side, Transcript};
use trawl_view::{Caveats, View};

use super::capture;
use super::evidence::{self, Evidence};
use super::warning::Warning;
use crate::download::{FileState, has_artifact, is_past_retention};
use crate::html::{self, Level, badge, capitalized, notice, number};
use crate::ledger::Records;
use crate::search_form::{Input, SearchForm, SearchPage};
pub use query::TranscriptQuery;

pub const BUTTON: &str = "Show the transcript";
/// Number of rows that fit on a screen. The browser scrolls to a highlight below those rows.
const ROWS_ON_SCREEN: usize = 30;
/// The ID of the row that a reader had before a change of the format.
const PLACE: &str = "place";

/// Stands in place of the transcript until the file of the job is read.
pub fn unread(query: &TranscriptQuery, job: &CaptureJob, file_state: &FileState, now: Timestamp) -> Markup {
    let is_running = crate::capture_row::is_in_progress(job.status.as_ref().and_then(|status| status.phase));
    html! {
        p { (origin(query)) }
        (capture::job_problems(job))
        @if is_running {
            (notice(Level::Info, "Waiting for the capture…", html! { "This page reloads until the file is stored." }))
        } @else if is_past_retention(job, now) {
            (notice(Level::Unknown, "The retention of the capture is over.", html! {}))
        } @else if !has_artifact(job, now) {
            (notice(Level::Bad, "The capture has stored no file.", html! {}))
        } @else if let FileState::Reading(progress) = file_state {
            (capture::reading(progress))
        } @else {
            @if let FileState::Failed(failure) = file_state { (html::failure(failure)) }
            form.actions method="post" action=(query.action()) {
                button.primary { @if query.list { "List the flows" } @else { (BUTTON) } }
                span.muted { "Downloads the capture, which is logged with your name" }
            }
        }
    }
}

/// Reads `file`. `view` is its summary, if the file is a single capture. `known` are warnings from its creation.
pub fn content(
    query: &TranscriptQuery,
    job: Option<&CaptureJob>,
    view: Option<&View>,
    file: &dyn Capture,
    known: &[String],
) -> (StatusCode, Markup) {
    let (status, content) = match check(job, view) {
        Err(failure) => (StatusCode::UNPROCESSABLE_ENTITY, html::failure(&failure)),
        Ok(()) if query.list => flows::content(query, view, file),
        Ok(()) => of_flow(query, view, file),
    };
    let evidence = Evidence {
        job,
        platform: None,
        view,
        records: &Records::Loading,
        now: Timestamp::UNIX_EPOCH,
        has_links: true,
    };
    let (severe, mild): (Vec<_>, Vec<_>) = Warning::of(job, view)
        .into_iter()
        .partition(|warning| warning.level == Level::Bad);
    // A verdict of missing packets is among the warnings above.
    let remarks = view.and_then(View::verdict).filter(Verdict::has_remarks);
    let caveats = Caveats::of(remarks.as_ref(), view.and_then(View::manifest));
    let doubts = [
        mild.iter().map(Warning::sentence).collect(),
        // A transcript cannot show a lost datagram, or the lost end of a stream.
        caveats.warnings,
        view.map(View::claim_warnings).unwrap_or_default(),
        known.to_vec(),
    ]
    .concat();
    let page = html! {
        p { (origin(query)) @if let Some(found) = evidence.verification() { " · " (badge(found.level, found.title.trim_end_matches('.'))) } }
        @for warning in severe { (warning.notice()) }
        (html::warnings("The capture may be incomplete.", &doubts))
        @for note in &caveats.notes { p.muted { (capitalized(note)) "." } }
        (content)
    };
    (status, page)
}

/// Fails if the file has a manifest, and differs from it.
pub fn check(job: Option<&CaptureJob>, view: Option<&View>) -> Result<(), Failure> {
    let claimed = view.filter(|view| view.manifest().is_some());
    claimed.map_or(Ok(()), |view| evidence::check(job, view))
}

fn warnings(all: &[String]) -> Markup {
    html! { @for warning in all { (notice(Level::Warn, "Warning.", html! { (capitalized(warning)) "." })) } }
}

/// Links to the record and the capture.
pub fn origin(query: &TranscriptQuery) -> Markup {
    html! {
        @if !query.alert.is_empty() && query.alert != query.id {
            a href=(SearchForm::new(SearchPage::Record).with(Input::Id, &query.alert).link()) { "Back to the alert" } " · "
        }
        @if !query.id.is_empty() { a href=(SearchForm::new(SearchPage::Record).with(Input::Id, &query.id).link()) { "Back to the record" } }
        @if !query.id.is_empty() && !query.name.is_empty() { " · " }
        @if !query.name.is_empty() {
            "Capture " a href=(html::link("capture", &query.name)) { (query.name) }
        } @else if query.id.is_empty() {
            a href="." { "Back to the file" }
        }
    }
}

/// What can be done with a temporary capture. `nonce` is as for [`TranscriptQuery::action_with_capture`].
pub fn actions(query: &TranscriptQuery, job: &CaptureJob, nonce: u32) -> Markup {
    let alone = TranscriptQuery {
        name: String::new(),
        alert: String::new(),
        connection: None,
        page: None,
        at: None,
        ..query.clone()
    };
    html! {
        @if job.is_temporary() && !query.id.is_empty() {
            form.actions aria-label="Capture" method="post" action=(query.keep_action()) {
                button { "Keep as evidence" }
                @if query.is_in_context() && job.spec.has_context() {
                    button formaction=(alone.action_with_capture(nonce)) { "Fetch the whole flow" }
                    span.muted { "A context keeps only the start of a large flow." }
                }
                span.muted { "Unless you keep it, this capture is deleted after an hour." }
            }
        }
    }
}

/// The transcript, or else the flows to choose from.
fn of_flow(query: &TranscriptQuery, view: Option<&View>, file: &dyn Capture) -> (StatusCode, Markup) {
    let found = query.selection().map(|selection| {
        let transcript = Transcript::find(file, &selection)?;
        let page = match query.at {
            Some(packet) => transcript.page_at(file, query.format(), packet)?,
            None => transcript.page(file, query.format(), query.page)?,
        };
        Ok(conversation(query, &transcript, &page))
    });
    let says = |error: &Error| notice(Level::Unknown, &format!("The file {error}."), html! {});
    let (status, problem) = match found {
        Ok(Ok(content)) => return (StatusCode::OK, content),
        Ok(Err(error @ Error::SeveralFlows(_))) => {
            let matching = TranscriptQuery {
                q: query.flow.clone(),
                page: None,
                ..query.clone()
            };
            let (status, list) = flows::content(&matching, view, file);
            return (status, html! { (says(&error)) (list) });
        }
        Ok(Err(Error::Read(error))) => {
            let name = view.map_or("the capture", View::name);
            let failure = Failure::new(format!("{name}: {error}"));
            return (StatusCode::UNPROCESSABLE_ENTITY, html::failure(&failure));
        }
        Ok(Err(error)) => (StatusCode::NOT_FOUND, says(&error)),
        Err(failure) => (StatusCode::UNPROCESSABLE_ENTITY, html::failure(&failure)),
    };
    (
        status,
        html! { (problem) (flows::form(&query.name, &query.flow)) },
    )
}

fn conversation(query: &TranscriptQuery, transcript: &Transcript, page: &Page) -> Markup {
    // The pages of another format begin elsewhere. Without a place, a transcript opens at its match or its start.
    let is_default = query.page.is_none() && query.at.is_none();
    let first_packet = page.rows.iter().find_map(Row::packet);
    let place = query.at.or(first_packet).filter(|_| !is_default);
    let option = |label, is_current: bool, change: fn(&mut TranscriptQuery)| {
        let link = query.link_with(|query| {
            change(query);
            query.at = place;
        });
        html! { a href={ (link) @if place.is_some() { "#" (PLACE) } } aria-current=[is_current.then_some("true")] { (label) } }
    };
    let far_match = page
        .rows
        .iter()
        .position(Row::is_match)
        .filter(|at| *at > ROWS_ON_SCREEN && is_default);
    let focus = Focus {
        far_match: far_match.map(|at| &page.rows[at]),
        place: query.at.and_then(|packet| page.row_at(packet)),
    };
    html! {
        (warnings(&transcript.warnings))
        @if let Some(damage) = &transcript.damage { (notice(Level::Bad, "The file was read only in part:", html! { (damage) "." })) }
        @if page.earlier_problems > 0 { (warnings(&[format!("gaps, conflicts or other problems on earlier pages: {}", number(page.earlier_problems))])) }
        @if let Some(found) = transcript.matched() { (matched::content(&found)) } @else if !query.message.is_empty() {
            p.muted { "Nothing is highlighted below, because the capture was not made for this alert and connection, and the rule could not be taken from the record." }
        }
        section.card.transcript.hex[query.hex] {
            div.toolbar {
                div {
                    h2 {
                        (transcript.flow.protocol_name()) " " span.client { (transcript.endpoint(Side::Client)) }
                        " → " span.server { (transcript.endpoint(Side::Server)) }
                    }
                    small {
                        @if let Some(start) = transcript.start() { (html::time(start)) " · " }
                        "Packets: " (number(transcript.packets))
                        @if let Some(trigger) = transcript.describe_trigger() {
                            " · Trigger: "
                            @if transcript.trigger.is_some() { a href=(query.link_with(|_| {})) { (trigger) } } @else { (trigger) }
                        }
                    }
                }
                div.switch role="group" aria-label="Format" {
                    (option("Text", !query.hex, |query| query.hex = false))
                    (option("Hex", query.hex, |query| query.hex = true))
                }
                div.switch role="group" aria-label="HTTP bodies" {
                    (option("Decoded", !query.as_sent, |query| query.as_sent = false))
                    (option("As sent", query.as_sent, |query| query.as_sent = true))
                }
            }
            (pager("connection", transcript.connection, transcript.connection < transcript.connections, |to| query.link_with(|query| query.connection = Some(to))))
            @let pages = pager("page", page.number, page.has_more, |to| query.link_with(|query| query.page = Some(to)));
            (pages)
            @for rows in page.rows.chunk_by(|_, next| !matches!(next, Row::Turn(_))) { (turn(query, transcript, rows, focus)) }
            @if page.rows.is_empty() { p.muted { "The file has no payload of this connection." } }
            (pages)
        }
    }
}

fn pager(noun: &str, current: u64, has_more: bool, link: impl Fn(u64) -> String) -> Markup {
    html! {
        @if current > 1 || has_more {
            p.pager {
                strong { (capitalized(noun)) " " (number(current)) }
                @if current > 2 { a href=(link(1)) { "First " (noun) } }
                @if current > 1 { a href=(link(current - 1)) { "Previous " (noun) } }
                @if has_more { a href=(link(current + 1)) { "Next " (noun) } }
            }
        }
    }
}

/// The rows to which the browser scrolls.
#[derive(Clone, Copy)]
struct Focus<'a> {
    far_match: Option<&'a Row>,
    place: Option<&'a Row>,
}

fn turn(query: &TranscriptQuery, transcript: &Transcript, rows: &[Row], focus: Focus<'_>) -> Markup {
    let [Row::Turn(origin), rows @ ..] = rows else {
        return html! {};
    };
    let has_focus = |row| focus.far_match.is_some_and(|focus| std::ptr::eq(focus, row));
    let anchor =
        |row| html! { @if focus.place.is_some_and(|place| std::ptr::eq(place, row)) { span id=(PLACE) {} } };
    let is_one_block =
        |a: &Row, b: &Row| matches!((a, b), (Row::Line(a), Row::Line(b)) if a.is_aside == b.is_aside);
    html! {
        div.turn.(origin.side) {
            h3 { (capitalized(&origin.side.to_string())) " " small { (transcript.place(*origin)) } }
            div {
                @for block in rows.chunk_by(is_one_block) {
                    @match &block[0] {
                        row @ Row::Note(origin, note) => {
                            @let text = capitalized(&note.describe(*origin)) + ".";
                            p.note.problem[note.is_problem()] { (anchor(row)) @if origin.is_match { (mark(html! { (text) }, has_focus(row))) } @else { (text) }
                                @if let Note::Body { number, .. } = note {
                                    " " a href=(query.body_link(*number)) aria-label={ "Save body " (number) } { "Save" }
                                } }
                        }
                        Row::Line(first) => {
                            pre.aside[first.is_aside] {
                                // HTML drops a line break right after the tag.
                                "\n"
                                @for row in block { @if let Row::Line(shown) = row { (anchor(row)) (line(shown, has_focus(row))) "\n" } }
                            }
                        }
                        Row::Turn(_) => {}
                    }
                }
            }
        }
    }
}

fn line(
    Line {
        text,
        matched,
        contents,
        ..
    }: &Line,
    has_focus: bool,
) -> Markup {
    let Some(range) = matched else {
        return html! { (text) };
    };
    let marked = matched::with_contents(text, range.clone(), contents, |content| html! { b { (content) } });
    html! { (&text[..range.start]) (mark(marked, has_focus)) (&text[range.end..]) }
}

fn mark(content: Markup, has_focus: bool) -> Markup {
    html! { mark title="Matched by the rule" autofocus[has_focus] tabindex=[has_focus.then_some(-1)] { (content) } }
}
