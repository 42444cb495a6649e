//! Copies the fields of a record, within limits of number, depth and length.

use serde_json::value::RawValue;
use serde_json::{Map, Number, Value};

use super::sensitive::{self, Disclosure};
use crate::details::Log;
use crate::fields::{Decode, Fields, Raw};
use crate::observation::SourceKind;
use crate::text::{MAX_ITEMS, Text};

const MAX_FIELDS: usize = 128;
const MAX_DEPTH: usize = 6;
const MAX_NAME_BYTES: usize = 64;
const MAX_TEXT_BYTES: usize = 512;
/// Most bytes of all fields as JSON.
const MAX_BYTES: usize = 4096;

/// Builds the body of one observation.
pub struct LogBuilder<'a> {
    source: SourceKind,
    name: &'a str,
    keeps_sensitive: bool,
    fields: Map<String, Value>,
    count: usize,
    bytes: usize,
    is_truncated: bool,
    is_redacted: bool,
}

impl<'a> LogBuilder<'a> {
    pub fn new(source: SourceKind, name: &'a str, keeps_sensitive: bool) -> Self {
        Self {
            source,
            name,
            keeps_sensitive,
            fields: Map::new(),
            count: 0,
            bytes: 0,
            is_truncated: false,
            is_redacted: false,
        }
    }

    /// Adds a field. `tsv_type` is the type of its column, which a cell of TSV does not show.
    pub fn add(&mut self, name: &str, raw: Raw, tsv_type: &str) {
        if let Some(value) = self.field(name, name, raw, tsv_type, 1) {
            self.fields.insert(name.into(), value);
        }
    }

    pub fn finish(self) -> Log {
        Log {
            name: self.name.into(),
            fields: self.fields,
            truncated: self.is_truncated.then_some(true),
            redacted: self.is_redacted.then_some(true),
        }
    }

    /// `path` joins the names of the enclosing objects and `name` with dots.
    fn field(&mut self, name: &str, path: &str, raw: Raw, tsv_type: &str, depth: usize) -> Option<Value> {
        let is_plain = name.len() <= MAX_NAME_BYTES && name.bytes().all(|byte| matches!(byte, b' '..=b'~'));
        self.within_limit(is_plain && self.count < MAX_FIELDS)?;
        let bytes_before = self.bytes;
        let value = self
            .spend(json_bytes(name) + 2)
            .and_then(|()| self.value(path, raw, tsv_type, depth));
        match value {
            Some(_) => self.count += 1,
            None => self.bytes = bytes_before,
        }
        value
    }

    fn value(&mut self, path: &str, raw: Raw, tsv_type: &str, depth: usize) -> Option<Value> {
        self.within_limit(depth <= MAX_DEPTH)?;
        match (raw, tsv_type.split_once('[')) {
            (Raw::Json(text), _) if text.starts_with('{') => self.object(path, &Fields::decode(raw)?, depth),
            (Raw::Json(text), _) if text.starts_with('[') => {
                let items: Vec<&RawValue> = serde_json::from_str(text).ok()?;
                self.list(path, items.iter().map(|item| Raw::Json(item.get())), "", depth)
            }
            (Raw::Tsv("(empty)"), Some(_)) => None,
            (Raw::Tsv(text), Some((_, item_type))) => self.list(
                path,
                text.split(',').map(Raw::Tsv),
                item_type.trim_end_matches(']'),
                depth,
            ),
            _ => self.scalar(path, decode_scalar(raw, tsv_type)?),
        }
    }

    fn object(&mut self, path: &str, fields: &Fields, depth: usize) -> Option<Value> {
        // The braces count first, so that an object that reaches the limit keeps its first fields.
        self.spend(2)?;
        let copy = |(name, raw): (&str, Raw)| {
            Some((
                name.to_owned(),
                self.field(name, &format!("{path}.{name}"), raw, "", depth + 1)?,
            ))
        };
        // The addresses of a DNS response are in `grouped`, and its many `answers` must not use up the limits first.
        let is_late = |(name, _): &(&str, Raw)| path == "dns" && *name == "answers";
        let ordered = fields
            .iter()
            .filter(|field| !is_late(field))
            .chain(fields.iter().filter(is_late));
        let kept: Map<_, _> = ordered.filter_map(copy).collect();
        (!kept.is_empty()).then(|| kept.into())
    }

    fn list<'r>(
        &mut self,
        path: &str,
        mut items: impl Iterator<Item = Raw<'r>>,
        tsv_type: &str,
        depth: usize,
    ) -> Option<Value> {
        let first = items.by_ref().take(MAX_ITEMS);
        let kept: Vec<_> = first
            .filter_map(|item| self.value(path, item, tsv_type, depth + 1))
            .collect();
        self.is_truncated |= items.next().is_some();
        // Not checked against the limit, so that a list that reaches it keeps its first items.
        self.bytes += 2;
        (!kept.is_empty()).then(|| kept.into())
    }

    fn scalar(&mut self, path: &str, mut value: Value) -> Option<Value> {
        if !self.keeps_sensitive {
            match sensitive::disclosure(self.source, self.name, path, &value) {
                Disclosure::Whole => {}
                Disclosure::Part(text) => (value, self.is_redacted) = (text.into(), true),
                Disclosure::Nothing => {
                    self.is_redacted = true;
                    return None;
                }
            }
        }
        if let Value::String(text) = &mut value {
            self.is_truncated |= text.len() > MAX_TEXT_BYTES;
            *text = Text::<MAX_TEXT_BYTES>::from(text.as_str()).as_str().into();
        }
        let bytes = value.as_str().map_or_else(|| value.to_string().len(), json_bytes);
        self.spend(bytes + 1).map(|()| value)
    }

    fn spend(&mut self, bytes: usize) -> Option<()> {
        self.within_limit(self.bytes + bytes <= MAX_BYTES)?;
        self.bytes += bytes;
        Some(())
    }

    fn within_limit(&mut self, is_within: bool) -> Option<()> {
        self.is_truncated |= !is_within;
        is_within.then_some(())
    }
}

/// The length in JSON of text without control characters.
fn json_bytes(text: &str) -> usize {
    text.len() + text.matches(['"', '\\']).count() + 2
}

fn decode_scalar(raw: Raw, tsv_type: &str) -> Option<Value> {
    let text = || std::borrow::Cow::<str>::decode(raw).map(Value::from);
    match (raw, tsv_type) {
        (Raw::Json(json), _) => serde_json::from_str(json)
            .ok()
            .filter(|value: &Value| !value.is_null()),
        (Raw::Tsv(_), "bool") => bool::decode(raw).map(Value::from).or_else(text),
        (Raw::Tsv(cell), "count" | "int" | "port" | "double" | "interval" | "time") => {
            cell.parse::<Number>().ok().map(Value::from).or_else(text)
        }
        (Raw::Tsv(_), _) => text(),
    }
}
