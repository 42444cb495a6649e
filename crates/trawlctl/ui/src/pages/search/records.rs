//! A plain list of the records that match a search.

use maud::{Markup, html};
use trawl_events::details::ObservationType;
use trawl_search::Filter;
use trawl_search::answer::Records;

use trawl_text::counted;

use super::{nothing_stored, observation, rules};
use crate::html::{Level, notice, number, section};
use crate::search_form::{SearchForm, SearchPage};
use trawl_client::search::packets::PacketJudge;

pub fn content(records: &Records, filter: &Filter, judge: &PacketJudge<'_>, form: &SearchForm) -> Markup {
    let count = number(records.observations.len());
    let title = match records.observations.len() {
        1.. if filter.before.is_some() => format!(
            "The next {}",
            counted(records.observations.len() as u64, "record")
        ),
        _ if records.truncated => format!("The newest {count} records"),
        0 => "No stored record matches".into(),
        1 => "1 record".into(),
        _ => format!("{count} records"),
    };
    let content = html! {
        @if records.truncated {
            (notice(Level::Warn, "This list was cut.", html! {
                "More records match. "
                @if let Some(last) = records.cut_at() { a href=(form.clone().next_page(filter, last).link()) { "Older records" } }
                @if records.unlisted_rules.is_none() && filter.includes(ObservationType::Signature) {
                    p { "It may lack all alerts of some rules. " a href=(form.on(SearchPage::Alerts).link()) { "Show the alerts by rule" } }
                }
            }))
        }
        @if records.observations.is_empty() {
            (nothing_stored("record for this search"))
        } @else {
            (observation::table("Records", &records.observations, judge, form))
        }
    };
    html! {
        @if let Some(unlisted) = records.unlisted_rules.as_ref().filter(|rules| !rules.items.is_empty()) {
            (section("Rules with only older alerts", rules::table(&unlisted.items, unlisted.truncated, form)))
        }
        (section(&title, content))
    }
}
