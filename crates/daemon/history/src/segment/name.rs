//! The name of a segment's file: `SEQUENCE-SALT-KEY.segment`, or `SEQUENCE-SALT.segment` when it is not encrypted.
//!
//! The salt is in the name so that one rename makes a recycled file empty.

use std::path::Path;
use std::{fmt, fs, io};

use crate::EncryptionKey;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SegmentName {
    pub sequence: u64,
    pub salt: u64,
    pub key_id: Option<u64>,
}

impl SegmentName {
    /// The segments in a directory, oldest first.
    pub fn list(directory: &Path) -> io::Result<Vec<Self>> {
        let mut names = Vec::new();
        for entry in fs::read_dir(directory)? {
            let entry = entry?;
            if entry.file_type().is_ok_and(|kind| kind.is_file()) {
                names.extend(entry.file_name().to_str().and_then(Self::parse));
            }
        }
        names.sort();
        Ok(names)
    }

    pub fn key_among(self, keys: &[EncryptionKey]) -> Option<&EncryptionKey> {
        keys.iter().find(|key| Some(key.id()) == self.key_id)
    }

    /// Whether it lacks encryption although an earlier segment of its ring has it. No daemon writes that.
    pub fn is_planted_among(self, ring: &[Self]) -> bool {
        self.key_id.is_none()
            && ring
                .iter()
                .any(|other| other.key_id.is_some() && other.sequence <= self.sequence)
    }

    pub fn parse(text: &str) -> Option<Self> {
        let mut parts = text.strip_suffix(".segment")?.split('-');
        let hex = |part| u64::from_str_radix(part, 16).ok();
        let name = Self {
            sequence: parts.next()?.parse::<u32>().ok()?.into(),
            salt: hex(parts.next()?)?,
            key_id: parts.next().and_then(hex),
        };
        (name.to_string() == text).then_some(name)
    }
}

impl fmt::Display for SegmentName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:010}-{:016x}", self.sequence, self.salt)?;
        if let Some(id) = self.key_id {
            write!(f, "-{id:016x}")?;
        }
        f.write_str(".segment")
    }
}
