//! Records who has set each mute of a tap. It is an annotation, so that the spec stays as a manifest states it.

use serde::Deserialize;
use serde_json::Value;
use trawl_api::limits::MAX_MUTES;
use trawl_api::names::MUTED_BY_ANNOTATION;
use trawl_api::{Mute, MuteAuthors};

use crate::metadata::annotation;

/// The annotation after a request of `caller`, whatever the request says of it. `None` if the tap needs none.
pub fn stamped(tap: &Value, old: Option<&Value>, caller: &str) -> Option<String> {
    let known = MuteAuthors::parse(old.and_then(|old| annotation(old, MUTED_BY_ANNOTATION)));
    let (old_mutes, mut authors) = (old.map(mutes).unwrap_or_default(), MuteAuthors::default());
    for mute in mutes(tap) {
        let author = match old_mutes.contains(&mute) {
            true => known.of(&mute),
            false => Some(caller),
        };
        if let Some(author) = author {
            authors.insert(&mute, author);
        }
    }
    let is_needed = authors != MuteAuthors::default() || annotation(tap, MUTED_BY_ANNOTATION).is_some();
    is_needed.then(|| authors.to_annotation())
}

/// The valid ones. Validation refuses a tap with others.
fn mutes(tap: &Value) -> Vec<Mute> {
    let listed = tap["spec"]["analyzers"]["suricata"]["mutes"]
        .as_array()
        .into_iter()
        .flatten();
    let parsed = listed
        .take(MAX_MUTES)
        .filter_map(|mute| Mute::deserialize(mute).ok());
    parsed.filter(|mute| mute.problems().is_empty()).collect()
}
