//! Object keys that are valid in every store: no escaping, no `..`, no hidden names.

use object_store::path::Path;

use crate::StoreError;

/// A valid object key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Key(String);

impl Key {
    /// Accepts 1 to 512 bytes of segments from `A-Z a-z 0-9 . _ -`, none of which begins with a dot.
    pub fn parse(text: &str) -> Result<Self, StoreError> {
        let plain = |b: u8| b.is_ascii_alphanumeric() || b"._-".contains(&b);
        let segment = |s: &str| !s.is_empty() && !s.starts_with('.') && s.bytes().all(plain);
        if text.len() > 512 || !text.split('/').all(segment) {
            return Err(StoreError::Invalid {
                what: "key".into(),
                problem: "must be 1 to 512 bytes of '/'-separated names from A-Z a-z 0-9 . _ -".into(),
            });
        }
        Ok(Self(text.into()))
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// The key without its last byte: a listing that starts after it includes this key.
    pub(crate) fn before(&self) -> &str {
        &self.0[..self.0.len() - 1]
    }

    pub(crate) fn path(&self) -> Path {
        Path::from(self.0.as_str())
    }
}
