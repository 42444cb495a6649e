//! Bounded text. Longer text is truncated, not rejected: a host must not escape observation by sending a long name.

use std::borrow::Cow;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};

/// Most items of a [`TextList`].
pub const MAX_ITEMS: usize = 32;

/// At most `MAX` bytes, with spaces in place of control characters.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(from = "String")]
pub struct Text<const MAX: usize = 256>(String);

impl<const MAX: usize> Text<MAX> {
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl<const MAX: usize> From<&str> for Text<MAX> {
    fn from(text: &str) -> Self {
        if text.len() <= MAX && text.bytes().all(|byte| matches!(byte, b' '..=b'~')) {
            return Self(text.to_owned());
        }
        Self(trawl_text::clean(text, MAX))
    }
}

impl<const MAX: usize> From<String> for Text<MAX> {
    fn from(text: String) -> Self {
        text.as_str().into()
    }
}

impl<const MAX: usize> JsonSchema for Text<MAX> {
    fn schema_name() -> Cow<'static, str> {
        format!("Text{MAX}").into()
    }

    fn inline_schema() -> bool {
        true
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({"type": "string", "maxLength": MAX})
    }
}

/// The first 32 items of a list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(from = "Vec<Text>")]
pub struct TextList(#[schemars(length(max = MAX_ITEMS))] Vec<Text>);

impl TextList {
    pub fn as_slice(&self) -> &[Text] {
        &self.0
    }
}

impl From<Vec<Text>> for TextList {
    fn from(mut items: Vec<Text>) -> Self {
        items.truncate(MAX_ITEMS);
        Self(items)
    }
}

/// The path of an HTTP request target. Query, parameters, fragment and user information often hold secrets.
pub(crate) fn http_path(target: &str) -> Option<Text<1024>> {
    let path = match target.split_once("://") {
        Some((_, rest)) if !target.starts_with('/') => &rest[rest.find(['/', '?', '#'])?..],
        _ => target,
    };
    let path = path.split(['?', '#', ';']).next()?;
    path.starts_with('/').then(|| path.into())
}

/// The host and port of the target of a CONNECT request, or of what follows the scheme of a URL.
pub(crate) fn authority(target: &str) -> &str {
    let authority = target.split(['/', '?', '#']).next().unwrap_or_default();
    authority.rsplit('@').next().unwrap_or_default()
}

/// Free text in which scripts and analyzers may quote traffic, without the secrets that can be recognized.
pub(crate) fn sanitized<const MAX: usize>(text: &Text<2048>) -> Text<MAX> {
    trawl_text::sanitize(text.as_str()).into()
}
