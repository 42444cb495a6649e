//! `trawl-standalone export`: writes archived flows or the packets of a period into the output directory as signed files.

mod comparison;
mod job;
mod listing;
mod period;
mod writer;

use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, lchown};
use std::path::Path;
use std::process::ExitCode;

use anyhow::{Context as _, bail, ensure};
use jiff::Timestamp;
use rustix::process::{Gid, Uid, geteuid};
use rustix::thread::{set_thread_groups, set_thread_res_gid, set_thread_res_uid};
use trawl_control::{ArchiveLossCause, ArchiveStatus, Client};
use trawl_coverage::storage::{describe_loss, reported_loss};
use trawl_serve::signals::ShutdownSignals;

use crate::directory::{ArchiveSource, STATE};
use crate::misses::Misses;
use crate::own_daemon::{OwnDaemon, is_absent};
use crate::{ExportArgs, print};
pub use listing::{Listing, archive_status};
use writer::ExportWriter;

const EXIT_USAGE: u8 = 2;
const EXIT_NOT_FOUND: u8 = 3;
const EXIT_INCOMPLETE: u8 = 4;
const DENIED: &str = "it belongs to another user; run this with sudo";

/// Exports a period, or exports or lists the selected alerts. Call this before the process has a second thread.
///
/// # Errors
/// The directory or the archive cannot be used, or no alert could be exported.
pub async fn export(args: ExportArgs) -> anyhow::Result<ExitCode> {
    args.logs.init();
    let period = match period::job(&args) {
        Ok(period) => period,
        Err(error) => {
            eprintln!("error: {error}");
            return Ok(EXIT_USAGE.into());
        }
    };
    let mut signals = ShutdownSignals::new()?;
    let of_output = || format!("--output {}", args.output.display());
    let owner = owner_of(&args.output).with_context(of_output)?;
    if let Some(target) = &args.to {
        create_for(owner, target).with_context(|| format!("--to {}", target.display()))?;
    }
    let mut source = become_owner(owner)
        .and_then(|()| ArchiveSource::load(&args.output))
        .with_context(of_output)?;
    trawl_filter::decode::configure_ports(&source.tunnel_ports);
    let (mut daemon, mut _turn) = (None, None);
    if let Some(socket) = &args.socket {
        source.socket.clone_from(socket);
    } else if let Some(archive) = source.own_archive.take()
        && !is_own_daemon_running(&source.socket).await
    {
        _turn = tokio::select! {
            turn = wait_for_turn(&args.output) => Some(turn.with_context(of_output)?),
            () = signals.recv() => bail!("interrupted while another export was running"),
        };
        let started = OwnDaemon::start(&args.output.join(STATE), archive, &source.tunnel_ports).await?;
        source.socket = daemon.insert(started).client.socket().into();
    }
    let exported = async {
        match period {
            Some(job) => period::export(job, source, &args).await,
            None => export_alerts(source, &args).await,
        }
    };
    let result = tokio::select! {
        result = exported => result,
        () = signals.recv() => Err(anyhow::anyhow!("interrupted; repeat the command to export the rest")),
    };
    if let Some(daemon) = daemon {
        daemon.stop().await;
    }
    result
}

/// Only one daemon can open the stores, so the exports that start their own take turns. The turn lasts while the file is open.
async fn wait_for_turn(output: &Path) -> std::io::Result<fs::File> {
    let mut options = fs::File::options();
    let lock = options
        .append(true)
        .create(true)
        .mode(0o600)
        .open(output.join(STATE).join("export.lock"))?;
    while let Err(error) = lock.try_lock() {
        match error {
            fs::TryLockError::WouldBlock => tokio::time::sleep(writer::LOCK_RETRY).await,
            fs::TryLockError::Error(error) => return Err(error),
        }
    }
    Ok(lock)
}

fn owner_of(output: &Path) -> anyhow::Result<(Uid, Gid)> {
    let state = match fs::symlink_metadata(output.join(STATE)) {
        Err(error) if error.kind() == ErrorKind::PermissionDenied => bail!(DENIED),
        Err(error) if error.kind() == ErrorKind::NotFound => {
            bail!("not an output directory of trawl-standalone; the service uses /var/lib/trawl/INTERFACE")
        }
        other => other?,
    };
    Ok((Uid::from_raw(state.uid()), Gid::from_raw(state.gid())))
}

/// Creates a directory for a user. One that exists keeps its owner.
fn create_for((user, group): (Uid, Gid), directory: &Path) -> std::io::Result<()> {
    match fs::DirBuilder::new().mode(0o700).create(directory) {
        Err(error) if error.kind() == ErrorKind::AlreadyExists => return Ok(()),
        created => created?,
    }
    // Some file systems have no owners. The first write shows whether that matters.
    let _ = lchown(directory, Some(user.as_raw()), Some(group.as_raw()));
    Ok(())
}

/// Continues as the user who owns the output directory. The service can then read and delete the exports, and root follows no
/// path that the service has written.
fn become_owner((user, group): (Uid, Gid)) -> anyhow::Result<()> {
    if user == geteuid() {
        return Ok(());
    }
    ensure!(geteuid().is_root(), DENIED);
    set_thread_groups(&[])
        .and_then(|()| set_thread_res_gid(group, group, group))
        .and_then(|()| set_thread_res_uid(user, user, user))
        .context("cannot become its owner")
}

/// The socket was in a temporary directory, whose name another user may have taken since.
async fn is_own_daemon_running(socket: &Path) -> bool {
    let directory = socket.parent().and_then(|path| path.symlink_metadata().ok());
    directory.is_some_and(|directory| directory.uid() == geteuid().as_raw())
        && !is_absent(&Client::new(socket)).await
}

async fn export_alerts(source: ArchiveSource, args: &ExportArgs) -> anyhow::Result<ExitCode> {
    let daemon = Client::new(&source.socket);
    daemon.status().await.context("the archive is unavailable")?;
    let (taps, mut listing, mut counts) = (Vec::from_iter(source.taps().cloned()), Listing::default(), None);
    for tap in &taps {
        listing
            .read_tap(&daemon, tap, args.id, args.since)
            .await
            .context("cannot read the archive")?;
    }
    if let Some(prefix) = args.id.filter(|id| id.whole().is_none() && !args.list) {
        let count = listing.alerts.len();
        ensure!(
            count <= 1,
            "the IDs of {count} alerts begin with {prefix}; add --list to see them"
        );
    }
    if args.list {
        listing.lines().for_each(|line| print(&line));
    } else if !listing.alerts.is_empty() {
        let writer = ExportWriter::open(args, source).await?;
        let written = writer.write_all(listing.alerts.values().cloned()).await?;
        print(&counts.insert(written).to_string());
    }
    // Damage becomes known when its block is read, so this comes last.
    let mut status = archive_status(&daemon, &taps[0]).await?;
    for earlier in &taps[1..] {
        status
            .losses
            .extend(archive_status(&daemon, earlier).await?.losses);
    }
    let mut is_complete = warn_of_losses(status, &listing, args);
    let has_misses = warn_of_misses(&listing, args);
    if listing.alerts.is_empty() {
        ensure!(is_complete, "the readable part of the archive has no such alert");
        ensure!(
            !has_misses || args.id.is_some(),
            "the archive has stored no alert of that period"
        );
        eprintln!("error: {}", listing::not_found(&taps, args));
        return Ok(EXIT_NOT_FOUND.into());
    }
    if let Some(counts) = counts {
        // A scheduled export does not fail over traffic that is left out on purpose.
        let is_all_excluded = counts.failed == 0 && args.id.is_none();
        ensure!(
            counts.written + counts.kept > 0 || is_all_excluded,
            "no alert was exported"
        );
        is_complete &= counts.failed + counts.with_warning == 0;
    }
    Ok(if is_complete && !has_misses {
        ExitCode::SUCCESS
    } else {
        EXIT_INCOMPLETE.into()
    })
}

/// Names the periods in which selected alerts may not have been stored. Returns whether there are any.
fn warn_of_misses(listing: &Listing, args: &ExportArgs) -> bool {
    if args.id.is_some() && !listing.alerts.is_empty() {
        return false;
    }
    let warnings = Misses::load(&args.output, Timestamp::now()).warnings(args.since);
    for warning in &warnings {
        eprintln!("warning: {warning}");
    }
    !warnings.is_empty()
}

/// Says why selected alerts may be absent. Returns whether their part of the archive is undamaged.
fn warn_of_losses(mut status: ArchiveStatus, listing: &Listing, args: &ExportArgs) -> bool {
    status.losses.retain(|loss| listing.is_affected_by(loss, args));
    let losses = status.losses.iter().map(reported_loss);
    for warning in losses.map(|loss| describe_loss(&loss)).chain(status.problem) {
        eprintln!("warning: {warning}");
    }
    if listing.unreadable > 0 {
        eprintln!(
            "warning: alerts may be missing, because blocks of the archive are damaged or have another key: {}",
            listing.unreadable
        );
    }
    listing.unreadable == 0
        && status
            .losses
            .iter()
            .all(|loss| loss.cause != ArchiveLossCause::Damaged)
}
