//! Where the flows of an output directory are archived. Each start records that for `export`.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail};
use serde::{Deserialize, Serialize};
use trawl_config::pods::ObjectIdentity;

use super::{STATE, write_if_changed};
use crate::own_daemon::ArchivePaths;

const FILE: &str = "source.json";
const MAX_EARLIER_TAPS: usize = 16;

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ArchiveSource {
    pub tap: ObjectIdentity,
    /// Those of earlier starts with another interface, the latest first. The archive has their flows under their names.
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

    pub fn save(&self, output: &Path) -> std::io::Result<()> {
        write_if_changed(&output.join(STATE).join(FILE), &serde_json::to_vec(self)?)
    }

    pub fn load(output: &Path) -> anyhow::Result<Self> {
        let bytes = fs::read(output.join(STATE).join(FILE));
        if bytes
            .as_ref()
            .is_err_and(|error| error.kind() == ErrorKind::NotFound)
        {
            bail!("it has no archive yet; set spec.archiveFlows in the policy, and restart trawl-standalone");
        }
        bytes
            .and_then(|bytes| Ok(serde_json::from_slice(&bytes)?))
            .with_context(|| {
                format!("cannot read {STATE}/{FILE}, which each start of trawl-standalone writes")
            })
    }
}
