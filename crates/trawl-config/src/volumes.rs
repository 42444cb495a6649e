//! Where the volumes of a tap's pod are mounted. The operator and the sensor must agree on this.

use std::path::PathBuf;

use crate::pods::Analyzer;

/// The directory of all mounts.
pub const ROOT: &str = "/trawl";
/// The part of its log volume that an analyzer mounts. The root of a tmpfs is sticky: there the sensor could not delete the
/// files of another user.
pub const LOGS_SUBPATH: &str = "files";
/// A copy of `/etc/hosts` beside the programs. The kubelet's own file is shared by all containers, and user 0 can write it.
pub const HOSTS_SUBPATH: &str = "hosts";
/// Name of the supervisor's socket in the log directory.
pub const SUPERVISOR_SOCKET: &str = ".supervisor.sock";
/// Name of the ConfigMap that tells sensors where the worker is, and its keys: `IP:port` and the CA bundle.
pub const WORKER_CONFIG_MAP: &str = "trawl-worker";
pub const WORKER_ADDRESS: &str = "address";
pub const WORKER_CA: &str = "ca.crt";
/// The sensor's token for the worker, mounted beside them.
pub const WORKER_TOKEN: &str = "token";

/// The mounts below one directory.
#[derive(Clone, Debug)]
pub struct Volumes(pub PathBuf);

impl Volumes {
    /// The supervisor with its libraries.
    pub fn programs(&self) -> PathBuf {
        self.0.join("bin")
    }

    /// A directory for each tap: cursors, alert spool, last good content. No analyzer mounts it.
    pub fn state(&self) -> PathBuf {
        self.0.join("state")
    }

    /// Configuration and content.
    pub fn config(&self, analyzer: Analyzer) -> PathBuf {
        self.0.join(format!("{analyzer}-config"))
    }

    pub fn log_volume(&self, analyzer: Analyzer) -> PathBuf {
        self.0.join(format!("{analyzer}-logs"))
    }

    pub fn logs(&self, analyzer: Analyzer) -> PathBuf {
        self.log_volume(analyzer).join(LOGS_SUBPATH)
    }

    /// Address, CA and token for the worker.
    pub fn worker(&self) -> PathBuf {
        self.0.join("worker")
    }

    /// The Secret with the credentials of registries.
    pub fn registry(&self) -> PathBuf {
        self.0.join("registry")
    }
}
