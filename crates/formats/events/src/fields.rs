//! The fields of a JSON object or of a row of Zeek's TSV. A value is decoded only when it is asked for.

use std::borrow::Cow;
use std::fmt;

use jiff::Timestamp;
use serde::Deserialize;
use serde::de::{Deserializer as _, MapAccess, Visitor};
use serde_json::value::RawValue;

use crate::record::Rejection;
use crate::text::{MAX_ITEMS, Text, TextList};
use crate::time;
use crate::values::Address;

/// A value as it stands in the line.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Raw<'a> {
    Json(&'a str),
    Tsv(&'a str),
}

pub struct Fields<'a>(Vec<(Cow<'a, str>, Raw<'a>)>);

impl<'a> Fields<'a> {
    pub fn from_json(text: &'a str) -> Result<Self, Rejection> {
        let mut parser = serde_json::Deserializer::from_str(text);
        let fields = parser.deserialize_map(ObjectVisitor);
        fields
            .and_then(|fields| parser.end().map(|()| fields))
            .map_err(|_| Rejection::Syntax)
    }

    pub fn from_tsv(columns: &'a [String], row: &'a str) -> Result<Self, Rejection> {
        if row.split('\t').count() != columns.len() {
            return Err(Rejection::Syntax);
        }
        let cells = columns
            .iter()
            .zip(row.split('\t'))
            .filter(|(_, cell)| *cell != "-");
        Ok(Self(
            cells.map(|(name, cell)| (name.into(), Raw::Tsv(cell))).collect(),
        ))
    }

    /// Names and values, in the order of the line.
    pub fn iter(&self) -> impl Iterator<Item = (&str, Raw<'a>)> {
        self.0.iter().map(|(name, raw)| (name.as_ref(), *raw))
    }

    /// The value of a field that may be absent.
    pub fn optional<T: Decode<'a>>(&self, name: &'static str) -> Result<Option<T>, Rejection> {
        let mut values = self.0.iter().filter(|(key, _)| key == name).map(|(_, raw)| *raw);
        let Some(first) = values.next() else {
            return Ok(None);
        };
        // Suricata does repeat keys. That is harmless unless the values differ.
        let value = T::decode(first).filter(|_| values.all(|other| other == first));
        value.map(Some).ok_or(Rejection::Field(name))
    }

    pub fn required<T: Decode<'a>>(&self, name: &'static str) -> Result<T, Rejection> {
        self.optional(name)?.ok_or(Rejection::Field(name))
    }

    /// The value of a field for whose sake no record is rejected.
    pub fn if_valid<T: Decode<'a>>(&self, name: &'static str) -> Option<T> {
        self.optional(name).ok().flatten()
    }
}

struct ObjectVisitor;

impl<'a> Visitor<'a> for ObjectVisitor {
    type Value = Fields<'a>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<M: MapAccess<'a>>(self, mut map: M) -> Result<Fields<'a>, M::Error> {
        #[derive(Deserialize)]
        struct Key<'a>(#[serde(borrow)] Cow<'a, str>);

        let mut fields = Vec::with_capacity(24);
        while let Some((Key(key), value)) = map.next_entry::<_, &RawValue>()? {
            if value.get() != "null" {
                fields.push((key, Raw::Json(value.get())));
            }
        }
        Ok(Fields(fields))
    }
}

/// A type of values.
pub trait Decode<'a>: Sized {
    fn decode(raw: Raw<'a>) -> Option<Self>;
}

impl<'a> Decode<'a> for Cow<'a, str> {
    fn decode(raw: Raw<'a>) -> Option<Self> {
        match raw {
            Raw::Json(text) if text.contains('\\') => serde_json::from_str(text).ok().map(Cow::Owned),
            Raw::Json(text) => Some(text.strip_prefix('"')?.strip_suffix('"')?.into()),
            Raw::Tsv("(empty)") => Some("".into()),
            Raw::Tsv(text) => Some(text.into()),
        }
    }
}

impl<const MAX: usize> Decode<'_> for Text<MAX> {
    fn decode(raw: Raw<'_>) -> Option<Self> {
        Some(Cow::decode(raw)?.as_ref().into())
    }
}

impl Decode<'_> for Address {
    fn decode(raw: Raw<'_>) -> Option<Self> {
        Self::parse(&Cow::decode(raw)?).ok()
    }
}

impl Decode<'_> for bool {
    fn decode(raw: Raw<'_>) -> Option<Self> {
        match raw {
            Raw::Json("true") | Raw::Tsv("T") => Some(true),
            Raw::Json("false") | Raw::Tsv("F") => Some(false),
            _ => None,
        }
    }
}

macro_rules! decode_integers {
    ($($integer:ty)*) => {$(
        impl Decode<'_> for $integer {
            fn decode((Raw::Json(text) | Raw::Tsv(text)): Raw<'_>) -> Option<Self> {
                text.parse().ok()
            }
        }
    )*};
}

decode_integers!(u8 u16 u32 u64 i64);

impl Decode<'_> for f64 {
    /// Rounds to six places: these are durations, measured in microseconds.
    fn decode((Raw::Json(text) | Raw::Tsv(text)): Raw<'_>) -> Option<Self> {
        let rounded = (text.parse::<f64>().ok()? * 1e6).round() / 1e6;
        rounded.is_finite().then_some(rounded)
    }
}

impl Decode<'_> for Timestamp {
    fn decode(raw: Raw<'_>) -> Option<Self> {
        match raw {
            Raw::Json(text) if text.starts_with('"') => time::from_iso(&Cow::decode(raw)?),
            Raw::Json(text) | Raw::Tsv(text) => time::from_number(text),
        }
    }
}

impl<'a> Decode<'a> for Fields<'a> {
    fn decode(raw: Raw<'a>) -> Option<Self> {
        match raw {
            Raw::Json(text) => Self::from_json(text).ok(),
            Raw::Tsv(_) => None,
        }
    }
}

impl<'a, T: Decode<'a>> Decode<'a> for Vec<T> {
    fn decode(raw: Raw<'a>) -> Option<Self> {
        match raw {
            Raw::Json(text) => {
                let items: Vec<&RawValue> = serde_json::from_str(text).ok()?;
                items
                    .into_iter()
                    // Zeek writes the holes of a vector as null.
                    .filter(|item| item.get() != "null")
                    .take(MAX_ITEMS)
                    .map(|item| T::decode(Raw::Json(item.get())))
                    .collect()
            }
            Raw::Tsv("(empty)") => Some(Vec::new()),
            Raw::Tsv(text) => text
                .split(',')
                .take(MAX_ITEMS)
                .map(|item| T::decode(Raw::Tsv(item)))
                .collect(),
        }
    }
}

impl Decode<'_> for TextList {
    fn decode(raw: Raw<'_>) -> Option<Self> {
        Vec::decode(raw).map(Self::from)
    }
}
