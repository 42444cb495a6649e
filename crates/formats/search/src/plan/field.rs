//! The fields of rows, and their values.

use std::borrow::Cow;
use std::fmt;
use std::net::IpAddr;

use jiff::Timestamp;

use super::details::SUBTYPES;
use crate::filter::Id;
use crate::row::Fields;

macro_rules! fields {
    ($($(#[$meta:meta])* $field:ident = $name:literal: $kind:ident,)*) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        pub enum Field { $($(#[$meta])* $field,)* }

        impl Field {
            pub const ALL: &[Self] = &[$(Self::$field,)*];

            /// The name in the format of [`crate::row`].
            pub fn name(self) -> &'static str {
                match self { $(Self::$field => $name,)* }
            }

            /// `None` if the text is empty, or no value of this field.
            pub fn parse(self, text: &str) -> Option<Value<'_>> {
                match self {
                    _ if text.is_empty() => None,
                    $(Self::$field => fields!(@parse $kind text),)*
                }
            }
        }
    };
    (@parse Text $text:ident) => { Some(Value::from($text)) };
    (@parse $kind:ident $text:ident) => { $text.parse().ok().map(Value::$kind) };
}

fields! {
    Time = "_time": Time,
    Type = "observation_type": Text,
    Id = "id": Id,
    Sender = "sender": Text,
    Receipt = "receipt": Number,
    ObservedAt = "observed_at": Time,
    SourceKind = "source.kind": Text,
    SourceVersion = "source.version": Text,
    TapNamespace = "tap.namespace": Text,
    TapName = "tap.name": Text,
    TapUid = "tap.uid": Text,
    Node = "target.node": Text,
    Interface = "target.interface": Text,
    SourceIp = "flow.source.ip": Address,
    SourcePort = "flow.source.port": Number,
    DestinationIp = "flow.destination.ip": Address,
    DestinationPort = "flow.destination.port": Number,
    Protocol = "flow.protocol": Text,
    CommunityId = "flow.community_id": Text,
    ZeekUid = "flow.zeek_uid": Text,
    Vlan = "flow.vlan": Number,
    PodLookup = "flow.pods.lookup": Text,
    SourcePodNamespace = "flow.pods.source.namespace": Text,
    SourcePod = "flow.pods.source.name": Text,
    SourceWorkload = "flow.pods.source.workload": Text,
    DestinationPodNamespace = "flow.pods.destination.namespace": Text,
    DestinationPod = "flow.pods.destination.name": Text,
    DestinationWorkload = "flow.pods.destination.workload": Text,
    Duplication = "duplication": Text,
    RuleId = "rule_id": Number,
    Severity = "severity": Number,
    Name = "name": Text,
    Bytes = "bytes": Number,
    /// The details of an observation or a decision as JSON, or the message of another row.
    Details = "_msg": Text,
    /// The name of a log or a notice, or the response code of a lookup. No row has it: it is taken from the details.
    Subtype = "subtype": Text,
    ExpiresAt = "expires_at": Time,
    HasContext = "has_context": Text,
    From = "from": Number,
    To = "to": Number,
    Count = "count": Number,
    Kind = "kind": Text,
    Analyzer = "analyzer": Text,
    Ongoing = "ongoing": Text,
    Intermittent = "intermittent": Text,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Value<'a> {
    Number(u64),
    Address(IpAddr),
    Time(Timestamp),
    Id(Id),
    /// Never empty in a row.
    Text(Cow<'a, str>),
}

impl Value<'_> {
    pub fn into_owned(self) -> Value<'static> {
        match self {
            Self::Number(number) => Value::Number(number),
            Self::Address(address) => Value::Address(address),
            Self::Time(time) => Value::Time(time),
            Self::Id(id) => Value::Id(id),
            Self::Text(text) => Value::Text(text.into_owned().into()),
        }
    }

    /// The same value without copying its text.
    pub fn borrowed(&self) -> Value<'_> {
        match self {
            Self::Text(text) => Value::Text(Cow::Borrowed(text)),
            other => other.clone(),
        }
    }

    pub fn text(&self) -> Option<&str> {
        match self {
            Self::Text(text) => Some(text),
            _ => None,
        }
    }

    pub fn number(&self) -> Option<u64> {
        match self {
            Self::Number(number) => Some(*number),
            _ => None,
        }
    }

    pub fn time(&self) -> Option<Timestamp> {
        match self {
            Self::Time(time) => Some(*time),
            _ => None,
        }
    }
}

impl<'a> From<&'a str> for Value<'a> {
    fn from(text: &'a str) -> Self {
        Self::Text(text.into())
    }
}

impl From<String> for Value<'_> {
    fn from(text: String) -> Self {
        Self::Text(text.into())
    }
}

impl fmt::Display for Value<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Number(number) => number.fmt(f),
            Self::Address(address) => address.fmt(f),
            Self::Time(time) => time.fmt(f),
            Self::Id(id) => id.fmt(f),
            Self::Text(text) => text.fmt(f),
        }
    }
}

/// Anything that has the fields of a row.
pub trait Row {
    fn get(&self, field: Field) -> Option<Value<'_>>;

    /// Whether the field has this text.
    fn is(&self, field: Field, text: &str) -> bool {
        self.get(field).is_some_and(|value| value.text() == Some(text))
    }

    /// As a store returns the row.
    fn to_fields(&self) -> Fields {
        let stored = Field::ALL.iter().filter(|field| **field != Field::Subtype);
        stored
            .filter_map(|field| Some((field.name().into(), self.get(*field)?.to_string())))
            .collect()
    }
}

impl Row for Fields {
    fn get(&self, field: Field) -> Option<Value<'_>> {
        match field {
            Field::Subtype => SUBTYPES.iter().find_map(|subtype| subtype.of(self)),
            _ => field.parse(Self::get(self, field.name())?),
        }
    }
}
