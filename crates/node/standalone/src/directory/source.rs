//! Where the flows of an output directory are archived. Each start records that for `export`.

use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, bail};
use serde::{Deserialize, Serialize};
use trawl_config::pods::ObjectIdentity;

use super::{STATE, write_if_changed};
use crate::own_daemon::ArchivePaths;
use crate::service_files;

const FILE: &str = "source.json";
const MAX_EARLIER_TAPS: usize = 16;
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ArchiveSource {
    pub tap: ObjectIdentity,
    /// The taps of earlier starts with another interface, the latest first. The archive has their flows under their names.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub earlier_taps: Vec<ObjectIdentity>,
    pub node: String,
    pub socket: PathBuf,
    /// Absent when the daemon runs separately.
    pub own_archive: Option<ArchivePaths>,
    pub tunnel_ports: Vec<u16>,
    pub drop_duplicates: bool,
}

impl ArchiveSource {
    pub fn taps(&self) -> impl Iterator<Item = &ObjectIdentity> {
        std::iter::once(&self.tap).chain(&self.earlier_taps)
    }

    /// The other taps that have used an output directory.
    pub fn taps_before(output: &Path, tap: &ObjectIdentity) -> Vec<ObjectIdentity> {
        let saved = Self::load(output).ok();
        let others = saved
            .iter()
            .flat_map(Self::taps)
            .filter(|earlier| earlier.name != tap.name);
        others.take(MAX_EARLIER_TAPS).cloned().collect()
    }

    /// On a full disk it overwrites the old file, whose block has room for the new one.
    pub fn save(&self, output: &Path) -> std::io::Result<()> {
        let (path, bytes) = (output.join(STATE).join(FILE), serde_json::to_vec(self)?);
        write_if_changed(&path, &bytes).or_else(|error| overwrite(&path, bytes).map_err(|_| error))
    }

    /// Repeats a [`Self::save`] that has failed. Never returns.
    pub async fn retry_save(&self, output: &Path) {
        while self.save(output).is_err() {
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
        std::future::pending::<()>().await;
    }

    pub fn load(output: &Path) -> anyhow::Result<Self> {
        let bytes = service_files::read(output, &Path::new(STATE).join(FILE));
        if bytes
            .as_ref()
            .is_err_and(|error| error.kind() == ErrorKind::NotFound)
        {
            bail!(
                "it has no archive yet; start trawl-standalone with a policy whose spec.archiveFlows is not false"
            );
        }
        bytes
            .and_then(|bytes| Ok(serde_json::from_slice(&bytes)?))
            .with_context(|| {
                format!("cannot read {STATE}/{FILE}, which each start of trawl-standalone writes")
            })
    }
}

/// Pads with spaces, so that one write replaces all of the old JSON.
fn overwrite(path: &Path, mut bytes: Vec<u8>) -> std::io::Result<()> {
    let file = fs::File::options().write(true).open(path)?;
    bytes.resize(bytes.len().max(file.metadata()?.len() as usize), b' ');
    file.write_all_at(&bytes, 0)?;
    file.sync_all()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn renamed_tap_is_saved_when_no_new_file_can_be_written() {
        let output = tempfile::tempdir().unwrap();
        let state = output.path().join(STATE);
        fs::create_dir(&state).unwrap();
        for name in ["enp5s0f1", "a-much-longer-name", "rx1"] {
            let source = json!({"tap": {"namespace": "n", "name": name, "uid": name}, "node": "n", "socket": "s",
                "tunnelPorts": [], "dropDuplicates": false});
            ArchiveSource::deserialize(source)
                .unwrap()
                .save(output.path())
                .unwrap();
            assert_eq!(ArchiveSource::load(output.path()).unwrap().tap.name, name);
            fs::create_dir_all(state.join(FILE).with_extension("partial")).unwrap();
        }
    }
}
