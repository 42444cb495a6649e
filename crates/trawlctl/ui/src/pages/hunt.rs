//! The page Hunt: its form, its progress, and its hits with what was covered.

use maud::{Markup, PreEscaped, html};
use trawl_client::Failure;
use trawl_client::hunt::{Summary, hits};
use trawl_client::search::describe::visible;
use trawl_search::hunt::{Hit, Indicator, IndicatorHit};
use trawl_search::timeline::hosts_of;
use trawl_text::shift;

use super::search::observation;
use super::transcript::TranscriptQuery;
use crate::html::{self, Level, badge, notice, section};
use crate::hunt::{Answer, HuntForm};
use crate::search_form::{Input, SearchForm, SearchPage};

pub fn link(run: u32) -> String {
    format!("hunt?run={run}")
}

pub fn form(form: &HuntForm, is_file: bool, failure: Option<&Failure>, running: &[u32]) -> Markup {
    let input = |name: &str, label: &str, value: &str, placeholder: &str| {
        html! { div { label for=(name) { (label) } input id=(name) name=(name) value=(value) placeholder=(placeholder); } }
    };
    let with = |value: &str, is_chosen: bool, text: &str| {
        html! { label { input type="radio" name="with" value=(value) checked[is_chosen]; " " (text) } }
    };
    html! {
        @if let Some(failure) = failure { div role="alert" { (html::failure(failure)) } }
        @for run in running { (notice(Level::Info, "A hunt is running.", html! { a href=(link(*run)) { "Show its progress" } })) }
        form.card.handover method="post" action="hunt" enctype="multipart/form-data" {
            fieldset {
                legend { "Was this here before? Look for" }
                (with("indicators", !form.has_rules, "Indicators, in the records"))
                (with("rules", form.has_rules, "Matches of Suricata's rules, in the stored packets"))
            }
            div {
                label for="text" { "Indicators or rules" }
                // A browser drops one line end after the tag.
                textarea #text name="text" rows="8" spellcheck="false" aria-describedby="text-help" { "\n" (form.pasted) }
                small #text-help { "A list, the text of a report, CSV, STIX 2, a MISP export, Zeek intel, or rules." }
            }
            div { label for="file" { "Or a file" } input #file type="file" name="file"; }
            div.filters {
                (input("since", "Since", &form.scope.since, "all that is stored"))
                (input("until", "Until", &form.scope.until, "now"))
                @if !is_file { (input("tap", "Tap", &form.scope.taps.concat(), "all")) }
            }
            div.actions {
                button.primary { "Hunt" }
                @if !is_file { span.muted { "The hits of rules become alerts" } }
            }
        }
    }
}

pub fn progress(run: u32, percent: u8) -> Markup {
    html! {
        (notice(Level::Info, "Hunting.", html! { "This page reloads until the hunt has ended." }))
        p { progress max="100" value=(percent) aria-label="Progress" {} " " (percent) " %" }
        form method="post" action={ "hunt-cancel?run=" (run) } { button { "Cancel the hunt" } }
    }
}

pub fn result(answer: &Answer, summary: &Summary, is_file: bool) -> Markup {
    let (columns, rows): (&[&str], Vec<Markup>) = match answer {
        Answer::Indicators(answer) => (
            &["Indicator", "Records", "First (UTC)", "Last (UTC)", "Hosts"],
            answer.hits.iter().map(indicator_row).collect(),
        ),
        Answer::Rules(answer) => (
            &["Time (UTC)", "Severity", "Hit", "Flow", "Host"],
            hits(answer)
                .into_iter()
                .map(|hit| hit_row(hit, is_file))
                .collect(),
        ),
    };
    let list = |lines: &[String]| html! { ul { @for line in lines { li { (line) } } } };
    let page = html! {
        @if !summary.problems.is_empty() {
            (notice(Level::Bad, "The hunt is incomplete, so hits may be missing.", list(&summary.problems)))
        }
        (section("Hits", html! {
            @if rows.is_empty() { p { "There is no hit in what was covered." } }
            @else { (html::table("", "Hits", columns, html! { @for row in &rows { (row) } })) }
        }))
        (section("Covered", html! {
            @if summary.covered.is_empty() { p { "Nothing was searched." } } @else { (list(&summary.covered)) }
            (html::warnings("This can hide a hit.", &summary.warnings))
        }))
        p { a href="hunt" { "Start another hunt" } }
    };
    // HTML escaping keeps the characters that reorder or hide text.
    PreEscaped(visible(&page.0))
}

fn indicator_row(IndicatorHit { indicator, sighting }: &IndicatorHit) -> Markup {
    let input = match indicator {
        Indicator::Network(_) => Input::Address,
        Indicator::Name(_) => Input::Name,
        Indicator::Url(_) => Input::Url,
        Indicator::Hash(_) => Input::Hash,
        Indicator::Ja4(_) => Input::Ja4,
    };
    let end = shift(sighting.last, jiff::SignedDuration::from_secs(1));
    let period = SearchForm::new(SearchPage::Records).between(sighting.first, end);
    html! {
        tr {
            th.prose.wide scope="row" {
                (indicator)
                @if sighting.is_only_host { " " small { (badge(Level::Unknown, "only TLS to its host")) } }
            }
            td { (observation::count(sighting.count, format_args!("of {indicator}"), &period.clone().with(input, indicator))) }
            td { (html::time(sighting.first)) }
            td { (html::time(sighting.last)) }
            td.prose {
                @for host in &sighting.hosts { span.count { (observation::host(*host, &period)) } " " }
                @if sighting.has_more_hosts { "and more" }
            }
        }
    }
}

/// The hit of a file is no record, so it leads to its transcript.
fn hit_row(
    Hit {
        observation: hit,
        is_known,
    }: &Hit,
    is_file: bool,
) -> Markup {
    let period = SearchForm::new(SearchPage::Records)
        .until(shift(hit.event_time, jiff::SignedDuration::from_hours(1)));
    let alert = hit.alert();
    let target = match is_file {
        true => TranscriptQuery::of_record("", hit).map(|query| query.link()),
        false => Some(observation::link(hit, &period)),
    };
    html! {
        @if let Some(alert) = alert {
            tr {
                td { (observation::precise_time(hit.event_time)) }
                td { (observation::severity(alert.severity.get())) }
                th.prose.wide scope="row" {
                    a href=[target] { "Rule " (alert.rule_id) ": " (alert.message.as_str()) }
                    @if alert.after_gap.is_some() { small { (badge(Level::Unknown, "after a gap")) } }
                    @if *is_known { small { (badge(Level::Info, "known")) } }
                }
                td { (observation::flow(hit.flow.as_ref(), &period)) }
                td {
                    @if let Some(host) = hosts_of(hit).first() {
                        a href=(SearchForm::of_timeline(*host, hit.event_time).link()) { "Timeline of " (host) }
                    }
                }
            }
        }
    }
}
