//! The form of a search, with what the user has typed.

use maud::{Markup, html};
use trawl_client::Platform;
use trawl_events::details::ObservationType;
use trawl_search::request::InvalidRequest;

use super::observation::type_name;
use crate::html::{Level, notice};
use crate::search_form::{Input, SearchForm, SearchPage, WHOLE_FILE};

const PERIODS: [(&str, &str); 7] = [
    ("15m", "15 minutes"),
    ("1h", "1 hour"),
    ("6h", "6 hours"),
    ("24h", "24 hours"),
    ("7d", "7 days"),
    ("30d", "30 days"),
    ("365d", "1 year"),
];
const SEVERITIES: [(&str, &str); 6] = [
    ("", "any"),
    ("1", "1 (highest)"),
    ("1,2", "1 and 2"),
    ("2", "2"),
    ("3", "3"),
    ("4", "4 and lower"),
];

/// `taps` are offered, but other names are allowed: a deleted tap still has its records.
pub fn content(
    form: &SearchForm,
    platform: Platform,
    taps: &[String],
    invalid: Option<&InvalidRequest>,
) -> Markup {
    let is_offered = |input: &&Input| {
        let applies = match input {
            Input::Tap => !form.is_of_files(),
            Input::Pod => platform.is_cluster(),
            Input::Before => return false,
            Input::ExcludeRule if form.page == SearchPage::Record => return false,
            _ => true,
        };
        applies || !form.get(**input).is_empty()
    };
    let offered = form.page.inputs().iter().filter(is_offered);
    let (rare, common): (Vec<Input>, Vec<Input>) = offered.partition(|input| input.is_rare());
    let controls = |inputs: &[Input]| {
        html! {
            @for input in inputs {
                @let is_invalid = invalid.is_some_and(|invalid| invalid.parameter == input.parameter());
                div {
                    label for=(input.parameter()) { (label(form.page, *input)) }
                    (control(form, platform, *input, is_invalid))
                }
            }
        }
    };
    html! {
        form.card.filters role="search" action=(form.page.path()) {
            (controls(&common))
            @if common.contains(&Input::Tap) { datalist #taps { @for tap in taps { option value=(tap) {} } } }
            button.primary { "Search" }
            @if !rare.is_empty() {
                details.more open[rare.iter().any(|input| !form.get(*input).is_empty())] {
                    summary { "More filters" }
                    div.filters { (controls(&rare)) }
                }
            }
        }
    }
}

pub fn problem(page: SearchPage, invalid: &InvalidRequest) -> Markup {
    let input = page
        .inputs()
        .iter()
        .find(|input| input.parameter() == invalid.parameter);
    let name = input.map_or(invalid.parameter.as_str(), |input| label(page, *input));
    let title = format!("{name}: {}.", invalid.problem);
    html! { div #problem role="alert" { (notice(Level::Bad, &title, html! { "Nothing was searched." })) } }
}

fn label(page: SearchPage, input: Input) -> &'static str {
    match input {
        Input::Id => "Record ID",
        Input::Period => "Period",
        Input::Since => "From (UTC)",
        Input::Until => "Until (UTC)",
        Input::Time => "Around (UTC)",
        Input::Before => "Page",
        Input::Tap => "Tap",
        Input::Type => "Type",
        Input::Severity => "Severity",
        Input::Rule => "Rule ID",
        Input::Address if matches!(page, SearchPage::Host | SearchPage::Record | SearchPage::Timeline) => {
            "Address"
        }
        Input::Address => "Address or network",
        Input::Peer => "Other end",
        Input::Port => "Port",
        Input::Pod => "Pod (namespace/name)",
        Input::Name => "DNS or TLS name",
        Input::CommunityId => "Community ID",
        Input::Message => "Message contains",
        Input::Hash => "Hash of a file",
        Input::Url => "URL",
        Input::Ja4 => "JA4",
        Input::ExcludeRule => "Hide rules",
        Input::ExcludeAddress => "Hide addresses",
        Input::ExcludePort => "Hide ports",
        Input::ExcludeName => "Hide name",
        Input::ExcludeMessage => "Hide messages with",
    }
}

fn control(form: &SearchForm, platform: Platform, input: Input, is_invalid: bool) -> Markup {
    let (name, value) = (input.parameter(), form.get(input));
    let types = ObservationType::ALL
        .iter()
        // A file can have the records that were saved from a cluster.
        .filter(|type_| {
            **type_ != ObservationType::ClusterFlow || platform.is_cluster() || form.is_of_files()
        })
        .map(|type_| (type_.as_str(), type_name(*type_)));
    let choices = match input {
        // Another choice would have no effect.
        Input::Period if value.is_empty() => vec![("", "set by From")],
        Input::Period if form.is_of_files() => {
            [(WHOLE_FILE, "whole file")].into_iter().chain(PERIODS).collect()
        }
        Input::Period => PERIODS.to_vec(),
        Input::Severity => SEVERITIES.to_vec(),
        Input::Type => [("", "any")].into_iter().chain(types).collect(),
        _ => Vec::new(),
    };
    let end = if form.is_of_files() {
        "end of the file"
    } else {
        "now"
    };
    let (invalid, described_by) = (is_invalid.then_some("true"), is_invalid.then_some("problem"));
    html! {
        @if choices.is_empty() {
            input id=(name) name=(name) value=(value) type="text" spellcheck="false" autocapitalize="none"
                list=[(input == Input::Tap).then_some("taps")] placeholder=[matches!(input, Input::Until | Input::Time).then_some(end)]
                aria-invalid=[invalid] aria-describedby=[described_by];
        } @else {
            select id=(name) name=(name) aria-invalid=[invalid] aria-describedby=[described_by] {
                @if choices.iter().all(|(choice, _)| *choice != value) { option value=(value) selected { (value) } }
                @for (choice, text) in choices { option value=(choice) selected[choice == value] { (text) } }
            }
        }
    }
}
