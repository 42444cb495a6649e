//! The pages that search: Alerts, a host, a list of records, and one record. Each shows one answer of the gateway.

pub mod alerts;
pub mod form;
pub mod host;
pub mod observation;
pub mod packets;
#[cfg(test)]
mod properties;
pub mod record;
pub mod record_timeline;
pub mod records;
mod references;
mod rules;
#[cfg(test)]
mod tests;
mod timeline;

use jiff::Timestamp;
use maud::{Markup, PreEscaped, html};

use trawl_search::{Filter, typed};

use crate::html::{self, Level, notice};
use crate::search_form::SearchForm;
use trawl_client::Failure;
use trawl_client::search::describe::visible;

/// Stands in place of an empty list. Whether all that happened is stored is for the warnings to say.
fn nothing_stored(what: &str) -> Markup {
    html! { p.muted { "There is no stored " (what) "." } }
}

/// An answer, below what was searched and the warnings about what it lacks.
pub fn answer(
    form: &SearchForm,
    searched: Option<&Filter>,
    warnings: &[String],
    content: &Markup,
    now: Timestamp,
) -> Markup {
    let page = html! {
        p.muted {
            "Searched " @if let Some(filter) = searched { (typed::describe(filter)) ", " } "at " (html::time(now)) ". This page does not update itself. "
            a href=(form.link()) { "Search again" }
        }
        @if let Some(all) = form.without_exclusions() {
            (notice(Level::Info, "This search hides records.", html! { a href=(all.link()) { "Show all" } }))
        }
        (html::warnings("This page may be incomplete.", warnings))
        (content)
    };
    // HTML escaping keeps the characters that reorder or hide text. Replacing them in the whole page covers every field.
    PreEscaped(visible(&page.0))
}

pub fn failed(form: &SearchForm, failure: &Failure) -> Markup {
    html! {
        (html::failure(failure))
        p { "The search has no result, so this page says nothing about your traffic. " a href=(form.link()) { "Search again" } }
    }
}
