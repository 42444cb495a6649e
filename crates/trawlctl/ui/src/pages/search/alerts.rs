//! The page Alerts: by rule, by host, over time, and the newest.

use std::net::IpAddr;

use maud::{Markup, html};
use trawl_search::Filter;
use trawl_search::answer::AlertSummary;
use trawl_search::filter::End;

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
    let mut searched = Filter::default();
    for input in [Input::Address, Input::Peer] {
        // An empty input adds nothing.
        let _ = searched.add_typed(input.parameter(), form.get(input));
    }
    let has_host = |end: &End| end.network.get().contains(&host);
    let Filter {
        mut addresses,
        mut peers,
        ..
    } = searched;
    let is_peer = !addresses.iter().any(has_host) && (!addresses.is_empty() || peers.iter().any(has_host));
    let side = if is_peer { &mut peers } else { &mut addresses };
    let narrowed = Vec::from_iter(side.iter().filter(|end| has_host(end)).map(|end| End {
        network: host.into(),
        ..*end
    }));
    *side = if narrowed.is_empty() {
        vec![host.into()]
    } else {
        narrowed
    };
    let list = |ends: &[End]| Vec::from_iter(ends.iter().map(End::to_string)).join(",");
    observation::alerts(form)
        .with(Input::Address, list(&addresses))
        .with(Input::Peer, list(&peers))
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn count_of_a_host_narrows_the_end_that_has_it() {
        for (input, typed, address, peer) in [
            (Input::Peer, "10.0.0.1", "", "10.0.0.1"),
            (Input::Peer, "10.9.9.9", "10.0.0.1", "10.9.9.9"),
            (Input::Address, "10.0.0.0/8:443", "10.0.0.1:443", ""),
            (
                Input::Address,
                "tcp 10.9.9.9:7 -> 10.0.0.1:80",
                "10.9.9.9:7",
                "10.0.0.1:80",
            ),
        ] {
            let link = of_host(
                &SearchForm::new(SearchPage::Alerts).with(input, typed),
                [10, 0, 0, 1].into(),
            );
            assert_eq!(
                [link.get(Input::Address), link.get(Input::Peer)],
                [address, peer],
                "{typed}"
            );
        }
    }
}
