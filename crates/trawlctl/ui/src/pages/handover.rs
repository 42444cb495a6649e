//! The pages of a handover: its form, its progress, and the archive that is ready.

use maud::{Markup, html};
use trawl_client::Failure;
use trawl_client::search::describe::summary;
use trawl_events::Observation;
use trawl_view::Caveats;
use trawl_view::table::bytes;

use crate::handover::request::HandoverForm;
use crate::html::{self, Level, capitalized, notice};

/// The address of the form, for the ID of a record or the name of a capture.
pub fn link(item: &str) -> String {
    format!("handover?items={}", html::encode(item))
}

/// `nearby` are alerts that the user may add.
pub fn form(form: &HandoverForm, nearby: &[Observation], failure: Option<&Failure>) -> Markup {
    let input = |name: &str, label: &str, help: &str, value: &str, rows: u8| {
        let is_invalid = failure.is_some_and(|failure| failure.is_of_input(name));
        html! {
            div {
                label for=(name) { (label) }
                // A browser drops one line end after the tag.
                textarea id=(name) name=(name) rows=(rows) aria-invalid=[is_invalid.then_some("true")]
                    aria-describedby={ (name) "-help" @if is_invalid { " problem" } } { "\n" (value) }
                small id={ (name) "-help" } { (help) }
            }
        }
    };
    html! {
        @if let Some(failure) = failure { div #problem role="alert" { (html::failure(failure)) } }
        form.card.handover method="post" action="handover" {
            input type="hidden" name="nonce" value=(form.nonce);
            (input("items", "Alerts and captures", "Up to 16 IDs of records and names of captures. The start of an ID is enough.", &form.items, 2))
            @if !nearby.is_empty() {
                fieldset {
                    legend { "Add other alerts of this host" }
                    @for alert in nearby {
                        label {
                            input type="checkbox" name="items" value=(alert.id);
                            " " (html::time(alert.event_time)) " " (summary(alert))
                        }
                    }
                }
            }
            (input("exclude", "Flows to leave out", "One on each line: an address, a network, a pasted flow, or a filter such as port 53. The archive states the filter. For a flow in a tunnel, name its inner addresses.", &form.exclude, 2))
            (input("note", "Note", "The README and the report begin with it.", &form.note, 6))
            div.actions {
                button.primary { "Prepare the archive" }
                span.muted { "Keeps a capture of each record. Each download is logged with your name" }
            }
        }
    }
}

pub fn progress(steps: &[String], downloaded: u64) -> Markup {
    html! {
        (notice(Level::Info, "Working.", html! { "This page reloads until the archive is ready." }))
        ol aria-label="Steps" { @for step in steps { li { (step) } } }
        @if downloaded > 0 { p.muted { "Downloaded: " (bytes(downloaded)) } }
    }
}

pub fn caveats(caveats: &Caveats) -> Markup {
    html! {
        @for warning in &caveats.warnings { (notice(Level::Warn, "Warning.", html! { (capitalized(warning)) "." })) }
        @for note in &caveats.notes { (notice(Level::Info, "Note.", html! { (capitalized(note)) "." })) }
    }
}

/// Shows the sender what the recipient will read in the README.
pub fn ready(lacks: &Caveats, run: u32) -> Markup {
    html! {
        (caveats(lacks))
        form.actions method="post" action={ "save-handover?run=" (run) } {
            button.primary { "Save the archive" }
            span.muted { "Send the public key separately" }
        }
        p { a href={ "handover?run=" (run) } { "Change the handover" } }
    }
}
