//! The page of a capture, or of a handover, as one document that needs nothing else.

use std::ops::ControlFlow;

use jiff::Timestamp;
use kube::ResourceExt;
use maud::{Markup, PreEscaped, html};
use trawl_client::handover::Part;
use trawl_client::search::describe::{summary, visible};
use trawl_events::Observation;
use trawl_transcript::{Capture, Format, Matched, Row, Transcript};
use trawl_view::{Caveats, View};

use super::evidence::Evidence;
use super::handover;
use super::transcript::{TranscriptQuery, matched};
use crate::handover::documents::{Incident, Record};
use crate::html::{self, STYLE, capitalized};

/// The lines of a match that a report shows.
const MAX_LINES: usize = 40;

pub fn document(evidence: &Evidence<'_>, view: &View) -> Markup {
    let title = format!(
        "Report on {}",
        view.manifest().map_or(view.name(), |manifest| &manifest.job.name)
    );
    let content =
        html! { (evidence.content()) (html::section("How to check this report", instructions(view))) };
    frame(&title, evidence.now, content)
}

/// The report of a handover. Reads the captures, to show what each alert has matched.
pub fn of_incident(incident: &Incident<'_>, caveats: &Caveats, now: Timestamp) -> Markup {
    let content = html! {
        @if !incident.request.note.is_empty() { (html::section("The sender's note", html! { pre { (incident.request.note) } })) }
        @if let Some(sentence) = incident.left_out() { (html::section("Left out", html! { p { (capitalized(&sentence)) "." } })) }
        (handover::caveats(caveats))
        @for Record { observation: record, capture } in &incident.records {
            (html::section(&summary(record), html! {
                dl {
                    dt { "Record" } dd { (visible(&record.id)) }
                    dt { "Time" } dd { (html::time(record.event_time)) }
                    @if let Some(flow) = &record.flow { dt { "Flow" } dd { (visible(&flow.to_string())) } }
                    dt { "Packets" } dd { a href={ "#capture-" (capture + 1) } { (Part::Capture.of(*capture)) } }
                }
            }))
            (what_matched(record, &incident.captures[*capture].files.file))
        }
        @for (place, capture) in incident.captures.iter().enumerate() {
            @let view = &capture.files.view;
            h1 id={ "capture-" (place + 1) } { (Part::Capture.of(place)) ": " (capture.job.name_any()) }
            (Evidence {
                job: Some(&capture.job),
                platform: Some(incident.platform),
                view: Some(view),
                records: &capture.audit,
                now,
                has_links: false,
            }.content())
        }
        (html::section("How to check this report", html! {
            p { "This report is not signed. Get the public key from the sender in another way than the archive, and run:" }
            pre { "trawlctl capture verify ARCHIVE.tar --manifest-key KEY" }
            p { "It must print the same captures, with the same hashes:" }
            pre { @for (place, capture) in incident.captures.iter().enumerate() {
                (capture.files.view.measured().sha256) "  " (Part::Capture.of(place)) "\n"
            } }
        }))
    };
    frame("Report of a handover", now, content)
}

fn frame(title: &str, now: Timestamp, content: Markup) -> Markup {
    let head = html! {
        meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'; img-src data:";
        style { (PreEscaped(STYLE)) }
    };
    let body = html! {
        main {
            h1 { (title) }
            p.muted { "Written by trawlctl " (env!("CARGO_PKG_VERSION")) " at " (html::time(now)) ". Ages are relative to that time." }
            (content)
        }
    };
    html::document(title, head, body)
}

/// The rule of an alert, and what its transcript marks. Nothing for other records.
fn what_matched(record: &Observation, file: &dyn Capture) -> Markup {
    let Some(alert) = record.alert() else {
        return html! {};
    };
    let selection = TranscriptQuery::of_record("", record).and_then(|query| query.selection().ok());
    let found = selection.map(|selection| Transcript::find(file, &selection));
    let (transcript, problem) = match found {
        Some(Ok(transcript)) => (Some(transcript), None),
        Some(Err(error)) => (None, Some(format!("the capture {error}"))),
        None => (None, Some("the alert names no flow".into())),
    };
    let stated = transcript
        .as_ref()
        .and_then(Transcript::matched)
        .unwrap_or_else(|| Matched {
            rule: alert.rule.as_ref().map(|rule| visible(rule.as_str())),
            fields: Vec::new(),
            remarks: Vec::from_iter(problem),
        });
    html! {
        (matched::content(&stated))
        @if let Some(transcript) = &transcript { (marked_lines(transcript, file)) }
    }
}

fn marked_lines(transcript: &Transcript, file: &dyn Capture) -> Markup {
    let format = Format {
        is_hex: false,
        decodes_http: true,
    };
    // A line with a content of the rule is shown however long the request is.
    let (mut lines, mut omitted) = (Vec::new(), 0);
    let read = transcript.rows(file, format, &mut |row| {
        match row {
            Row::Line(line) if line.matched.is_none() => {}
            Row::Line(line) if lines.len() < MAX_LINES * if line.contents.is_empty() { 1 } else { 2 } => {
                lines.push(line);
            }
            Row::Line(_) => omitted += 1,
            Row::Turn(_) | Row::Note(..) => {}
        }
        ControlFlow::Continue(())
    });
    if lines.is_empty() && read.is_ok() {
        return html! {};
    }
    html! {
        section.card.matched {
            h2 { "The bytes that matched" }
            @if let Some(trigger) = transcript.describe_trigger() { p { "Trigger: " (trigger) "." } }
            @if !lines.is_empty() {
                pre { @for line in &lines {
                    (matched::with_contents(&line.text, 0..line.text.len(), &line.contents, |content| html! { mark { (content) } })) "\n"
                } }
            }
            @if omitted > 0 { small { "The capture has the rest of these bytes." } }
            @if let Err(error) = read { small { (capitalized(&format!("the capture {error}"))) "." } }
        }
    }
}

fn instructions(view: &View) -> Markup {
    let json = view
        .manifest()
        .and_then(|manifest| String::from_utf8(manifest.to_json().ok()?).ok());
    html! {
        p { "This report is not signed, and contains no packets. It describes the file for which " code { "sha256sum" } " prints"
            @if let Some(stored) = view.compressed() { " this, after " code { (stored.format) " -d" } } ":" }
        pre { (view.measured().sha256) }
        @if let Some(json) = json {
            p { "To repeat the check, save the manifest below, get the public key from the administrator of the installation, and run:" }
            pre { "trawlctl capture verify FILE --manifest MANIFEST --manifest-key KEY" }
            pre #manifest { (json) }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fs::{self, File};

    use trawl_fixtures::stored;

    use super::*;

    #[test]
    fn report_has_the_rule_and_the_bytes_that_matched() {
        let archive = fs::read(stored::path("d096a22f/handover.tar")).unwrap();
        let text = String::from_utf8_lossy(&archive);
        let mut records =
            (text.split(['\n', '\0'])).filter_map(|line| serde_json::from_str::<Observation>(line).ok());
        let alert = records.find(|record| record.id.starts_with("5a8dfe35")).unwrap();
        let file = File::open(stored::path("d096a22f/archive/export.pcapng")).unwrap();
        let shown = what_matched(&alert, &file).0;
        let (rule, bytes) = shown.split_once("The bytes that matched").unwrap();
        assert!(
            rule.contains("sid:") && bytes.contains("stored upload"),
            "{shown}"
        );

        let without_flow = what_matched(&alert, &tempfile::tempfile().unwrap()).0;
        assert!(
            without_flow.contains("sid:") && !without_flow.contains("stored upload"),
            "{without_flow}"
        );
    }
}
