//! The page of a host: whom it talked to, which names it asked for, its alerts and its connections.

use jiff::Timestamp;
use maud::{Markup, html};
use trawl_search::answer::{HostSummary, NameCount, Peer, Ranking};
use trawl_view::table::bytes;

use super::{nothing_stored, observation, rules};
use crate::html::{self, Level, notice, section};
use crate::search_form::{Input, SearchForm, SearchPage};
use trawl_client::search::packets::PacketJudge;

pub fn content(host: &HostSummary, judge: &PacketJudge<'_>, form: &SearchForm) -> Markup {
    let own = form.on(SearchPage::Records).with(Input::Address, host.address);
    let of_type = |type_| own.clone().with(Input::Type, type_);
    let connections = of_type("connection");
    let (alerts, counted) = (own.on(SearchPage::Alerts), host.counted_since);
    let busy = |since: Option<Timestamp>| since.map(|since| shortened(host, since, form));
    let peers = |title, ranking: &Ranking<Peer>, since| {
        list(
            title,
            ranking,
            busy(since),
            &connections,
            peers(title, &ranking.items, &connections),
        )
    };
    let newest = |title, ranking: &Ranking<_>, more: &SearchForm| {
        list(
            title,
            ranking,
            None,
            more,
            observation::table(title, &ranking.items, judge, form),
        )
    };
    let newest_records = host
        .alerts
        .items
        .first()
        .into_iter()
        .chain(host.connections.items.first());
    let last_seen = newest_records
        .map(|record| record.event_time)
        .max()
        .unwrap_or(host.until);
    html! {
        p {
            "From " (html::time(host.since)) " to " (html::time(host.until)) ". A connection appears after it has ended. "
            a href=(own.link()) { "All records of this host" }
            " · " a href=(SearchForm::of_timeline(host.address, last_seen).link()) { "Timeline" }
        }
        @if !host.alerts.items.is_empty() {
            (section("Alerts by rule", rules::table(&host.rules.items, host.rules.truncated, &alerts)))
        }
        div.columns {
            (peers("Outbound connections", &host.outbound, counted.outbound))
            (peers("Inbound connections", &host.inbound, counted.inbound))
        }
        (list("Names that it requested", &host.names, busy(counted.names), &own, names(&host.names.items, &own)))
        (newest("Newest alerts", &host.alerts, &alerts))
        (newest("Newest connections", &host.connections, &connections))
    }
}

/// Says that a ranking counts only the records from `since`, and links to the rest of the period.
fn shortened(host: &HostSummary, since: Timestamp, form: &SearchForm) -> Markup {
    let earlier = form
        .clone()
        .during((since.as_second() - host.since.as_second()).max(1), since);
    let details = html! {
        "This list counts only the records since " (html::time(since)) ". " a href=(earlier.link()) { "Count the earlier ones" }
    };
    notice(
        Level::Warn,
        "The host has too many records in this period.",
        details,
    )
}

fn list<T>(
    title: &str,
    ranking: &Ranking<T>,
    shortened: Option<Markup>,
    more: &SearchForm,
    table: Markup,
) -> Markup {
    let content = html! {
        @if let Some(notice) = &shortened { (notice) }
        @if !ranking.items.is_empty() { (table) } @else if !ranking.truncated { (nothing_stored("such record of this host in this period")) }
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
                td { (observation::count(peer.connections, format_args!("with {} {port}", peer.address), &between)) }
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
                td { (observation::count(name.count, "records of this name", &records)) }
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
