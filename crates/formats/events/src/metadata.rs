//! The `metadata` keyword of a Suricata rule, such as its CVE and its ATT&CK technique.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::fields::{Decode, Fields, Raw};
use crate::text::{MAX_ITEMS, Text};

/// Most bytes of all keys and values, with their punctuation in JSON.
const MAX_BYTES: usize = 2048;

type Entry = (Text<64>, Vec<Text<128>>);

/// The values of each key, about 2 KiB in all. When there are more, `cve` and `mitre_*` are kept first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(from = "BTreeMap<Text<64>, Vec<Text<128>>>")]
pub struct RuleMetadata(
    #[schemars(with = "BTreeMap<String, Vec<Text<128>>>")] BTreeMap<Text<64>, Vec<Text<128>>>,
);

impl RuleMetadata {
    fn bounded(mut entries: Vec<Entry>) -> Self {
        entries.sort_by_key(|(key, _)| key.as_str() != "cve" && !key.as_str().starts_with("mitre_"));
        let (mut kept, mut bytes) = (BTreeMap::new(), 0);
        for (key, mut values) in entries {
            bytes += key.as_str().len() + r#""":[],"#.len();
            values.truncate(MAX_ITEMS);
            values.retain(|value| {
                bytes += value.as_str().len() + r#""","#.len();
                bytes <= MAX_BYTES
            });
            if !values.is_empty() {
                kept.insert(key, values);
            }
        }
        Self(kept)
    }
}

impl From<BTreeMap<Text<64>, Vec<Text<128>>>> for RuleMetadata {
    fn from(entries: BTreeMap<Text<64>, Vec<Text<128>>>) -> Self {
        Self::bounded(entries.into_iter().collect())
    }
}

impl Decode<'_> for RuleMetadata {
    fn decode(raw: Raw<'_>) -> Option<Self> {
        let fields = Fields::decode(raw)?;
        let entries = fields
            .iter()
            .filter_map(|(key, values)| Some((key.into(), Vec::decode(values)?)));
        Some(Self::bounded(entries.collect())).filter(|metadata| !metadata.0.is_empty())
    }
}
