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

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ArchiveSource {
    pub tap: ObjectIdentity,
    pub node: String,
    pub socket: PathBuf,
    /// Absent when the daemon runs separately.
    pub own_archive: Option<ArchivePaths>,
    pub tunnel_ports: Vec<u16>,
    pub drop_duplicates: bool,
}

impl ArchiveSource {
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
