//! Which rows a plan selects, and what that means for one row.

use std::net::IpAddr;
use std::ops::RangeInclusive;
use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};
use trawl_events::details::ObservationType;
use trawl_text::shift;

use super::{Detail, DetailPattern, Field, Listed, NamePattern, Row, Value};
use crate::delivery::Span;
use crate::filter::{Name, Network};

/// The constructors simplify, so that [`Self::TRUE`] and [`Self::FALSE`] are never a part of another predicate.
#[derive(Clone, Debug)]
pub enum Predicate {
    All(Vec<Self>),
    Any(Vec<Self>),
    Not(Box<Self>),
    OneOf(Field, Vec<Value<'static>>),
    Among(Field, Arc<Listed>),
    Present(Field),
    Between(Field, RangeInclusive<u64>),
    InNetwork(Field, Network),
    /// From the first time, and before the second.
    During(Timestamp, Timestamp),
    Ids(RangeInclusive<u128>),
    NameOrBelow(Name),
    NameLike(Arc<NamePattern>),
    /// A `log` record with one of these names.
    Log(Vec<&'static str>),
    /// A `dns` record with a response code.
    Answered,
    /// An alert that a hunt has raised.
    FoundLater,
    Details(Arc<DetailPattern>),
}

impl Predicate {
    pub const TRUE: Self = Self::All(Vec::new());
    pub const FALSE: Self = Self::Any(Vec::new());
    /// What the details of [`Self::FoundLater`] have.
    pub const FOUND_LATER: &str = r#""found_later":true"#;

    pub fn all(parts: impl IntoIterator<Item = Self>) -> Self {
        let mut all = Vec::new();
        for part in parts {
            match part {
                Self::All(inner) => all.extend(inner),
                Self::Any(none) if none.is_empty() => return Self::FALSE,
                other => all.push(other),
            }
        }
        <[Self; 1]>::try_from(all).map_or_else(Self::All, |[one]| one)
    }

    pub fn any(alternatives: impl IntoIterator<Item = Self>) -> Self {
        let mut any = Vec::new();
        for alternative in alternatives {
            match alternative {
                Self::Any(inner) => any.extend(inner),
                Self::All(none) if none.is_empty() => return Self::TRUE,
                other => any.push(other),
            }
        }
        <[Self; 1]>::try_from(any).map_or_else(Self::Any, |[one]| one)
    }

    #[must_use]
    pub fn and(&self, other: Self) -> Self {
        Self::all([self.clone(), other])
    }

    #[must_use]
    pub fn negated(self) -> Self {
        match self {
            Self::All(none) if none.is_empty() => Self::FALSE,
            Self::Any(none) if none.is_empty() => Self::TRUE,
            other => Self::Not(Box::new(other)),
        }
    }

    /// Matches nothing without values.
    pub fn one_of<'a>(field: Field, values: impl IntoIterator<Item = Value<'a>>) -> Self {
        match Vec::from_iter(values.into_iter().map(Value::into_owned)) {
            none if none.is_empty() => Self::FALSE,
            values => Self::OneOf(field, values),
        }
    }

    pub fn texts<'a>(field: Field, texts: impl IntoIterator<Item = &'a str>) -> Self {
        Self::one_of(field, texts.into_iter().map(Value::from))
    }

    pub fn numbers(field: Field, numbers: impl IntoIterator<Item = impl Into<u64>>) -> Self {
        Self::one_of(
            field,
            numbers.into_iter().map(|number| Value::Number(number.into())),
        )
    }

    pub fn types(types: &[ObservationType]) -> Self {
        Self::texts(Field::Type, types.iter().map(|type_| type_.as_str()))
    }

    pub fn in_network(field: Field, network: Network) -> Self {
        match network.host() {
            Some(host) => Self::OneOf(field, vec![Value::Address(host)]),
            None => Self::InNetwork(field, network),
        }
    }

    pub fn address(field: Field, address: IpAddr) -> Self {
        Self::in_network(field, address.into())
    }

    /// The host is at either end of the flow.
    pub fn host(address: IpAddr) -> Self {
        Self::any([Field::SourceIp, Field::DestinationIp].map(|side| Self::address(side, address)))
    }

    /// From `since`, and before `until`.
    pub fn period(since: Option<Timestamp>, until: Option<Timestamp>) -> Self {
        match (since, until) {
            (None, None) => Self::TRUE,
            _ => Self::During(since.unwrap_or(Timestamp::MIN), until.unwrap_or(Timestamp::MAX)),
        }
    }

    /// With both of its ends.
    pub fn within(span: Span) -> Self {
        Self::During(span.first, shift(span.last, SignedDuration::from_nanos(1)))
    }

    /// This name, or one below it. A `*` stands for any text.
    pub fn name(name: &Name) -> Self {
        if !name.as_str().contains('*') {
            return Self::NameOrBelow(name.clone());
        }
        // An index knows the whole labels at the end.
        name.domain()
            .map_or(Self::TRUE, Self::NameOrBelow)
            .and(Self::NameLike(Arc::new(NamePattern::new(name))))
    }

    /// They are `log` records with the field names of EVE.
    pub fn addressless_alerts() -> Self {
        Self::eve_logs(["alert"])
    }

    pub fn details(detail: Detail) -> Self {
        Self::Details(Arc::new(DetailPattern::new(detail)))
    }

    /// Suricata's `log` records with these names.
    pub fn eve_logs(names: impl IntoIterator<Item = &'static str>) -> Self {
        match Vec::from_iter(names) {
            none if none.is_empty() => Self::FALSE,
            names => Self::all([Self::of_suricata(), Self::Log(names)]),
        }
    }

    /// Suricata logs a DNS response apart from its request.
    pub fn eve_dns_responses() -> Self {
        let as_log = Self::all([Self::Log(vec!["dns"]), Self::details(Detail::DnsResponse)]);
        Self::all([Self::of_suricata(), Self::any([Self::Answered, as_log])])
    }

    /// The records of DNS and DHCP.
    pub fn dns_and_dhcp() -> Self {
        let logs = Self::types(&[ObservationType::Log]).and(Self::Log(vec!["dns", "dhcp"]));
        Self::any([Self::types(&[ObservationType::Dns]), logs])
    }

    /// The records of DNS and DHCP that have one of these details.
    pub fn mentioning(details: impl IntoIterator<Item = Detail>) -> Self {
        Self::dns_and_dhcp().and(Self::any(details.into_iter().map(Self::details)))
    }

    pub fn of_suricata() -> Self {
        Self::texts(Field::SourceKind, ["Suricata"])
    }

    /// The predicates that must all hold.
    pub fn parts(&self) -> &[Self] {
        match self {
            Self::All(parts) => parts,
            other => std::slice::from_ref(other),
        }
    }

    pub fn matches(&self, row: &impl Row) -> bool {
        let has = |field: Field, test: &dyn Fn(Value) -> bool| row.get(field).is_some_and(test);
        let has_text =
            |field, test: &dyn Fn(&str) -> bool| has(field, &|value| value.text().is_some_and(test));
        match self {
            Self::All(parts) => parts.iter().all(|part| part.matches(row)),
            Self::Any(alternatives) => alternatives.iter().any(|one| one.matches(row)),
            Self::Not(inner) => !inner.matches(row),
            Self::OneOf(field, values) => {
                // A row lacks the fields that are empty.
                let value = row.get(*field).unwrap_or(Value::from(""));
                values.contains(&value)
            }
            Self::Among(field, listed) => has(*field, &|value| listed.values.contains(&value.into_owned())),
            Self::Present(field) => row.get(*field).is_some(),
            Self::Between(field, range) => has(*field, &|value| {
                value.number().is_some_and(|number| range.contains(&number))
            }),
            Self::InNetwork(field, network) => has(
                *field,
                &|value| matches!(value, Value::Address(address) if network.get().contains(&address)),
            ),
            Self::During(since, until) => has(Field::Time, &|value| {
                value.time().is_some_and(|time| (*since..*until).contains(&time))
            }),
            Self::NameOrBelow(name) => has_text(Field::Name, &|own| {
                own.strip_suffix(name.as_str())
                    .is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
            }),
            Self::NameLike(pattern) => has_text(Field::Name, &|own| pattern.0.is_match(own)),
            Self::Ids(range) => has(
                Field::Id,
                &|value| matches!(value, Value::Id(id) if range.contains(&id.0)),
            ),
            Self::Log(names) => {
                row.is(Field::Type, "log") && has_text(Field::Subtype, &|own| names.contains(&own))
            }
            Self::Answered => row.is(Field::Type, "dns") && row.get(Field::Subtype).is_some(),
            Self::FoundLater => match row.is(Field::Type, "signature") {
                true => row.is(Field::Subtype, "later"),
                false => {
                    Self::Log(vec!["alert"]).matches(row)
                        && has_text(Field::Details, &|details| details.contains(Self::FOUND_LATER))
                }
            },
            Self::Details(pattern) => has_text(Field::Details, &|details| pattern.is_match(details)),
        }
    }
}
