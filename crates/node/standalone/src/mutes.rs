//! The mutes of this sensor, which a cluster would have in its NetworkTap.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use jiff::Timestamp;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use trawl_api::{Mute, MuteAuthors, Suppressions};

use crate::directory::{STATE, write_durably};

const FILE: &str = "mutes.json";

#[derive(Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Stored {
    mutes: Vec<Mute>,
    /// As in the annotation of a NetworkTap.
    muted_by: Option<String>,
}

/// Cheap to clone.
#[derive(Clone)]
pub struct Mutes {
    file: PathBuf,
    stored: Arc<Mutex<Stored>>,
}

impl Mutes {
    /// A file that cannot be read mutes nothing.
    pub fn open(output: &Path) -> Self {
        let file = output.join(STATE).join(FILE);
        let stored = std::fs::read(&file).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?));
        if let Err(error) = &stored
            && error.kind() != ErrorKind::NotFound
        {
            tracing::warn!(file = %file.display(), %error, "cannot read the mutes, so none applies; set them again");
        }
        Self {
            file,
            stored: Arc::new(Mutex::new(stored.unwrap_or_default())),
        }
    }

    /// Includes the expired mutes.
    pub fn get(&self) -> (Vec<Mute>, MuteAuthors) {
        let stored = self.stored.lock();
        (
            stored.mutes.clone(),
            MuteAuthors::parse(stored.muted_by.as_deref()),
        )
    }

    /// Replaces all mutes. Nothing changes unless the new mutes are on disk.
    pub fn set(&self, mutes: Vec<Mute>, authors: &MuteAuthors) -> io::Result<()> {
        let new = Stored {
            mutes,
            muted_by: Some(authors.to_annotation()),
        };
        write_durably(&self.file, &serde_json::to_vec(&new)?)?;
        *self.stored.lock() = new;
        Ok(())
    }

    pub fn in_force(&self, now: Timestamp) -> Arc<Suppressions> {
        Arc::new(Suppressions::of(&self.stored.lock().mutes, now))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_mutes_are_read_whole() {
        let output = tempfile::tempdir().unwrap();
        trawl_fixtures::stored::copy("mutes-v1", &output.path().join(STATE));
        let mutes = Mutes::open(output.path());
        let file = serde_json::from_slice(&std::fs::read(&mutes.file).unwrap()).unwrap();
        trawl_fixtures::stored::assert_whole(&serde_json::json!(*mutes.stored.lock()), &file);
        let (listed, authors) = mutes.get();
        assert_eq!(authors.of(&listed[0]), Some("ada"));
    }

    #[test]
    fn mute_outlives_a_restart_and_expires() {
        let output = tempfile::tempdir().unwrap();
        std::fs::create_dir(output.path().join(STATE)).unwrap();
        let mute: Mute = serde_json::from_str(r#"{"ruleID": 7, "until": "1970-01-01T00:00:30Z"}"#).unwrap();
        let mut authors = MuteAuthors::default();
        authors.insert(&mute, "ada");
        Mutes::open(output.path())
            .set(vec![mute.clone()], &authors)
            .unwrap();

        let mutes = Mutes::open(output.path());
        let covers = |second| {
            mutes
                .in_force(Timestamp::from_second(second).unwrap())
                .covers(7, &[])
        };
        assert_eq!((covers(29), covers(30)), (true, false));
        assert_eq!(mutes.get(), (vec![mute], authors));
    }
}
