//! The name of a segment's file: `SEQUENCE-SALT.segment`, or `SEQUENCE-SALT-KEY.segment` when it is encrypted.
//!
//! The salt is in the name so that one rename makes a recycled file empty.

use std::path::Path;
use std::{fmt, fs, io};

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

    fn parse(text: &str) -> Option<Self> {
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
