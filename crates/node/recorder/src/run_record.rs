//! What the manifest needs to know of a running capture. It is kept beside the file, for the case that the recorder is
//! killed.

use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use tokio::task::spawn_blocking;
use trawl_control::{CaptureNotes, Started};
use trawl_util::{Flush, replace_file_with};

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct RunRecord {
    pub started: Started,
    pub captured_version: String,
    /// How much earlier than its pre-trigger time the window begins, in milliseconds.
    pub lead_ms: u64,
    pub others_pre_trigger_ms: Option<u64>,
    pub notes: CaptureNotes,
}

/// The file with the record of the capture file `capture`. The caller of the recorder deletes it.
pub fn run_record_path(capture: &Path) -> PathBuf {
    capture.with_added_extension("run")
}

impl RunRecord {
    /// A failure costs only the signature of what a crash would leave.
    pub async fn save(&self, capture: &Path) {
        let path = run_record_path(capture);
        let partial = path.with_added_extension("partial");
        let saved = async {
            let bytes = serde_json::to_vec(self)?;
            let write = move |file: &mut File| file.write_all(&bytes);
            spawn_blocking(move || replace_file_with(&path, &partial, 0o666, Flush::File, write)).await?
        };
        if let Err(error) = saved.await {
            tracing::warn!(%error, "cannot save the state of a capture");
        }
    }

    pub fn load(capture: &Path) -> std::io::Result<Self> {
        Ok(serde_json::from_slice(&std::fs::read(run_record_path(capture))?)?)
    }
}

#[cfg(test)]
mod stored {
    use serde_json::json;
    use trawl_fixtures::stored::{assert_whole, document, path};

    use super::*;

    #[test]
    fn record_of_an_interrupted_capture_is_read_whole() {
        let capture = "d7bf8c57/standalone/auto-380b1daeb197f8ed-1798832627.pcapng.part";
        let record = RunRecord::load(&path(capture)).unwrap();
        assert_whole(&json!(record), &document(&format!("{capture}.run")));
    }
}
