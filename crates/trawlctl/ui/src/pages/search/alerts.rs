//! The page Alerts: by rule, by host, over time, and the newest.

use std::net::IpAddr;

use maud::{Markup, html};
use trawl_search::answer::AlertSummary;
use trawl_search::typed;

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
    let all = observation::alerts(form);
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

/// The alerts of a search that also have this host.
fn of_host(form: &SearchForm, host: IpAddr) -> SearchForm {
    let searched = typed::ends(form.get(Input::Address)).unwrap_or_default();
    let is_peer = !searched.is_empty() && !searched.iter().any(|end| end.network.get().contains(&host));
    observation::alerts(form).with(if is_peer { Input::Peer } else { Input::Address }, host)
}

fn hosts(summary: &AlertSummary, form: &SearchForm) -> Markup {
    let rows = html! {
        @for host in &summary.hosts {
            tr {
                th scope="row" { (observation::host(host.address, form)) }
                td { (observation::count(host.count, format_args!("of host {}", host.address), &of_host(form, host.address))) }
                td { (chart::share(host.count as f64 / summary.total as f64)) }
            }
        }
    };
    html! {
        (html::table("counts", "Top hosts", &["Address", "Alerts", "Share"], rows))
        small { "An alert counts for both ends of its flow." }
    }
}
