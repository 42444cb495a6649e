//! Observations as rows of a table and as lists of fields, with their links.

use std::net::IpAddr;

use jiff::Timestamp;
use maud::{Markup, html};
use serde_json::Value;
use trawl_events::Observation;
use trawl_events::details::ObservationType;
use trawl_events::observation::{Endpoint, Flow};
use trawl_events::pod::Pod;

use super::packets::presence;
use crate::html::{self, Level, badge, number};
use crate::search_form::{Input, SearchForm, SearchPage};
use trawl_client::search::describe;
use trawl_client::search::fields::flatten;
use trawl_client::search::packets::PacketJudge;

pub fn type_name(type_: ObservationType) -> &'static str {
    match type_ {
        ObservationType::Signature => "Alert",
        ObservationType::Connection => "Connection",
        ObservationType::Dns => "DNS",
        ObservationType::Http => "HTTP",
        ObservationType::Tls => "TLS",
        ObservationType::Certificate => "Certificate",
        ObservationType::File => "File",
        ObservationType::Notice => "Notice",
        ObservationType::Weird => "Weird",
        ObservationType::ClusterFlow => "Cluster flow",
        ObservationType::Log => "Log",
    }
}

/// The page of a record, as a link from the results of `form`.
pub fn link(observation: &Observation, form: &SearchForm) -> String {
    let page = SearchForm::new(SearchPage::Record).with(Input::Id, &observation.id);
    page.with(Input::ExcludeRule, form.get(Input::ExcludeRule)).link()
}

/// A number of records, as a link to them. `what` tells a screen reader which they are.
pub fn count(count: u64, what: impl std::fmt::Display, records: &SearchForm) -> Markup {
    html! { a.count href=(records.link()) aria-label={ (number(count)) " " (what) } { (number(count)) } }
}

/// The alerts of `form` as a list of records.
pub fn alerts(form: &SearchForm) -> SearchForm {
    form.on(SearchPage::Records).with(Input::Type, "signature")
}

pub fn severity(severity: u8) -> Markup {
    html! { span.severity.{ "severity-" (severity.min(5)) } { (severity) } }
}

/// A link to the page of a host, for the period of `form`.
pub fn host(address: IpAddr, form: &SearchForm) -> Markup {
    html! { a href=(form.on(SearchPage::Host).with(Input::Address, address).link()) { (address) } }
}

pub fn endpoint(endpoint: Endpoint, form: &SearchForm) -> Markup {
    let address = endpoint.ip.get();
    html! {
        @match endpoint.port {
            Some(port) if address.is_ipv6() => { "[" (host(address, form)) "]:" (port.get()) }
            Some(port) => { (host(address, form)) ":" (port.get()) }
            None => (host(address, form)),
        }
    }
}

/// A link to the records of a pod, for the period of `form`.
pub fn pod(pod: &Pod, form: &SearchForm) -> Markup {
    html! { a href=(form.on(SearchPage::Records).with(Input::Pod, pod).link()) { (pod) } }
}

pub fn flow(flow: Option<&Flow>, form: &SearchForm) -> Markup {
    html! {
        @if let Some(flow) = flow {
            @if let Some(protocol) = &flow.protocol { span.muted { (protocol.as_str()) } " " }
            (endpoint(flow.source, form)) " → " (endpoint(flow.destination, form))
            @if let Some(own) = flow.source_pod() { small { "from " (pod(own, form)) } }
            @if let Some(own) = flow.destination_pod() { small { "to " (pod(own, form)) } }
        } @else {
            span.muted { "no flow" }
        }
    }
}

/// A time in UTC, to the millisecond: the records of one connection are often within a second.
pub fn precise_time(time: Timestamp) -> Markup {
    html! { time datetime=(format!("{time:.3}")) { (time.strftime("%F %T%.3f")) } }
}

/// The type, with the severity of an alert.
pub fn kind(observation: &Observation) -> Markup {
    html! {
        (type_name(observation.shown_type()))
        @if let Some(alert) = observation.alert() { " " (severity(alert.severity.get())) }
    }
}

/// What it says in one line, as a link to its page.
pub fn summary(observation: &Observation, form: &SearchForm) -> Markup {
    let text = observation.alert().map_or_else(
        || describe::summary(observation),
        |alert| alert.message.as_str().into(),
    );
    html! {
        a href=(link(observation, form)) { @if text.trim().is_empty() { "no details" } @else { (text) } }
        @if observation.duplication.is_some() { small { (badge(Level::Unknown, "suspected duplicate")) } }
        @if observation.alert().is_some_and(|alert| alert.found_later.is_some()) { small { (badge(Level::Info, "found later")) } }
    }
}

pub fn table(
    label: &str,
    observations: &[Observation],
    judge: &PacketJudge<'_>,
    form: &SearchForm,
) -> Markup {
    let stored = Vec::from_iter(observations.iter().map(|observation| judge.judge(observation)));
    let has_events = stored.iter().any(Option::is_some);
    let has_taps = judge.files.is_none();
    let rows = html! {
        @for (observation, stored) in observations.iter().zip(&stored) {
            tr {
                td { (precise_time(observation.event_time)) }
                td { (kind(observation)) }
                th.prose.wide scope="row" { (summary(observation, form)) }
                td { (flow(observation.flow.as_ref(), form)) }
                @if has_taps { td { (observation.tap.name.as_str()) } }
                @if has_events { td { @if let Some(found) = stored { span title=(found.reason) { (presence(found.presence)) } } } }
            }
        }
    };
    let mut columns = vec!["Time (UTC)", "Type", "Record", "Flow"];
    columns.extend(has_taps.then_some("Tap"));
    columns.extend(has_events.then_some("Packets"));
    html::table("", label, &columns, rows)
}

/// The fields of a JSON object as terms and definitions, except those in `shown`.
pub fn fields(object: &Value, shown: &[&str]) -> Markup {
    html! {
        @for field in flatten(object, shown) {
            dt { (field.name) }
            @for value in &field.values { dd { (scalar(&field.name, value)) } }
        }
    }
}

fn scalar(name: &str, value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Number(count) if count.is_u64() && (name.ends_with("bytes") || name.ends_with("packets")) => {
            number(count)
        }
        other => other.to_string(),
    }
}
