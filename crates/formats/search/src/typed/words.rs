//! A search in words, so that an answer can say what was searched.

use std::fmt::Display;

use jiff::Timestamp;
use trawl_events::details::ObservationType;

use super::names;
use crate::Filter;
use crate::filter::{Url, ValueError};

/// Such as `alerts with address 192.0.2.1 or 192.0.2.2, without rule 7, from 2026-03-01T12:00:00Z to now`.
pub fn describe(filter: &Filter) -> String {
    let excluded = &filter.excluded;
    let urls = Vec::from_iter(without_literals(&filter.urls, names::urls).into_iter().map(url));
    let with = [
        clause("an ID that begins with", filter.id.as_slice()),
        clause("tap", &filter.taps),
        clause("node", &filter.nodes),
        clause("severity", &filter.severities),
        clause("rule", &filter.rules),
        clause("address", &filter.addresses),
        clause("peer", &filter.peers),
        clause("port", &filter.ports),
        clause("a name in", &without_literals(&filter.names, names::names)),
        clause("community ID", &filter.community_ids),
        clause("pod", &filter.pods),
        clause(
            "a message that has",
            &without_literals(&filter.messages, names::messages),
        ),
        clause("hash", &filter.hashes),
        clause("a URL that begins with", &urls),
        clause("JA4", &filter.ja4),
    ];
    let without = [
        clause("rule", &excluded.rules),
        clause("address", &excluded.addresses),
        clause("port", &excluded.ports),
        clause("a name in", &without_literals(&excluded.names, names::names)),
        clause(
            "a message that has",
            &without_literals(&excluded.messages, names::messages),
        ),
    ];
    let joined =
        |word: &str, clauses: &[Option<String>]| match Vec::from_iter(clauses.iter().flatten().cloned()) {
            none if none.is_empty() => String::new(),
            clauses => format!(" {word} {},", clauses.join(&format!(" and {word} "))),
        };
    format!(
        "{}{}{} {}",
        types(&filter.types),
        joined("with", &with),
        joined("without", &without),
        period(filter)
    )
}

fn types(types: &[ObservationType]) -> String {
    match types {
        [] => "all records".into(),
        [ObservationType::Signature] => "alerts".into(),
        _ => {
            let name = |type_: &ObservationType| {
                if *type_ == ObservationType::Signature {
                    "alert"
                } else {
                    type_.as_str()
                }
            };
            format!("{} records", Vec::from_iter(types.iter().map(name)).join(" and "))
        }
    }
}

fn period(filter: &Filter) -> String {
    let time = |time: Timestamp| format!("{time:.0}");
    let period = match (
        filter.since.filter(|since| *since > Timestamp::UNIX_EPOCH),
        filter.until,
    ) {
        (None, None) => "of all time".into(),
        (None, Some(until)) => format!("before {}", time(until)),
        (Some(since), None) => format!("since {}", time(since)),
        (Some(since), Some(until)) => format!("from {} to {}", time(since), time(until)),
    };
    period
        + if filter.before.is_some() {
            ", after the earlier pages"
        } else {
            ""
        }
}

fn clause(name: &str, values: &[impl Display]) -> Option<String> {
    let values = Vec::from_iter(values.iter().map(ToString::to_string));
    (!values.is_empty()).then(|| format!("{name} {}", values.join(" or ")))
}

fn url(url: &Url) -> String {
    let tls = url
        .host
        .iter()
        .filter(|_| url.is_https)
        .map(|host| format!(" (or any TLS to {host})"));
    format!("{url}{}", String::from_iter(tls))
}

/// Leaves out each text that is there only as it was typed, beside its meaning.
pub(super) fn without_literals<T: Display + PartialEq>(
    all: &[T],
    parse: fn(&str) -> Result<Vec<T>, ValueError>,
) -> Vec<&T> {
    let is_as_typed = |value: &T| {
        let readings = parse(&value.to_string()).unwrap_or_default();
        readings.iter().any(|meant| meant != value && all.contains(meant))
    };
    all.iter().filter(|value| !is_as_typed(value)).collect()
}
