//! The page Alerts: by rule, by host, over time, and the newest.

use maud::{Markup, html};
use trawl_search::answer::AlertSummary;

use super::{nothing_stored, observation, rules, timeline};
use crate::chart;
use crate::html::{self, number, section};
use crate::search_form::{Input, SearchForm, SearchPage};
use trawl_client::search::packets::PacketJudge;

pub fn content(summary: &AlertSummary, judge: &PacketJudge<'_>, form: &SearchForm) -> Markup {
    let title = match summary.total {
        0 => "No stored alert matches".into(),
        1 => "1 alert".into(),
        total => format!("{} alerts", number(total)),
    };
    let all = form.on(SearchPage::Records).with(Input::Type, "signature");
    html! {
        @if summary.total > 0 {
            div.columns.unequal {
                (section("By rule", rules::table(&summary.rules, summary.rules_truncated, form)))
                (section("Top hosts", hosts(summary, form)))
            }
        }
        (section(&title, html! {
            small { "From " (html::time(summary.since)) " to " (html::time(summary.until)) }
            (timeline::content(summary, form))
        }))
        @if summary.total > 0 {
            (section("Newest alerts", html! {
                (observation::table("Newest alerts", &summary.newest, judge, form))
                @if summary.total > summary.newest.len() as u64 {
                    p { "These are the newest " (summary.newest.len()) " of " (number(summary.total)) ". " a href=(all.link()) { "More alerts" } }
                }
            }))
        } @else {
            (nothing_stored("alert for this search"))
            p { a href=(form.on(SearchPage::Records).link()) { "Search all types of records" } }
        }
    }
}

fn hosts(summary: &AlertSummary, form: &SearchForm) -> Markup {
    let rows = html! {
        @for host in &summary.hosts {
            tr {
                th scope="row" { (observation::host(host.address, form)) }
                td { (number(host.count)) }
                td { (chart::share(host.count as f64 / summary.total as f64)) }
            }
        }
    };
    html! {
        (html::table("counts", "Top hosts", &["Address", "Alerts", "Share"], rows))
        small { "An alert counts for both ends of its flow." }
    }
}
