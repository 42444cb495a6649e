//! The page of a host: whom it talked to, which names it asked for, its alerts and its connections.

use maud::{Markup, html};
use trawl_search::answer::{HostSummary, NameCount, Peer, Ranking};
use trawl_view::table::bytes;

use super::{nothing_stored, observation};
use crate::html::{self, number, section};
use crate::search_form::{Input, SearchForm, SearchPage};
use trawl_client::search::packets::PacketJudge;

pub fn content(host: &HostSummary, judge: &PacketJudge<'_>, form: &SearchForm) -> Markup {
    let own = form.on(SearchPage::Records).with(Input::Address, host.address);
    let of_type = |type_| own.clone().with(Input::Type, type_);
    let connections = of_type("connection");
    let peers = |title, ranking: &Ranking<Peer>| {
        list(
            title,
            ranking,
            &connections,
            peers(title, &ranking.items, &connections),
        )
    };
    let newest = |title, ranking: &Ranking<_>, more: &SearchForm| {
        list(
            title,
            ranking,
            more,
            observation::table(title, &ranking.items, judge, form),
        )
    };
    html! {
        p {
            "From " (html::time(host.since)) " to " (html::time(host.until)) ". A connection appears after it has ended. "
            a href=(own.link()) { "All records of this host" }
        }
        div.columns { (peers("Outbound connections", &host.outbound)) (peers("Inbound connections", &host.inbound)) }
        (list("Names that it requested", &host.names, &own, names(&host.names.items, &own)))
        (newest("Alerts", &host.alerts, &own.on(SearchPage::Alerts)))
        (newest("Newest connections", &host.connections, &connections))
    }
}

fn list<T>(title: &str, ranking: &Ranking<T>, more: &SearchForm, table: Markup) -> Markup {
    let content = html! {
        @if ranking.items.is_empty() { (nothing_stored("such record of this host in this period")) } @else { (table) }
        @if ranking.truncated {
            p { "This list was cut after " (ranking.items.len()) " rows. " a href=(more.link()) aria-label={ "More: " (title) } { "More" } }
        }
    };
    section(title, content)
}

fn peers(label: &str, peers: &[Peer], connections: &SearchForm) -> Markup {
    let rows = html! {
        @for peer in peers {
            @let port = peer.port.map(|port| port.to_string()).unwrap_or_default();
            @let between = connections.clone().with(Input::Peer, peer.address).with(Input::Port, &port);
            tr {
                th scope="row" { (observation::host(peer.address, connections)) }
                td { (peer.protocol.as_str()) " " (port) }
                td { a.count href=(between.link()) aria-label={ (number(peer.connections)) " with " (peer.address) " " (port) } { (number(peer.connections)) } }
                td { @if let Some(count) = peer.bytes { (bytes(count)) } @else { span.muted { "not known" } } }
                td { (peer.last.strftime("%F %T")) }
            }
        }
    };
    html::table(
        "peers",
        label,
        &["Address", "Service", "Connections", "Bytes", "Newest (UTC)"],
        rows,
    )
}

fn names(names: &[NameCount], own: &SearchForm) -> Markup {
    let rows = html! {
        @for name in names {
            @let records = own.clone().with(Input::Name, name.name.as_str()).with(Input::Type, name.observation_type);
            tr {
                th.prose.wide scope="row" { a href=(records.link()) { (name.name.as_str()) } }
                td { (observation::type_name(name.observation_type)) }
                td { (number(name.count)) }
                td { (name.last.strftime("%F %T")) }
            }
        }
    };
    html::table(
        "names",
        "Names",
        &["Name", "Seen in", "Records", "Newest (UTC)"],
        rows,
    )
}
