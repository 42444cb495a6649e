//! Durations.

use std::borrow::Cow;
use std::fmt;
use std::time::Duration;

use super::QuantityError;
use crate::limits::MAX_DURATION_TEXT;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use trawl_text::{format_duration, parse_duration};

/// A Go duration (`1h30m`, `500ms`) or whole days (`7d`), not mixed. Equal when the time is equal.
#[derive(Clone, Debug)]
pub struct GoDuration {
    text: String,
    value: Duration,
}

impl GoDuration {
    /// Parses the text of a resource, in which days must be whole and stand alone.
    pub fn parse(text: &str) -> Result<Self, QuantityError> {
        let has_form = match text.split_once('d') {
            Some((days, rest)) => rest.is_empty() && longest_number(days) == days.len(),
            None => longest_number(text) <= 18,
        };
        match parse_duration(text) {
            Ok(value) if has_form && text.len() <= MAX_DURATION_TEXT => Ok(Self {
                text: text.into(),
                value,
            }),
            _ => Err(QuantityError(
                "not a duration: use Go form such as 30s, 5m, 1h30m, or whole days such as 7d".into(),
            )),
        }
    }

    /// Parses a flag or a setting, and rewrites forms that the CRDs refuse: `1d12h` becomes `36h`.
    pub fn from_input(text: &str) -> Result<Self, QuantityError> {
        let value = parse_duration(text).map_err(|error| QuantityError(error.into()))?;
        match Self::parse(text) {
            // The CRDs limit the digits of a number, and allow five with every unit.
            Ok(as_typed) if longest_number(text) <= 5 => Ok(as_typed),
            _ => Self::parse(&format_duration(value)),
        }
    }

    /// The time.
    pub fn get(&self) -> Duration {
        self.value
    }

    /// The time in whole milliseconds.
    pub fn as_millis(&self) -> u64 {
        u64::try_from(self.value.as_millis()).unwrap_or(u64::MAX)
    }
}

fn longest_number(text: &str) -> usize {
    let numbers = text.split(|c: char| !c.is_ascii_digit());
    numbers.map(str::len).max().unwrap_or(0)
}

impl PartialEq for GoDuration {
    fn eq(&self, other: &Self) -> bool {
        self.value == other.value
    }
}

impl Eq for GoDuration {}

impl fmt::Display for GoDuration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl Serialize for GoDuration {
    fn serialize<S: Serializer>(&self, s: S) -> Result<S::Ok, S::Error> {
        s.serialize_str(&self.text)
    }
}

impl<'de> Deserialize<'de> for GoDuration {
    fn deserialize<D: Deserializer<'de>>(d: D) -> Result<Self, D::Error> {
        Self::parse(&Cow::<str>::deserialize(d)?).map_err(de::Error::custom)
    }
}

impl JsonSchema for GoDuration {
    fn schema_name() -> Cow<'static, str> {
        "Duration".into()
    }
    fn inline_schema() -> bool {
        true
    }
    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({"type": "string", "maxLength": MAX_DURATION_TEXT})
    }
}

#[cfg(test)]
mod tests;
