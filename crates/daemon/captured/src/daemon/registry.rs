//! The attachments of the daemon: which taps keep which interfaces open, and for how long.

mod exclusions;
mod refusals;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use trawl_control::{
    ATTACH_LINGER_SECS, ArchiveCause, Attach, AttachmentStatus, DaemonStatus, ErrorCode, ErrorReply,
    TapIdentity,
};
use trawl_dataplane::ring::RingOptions;
use trawl_dataplane::{ArchiveTarget, Past, clock};
use trawl_history::archive::Archive;
use trawl_history::{Directory, RingOwner};

use crate::attachment::history_limits::HistoryLimits;
use crate::attachment::interfaces::Interfaces;
use crate::attachment::open::refuse_xdp_programs;
use crate::attachment::{Attachment, Predecessor, RingsGuard};
use crate::daemon::disk_history::DiskHistory;
use crate::daemon::exclusion_log::ExclusionLog;
use crate::daemon::flow_disk::FlowDisk;
use crate::filter;
use refusals::Refusals;

struct Entry {
    attachment: Arc<Attachment>,
    limits: HistoryLimits,
    max_silence_ms: Option<u64>,
    /// Whether a client has set its `neverRecord`. Otherwise it follows another tap on its interface.
    has_own_exclusion: bool,
    /// Connections that use the attachment.
    clients: usize,
    /// How long it stays without clients, and when that ends.
    linger: Duration,
    expires: Option<Instant>,
}

/// All attachments of the daemon.
pub(crate) struct Registry {
    entries: Mutex<HashMap<TapIdentity, Entry>>,
    /// Locked while interfaces are opened or closed, so that two requests never race for one.
    opening: tokio::sync::Mutex<Refusals>,
    started_at_ns: u64,
    ring: RingOptions,
    /// For what a request leaves open.
    default_limits: HistoryLimits,
    history: DiskHistory,
    flows: Arc<FlowDisk>,
    pub archive: Arc<Archive>,
    pub exclusions: ExclusionLog,
    /// Whether clients add the names of pods to the captures of node interfaces.
    pub pod_names: bool,
}

impl Registry {
    pub fn new(
        ring: RingOptions,
        default_limits: HistoryLimits,
        history: DiskHistory,
        flows: Arc<FlowDisk>,
        archive: Arc<Archive>,
        exclusions: ExclusionLog,
        pod_names: bool,
    ) -> Self {
        Self {
            entries: Mutex::default(),
            opening: tokio::sync::Mutex::default(),
            started_at_ns: clock::realtime_ns(),
            ring,
            default_limits,
            history,
            flows,
            archive,
            exclusions,
            pod_names,
        }
    }

    /// Opens the interfaces of a tap, or joins its open attachment.
    pub async fn attach(&self, request: Attach) -> Result<Arc<Attachment>, ErrorReply> {
        let interfaces = Interfaces::of_request(&request)?;
        let limits = self.default_limits.for_request(&request);
        let never_record = request.never_record.clone().unwrap_or_default();
        let exclusion = filter::compile_exclusion("neverRecord", never_record).await?;
        let mut refusals = self.opening.lock().await;
        let exclusion = self.exclusion_for(&request, &interfaces, exclusion)?;
        if let Some(attachment) = self.join(&request, &interfaces, limits) {
            attachment.engine.set_exclusion(exclusion);
            self.share_exclusions();
            self.supervise_stores(&attachment, Some(&request));
            return Ok(attachment);
        }
        close(self.remove_conflicting(&request.tap, &interfaces)?).await;
        if request.refuse_xdp_programs {
            refuse_xdp_programs(&interfaces)?;
        }
        let promised = self.all().iter().map(|other| other.ring.history_bytes).sum();
        let ring = limits.apply(self.ring, promised);
        let attempt = refusals.begin(&interfaces, ring)?;
        let history = self
            .history
            .directory()
            .map(|directory| directory.ring(ring_owner(&request.tap, &interfaces)));
        self.log_exclusion(&request.tap, exclusion.as_ref());
        let opened = Attachment::open(
            request.tap.clone(),
            interfaces,
            ring,
            Predecessor::first(history, exclusion),
        )
        .await;
        let opened = refusals.end(attempt, opened)?;
        let attachment = Arc::new(opened);
        self.supervise_stores(&attachment, Some(&request));
        let entry = Entry {
            attachment: Arc::clone(&attachment),
            limits,
            max_silence_ms: request.max_silence_ms,
            has_own_exclusion: request.never_record.is_some(),
            clients: 1,
            linger: linger(&request),
            expires: None,
        };
        self.entries.lock().insert(attachment.tap.clone(), entry);
        self.share_exclusions();
        Ok(attachment)
    }

    /// Closes the attachment of a tap, if there is one.
    pub async fn detach(&self, tap: &TapIdentity) {
        let _opening = self.opening.lock().await;
        let removed = self.entries.lock().remove(tap);
        close(removed.into_iter().map(|e| e.attachment).collect()).await;
    }

    /// Takes one client off an attachment. The last one starts its linger time.
    pub fn release(&self, attachment: &Arc<Attachment>) {
        if let Some(entry) = self.entries.lock().get_mut(&attachment.tap)
            && Arc::ptr_eq(&entry.attachment.lease, &attachment.lease)
        {
            entry.clients = entry.clients.saturating_sub(1);
            if entry.clients == 0 {
                entry.expires = Some(Instant::now() + entry.linger);
            }
        }
    }

    pub fn find(&self, tap: &TapIdentity) -> Option<Arc<Attachment>> {
        self.entries.lock().get(tap).map(|e| Arc::clone(&e.attachment))
    }

    /// The attachment of a tap, when its interface can receive frames, to start a capture or feed on it before the second
    /// part of the result is dropped. Waits while the interface is reopened.
    ///
    /// # Errors
    /// The refusal to send when there is none, or when its interface is unavailable.
    pub async fn available(&self, tap: &TapIdentity) -> Result<(Arc<Attachment>, RingsGuard), ErrorReply> {
        if let Ok(available) = self.available_now(tap) {
            return Ok(available);
        }
        let _opening = self.opening.lock().await;
        self.available_now(tap)
    }

    fn available_now(&self, tap: &TapIdentity) -> Result<(Arc<Attachment>, RingsGuard), ErrorReply> {
        let unavailable =
            |message: &str| ErrorReply::for_field(ErrorCode::InterfaceUnavailable, "tap", message);
        let missing = "no interface is attached for this tap; attach it first";
        let attachment = self.find(tap).ok_or_else(|| unavailable(missing))?;
        match attachment.keep_open() {
            Some(kept) => Ok((attachment, kept)),
            None => Err(unavailable(&attachment.unavailable_reason().unwrap_or_default())),
        }
    }

    pub fn status_of(&self, attachment: &Attachment) -> AttachmentStatus {
        let mut status = attachment.status();
        status.disk_history = status.disk_history.or_else(|| self.history.status_without_ring());
        let mut archive = self.archive.status((&attachment.tap).into());
        archive.cipher_cpu_ns = Some(trawl_history::cipher_cpu_time().as_nanos() as u64);
        // The histories have the key of the archive, whose status names that problem.
        if archive.problem_cause != Some(ArchiveCause::KeyMissing)
            && let Some(problem) = attachment.rings_on_disk().find_map(|ring| ring.key_problem())
        {
            archive.problem = Some(
                archive
                    .problem
                    .iter()
                    .fold(problem, |all, next| all + "; " + next),
            );
            archive.problem_cause = Some(ArchiveCause::KeyMissing);
        }
        status.flows_on_disk = attachment.flows_on_disk_status(self.flows.problem(), archive.is_off);
        status.archive = Some(archive);
        status
    }

    pub fn status(&self) -> DaemonStatus {
        let entries = self.entries.lock();
        let status = |entry: &Entry| AttachmentStatus {
            max_silence_ms: entry.max_silence_ms,
            ..self.status_of(&entry.attachment)
        };
        let mut attachments: Vec<_> = entries.values().map(status).collect();
        drop(entries);
        attachments.sort_by(|a, b| (&a.tap.namespace, &a.tap.name).cmp(&(&b.tap.namespace, &b.tap.name)));
        DaemonStatus {
            daemon_version: env!("CARGO_PKG_VERSION").into(),
            started_at_ns: self.started_at_ns,
            attachments,
            features: (),
        }
    }

    /// Closes attachments whose linger time is over, checks the others, and reopens those that need it.
    pub async fn supervise(&self) {
        if let Some((flows, plan)) = self.flows.directory(false).zip(self.archive.plan()) {
            flows.set_keep_free(plan.flow_history_keep_free_bytes);
        }
        let _opening = self.opening.lock().await;
        let now = Instant::now();
        let expired: Vec<_> = self
            .entries
            .lock()
            .extract_if(|_, e| e.expires.is_some_and(|t| t <= now))
            .collect();
        for (tap, entry) in &expired {
            tracing::info!(tap = %tap.name, "closing the attachment: no client has used it for {} s", entry.linger.as_secs());
        }
        close(expired.into_iter().map(|(_, e)| e.attachment).collect()).await;
        for attachment in self.all() {
            if let Some(reopened) = attachment.supervise().await
                && let Some(entry) = self.entries.lock().get_mut(&attachment.tap)
            {
                entry.attachment = Arc::new(reopened);
            }
        }
        self.share_exclusions();
        self.all()
            .iter()
            .for_each(|attachment| self.supervise_stores(attachment, None));
    }

    /// Keeps the flow history on disk going, and the flows and contexts that an earlier archiver has left open.
    fn supervise_stores(&self, attachment: &Attachment, request: Option<&Attach>) {
        if let Some(request) = request
            && let Some(is_wanted) = request.flows_on_disk
        {
            attachment.set_flows_on_disk(is_wanted, request.flows_on_disk_optional);
        }
        let directory = self.flows.directory(attachment.wants_flows_on_disk());
        let Some(_kept_open) = attachment.keep_open() else {
            return;
        };
        if let Some(directory) = directory {
            attachment.continue_flows(&directory, ring_owner(&attachment.tap, &attachment.interfaces));
        }
        if let Err(error) = attachment.engine.resume_archive(&self.archive_target(attachment)) {
            tracing::warn!(tap = %attachment.tap.name, %error, "cannot go on with the open flows of the archive; retrying");
        }
    }

    /// Gives the reader of a tap's past, for the interfaces that it had then. Does not block.
    pub fn past(&self, tap: &TapIdentity) -> impl FnOnce(&str) -> Option<Arc<Past>> + use<> {
        let attached = self.find(tap).map(|attachment| attachment.engine.past());
        let (directory, tap) = (self.flows.directory(false), tap.clone());
        move |interfaces| {
            attached.or_else(|| {
                let ring = directory?.existing_ring(&ring_owner(&tap, interfaces))?;
                Some(Arc::new(Past::of_stores(Some(ring), None, None)))
            })
        }
    }

    /// The open directories of the flow histories and of the histories on disk. Does not block.
    pub fn ring_directories(&self) -> [Option<Arc<Directory>>; 2] {
        [self.flows.directory(false), self.history.directory()]
    }

    /// Why [`Self::ring_directories`] lacks a directory that may have packets.
    pub fn ring_problem(&self) -> Option<String> {
        let of_history = || self.history.status_without_ring()?.problem;
        self.flows.problem().or_else(of_history)
    }

    pub fn archive_target(&self, attachment: &Attachment) -> ArchiveTarget {
        ArchiveTarget {
            archive: Arc::clone(&self.archive),
            tap: (&attachment.tap).into(),
            interface: attachment.interfaces.to_string(),
        }
    }

    /// Checks the settings of every NIC. Holds no lock meanwhile, because drivers may take seconds to answer.
    pub async fn check_nics(&self) {
        let all = self.all();
        let _ = tokio::task::spawn_blocking(move || all.iter().for_each(|a| a.check_nic())).await;
    }

    fn all(&self) -> Vec<Arc<Attachment>> {
        let entries = self.entries.lock();
        entries.values().map(|e| Arc::clone(&e.attachment)).collect()
    }

    /// Ends every capture; the interfaces stay open.
    pub async fn end_captures(&self, message: &str) {
        let _opening = self.opening.lock().await;
        for entry in self.entries.lock().values() {
            entry.attachment.engine.end_captures(message);
        }
    }

    pub async fn close_all(&self) {
        let _opening = self.opening.lock().await;
        let all: Vec<_> = self.entries.lock().drain().map(|(_, e)| e.attachment).collect();
        close(all).await;
    }

    fn join(
        &self,
        request: &Attach,
        interfaces: &Interfaces,
        limits: HistoryLimits,
    ) -> Option<Arc<Attachment>> {
        let mut entries = self.entries.lock();
        let entry = entries.get_mut(&request.tap)?;
        let unused = entry.clients == 0 && entry.attachment.engine.active_captures() == 0;
        let resized = unused && !entry.limits.has_same_effect(limits);
        if entry.attachment.interfaces != *interfaces || resized {
            return None;
        }
        entry.max_silence_ms = request.max_silence_ms;
        entry.linger = linger(request);
        entry.has_own_exclusion |= request.never_record.is_some();
        entry.clients += 1;
        entry.expires = None;
        Some(Arc::clone(&entry.attachment))
    }

    /// Removes what keeps the interface from being opened: the tap's own former attachment, and attachments of other
    /// taps that have no client. Refuses when another tap uses the interface.
    fn remove_conflicting(
        &self,
        own: &TapIdentity,
        interfaces: &Interfaces,
    ) -> Result<Vec<Arc<Attachment>>, ErrorReply> {
        let mut entries = self.entries.lock();
        let conflict = |e: &Entry| {
            interfaces
                .conflict_with(&e.attachment.interfaces)
                .filter(|_| e.attachment.tap != *own)
        };
        let mut in_use = entries.iter().filter(|(_, e)| e.clients > 0);
        if let Some((tap, interface)) = in_use.find_map(|(tap, e)| Some((tap, conflict(e)?))) {
            let message = format!(
                "interface {interface} is in use by tap {}/{}; a mirror interface serves one tap: delete one of the two",
                tap.namespace, tap.name
            );
            return Err(ErrorReply::for_field(
                ErrorCode::InterfaceConflict,
                "source.interface",
                message,
            ));
        }
        let removed = entries.extract_if(|tap, e| tap == own || conflict(e).is_some());
        Ok(removed.map(|(_, e)| e.attachment).collect())
    }
}

fn linger(request: &Attach) -> Duration {
    request
        .linger_ms
        .map_or(Duration::from_secs(ATTACH_LINGER_SECS), Duration::from_millis)
}

fn ring_owner(tap: &TapIdentity, interfaces: impl ToString) -> RingOwner {
    RingOwner {
        // With all names, so that the ring of one direction is never taken for a record of both.
        interface: interfaces.to_string(),
        namespace: tap.namespace.clone(),
        name: tap.name.clone(),
    }
}

/// Closes attachments for good and disconnects their clients.
async fn close(attachments: Vec<Arc<Attachment>>) {
    let leases: Vec<_> = attachments.iter().map(|a| Arc::clone(&a.lease)).collect();
    if attachments.is_empty() {
        return;
    }
    // Blocking, because it waits for the receive threads.
    let _ = tokio::task::spawn_blocking(move || {
        for attachment in attachments {
            attachment.close("the interface was detached");
        }
    })
    .await;
    for lease in leases {
        lease.send_replace(true);
    }
}
