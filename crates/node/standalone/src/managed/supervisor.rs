//! The process that starts and stops the managed Suricata, and runs `suricata-update`, under Suricata's user.

use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use rustix::fs::{Access, Mode};
use tokio::process::Child;
use trawl_account::Account;
use trawl_config::pods::Analyzer;
use trawl_config::volumes::{SUPERVISOR_SOCKET, Volumes};
use trawl_serve::signals::ShutdownSignals;

use crate::cli::SuperviseArgs;
use crate::own_daemon::terminate;

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Suricata's user may write here, as in its log directory.
pub fn work_directory(volumes: &Volumes) -> PathBuf {
    volumes.0.join("work")
}

pub fn scratch(volumes: &Volumes) -> PathBuf {
    work_directory(volumes).join("scratch")
}

/// `trawl-standalone supervise`: serves the sensor until a signal arrives.
///
/// # Errors
/// The socket cannot be bound.
pub async fn supervise(args: SuperviseArgs) -> anyhow::Result<()> {
    // The sensor is another user of the same group, and needs write access to the sockets.
    rustix::process::umask(Mode::RWXO);
    let (volumes, mut signals) = (super::volumes(&args.directory)?, ShutdownSignals::new()?);
    // The sensor creates the directories, and this one last.
    while rustix::fs::access(work_directory(&volumes), Access::WRITE_OK).is_err() {
        if tokio::time::timeout(POLL_INTERVAL, signals.recv()).await.is_ok() {
            return Ok(());
        }
    }
    let socket = volumes.logs(Analyzer::Suricata).join(SUPERVISOR_SOCKET);
    let served = trawl_supervisor::serve(&socket, &scratch(&volumes), signals.recv()).await;
    served.with_context(|| format!("cannot listen on {}", socket.display()))
}

/// Creates the directory of `--suricata`, with the group of the user that an [`OwnSupervisor`] has.
pub fn create_directory(root: &Path) -> anyhow::Result<()> {
    let account = Account::unprivileged();
    fs::create_dir_all(root)?;
    let is_in_use = fs::read_dir(root)?.next().is_some();
    ensure!(
        !is_in_use || Volumes(root.into()).log_volume(Analyzer::Suricata).is_dir(),
        "has other files; name a new directory"
    );
    ensure!(
        root.metadata()?.uid() == rustix::process::geteuid().as_raw(),
        "belongs to another user; name a new directory"
    );
    if let Some(closed) = account.closed_ancestor(root) {
        bail!(
            "Suricata runs as user {}, who cannot enter {}; name a directory elsewhere",
            account.uid,
            closed.display()
        );
    }
    chown(root, None, Some(account.gid))?;
    Ok(fs::set_permissions(root, Permissions::from_mode(0o2750))?)
}

/// A supervisor that this program starts, where no service runs one.
pub struct OwnSupervisor(Child);

impl OwnSupervisor {
    pub fn start(volumes: &Volumes) -> anyhow::Result<Self> {
        // The other user may be unable to reach this program by its path.
        let mut command = Command::new("/proc/self/exe");
        command.arg0("trawl-standalone").arg("supervise").arg(&volumes.0);
        command.current_dir("/").stdin(Stdio::null()).process_group(0);
        Account::unprivileged().confine(&mut command);
        trawl_feed::end_with_parent(&mut command);
        let child = tokio::process::Command::from(command).spawn();
        Ok(Self(child.context("cannot start the supervisor of Suricata")?))
    }

    pub fn exit_status(&mut self) -> Option<ExitStatus> {
        self.0.try_wait().ok().flatten()
    }

    pub async fn stop(self) {
        terminate(self.0).await;
    }
}
