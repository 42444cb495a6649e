//! `archive.json`: the format version, the retention clock, and the losses.

use std::path::Path;
use std::{fs, io};

use serde::{Deserialize, Serialize};
use serde_json::Value;
use trawl_util::{Flush, replace_file};

use super::clock::RetentionClock;
use super::losses::Losses;

const FILE: &str = "archive.json";
/// Of all files of the archive.
const FORMAT_VERSION: u64 = 1;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct SavedState {
    pub clock: RetentionClock,
    pub losses: Losses,
    /// Each segment with a lower number has had a block on the disk, so it is damaged if it is empty.
    #[serde(default, rename = "writtenSequence")]
    pub written_sequence: u64,
}

impl SavedState {
    /// `None` when the file is missing or damaged. Fails for an unknown version, whose files must stay as they are.
    pub fn read(directory: &Path) -> io::Result<Option<Self>> {
        let file: Value = match fs::read(directory.join(FILE)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            bytes => serde_json::from_slice(&bytes?).unwrap_or_default(),
        };
        match file.get("version") {
            Some(version) if *version != FORMAT_VERSION => Err(io::Error::other(format!(
                "it has format version {version}, and this trawl-captured supports only version {FORMAT_VERSION}"
            ))),
            _ => Ok(serde_json::from_value(file).ok()),
        }
    }

    pub fn exists(directory: &Path) -> bool {
        directory.join(FILE).exists()
    }

    pub fn write(&self, directory: &Path) -> io::Result<()> {
        let mut file = serde_json::to_value(self)?;
        file["version"] = FORMAT_VERSION.into();
        replace_file(
            &directory.join(FILE),
            &serde_json::to_vec(&file)?,
            0o600,
            Flush::Data,
        )
    }
}

#[cfg(test)]
mod stored {
    use serde_json::json;
    use trawl_fixtures::stored::{assert_whole, document, path};

    use super::*;

    #[test]
    fn clock_and_losses_are_read_whole() {
        for archive in ["d7bf8c57/archive-variants", "0.5.0/archive-variants"] {
            let mut read = json!(SavedState::read(&path(archive)).unwrap());
            read["version"] = json!(1);
            assert_whole(&read, &document(&format!("{archive}/archive.json")));
        }
    }
}
