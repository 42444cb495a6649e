//! Fetched layers on disk, and the record of the last good content.

use std::path::PathBuf;
use std::{fs, io};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use trawl_util::{Flush, replace_file};

use crate::layer::LayerWriter;
use crate::rules::SkippedRule;
use crate::{ContentError, tree};

const APPLIED: &str = "applied.json";
const INCOMING: &str = "incoming";

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredLayer {
    /// The reference of an overlay, or the settings of an upstream.
    pub source: String,
    pub fetched_at: Timestamp,
    /// Of its files; also the name of its directory.
    fingerprint: String,
}

/// Content that the analyzer has accepted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Applied {
    /// Of the merged and generated files, and of the analyzer that checked them.
    pub fingerprint: String,
    pub upstream: Option<StoredLayer>,
    pub overlay: Option<StoredLayer>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub site: Option<StoredLayer>,
}

/// What the check has found in the [`Applied`] content.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Checked {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub skipped: Vec<SkippedRule>,
    /// The fingerprint after refused rules were turned into comments, if there are any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub edited_fingerprint: Option<String>,
}

/// One file holds both, so that they always belong together.
#[derive(Serialize)]
struct Record<'a> {
    #[serde(flatten)]
    applied: &'a Applied,
    #[serde(flatten)]
    checked: &'a Checked,
}

pub struct Store(pub PathBuf);

impl Store {
    pub fn path(&self, layer: &StoredLayer) -> PathBuf {
        self.0.join(&layer.fingerprint)
    }

    /// Layers are not flushed, so a loss of power can damage them.
    pub fn is_intact(&self, layer: &StoredLayer) -> bool {
        tree::fingerprint(&self.path(layer), "", |_| true).is_ok_and(|found| found == layer.fingerprint)
    }

    pub fn load(&self) -> Option<(Applied, Checked)> {
        let bytes = fs::read(self.0.join(APPLIED)).ok()?;
        (serde_json::from_slice(&bytes).ok()).zip(serde_json::from_slice(&bytes).ok())
    }

    pub fn save(&self, applied: &Applied, checked: &Checked) -> io::Result<()> {
        fs::create_dir_all(&self.0)?;
        let record = serde_json::to_vec(&Record { applied, checked })?;
        replace_file(&self.0.join(APPLIED), &record, 0o666, Flush::Nothing)
    }

    pub fn begin_layer(&self, max_bytes: u64) -> io::Result<LayerWriter> {
        tree::recreate(&self.0.join(INCOMING))?;
        Ok(LayerWriter::new(&self.0.join(INCOMING), max_bytes))
    }

    pub fn commit_layer(&self, source: String) -> Result<StoredLayer, ContentError> {
        let incoming = self.0.join(INCOMING);
        if tree::files(&incoming)?.is_empty() {
            return Err(ContentError::Empty);
        }
        let fingerprint = tree::fingerprint(&incoming, "", |_| true)?;
        let layer = StoredLayer {
            source,
            fetched_at: Timestamp::now(),
            fingerprint,
        };
        if !self.is_intact(&layer) {
            tree::recreate(&self.path(&layer))?;
            fs::rename(incoming, self.path(&layer))?;
        }
        Ok(layer)
    }

    /// Deletes all other layers. What cannot be deleted now is deleted next time.
    pub fn retain(&self, layers: &[&Option<StoredLayer>]) {
        for entry in fs::read_dir(&self.0).into_iter().flatten().flatten() {
            let path = entry.path();
            if path.is_dir()
                && !layers
                    .iter()
                    .copied()
                    .flatten()
                    .any(|layer| self.path(layer) == path)
            {
                let _ = fs::remove_dir_all(path);
            }
        }
    }
}

#[cfg(test)]
mod stored {
    use serde_json::json;
    use trawl_fixtures::stored::{assert_whole, document, path};

    use super::*;

    #[test]
    fn record_of_the_applied_content_is_read_whole() {
        let (applied, checked) = &Store(path("d7bf8c57/sensor")).load().unwrap();
        assert_whole(
            &json!(Record { applied, checked }),
            &document("d7bf8c57/sensor/applied.json"),
        );
    }
}
