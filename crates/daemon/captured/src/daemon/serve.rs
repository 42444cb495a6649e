//! `trawl-captured serve`: accepts connections, supervises attachments, and shuts down in order.

use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use tokio::sync::Semaphore;
use trawl_control::server::{BoundSocket, Listener};
use trawl_control::{Connection, ErrorCode, ErrorReply, Reply};
use trawl_dataplane::{feed, nic};
use trawl_history::ArchiveKey;
use trawl_history::archive::Archive;
use trawl_serve::signals::ShutdownSignals;

use crate::attachment::settings_directory;
use crate::cli::ServeArgs;
use crate::daemon::disk_history::{self, DiskHistory};
use crate::daemon::exclusion_log::ExclusionLog;
use crate::daemon::flow_disk::FlowDisk;
use crate::daemon::registry::Registry;
use crate::daemon::reply::send_reply;
use crate::daemon::{archive, capture, session};
use crate::privileges;

const MAX_CONNECTIONS: usize = 256;
const LINK_CHECK_INTERVAL: Duration = Duration::from_secs(1);
const NIC_CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// How long clients of captures may take to receive their summaries at shutdown.
const SHUTDOWN_GRACE: Duration = Duration::from_secs(10);
/// How long the last flows may take to reach the archive.
const ARCHIVE_GRACE: Duration = Duration::from_secs(3);

/// Creates the socket, which may need more capabilities than serving it, and then drops those. Must run before the first
/// thread, because threads inherit capabilities.
pub(crate) fn prepare(args: &ServeArgs) -> anyhow::Result<BoundSocket> {
    args.logs.init();
    let bound = BoundSocket::new(&args.socket, Some(args.socket_group))?;
    privileges::drop_unneeded()?;
    if args.stop_with_parent {
        rustix::process::set_parent_process_death_signal(Some(rustix::process::Signal::TERM))?;
    }
    for capability in privileges::missing() {
        tracing::warn!(
            capability,
            "this process lacks a capability that it needs to open interfaces"
        );
    }
    Ok(bound)
}

pub(crate) async fn run(
    args: ServeArgs,
    bound: BoundSocket,
    history: DiskHistory,
    flows: Arc<FlowDisk>,
    key: ArchiveKey,
) -> anyhow::Result<ExitCode> {
    let listener = bound.listen().context("cannot serve the socket")?;
    restore_leftover_settings().await;
    remove_leftover_feeds().await;
    let mut signals = ShutdownSignals::new().context("cannot handle signals")?;
    let of_history = history.directory().map(|_| args.disk.directory.clone());
    let exclusions = ExclusionLog::open(of_history.into_iter().chain([args.archive.archive_dir.clone()]))
        .context("cannot start the log of neverRecord filters")?;
    let registry = Arc::new(Registry::new(
        args.ring.ring_options(),
        args.ring.history_limits(),
        history.clone(),
        Arc::clone(&flows),
        Archive::start(archive::settings(&args.archive, &args.disk, key))
            .context("cannot start the archive")?,
        exclusions,
        args.pod_names,
    ));
    let (of_history, of_flows) = (history.directory(), Arc::clone(&flows));
    tokio::spawn(disk_history::expire(move || of_history.clone()));
    tokio::spawn(disk_history::expire(move || of_flows.directory(false)));
    let permits = Arc::new(Semaphore::new(MAX_CONNECTIONS));
    let supervisor = tokio::spawn(supervise(Arc::clone(&registry)));
    let nics = tokio::spawn(check_nics(Arc::clone(&registry)));
    tracing::info!(socket = %args.socket.display(), group = args.socket_group, version = env!("CARGO_PKG_VERSION"), "listening");
    tokio::select! {
        () = accept(&listener, &registry, &permits) => {}
        () = signals.recv() => {}
    }
    tracing::info!("stopping: finishing captures and closing interfaces");
    drop(listener);
    supervisor.abort();
    nics.abort();
    registry.end_captures("trawl-captured is stopping").await;
    // Capture sessions end by themselves now; attachment sessions end when their interface is closed.
    let began = tokio::time::Instant::now();
    while began.elapsed() < SHUTDOWN_GRACE && capture::active() > 0 {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    registry.close_all().await;
    let flushed = tokio::task::spawn_blocking(move || registry.archive.flush(ARCHIVE_GRACE));
    let _ = tokio::join!(
        disk_history::finish(history.directory()),
        disk_history::finish(flows.directory(false)),
        flushed
    );
    tracing::info!("stopped");
    Ok(ExitCode::SUCCESS)
}

async fn accept(listener: &Listener, registry: &Arc<Registry>, permits: &Arc<Semaphore>) {
    loop {
        let (connection, peer) = match listener.accept().await {
            Ok(accepted) => accepted,
            Err(e) => {
                tracing::warn!(error = %e, "cannot accept a connection");
                tokio::time::sleep(Duration::from_millis(100)).await;
                continue;
            }
        };
        if let Err(refusal) = listener.authorize(peer) {
            tracing::warn!(uid = peer.uid, gid = peer.gid, "connection denied");
            tokio::spawn(refuse(connection, refusal));
            continue;
        }
        let Ok(permit) = Arc::clone(permits).try_acquire_owned() else {
            let message =
                format!("{MAX_CONNECTIONS} connections are open, which is the limit; try again later");
            let refusal = ErrorReply::new(ErrorCode::TooManyCaptures, message);
            tokio::spawn(refuse(connection, refusal));
            continue;
        };
        let registry = Arc::clone(registry);
        tokio::spawn(async move {
            session::serve(connection, registry).await;
            drop(permit);
        });
    }
}

async fn refuse(connection: Connection, refusal: ErrorReply) {
    send_reply(&connection, &Reply::Error(refusal)).await;
}

async fn supervise(registry: Arc<Registry>) {
    let mut ticks = tokio::time::interval(LINK_CHECK_INTERVAL);
    ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        registry.supervise().await;
    }
}

async fn check_nics(registry: Arc<Registry>) {
    let mut ticks = tokio::time::interval(NIC_CHECK_INTERVAL);
    ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        registry.check_nics().await;
    }
}

/// Restores the NIC settings that killed processes have left changed. Must run before interfaces are attached.
async fn restore_leftover_settings() {
    let restore = || nic::restore_leftovers(settings_directory::get(), None);
    for message in tokio::task::spawn_blocking(restore).await.unwrap_or_default() {
        tracing::warn!("{message}");
    }
}

/// Removes the interfaces of feeds that a killed daemon left. Its XDP programs ended with it.
async fn remove_leftover_feeds() {
    match tokio::task::spawn_blocking(feed::clean_leftovers).await {
        Ok(Ok(removed)) if removed.is_empty() => {}
        Ok(Ok(removed)) => {
            let removed = removed.join(", ");
            tracing::info!(%removed, "removed leftover feed interfaces of an earlier daemon");
        }
        Ok(Err(e)) => {
            tracing::warn!(error = %e, "cannot remove leftover feed interfaces of an earlier daemon");
        }
        Err(e) => tracing::warn!(error = %e, "removing leftover feed interfaces failed unexpectedly"),
    }
}
