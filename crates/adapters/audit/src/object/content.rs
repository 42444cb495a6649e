//! The content hash of a stored claim or record.
//!
//! A later version may add fields to an entry, and hashes them too. Parsing drops them, so the hash of a parsed entry
//! would call such a record changed, and would miss a field that was inserted. So the stored text is hashed.

use std::fmt;

use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

use crate::encoding;

/// The fields of a record that are not its entry. The list cannot grow: readers count every other field as content.
const ENVELOPE: [&str; 5] = ["schema", "ledgerKey", "committedAt", "previous", "writer"];

/// [`super::keys::content_hash`] of the entry in a stored claim.
pub fn of_claim(json: &[u8]) -> Option<String> {
    let Fields(fields) = serde_json::from_slice(json).ok()?;
    let (_, entry) = fields.into_iter().find(|(name, _)| name == "entry")?;
    hash_without(entry.get().as_bytes(), &[])
}

/// [`super::keys::content_hash`] of the entry in a stored record.
pub fn of_record(json: &[u8]) -> Option<String> {
    hash_without(json, &ENVELOPE)
}

fn hash_without(json: &[u8], left_out: &[&str]) -> Option<String> {
    let Fields(fields) = serde_json::from_slice(json).ok()?;
    let content = fields
        .iter()
        .filter(|(name, _)| !left_out.contains(&name.as_str()));
    let members: Vec<_> = content
        .map(|(name, value)| match name.as_str() {
            "recordedAt" => r#""recordedAt":"1970-01-01T00:00:00Z""#.into(),
            name => format!("{}:{value}", serde_json::json!(name)),
        })
        .collect();
    Some(encoding::sha256_hex(
        format!("{{{}}}", members.join(",")).as_bytes(),
    ))
}

/// The fields of a JSON object in their order, with their values as they are stored.
struct Fields<'a>(Vec<(String, &'a RawValue)>);

impl<'de> Deserialize<'de> for Fields<'de> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Self(Vec::new()))
    }
}

impl<'de> Visitor<'de> for Fields<'de> {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Self, A::Error> {
        while let Some(field) = map.next_entry()? {
            self.0.push(field);
        }
        Ok(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::object::keys::content_hash;
    use crate::{Record, SCHEMA};

    #[test]
    fn record_has_the_hash_of_its_entry_with_unknown_fields() {
        let mut entry = crate::tests::entry("a");
        entry.message = "\"caf\u{e9}\"\n\\".into();
        let expected = content_hash(&entry);
        let record = Record {
            schema: SCHEMA.into(),
            ledger_key: "key".into(),
            committed_at: entry.recorded_at,
            previous: "0".repeat(64),
            writer: "a".into(),
            entry,
        };
        let json = serde_json::to_string(&record).unwrap();
        assert_eq!(of_record(json.as_bytes()).unwrap(), expected);
        for opening in ["{", "\"actor\":{"] {
            let extended = json.replacen(opening, &format!("{opening}\"later\":1,"), 1);
            assert_ne!(of_record(extended.as_bytes()).unwrap(), expected);
        }
    }
}
