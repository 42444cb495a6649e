//! Where the volumes of a tap's pod are mounted. The operator and the sensor must agree on this.

use std::path::PathBuf;

use crate::pods::Analyzer;

/// The directory of all mounts.
pub const ROOT: &str = "/trawl";
/// The part of its log volume that an analyzer mounts. The root of a tmpfs is sticky: there the sensor could not delete the
/// files of another user.
pub const LOGS_SUBPATH: &str = "files";
/// The part of its log volume that has a directory for each further process. An analyzer cannot rename or replace these.
pub const WORKERS_SUBPATH: &str = "workers";
/// Name of the socket in the configuration directory at which an analyzer gets its rings.
pub const FEED_SOCKET: &str = ".feed.sock";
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

/// Where an analyzer mounts [`WORKERS_SUBPATH`].
pub fn mounted_workers() -> PathBuf {
    PathBuf::from(ROOT).join(WORKERS_SUBPATH)
}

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

    /// Takes the place of [`Volumes::state`] when that is a directory of the node that the sensor cannot write to.
    pub fn temporary_state(&self) -> PathBuf {
        self.0.join("temporary-state")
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

    /// The log directory of a further process, as the sensor mounts it.
    pub fn worker_logs(&self, analyzer: Analyzer, number: u32) -> PathBuf {
        self.log_volume(analyzer)
            .join(WORKERS_SUBPATH)
            .join(number.to_string())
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
