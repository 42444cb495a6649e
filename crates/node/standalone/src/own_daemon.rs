//! A capture daemon that this program starts, with its archive in the output directory.

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::{Context as _, bail};
use rustix::process::{Pid, Signal, getegid, kill_process};
use serde::{Deserialize, Serialize};
use tempfile::TempDir;
use tokio::process::{Child, Command};
use trawl_control::Client;

pub const START_TIMEOUT: Duration = Duration::from_secs(10);
/// The default place of the archive in `.state`.
pub const ARCHIVE: &str = "archive";
const DIRECTORY_VARIABLE: &str = "TRAWL_ARCHIVE_DIR";
const KEY_VARIABLE: &str = "TRAWL_ARCHIVE_KEY";
/// Moves the default key.
const STATE_HOME_VARIABLE: &str = "XDG_STATE_HOME";
const HISTORY_KEY_VARIABLE: &str = "TRAWL_DISK_HISTORY_KEY";
const HISTORY_AGE_VARIABLE: &str = "TRAWL_DISK_HISTORY_AGE";

/// What a later daemon needs to open the same archive, and to delete nothing of the flow history in it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ArchivePaths {
    directory: Option<PathBuf>,
    key: Option<PathBuf>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    state_home: Option<PathBuf>,
    history_key: Option<PathBuf>,
    history_age: Option<String>,
}

pub struct OwnDaemon {
    child: Child,
    pub client: Client,
    pub archive: ArchivePaths,
    _socket_directory: TempDir,
}

impl OwnDaemon {
    /// Starts it, and waits until it listens. The environment overrides `archive`.
    pub async fn start(state: &Path, archive: ArchivePaths, tunnel_ports: &[u16]) -> anyhow::Result<Self> {
        let archive = ArchivePaths {
            directory: path_in(DIRECTORY_VARIABLE).or(archive.directory),
            key: path_in(KEY_VARIABLE).or(archive.key),
            state_home: archive
                .state_home
                .or_else(|| std::env::var_os(STATE_HOME_VARIABLE).map(PathBuf::from)),
            history_key: path_in(HISTORY_KEY_VARIABLE).or(archive.history_key),
            history_age: std::env::var(HISTORY_AGE_VARIABLE).ok().or(archive.history_age),
        };
        let (program, socket_directory) = (
            captured_program()?,
            TempDir::with_prefix("trawl-").context("cannot create a directory in TMPDIR")?,
        );
        let client = Client::new(socket_directory.path().join("captured.sock"));
        let mut child = Command::new(&program)
            .args(["serve", "--log-level=warn", "--stop-with-parent", "--socket"])
            .arg(client.socket())
            .arg(format!("--socket-group={}", getegid().as_raw()))
            .args(tunnel_ports.iter().map(|port| format!("--tunnel-port={port}")))
            // The daemon drops CAP_DAC_OVERRIDE, and could not follow an absolute path through a user's home directory.
            .current_dir(state)
            .env(
                DIRECTORY_VARIABLE,
                archive
                    .directory
                    .clone()
                    .unwrap_or_else(|| Path::new(".").join(ARCHIVE)),
            )
            .envs(archive.key.iter().map(|key| (KEY_VARIABLE, key)))
            .envs(archive.state_home.iter().map(|path| (STATE_HOME_VARIABLE, path)))
            .envs(archive.history_key.iter().map(|key| (HISTORY_KEY_VARIABLE, key)))
            .envs(archive.history_age.iter().map(|age| (HISTORY_AGE_VARIABLE, age)))
            .stdin(Stdio::null())
            // In a group of its own, so that Ctrl-C ends it only after the captures are finished.
            .process_group(0)
            .spawn()
            .with_context(|| format!("cannot start {}", program.display()))?;
        tokio::select! {
            () = wait_for_daemon(&client) => {}
            status = child.wait() => bail!("trawl-captured has ended with {}", status?),
        }
        Ok(Self {
            child,
            client,
            archive,
            _socket_directory: socket_directory,
        })
    }

    pub async fn stop(self) {
        terminate(self.child).await;
    }
}

/// The absolute form of the path in an environment variable.
fn path_in(variable: &str) -> Option<PathBuf> {
    std::path::absolute(std::env::var_os(variable)?).ok()
}

pub async fn is_absent(daemon: &Client) -> bool {
    daemon.status().await.is_err_and(|error| error.is_not_running())
}

/// Returns when the daemon listens, or after a timeout.
pub async fn wait_for_daemon(daemon: &Client) {
    let began = Instant::now();
    while began.elapsed() < START_TIMEOUT && is_absent(daemon).await {
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

pub async fn terminate(mut child: Child) {
    if let Some(pid) = child.id().and_then(|id| Pid::from_raw(id.try_into().ok()?)) {
        let _ = kill_process(pid, Signal::TERM);
        let _ = child.wait().await;
    }
}

pub fn captured_program() -> std::io::Result<PathBuf> {
    Ok(std::env::current_exe()?.with_file_name("trawl-captured"))
}
