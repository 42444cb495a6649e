//! Writes filters in LogsQL, the query language of VictoriaLogs. Text enters a query through [`quote`] alone.

use std::fmt::{Display, Write};

use jiff::{SignedDuration, Timestamp};
use trawl_events::details::{EVE_DNS_RESPONSES, ObservationType};
use trawl_events::observation::{Endpoint, Flow};
use trawl_events::pod::Pod;
use trawl_events::text::Text;
use trawl_events::values::{Port, Severity};
use trawl_search::Filter;
use trawl_search::delivery::{Check, Span};
use trawl_search::filter::{MESSAGE_TYPES, Name, Network, Url, Word};
use trawl_search::join::shift;
use trawl_search::row::FORMAT;

/// The `sender` of the rows that the worker writes.
pub const WORKER: &str = "worker";
/// The latest time that is sent to the engine, in the year 2255. The engine stores nanoseconds in 63 bits.
pub(crate) const LAST_TIME: Timestamp = Timestamp::constant(9_000_000_000, 0);

/// A string literal, which LogsQL reads as Go does.
pub fn quote(text: impl Display) -> String {
    let mut quoted = String::from('"');
    for character in text.to_string().chars() {
        match character {
            '"' | '\\' => quoted.extend(['\\', character]),
            ' '..='~' => quoted.push(character),
            _ => write!(quoted, "\\U{:08x}", u32::from(character)).expect("a string takes every write"),
        }
    }
    quoted + "\""
}

fn list(values: impl IntoIterator<Item = impl Display>) -> String {
    Vec::from_iter(values.into_iter().map(quote)).join(",")
}

/// `field` has one of the values. Nothing without values.
pub fn one_of(field: &str, values: &[impl Display]) -> String {
    match values {
        [] => String::new(),
        [value] => format!(" {field}:={}", quote(value)),
        _ => format!(" {field}:in({})", list(values)),
    }
}

/// Nothing without alternatives.
pub fn any(alternatives: impl IntoIterator<Item = String>) -> String {
    let alternatives = alternatives.into_iter().filter(|filter| !filter.is_empty());
    match Vec::from_iter(alternatives.map(|filter| format!("({filter})"))).join(" OR ") {
        joined if joined.is_empty() => joined,
        joined => format!(" ({joined})"),
    }
}

/// Trawl's rows of these types.
pub fn of_types(types: &[impl Display]) -> String {
    format!(
        "{{format={},observation_type in ({})}}",
        quote(FORMAT),
        list(types)
    )
}

/// Nothing for an empty filter.
pub fn not(filter: &str) -> String {
    match filter {
        "" => String::new(),
        _ => format!(" !({filter})"),
    }
}

/// Suricata's `log` records that can be read as these types. Nothing if no type has such records.
pub fn eve_logs(types: &[ObservationType]) -> String {
    named_eve_logs(types.iter().filter_map(|type_| type_.eve_log()))
}

fn named_eve_logs<'a>(names: impl IntoIterator<Item = &'a str>) -> String {
    let starts = names
        .into_iter()
        .map(|name| quote(format_args!(r#"{{"log":{{"name":"{name}""#)));
    match any(starts.map(|start| format!("_msg:={start}*"))) {
        none if none.is_empty() => none,
        named => one_of("source.kind", &["Suricata"]) + &named,
    }
}

/// Suricata logs a DNS response apart from its request.
pub fn eve_dns_responses() -> String {
    let phrases = EVE_DNS_RESPONSES.map(|type_| quote(format_args!(r#""type":"{type_}""#)));
    eve_logs(&[ObservationType::Dns]) + &any(phrases.map(|phrase| format!("_msg:{phrase}")))
}

/// The rows of these types, and the [`eve_logs`] that can be read as them.
fn readable_as(types: &[ObservationType]) -> String {
    let logs = eve_logs(types);
    if logs.is_empty() || types.contains(&ObservationType::Log) {
        return of_types(types);
    }
    of_types(&[types, &[ObservationType::Log]].concat()) + &any([one_of("observation_type", types), logs])
}

/// With all digits: the engine takes a time without them for the whole second.
fn time(time: Timestamp) -> String {
    let bounded = time.clamp(Timestamp::UNIX_EPOCH, LAST_TIME);
    format!("{bounded:.9}")
}

/// From `since`, and before `until`.
pub fn period(since: Option<Timestamp>, until: Option<Timestamp>) -> String {
    match (since, until) {
        (None, None) => String::new(),
        _ => format!(
            " _time:[{}, {})",
            time(since.unwrap_or(Timestamp::MIN)),
            time(until.unwrap_or(Timestamp::MAX))
        ),
    }
}

/// With both of its ends.
pub fn within(span: Span) -> String {
    period(
        Some(span.first),
        Some(shift(span.last, SignedDuration::from_nanos(1))),
    )
}

/// The taps and nodes of a filter.
pub fn sensors(filter: &Filter) -> String {
    let taps = match filter.taps.as_slice() {
        [] => String::new(),
        taps => format!(" {{\"tap.name\" in ({})}}", list(taps)),
    };
    taps + &one_of("target.node", &filter.nodes)
}

/// The observations that match.
pub fn observations(filter: &Filter) -> String {
    let types = match filter.types.as_slice() {
        [] => ObservationType::ALL,
        types => types,
    };
    let end = |side: &str, networks: &[Network]| any(networks.iter().map(|network| address(side, *network)));
    let direction = |first, second| end(first, &filter.addresses) + &end(second, &filter.peers);
    let ports =
        |ports: &[u16]| any(["flow.source.port", "flow.destination.port"].map(|field| one_of(field, ports)));
    let excluded = &filter.excluded;
    // An alert without addresses is a `log` record, with the field names of EVE.
    let addressless = |pattern: Option<String>| {
        details_match(
            &named_eve_logs(["alert"]),
            pattern.filter(|_| filter.includes(ObservationType::Log)),
        )
    };
    let message_with = |parts: &[Word]| {
        any([
            details_match(
                &one_of("observation_type", &MESSAGE_TYPES),
                text_pattern("message", parts),
            ),
            addressless(text_pattern("signature", parts)),
        ])
    };
    [
        readable_as(types),
        period(filter.since, filter.until),
        sensors(filter),
        one_of("flow.community_id", &filter.community_ids),
        one_of("rule_id", &filter.rules),
        severities(&filter.severities),
        any([
            direction("source", "destination"),
            direction("destination", "source"),
        ]),
        ports(&filter.ports),
        pods(&filter.pods),
        any(filter.names.iter().map(name_or_below)),
        message_with(&filter.messages),
        any(filter
            .hashes
            .iter()
            .map(|hash| has_value("md5|sha1|sha256", &hash.to_string()))),
        any(filter.urls.iter().map(url)),
        any(filter
            .ja4
            .iter()
            .map(|fingerprint| has_value("ja4", fingerprint.as_str()))),
        not(&any([
            one_of("rule_id", &excluded.rules),
            addressless(number_pattern("signature_id", &excluded.rules)),
            end("source", &excluded.addresses),
            end("destination", &excluded.addresses),
            ports(&excluded.ports),
            any(excluded.names.iter().map(name_or_below)),
            message_with(&excluded.messages),
        ])),
    ]
    .concat()
}

/// The lowest severity includes every priority below it.
fn severities(wanted: &[u8]) -> String {
    let listed = one_of("severity", wanted);
    match wanted.contains(&Severity::LOWEST_LEVEL) {
        true => any([listed, format!(" severity:>{}", Severity::LOWEST_LEVEL)]),
        false => listed,
    }
}

/// One of the pods is at either end.
pub fn pods(pods: &[Pod]) -> String {
    any(pods.iter().flat_map(|pod| {
        ["source", "destination"].map(|side| {
            one_of(&format!("flow.pods.{side}.name"), &[pod.name.as_str()])
                + &one_of(&format!("flow.pods.{side}.namespace"), &[pod.namespace.as_str()])
        })
    }))
}

pub fn address(side: &str, network: Network) -> String {
    let field = format!("flow.{side}.ip");
    match network.host() {
        Some(host) => one_of(&field, &[host]),
        None if network.get().addr().is_ipv4() => format!(" {field}:ipv4_range({})", quote(network)),
        // The engine takes an IPv4 address for one in ::ffff:0:0/96.
        None => format!(" {field}:ipv6_range({}) {field}:~\":\"", quote(network)),
    }
}

/// A regular expression that matches only this text.
fn literal(text: &str) -> String {
    let mut pattern = String::new();
    for character in text.chars() {
        if r"\.+*?()|[]{}^$".contains(character) {
            pattern.push('\\');
        }
        pattern.push(character);
    }
    pattern
}

fn name_or_below(name: &Name) -> String {
    let pattern = format!(r"\.{}$", literal(name.as_str()));
    format!("name:={} OR name:~{}", quote(name), quote(pattern))
}

/// A regular expression for this text within a string of JSON.
fn as_in_json(text: &str) -> String {
    literal(&text.replace('\\', r"\\").replace('"', r#"\""#))
}

/// The details have this string under one of the `keys`, which are alternatives of a regular expression.
fn has_value(keys: &str, value: &str) -> String {
    // The phrase lets the engine skip blocks.
    format!(" _msg:{}", quote(value))
        + &details_match("", Some(format!(r#""(?:{keys})":"{}""#, as_in_json(value))))
}

/// An HTTP request, or an alert on one. Suricata's own record has the path under `url`.
fn url(Url { host, path }: &Url) -> String {
    let path = path.as_ref().map_or("/".into(), |path| as_in_json(path.as_str()));
    one_of("name", host.as_slice()) + &details_match("", Some(format!(r#""(?:path|url)":"{path}"#)))
}

/// Those of the `rows` whose details, as JSON, match the pattern. Nothing without a pattern.
fn details_match(rows: &str, pattern: Option<String>) -> String {
    pattern
        .map(|pattern| format!("{rows} _msg:~{}", quote(pattern)))
        .unwrap_or_default()
}

/// The string under `key` contains one of the parts, in any case. No text can imitate the key, because JSON escapes the
/// quotes in a string.
fn text_pattern(key: &str, parts: &[Word]) -> Option<String> {
    let parts = Vec::from_iter(parts.iter().map(|part| as_in_json(part.as_str()))).join("|");
    (!parts.is_empty()).then(|| format!(r#""{key}":"(?:[^"\\]|\\.)*(?i:{parts})"#))
}

fn number_pattern(key: &str, numbers: &[u32]) -> Option<String> {
    let numbers = Vec::from_iter(numbers.iter().map(u32::to_string)).join("|");
    (!numbers.is_empty()).then(|| format!(r#""{key}":(?:{numbers})[,}}]"#))
}

/// The records with the endpoints of a flow, its community ID or its uid.
pub fn same_flow(flow: &Flow) -> String {
    let end = |side: &str, end: Endpoint| {
        let ports = Vec::from_iter(end.port.map(Port::get));
        address(side, end.ip.get().into()) + &one_of(&format!("flow.{side}.port"), &ports)
    };
    let direction = |source, destination| end("source", source) + &end("destination", destination);
    any([
        one_of(
            "flow.community_id",
            &Vec::from_iter(flow.community_id.iter().map(Text::as_str)),
        ),
        one_of(
            "flow.zeek_uid",
            &Vec::from_iter(flow.zeek_uid.iter().map(Text::as_str)),
        ),
        direction(flow.source, flow.destination),
        direction(flow.destination, flow.source),
    ])
}

/// The rows of some inserts.
pub fn inserted(sender: &str, check: &Check) -> String {
    let bounds = check.receipts.iter().min().zip(check.receipts.iter().max());
    let (first, last) = bounds.unwrap_or((&0, &0));
    // The range lets the engine skip blocks by their headers.
    format!(
        "{{format={},sender={}}}{} receipt:range[{first}, {last}]{}",
        quote(FORMAT),
        quote(sender),
        within(check.span),
        one_of("receipt", &check.receipts)
    )
}
